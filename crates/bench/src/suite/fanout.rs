//! `bench fanout`: messages delivered per second to the subscribers of one room.

use anyhow::Result;
use clap::Args;
use serde::Serialize;

use super::subscribers::{Received, Subscribers};
use super::{Bench, CommonArgs, Figures, Outcome, SizeArgs, Target, run_in_rooms};
use crate::numbers;
use crate::publish::FullSpeed;
use crate::times::Percentiles;

/// Flags of `bench fanout`.
#[derive(Debug, Args)]
pub(super) struct FanoutArgs {
    #[command(flatten)]
    common: CommonArgs,
    #[command(flatten)]
    load: FanoutLoad,
}

#[derive(Debug, Clone, Copy, Args, Serialize)]
struct FanoutLoad {
    /// Subscribers of the room, each with a socket
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    subscribers: u32,
    /// Publishes in flight
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u32).range(1..=65_536))]
    window: u32,
    #[command(flatten)]
    #[serde(flatten)]
    size: SizeArgs,
}

/// What was measured.
#[derive(Debug, Serialize)]
struct Fanout {
    #[serde(flatten)]
    load: FanoutLoad,
    delivered: u64,
    delivered_per_second: u64,
    published_per_second: u64,
    /// From the publish to its delivery, of one message in each push.
    latency_ms: Percentiles,
}

pub(super) async fn run(target: Target, FanoutArgs { common, load }: FanoutArgs) -> Result<Outcome> {
    let rooms = (1, load.window as usize);
    run_in_rooms(target, &common, rooms, async |bench| fan_out(bench, &common, load).await).await
}

/// Publishes to all subscribers until the span is over, and counts what they get.
async fn fan_out(bench: &Bench, common: &CommonArgs, load: FanoutLoad) -> Result<Fanout> {
    let publisher = bench.room(0);
    let mut subscribers = Subscribers::join(bench, 0, load.subscribers).await?;
    let (payload, window, span) = (load.size.payload(), load.window as usize, common.span());
    let speed = FullSpeed { payload: payload.clone(), window, batch: 1, span };
    let publishing = async { Ok(tokio::spawn(async move { speed.publish(&publisher).await }).await??) };
    // The messages of a push are sent together, so only one of them is timed.
    let (published, Received { messages: delivered, times }) =
        subscribers.read_during(&payload, span, 1, publishing).await?;
    Ok(Fanout {
        load,
        delivered,
        delivered_per_second: numbers::rate(delivered, common.duration),
        published_per_second: numbers::rate(published.messages, common.duration),
        latency_ms: times.percentiles(),
    })
}

impl Figures for Fanout {
    const NAME: &'static str = "fanout";

    fn settings(&self) -> String {
        let FanoutLoad { subscribers, window, size: SizeArgs { size } } = self.load;
        format!("1 room, {subscribers} subscribers, window {window}, {size} B")
    }

    fn lines(&self) -> Vec<(&'static str, String)> {
        let rate = |per_second| format!("{} messages/s", numbers::grouped(per_second));
        vec![
            ("delivered", rate(self.delivered_per_second)),
            ("published", rate(self.published_per_second)),
            ("on its way", self.latency_ms.to_string()),
        ]
    }
}

//! `bench grants`: what publishes and deliveries cost in a room with many grants, against a plain room.

use anyhow::{Result, ensure};
use clap::Args;
use futures::stream::{self, StreamExt, TryStreamExt};
use roomkeeper_client::{NewGrant, NewRoom};
use serde::Serialize;

use super::nodes::{Nodes, grown};
use super::subscribers::Subscribers;
use super::{AT_ONCE, Bench, CommonArgs, Figures, Outcome, SizeArgs, Target, each, run_in_rooms};
use crate::numbers;
use crate::publish::FullSpeed;
use crate::times::median;

const PLAIN: usize = 0;
const GRANTED: usize = 1;
/// Publishes in flight.
const WINDOW: usize = 256;

/// Flags of `bench grants`.
#[derive(Debug, Args)]
pub(super) struct GrantsArgs {
    #[command(flatten)]
    common: CommonArgs,
    #[command(flatten)]
    load: GrantsLoad,
}

#[derive(Debug, Clone, Copy, Args, Serialize)]
struct GrantsLoad {
    /// Users with a grant in the room
    #[arg(long, default_value_t = 100_000)]
    grants: u32,
    /// Subscribers while deliveries are measured, each with a socket
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    subscribers: u32,
    /// Measurements of each kind, in turns
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    #[command(flatten)]
    #[serde(flatten)]
    size: SizeArgs,
}

#[derive(Debug, Serialize)]
struct Grants {
    #[serde(flatten)]
    load: GrantsLoad,
    publish: Costs,
    delivery: Costs,
}

/// Microseconds of all nodes' CPU time, by round.
#[derive(Debug, Serialize)]
struct Costs {
    plain_us: Vec<f64>,
    granted_us: Vec<f64>,
    ratio: f64,
}

pub(super) async fn run(target: Target, GrantsArgs { common, load }: GrantsArgs) -> Result<Outcome> {
    run_in_rooms(target, &common, (2, WINDOW), async |bench| {
        let nodes = Nodes::of(&bench.target)?;
        grant_all(bench, load.grants).await?;
        // Each grant causes a notice, whose delivery would count towards the first rounds.
        nodes.read_flushed().await?;
        let run = Run { bench, nodes, common: &common, load };
        Ok(Grants { load, publish: run.in_turns(0).await?, delivery: run.in_turns(load.subscribers).await? })
    })
    .await
}

async fn grant_all(bench: &Bench, grants: u32) -> Result<()> {
    bench.room(GRANTED).create_with(NewRoom::granted()).await?;
    let grant = |n| async move {
        bench.client.grant(&bench.names[GRANTED], NewGrant::to(format!("member-{n}").parse()?)).await?;
        anyhow::Ok(())
    };
    stream::iter(0..grants).map(grant).buffer_unordered(AT_ONCE).try_collect().await
}

struct Run<'a> {
    bench: &'a Bench,
    nodes: Nodes,
    common: &'a CommonArgs,
    load: GrantsLoad,
}

impl Run<'_> {
    async fn in_turns(&self, subscribers: u32) -> Result<Costs> {
        let (mut plain_us, mut granted_us) = (Vec::new(), Vec::new());
        for _ in 0..self.load.rounds {
            plain_us.push(self.cost(PLAIN, subscribers).await?);
            granted_us.push(self.cost(GRANTED, subscribers).await?);
        }
        let ratio = median(granted_us.iter().copied()) / median(plain_us.iter().copied());
        Ok(Costs { plain_us, granted_us, ratio })
    }

    /// CPU time per delivery, or per publish if there are no subscribers.
    async fn cost(&self, room: usize, subscribers: u32) -> Result<f64> {
        let mut readers = Subscribers::join(self.bench, room, subscribers).await?;
        let (payload, span) = (self.load.size.payload(), self.common.span());
        let speed = FullSpeed { payload: payload.clone(), window: WINDOW, batch: 1, span };
        let publishing = speed.publish_to_all([self.bench.room(room)], {
            let payload = payload.clone();
            move |_| payload.message()
        });
        let cpu = async {
            span.begun().await;
            let before = self.nodes.read().await?;
            span.over().await;
            anyhow::Ok(grown(&before, &self.nodes.read().await?, |reading| reading.cpu))
        };
        let ((acked, received), seconds) =
            tokio::try_join!(readers.read_during(&payload, span, 0, publishing), cpu)?;
        let count = if subscribers == 0 { acked.messages } else { received.messages };
        ensure!(count > 0, "no message arrived during a round: choose a longer --duration");
        Ok(seconds * 1e6 / count as f64)
    }
}

impl Figures for Grants {
    const NAME: &'static str = "grants";

    fn settings(&self) -> String {
        let GrantsLoad { grants, subscribers, rounds, size: SizeArgs { size } } = self.load;
        format!(
            "{}, {subscribers} subscribers, {size} B, {rounds} rounds",
            numbers::count(grants.into(), "grant")
        )
    }

    fn lines(&self) -> Vec<(&'static str, String)> {
        let tell = |Costs { plain_us, granted_us, ratio }: &Costs| {
            let [plain, granted] = [plain_us, granted_us].map(|costs| each(costs, |us| format!("{us:.2}")));
            format!("{ratio:.2} × the CPU time; plain {plain} µs; granted {granted} µs")
        };
        vec![("publish", tell(&self.publish)), ("delivery", tell(&self.delivery))]
    }
}

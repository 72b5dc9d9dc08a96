//! `bench publish`: how many messages per second are acked. `bench latency`: how long a publish takes at a given rate.
//!
//! `bench latency` is an open loop: publishes are due at fixed times, whether or not earlier ones were acked, and latency counts
//! from the due time. A stall therefore shows in every publish that was due during it.

use anyhow::Result;
use clap::Args;
use roomkeeper_client::Draft;
use roomkeeper_client::protocol::RoomOptions;
use roomkeeper_client::types::RoomName;
use roomkeeper_client::{Error, PublishTicket, Room};
use serde::Serialize;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::{CommonArgs, Figures, Outcome, SizeArgs, Target, WINDOW, all, run_in_rooms};
use crate::numbers;
use crate::publish::{FullSpeed, Span, metronome};
use crate::times::{Percentiles, Times};

/// Flags of `bench publish`.
#[derive(Debug, Args)]
pub(super) struct PublishArgs {
    #[command(flatten)]
    common: CommonArgs,
    #[command(flatten)]
    load: PublishLoad,
    /// Rooms; connection k publishes to room k modulo this [default: one per connection]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    rooms: Option<u32>,
}

#[derive(Debug, Clone, Copy, Args, Serialize)]
struct PublishLoad {
    /// Sockets that publish
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    connections: u32,
    /// Publishes in flight per socket
    #[arg(long, default_value_t = 512, value_parser = clap::value_parser!(u32).range(1..=65_536))]
    window: u32,
    /// Messages per publish
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    batch: u32,
    #[command(flatten)]
    #[serde(flatten)]
    size: SizeArgs,
    /// Create the rooms with proofs, to measure their cost
    #[arg(long)]
    proofs: bool,
}

/// What was measured.
#[derive(Debug, Serialize)]
struct Published {
    #[serde(flatten)]
    load: PublishLoad,
    rooms: u32,
    acked: u64,
    acked_per_second: u64,
    /// From the call to the ack, with a full window.
    latency_ms: Percentiles,
}

pub(super) async fn run(target: Target, args: PublishArgs) -> Result<Outcome> {
    let PublishArgs { common, load, rooms } = args;
    let rooms = rooms.unwrap_or(load.connections);
    run_in_rooms(target, &common, (rooms, load.window as usize), async |bench| {
        if load.proofs {
            let options = RoomOptions { proofs: Some(true), ..RoomOptions::default() };
            let create =
                async |name: &RoomName| bench.client.room(name.clone()).create_with(options.into()).await;
            all(bench.names.iter().map(create)).await?;
        }
        let opened = bench.open(load.connections).await?;
        let (payload, window, span) = (load.size.payload(), load.window as usize, common.span());
        let speed = FullSpeed { payload, window, batch: load.batch, span };
        let payload = speed.payload.clone();
        let acked = speed.publish_to_all(opened, move |_| payload.message()).await?;
        anyhow::Ok(Published {
            load,
            rooms,
            acked: acked.messages,
            acked_per_second: numbers::rate(acked.messages, common.duration),
            latency_ms: acked.times.percentiles(),
        })
    })
    .await
}

impl Figures for Published {
    const NAME: &'static str = "publish";

    fn settings(&self) -> String {
        let PublishLoad { connections, window, batch, size: SizeArgs { size }, proofs } = self.load;
        let rooms = self.rooms;
        let proofs = if proofs { " with proofs" } else { "" };
        format!(
            "{connections} connections, window {window}, {rooms} rooms{proofs}, {batch} × {size} B per publish"
        )
    }

    fn lines(&self) -> Vec<(&'static str, String)> {
        let acked = format!("{} messages/s", numbers::grouped(self.acked_per_second));
        vec![("acked", acked), ("to ack", self.latency_ms.to_string())]
    }
}

/// Flags of `bench latency`.
#[derive(Debug, Args)]
pub(super) struct LatencyArgs {
    #[command(flatten)]
    common: CommonArgs,
    #[command(flatten)]
    load: LatencyLoad,
}

#[derive(Debug, Clone, Copy, Args, Serialize)]
struct LatencyLoad {
    /// Publishes per second, over all rooms
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    rate: u32,
    /// Number of rooms, used in turn; one socket each
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    rooms: u32,
    #[command(flatten)]
    #[serde(flatten)]
    size: SizeArgs,
}

/// What was measured.
#[derive(Debug, Serialize)]
struct Latency {
    #[serde(flatten)]
    load: LatencyLoad,
    latency_ms: Percentiles,
}

pub(super) async fn run_latency(
    target: Target,
    LatencyArgs { common, load }: LatencyArgs,
) -> Result<Outcome> {
    run_in_rooms(target, &common, (load.rooms, WINDOW), async |bench| {
        let (rooms, payload) = (bench.open(load.rooms).await?, load.size.payload());
        let mut times = Times::default();
        for room in time_acks(rooms, common.span(), load.rate, |_| payload.message()).await? {
            times.add(&room);
        }
        let latency_ms = times.percentiles();
        anyhow::Ok(Latency { load, latency_ms })
    })
    .await
}

/// Publishes to the rooms in turn, at the rate, until the span is over, and times the acks of each. `message` makes one for the
/// room at that place.
pub(super) async fn time_acks(
    rooms: Vec<Room>,
    span: Span,
    rate: u32,
    message: impl Fn(usize) -> Draft,
) -> Result<Vec<Times>> {
    let mut due = metronome(rate, span, WINDOW);

    // One collector per room: acks of a room come in the order of its publishes.
    let mut pipelines = Vec::new();
    for room in rooms {
        let (tickets, collected) = mpsc::channel(WINDOW);
        pipelines.push((room, tickets, tokio::spawn(collect(collected, span))));
    }
    let mut turn = 0;
    while let Some(at) = due.recv().await {
        let (room, tickets, _) = &pipelines[turn];
        let ticket = room.publish_pipelined(vec![message(turn)]).await?;
        turn = (turn + 1) % pipelines.len();
        if tickets.send((at, ticket)).await.is_err() {
            // The collector has met an error: it is told below.
            break;
        }
    }
    let mut times = Vec::new();
    for (_, tickets, collector) in pipelines {
        drop(tickets);
        times.push(collector.await??);
    }
    Ok(times)
}

/// Waits for acks and takes the time of those that were due within the span.
async fn collect(mut tickets: mpsc::Receiver<(Instant, PublishTicket)>, span: Span) -> Result<Times, Error> {
    let mut times = Times::default();
    while let Some((due, ticket)) = tickets.recv().await {
        ticket.await?;
        if span.contains(due) {
            times.record(due.elapsed());
        }
    }
    Ok(times)
}

impl Figures for Latency {
    const NAME: &'static str = "latency";

    fn settings(&self) -> String {
        let LatencyLoad { rate, rooms, size: SizeArgs { size } } = self.load;
        format!("{rate} publishes/s over {rooms} rooms, {size} B")
    }

    fn lines(&self) -> Vec<(&'static str, String)> {
        let count = format!("{} publishes", numbers::grouped(self.latency_ms.count));
        vec![("to ack", self.latency_ms.to_string()), ("of", count)]
    }
}

//! `bench rooms`: the memory that idle app rooms retain.
//!
//! Each round publishes one event in every room. Memory is read right afterwards, and again once the nodes have evicted the
//! rooms' cached state and flushed. The second reading drops only if memory follows the number of active rooms, not of all
//! rooms.

use std::time::Duration;

use anyhow::Result;
use clap::Args;
use futures::stream::{self, StreamExt, TryStreamExt};
use roomkeeper_client::types::RoomName;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::app::{APP, ensure_app_is_deployed, entry};
use super::nodes::{Nodes, Reading, mib};
use super::{AT_ONCE, Bench, CommonArgs, Figures, Outcome, Target, each, run_in_rooms};
use crate::numbers;

/// Nodes keep something for a room with an app for half a minute after its last event.
const REST: Duration = Duration::from_secs(40);

/// Flags of `bench rooms`.
#[derive(Debug, Args)]
pub(super) struct RoomsArgs {
    #[command(flatten)]
    common: CommonArgs,
    #[command(flatten)]
    load: RoomsLoad,
}

#[derive(Debug, Clone, Copy, Args, Serialize)]
struct RoomsLoad {
    /// Number of app rooms; each gets one event per round
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    rooms: u32,
    /// Number of rounds
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
}

/// Memory in bytes, over all nodes.
#[derive(Debug, Clone, Copy, Serialize)]
struct Memory {
    nodes: u64,
    /// The processes that run apps.
    workers: u64,
}

impl Memory {
    fn of(readings: &[Reading]) -> Self {
        let sum = |bytes: fn(&Reading) -> u64| readings.iter().map(bytes).sum();
        Self { nodes: sum(|reading| reading.resident), workers: sum(|reading| reading.workers) }
    }

    fn words(&self) -> String {
        format!("{:.0} + {:.0}", mib(self.nodes), mib(self.workers))
    }
}

#[derive(Debug, Serialize)]
struct Round {
    events_per_second: u64,
    used: Memory,
    rested: Memory,
}

/// What was measured.
#[derive(Debug, Serialize)]
struct Kept {
    #[serde(flatten)]
    load: RoomsLoad,
    /// Before there were any.
    before: Memory,
    rounds_measured: Vec<Round>,
}

pub(super) async fn run(target: Target, RoomsArgs { common, load }: RoomsArgs) -> Result<Outcome> {
    run_in_rooms(target, &common, (1, 1), async |bench| {
        let name = |n| format!("{APP}:{}.{n}", bench.names[0]).parse();
        let names: Vec<RoomName> = (0..load.rooms).map(name).collect::<Result<_, _>>()?;
        let kept = measure(bench, load, &names).await;
        bench.delete(&names).await;
        kept
    })
    .await
}

async fn measure(bench: &Bench, load: RoomsLoad, names: &[RoomName]) -> Result<Kept> {
    let nodes = Nodes::of(&bench.target)?;
    ensure_app_is_deployed(&bench.client.room(names[0].clone())).await?;
    let before = Memory::of(&nodes.read_flushed().await?);
    let mut rounds_measured = Vec::new();
    for round in 0..load.rounds {
        let (begun, kind) = (Instant::now(), if round % 2 == 0 { "start" } else { "stop" });
        let published = names.iter().map(|name| bench.client.publish(name, vec![entry(kind, 0)]));
        stream::iter(published).buffer_unordered(AT_ONCE).try_for_each(|_| async { Ok(()) }).await?;
        let events_per_second = numbers::rate(load.rooms.into(), begun.elapsed());
        let used = Memory::of(&nodes.read().await?);
        sleep(REST).await;
        let rested = Memory::of(&nodes.read_flushed().await?);
        rounds_measured.push(Round { events_per_second, used, rested });
    }
    Ok(Kept { load, before, rounds_measured })
}

impl Figures for Kept {
    const NAME: &'static str = "rooms";

    fn settings(&self) -> String {
        let RoomsLoad { rooms, rounds } = self.load;
        format!("{} rooms with an app, {rounds} rounds of one event each", numbers::grouped(rooms.into()))
    }

    fn lines(&self) -> Vec<(&'static str, String)> {
        let rounds = |tell: fn(&Round) -> String| each(&self.rounds_measured, tell);
        vec![
            ("events/s", rounds(|round| numbers::grouped(round.events_per_second))),
            ("MiB of all nodes + their workers, before", self.before.words()),
            ("right after the events", rounds(|round| round.used.words())),
            ("when all rooms have rested", rounds(|round| round.rested.words())),
        ]
    }
}

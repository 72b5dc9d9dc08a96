//! Slow disks and far links. They are no faults, so no command of the [neighbours](crate::workload::neighbours) may fail.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::time::{Instant, sleep};

use super::Step;
use crate::disk::Tracer;
use crate::machine::Machine;
use crate::nemesis::Field;
use crate::net::Distance;
use crate::workload::neighbours::{
    BADGES, BULK_PUBLISHES, BULK_REPLIES, CHAT_ACKS, FAILED, Neighbours, QUICKEST_ACK_MS,
};

const SYNC_MS: u64 = 20;
const NEAREST_MS: u64 = 30;
/// The two pairs of nodes that are further apart.
const FAR_PAIRS: [(usize, usize, Duration); 2] =
    [(1, 2, Duration::from_millis(55)), (0, 2, Duration::from_millis(80))];
/// How long strace may take to delay a first sync.
const ATTACH_LIMIT: Duration = Duration::from_secs(30);
/// Of the node with the fewest.
const SYNCS_DELAYED: &str = "syncs_delayed";
const PACKETS_DELAYED: &str = "packets_delayed";

pub(super) const SLOW_SYNCS_GATES: &[(&str, u64)] = &gates((SYNCS_DELAYED, 50), SYNC_MS);
pub(super) const FAR_LINKS_GATES: &[(&str, u64)] = &gates((PACKETS_DELAYED, 1_000), NEAREST_MS);
pub(super) const NO_FAILURES: &[(&str, u64)] = &[(FAILED, 0), ("fails", 0), ("infos", 0)];

/// A run is empty unless the harness has delayed something, every ack has shown that delay, and each load has run.
const fn gates(delayed: (&'static str, u64), ack_ms: u64) -> [(&'static str, u64); 5] {
    [delayed, (QUICKEST_ACK_MS, ack_ms), (BULK_REPLIES, BULK_PUBLISHES), (CHAT_ACKS, 5), (BADGES, 12)]
}

pub(super) fn slow_syncs(_: &mut StdRng, _: &Machine) -> Vec<Step> {
    vec![Step::act("slow_syncs", |field| Box::pin(run_with_slow_syncs(field)))]
}

pub(super) fn far_links(_: &mut StdRng, _: &Machine) -> Vec<Step> {
    vec![Step::act("far_links", |field| Box::pin(run_with_far_links(field)))]
}

async fn run_with_slow_syncs(field: &mut Field) -> Result<String> {
    let neighbours = prepare(field).await?;
    let mut tracers = Vec::new();
    let mut traces = Vec::new();
    for k in field.cluster.running() {
        let trace = field.cluster.aside().join(format!("syncs{k}.txt"));
        std::fs::write(&trace, "")?;
        tracers.push(Tracer::delay_log_syncs(field.cluster.pid(k)?, Duration::from_millis(SYNC_MS), &trace)?);
        traces.push(trace);
    }
    let deadline = Instant::now() + ATTACH_LIMIT;
    while fewest_delayed(&traces)? == 0 && Instant::now() < deadline {
        sleep(Duration::from_millis(50)).await;
    }
    let said = neighbours.run(&field.recorder).await?;
    field.recorder.count(SYNCS_DELAYED, fewest_delayed(&traces)?);
    drop(tracers);
    Ok(said)
}

fn fewest_delayed(traces: &[PathBuf]) -> Result<u64> {
    let counts = traces.iter().map(|trace| Tracer::count_delayed(trace)).collect::<Result<Vec<_>>>()?;
    Ok(counts.into_iter().min().unwrap_or_default())
}

async fn run_with_far_links(field: &mut Field) -> Result<String> {
    let neighbours = prepare(field).await?;
    let nearest = Distance { round_trip: Duration::from_millis(NEAREST_MS), ..Distance::default() };
    field.cluster.net_mut().set_distance(nearest, field.rng.random())?;
    for (a, b, round_trip) in FAR_PAIRS {
        field.cluster.net().set_round_trip(a, b, round_trip)?;
    }
    let said = neighbours.run(&field.recorder).await?;
    let (delayed, _) = field.cluster.net_mut().end_distance()?;
    field.recorder.count(PACKETS_DELAYED, delayed);
    Ok(said)
}

async fn prepare(field: &mut Field) -> Result<Neighbours> {
    field.cluster.wait_owners_settled().await?;
    Neighbours::prepare(field.cluster.urls(), field.rng.random()).await
}

//! A node dies while more clients join rooms than the cluster can serve at once.

use std::time::Duration;

use anyhow::{Result, ensure};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::time::Instant;

use super::Step;
use crate::machine::Machine;
use crate::nemesis::Field;
use crate::workload::Crowd;

/// They all connect in the same instant.
const CLIENTS: usize = 600;
const JOIN_LIMIT: Duration = Duration::from_secs(120);

pub(super) fn steps(_: &mut StdRng, _: &Machine) -> Vec<Step> {
    vec![Step::act("kill_under_overload", |field| Box::pin(kill_under_overload(field)))]
}

async fn kill_under_overload(field: &mut Field) -> Result<String> {
    field.cluster.wait_owners_settled().await?;
    let lengths = (0..field.cluster.size()).map(|k| field.log_length(k)).collect::<Result<Vec<_>>>()?;
    let crowd = Crowd::start(CLIENTS, &field.cluster.urls(), field.rng.random());
    crowd.wait_for_percent_joined(50, JOIN_LIMIT).await?;
    let victim = field.rng.random_range(0..field.cluster.size());
    field.cluster.kill9(victim).await?;
    field.recorder.count("kills", 1);
    let killed = Instant::now();
    crowd.wait_for_percent_joined(100, JOIN_LIMIT).await?;
    let recovery = killed.elapsed();
    field.recorder.count("joins_refused", crowd.refusals());
    for (k, length) in lengths.into_iter().enumerate() {
        ensure!(!field.has_said(k, length, "kind=StepDown")?, "node {k} lost a shard to the load");
    }
    drop(crowd);
    field.restart().await?;
    Ok(format!("of node {victim}; all rooms were joined after {recovery:.0?}"))
}

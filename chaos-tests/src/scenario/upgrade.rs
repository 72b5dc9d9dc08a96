//! The previous release and today's code side by side: upgraded, rolled back, upgraded again and finished.
//!
//! Nodes restart one at a time, and every room needs new acks after each step. Apps are deployed and a fourth node joins
//! while versions are mixed. `upgrade finish` must refuse while a node is old or stopped. Afterwards the release must refuse
//! the data without changing it, and must fail to join. A release that has today's format must instead still run on that data.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::Step;
use crate::cluster::{Cluster, READY_LIMIT};
use crate::machine::{Machine, Need, PREVIOUS_FORMAT};
use crate::nemesis::{Deploy, Field};
use crate::process::log_tail;

/// The newest format of today's code. The step `finish` fails if the nodes report another one.
const NEWEST_FORMAT: u64 = 8;

pub(super) fn steps(machine: &Machine) -> Vec<Step> {
    let upgrade = |k| Step::act("upgrade", move |field| Box::pin(restart(field, k, None)));
    let with_release = || {
        let release = machine.release(&[Need::Release]).map(Path::to_owned);
        move || release.clone()
    };
    let roll_back = |k| {
        let release = with_release();
        Step::act("roll_back", move |field| Box::pin(restart(field, k, release())))
    };
    let (for_directory, for_join) = (with_release(), with_release());
    let finish = Step::act("finish", |field| Box::pin(finish(field)));
    let mut steps = vec![
        upgrade(0),
        upgrade(1),
        upgrade(2),
        roll_back(0),
        // Today's code and the release both have to read it.
        Step::new(Deploy(2), Duration::ZERO),
        roll_back(1),
        roll_back(2),
        upgrade(2),
        Step::act("join", |field| Box::pin(join(field))),
        upgrade(0),
    ];
    if PREVIOUS_FORMAT == NEWEST_FORMAT {
        steps.extend([upgrade(1), finish, roll_back(1), upgrade(1)]);
        return steps;
    }
    steps.extend([
        Step::act("finish_too_early", |field| Box::pin(refuse_finish(field, 1))),
        upgrade(1),
        Step::act("finish_without_a_node", |field| Box::pin(refuse_finish_while_stopped(field))),
        finish,
        Step::act("release_on_new_data", move |field| Box::pin(refuse_directory(field, 1, for_directory()))),
        Step::act("release_joins", move |field| Box::pin(refuse_join(field, for_join()))),
    ]);
    steps
}

/// Stops a node with SIGTERM and starts it with the release, or with today's code.
async fn restart(field: &mut Field, k: usize, release: Option<PathBuf>) -> Result<String> {
    field.cluster.stop(k).await?;
    field.cluster.set_program(k, release);
    field.cluster.start_node(k).await?;
    Ok(format!("node {k}"))
}

async fn join(field: &mut Field) -> Result<String> {
    let k = field.cluster.add_node().await?;
    // Replicas move between the versions.
    let node = field.cluster.node_id(k).await?;
    let begun = Instant::now();
    while !field.cluster.map(k).await?.shards.iter().any(|shard| shard.owner == Some(node)) {
        ensure!(begun.elapsed() < READY_LIMIT, "{node} owns no shard after {READY_LIMIT:?}");
        sleep(Duration::from_millis(100)).await;
    }
    field.cluster.wait_at_rest().await?;
    Ok(format!("node {k} runs today's code"))
}

/// Runs `roomkeeper upgrade …` against node 0, which has to run today's code.
async fn upgrade_command(cluster: &Cluster, args: &[&str]) -> Result<(i32, String)> {
    let admin = format!("--admin={}", cluster.addresses(0).admin);
    cluster.roomkeeper(&[&["upgrade"], args, &[admin.as_str()]].concat()).await
}

/// The cluster's format, and the newest one of today's code.
async fn formats(cluster: &Cluster) -> Result<(u64, u64)> {
    let (_, said) = upgrade_command(cluster, &["status", "--json"]).await?;
    let status: Value = serde_json::from_str(&said).with_context(|| format!("`upgrade status`: {said}"))?;
    let formats = status["format"].as_u64().zip(status["newest_format"].as_u64());
    formats.with_context(|| format!("`upgrade status` names no formats: {said}"))
}

/// `upgrade finish` has to name node `k` as the obstacle, and to change nothing.
async fn refuse_finish(field: &mut Field, k: usize) -> Result<String> {
    let node = field.cluster.node_id(k).await?;
    let (code, said) = upgrade_command(&field.cluster, &["finish"]).await?;
    ensure!(code != 0 && said.contains(&node.to_string()), "{node} is no obstacle: exit code {code}: {said}");
    let (format, _) = formats(&field.cluster).await?;
    ensure!(format == PREVIOUS_FORMAT, "the cluster has format {format} after a refusal");
    Ok(said)
}

async fn refuse_finish_while_stopped(field: &mut Field) -> Result<String> {
    field.cluster.stop(2).await?;
    let refusal = refuse_finish(field, 2).await?;
    field.cluster.start_node(2).await?;
    Ok(refusal)
}

/// `upgrade finish` has to succeed, also when it is repeated.
async fn finish(field: &mut Field) -> Result<String> {
    field.cluster.wait_whole().await?;
    for _ in 0..2 {
        let (code, said) = upgrade_command(&field.cluster, &["finish"]).await?;
        ensure!(code == 0, "`upgrade finish`: exit code {code}: {said}");
    }
    let (format, newest) = formats(&field.cluster).await?;
    ensure!(newest == NEWEST_FORMAT, "the nodes read format {newest}: update NEWEST_FORMAT in {}", file!());
    ensure!(format == newest, "the cluster has format {format} of {newest}");
    Ok(format!("format {format}"))
}

async fn refuse_directory(field: &mut Field, k: usize, release: Option<PathBuf>) -> Result<String> {
    field.cluster.stop(k).await?;
    let before = files(&field.cluster.data_dir(k))?;
    let said = start_refused(field, k, release).await?;
    let after = files(&field.cluster.data_dir(k))?;
    let changed = before.keys().chain(after.keys()).find(|path| before.get(*path) != after.get(*path));
    ensure!(changed.is_none(), "the release has changed {changed:?}");
    field.cluster.set_program(k, None);
    field.cluster.start_node(k).await?;
    Ok(said)
}

async fn refuse_join(field: &mut Field, release: Option<PathBuf>) -> Result<String> {
    let before = field.cluster.map(0).await?.nodes.len();
    let k = field.cluster.place_node()?;
    let said = start_refused(field, k, release).await?;
    field.cluster.retire(k).await?;
    let after = field.cluster.map(0).await?.nodes.len();
    ensure!(after == before, "the cluster had {before} nodes and has {after}");
    Ok(said)
}

/// Starts the release, which has to fail because of the format. Returns its last words.
async fn start_refused(field: &mut Field, k: usize, release: Option<PathBuf>) -> Result<String> {
    field.cluster.set_program(k, release);
    field.cluster.start_unready(k)?;
    let status = field.cluster.wait_ended(k, READY_LIMIT).await?;
    let said = log_tail(field.cluster.log(k), 1);
    let is_refusal = said.contains("format");
    ensure!(!status.success() && is_refusal, "the release ended with {status}: {said}");
    Ok(said)
}

/// The contents of all files below a folder.
fn files(folder: &Path) -> Result<BTreeMap<PathBuf, Vec<u8>>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            found.append(&mut files(&path)?);
        } else {
            found.insert(path.clone(), fs::read(path)?);
        }
    }
    Ok(found)
}

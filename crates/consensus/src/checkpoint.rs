//! Keeps the entries of busy shards out of the log's tables.
//!
//! When the log's memtable is full, RocksDB copies its entries to a table. Shortly before that, a **checkpoint** flushes the rows of
//! the replicas with long logs, and purges the entries that all members have. Little is then left to copy. A member that is down or
//! lags holds the purge back on all replicas, so that it needs no snapshot, whichever of them leads next.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use roomkeeper_net::shared_tick;
use roomkeeper_storage::LogEngine;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::registry::{Local, Registry};
use crate::{LogRoom, disk_threads};

/// A checkpoint begins when this part of the memtable is used. The rest takes the appends meanwhile.
const DUE_AT: f64 = 0.75;
/// Shorter logs are left alone: their rows would make small tables, which cost more compactions.
const LONG_LOG_BYTES: u64 = 2 << 20;
/// A log is also left alone if a member lacks more of it than this.
const LAG_BYTES_MAX: u64 = 4 << 20;
/// The pauses between checks. The short one applies while the memtable grows by `BUSY_GROWTH` of its size per second.
const IDLE_PAUSE: Duration = Duration::from_secs(1);
const BUSY_PAUSE: Duration = Duration::from_millis(50);
const BUSY_GROWTH: f64 = 0.05;
/// How long a replica may take for its flush, and for its purge.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Makes checkpoints until the node stops.
pub(crate) async fn run(
    registry: Registry,
    logs: LogEngine,
    room: watch::Receiver<LogRoom>,
    mut stop: watch::Receiver<bool>,
) {
    let checking = async {
        let mut pause = IDLE_PAUSE;
        let mut busy_until = Instant::now();
        let mut used = 0.0;
        loop {
            shared_tick(pause).await;
            let before = std::mem::replace(&mut used, logs.memtable_use());
            // Any fall is a new memtable.
            if used < before || used - before > BUSY_GROWTH * pause.as_secs_f64() {
                busy_until = Instant::now() + IDLE_PAUSE;
            }
            pause = if Instant::now() < busy_until { BUSY_PAUSE } else { IDLE_PAUSE };
            let mut replicas = registry.all();
            replicas.retain(|local| is_worthwhile(local));
            let is_due = used >= DUE_AT && !replicas.is_empty() && !room.borrow().is_short;
            if is_due && let Err(error) = checkpoint(&replicas, &logs).await {
                tracing::warn!(%error, "a checkpoint of the log failed");
                pause = IDLE_PAUSE;
            }
        }
    };
    tokio::select! {
        () = checking => {}
        // A closed channel means that the node is gone: stop too.
        _ = stop.wait_for(|stop| *stop) => {}
    }
}

/// Whether the log is long, and a purge would make it short.
fn is_worthwhile(local: &Local) -> bool {
    let unneeded = unneeded(local);
    let excess = local.log.excess(LAG_BYTES_MAX).or_else(|| local.log.excess(LONG_LOG_BYTES));
    excess.is_some_and(|excess| Some(excess.get()) <= unneeded)
}

/// The last entry that no member needs. A leader notes it for its next appends.
fn unneeded(local: &Local) -> Option<u64> {
    let metrics = local.raft.metrics();
    let metrics = metrics.borrow_watched();
    let mut followers = local.followers.lock();
    if let Some(replication) = &metrics.replication {
        let matched = metrics.membership_config.nodes().map(|(replica, _)| *replication.get(replica)?);
        followers.replicated = matched.chain([metrics.last_applied]).min().flatten().map(|id| id.index);
    }
    followers.replicated
}

async fn checkpoint(replicas: &[Arc<Local>], logs: &LogEngine) -> io::Result<()> {
    join_all(replicas.iter().map(|local| async move {
        if let Err(error) = shorten(local).await {
            // It has stopped, or its disk is slow. Its entries go to the table.
            tracing::debug!(replica = %local.replica, %error, "a replica misses a checkpoint");
        }
    }))
    .await;
    let logs = logs.clone();
    Ok(disk_threads::run(move || logs.flush()).await??)
}

/// Flushes a replica's rows, and purges its log behind them.
async fn shorten(local: &Local) -> io::Result<()> {
    let wait = local.raft.wait(Some(STEP_TIMEOUT));
    let before = local.raft.metrics().borrow_watched().snapshot;
    local.raft.trigger().snapshot().await.map_err(io::Error::other)?;
    // openraft ignores the request during an earlier flush, whose end then counts.
    let flushing = wait.metrics(|now| now.snapshot > before || now.snapshot >= now.last_applied, "flush");
    let flushed = flushing.await.map_err(io::Error::other)?.snapshot.map(|id| id.index);
    let Some(upto) = flushed.min(unneeded(local)) else { return Ok(()) };
    local.raft.trigger().purge_log(upto).await.map_err(io::Error::other)?;
    let purging = wait.metrics(|now| now.purged.is_some_and(|id| id.index >= upto), "purge");
    purging.await.map_err(io::Error::other)?;
    Ok(local.log.sync().await?)
}

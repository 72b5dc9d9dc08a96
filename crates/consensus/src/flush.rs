//! Limits how much is not on disk, and how much of the disk the logs take: flushes rows by size and age, and cuts the logs
//! behind them.
//!
//! openraft's policies count entries. Memory, the time of a restart and the space that logs take depend on bytes and age
//! instead, so this requests a snapshot (a flush, see [`crate::machine`]) or a purge before one of them grows too much.

use std::collections::HashMap;
use std::io;
use std::time::Duration;

use openraft::errors::Fatal;
use roomkeeper_storage::LogEngine;
use roomkeeper_types::{LogPosition, ReplicaId};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::disk_threads;
use crate::raft_types::{Types, position};
use crate::registry::{Local, Registry};

/// How often replicas are checked. Until then a log may grow beyond its part.
const INTERVAL: Duration = Duration::from_secs(1);
/// While the disk is full, the space of what was purged is given back this often.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(10);
/// A replica whose rows hold more than this in memory is flushed. A node's replicas share 64 MiB, beyond which
/// RocksDB flushes by itself.
const BYTES_MAX: u64 = 4 << 20;
/// Rows that were applied this long ago are flushed.
const AGE_MAX: Duration = Duration::from_secs(60);

/// Since when a replica has had rows that are not on disk, and from which position on.
struct Unflushed {
    since: Instant,
    upto: LogPosition,
}

/// How much of the disk the logs of a node may take. Followers that lack entries which are gone get a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogRoom {
    /// Bytes for all its replicas together, an equal part for each. A log keeps its newest MiB in any case.
    pub bytes: u64,
    /// The disk is full: what can be flushed or deleted is at once, so that there is room again.
    pub is_short: bool,
    /// Free bytes beyond the reserve, which a scrub may use for a while.
    pub spare: u64,
}

impl Default for LogRoom {
    fn default() -> Self {
        Self { bytes: 4 << 30, is_short: false, spare: u64::MAX }
    }
}

/// Flushes and purges what is due, until the node stops.
pub(crate) async fn run(
    registry: Registry,
    logs: LogEngine,
    room: watch::Receiver<LogRoom>,
    mut stop: watch::Receiver<bool>,
) {
    let mut unflushed = HashMap::new();
    let mut reclaimed = Instant::now();
    loop {
        tokio::select! {
            () = tokio::time::sleep(INTERVAL) => {}
            // A closed channel means that the node is gone: stop too.
            _ = stop.wait_for(|stop| *stop) => return,
        }
        let (room, replicas) = (*room.borrow(), registry.all());
        let part = room.bytes / replicas.len().max(1) as u64;
        for local in replicas {
            if let Err(error) = limit(&local, part, room.is_short, &mut unflushed).await {
                tracing::debug!(replica = %local.replica, %error, "a stopped replica is not flushed");
            }
        }
        if room.is_short && reclaimed.elapsed() > RECLAIM_INTERVAL {
            let logs = logs.clone();
            if let Err(error) =
                disk_threads::run(move || logs.reclaim().map_err(io::Error::from)).await.flatten()
            {
                tracing::warn!(%error, "the space of purged entries is not reclaimed yet");
            }
            reclaimed = Instant::now();
        }
    }
}

/// Cuts a replica's log to its part, and flushes the rows if they are due or hold up the cut.
async fn limit(
    local: &Local,
    log_bytes: u64,
    is_short: bool,
    unflushed: &mut HashMap<ReplicaId, Unflushed>,
) -> Result<(), Fatal<Types>> {
    let (applied, flushed) = {
        use openraft::async_runtime::watch::WatchReceiver;
        let metrics = local.raft.metrics();
        let metrics = metrics.borrow_watched();
        (metrics.last_applied.as_ref().map(position), metrics.snapshot.as_ref().map(position))
    };
    let excess = local.log.excess(log_bytes);
    if let Some(last) = excess {
        // Entries that are not flushed stay.
        local.raft.trigger().purge_log(last.get()).await?;
    }
    let holds_up = excess > flushed.map(|flushed| flushed.index);
    if is_due(local, applied, flushed, unflushed) || (holds_up || is_short) && applied > flushed {
        local.raft.trigger().snapshot().await?;
    }
    Ok(())
}

fn is_due(
    local: &Local,
    applied: Option<LogPosition>,
    flushed: Option<LogPosition>,
    unflushed: &mut HashMap<ReplicaId, Unflushed>,
) -> bool {
    let Some(applied) = applied.filter(|applied| flushed < Some(*applied)) else {
        unflushed.remove(&local.replica);
        return false;
    };
    let now = Instant::now();
    let entry = unflushed.entry(local.replica).or_insert(Unflushed { since: now, upto: applied });
    if flushed >= Some(entry.upto) {
        *entry = Unflushed { since: now, upto: applied };
    }
    local.store.unflushed_bytes() > BYTES_MAX || now.duration_since(entry.since) > AGE_MAX
}

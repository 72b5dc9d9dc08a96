//! Limits how much is not on disk, and how much of the disk the logs take: flushes rows by size and age, and cuts the logs
//! behind them.
//!
//! openraft's policies count entries. Memory, the time of a restart and the space that logs take depend on bytes and age
//! instead, so this requests a snapshot (a flush, see [`crate::machine`]) or a purge before one of them grows too much.
//!
//! Entries that a [follower has pinned](crate::followers) stay, for as long as the disk can spare their space.

use std::collections::HashMap;
use std::io;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::Fatal;
use roomkeeper_net::shared_tick;
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_storage::LogEngine;
use roomkeeper_types::{LogIndex, LogPosition, ReplicaId};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::raft_types::{Types, position};
use crate::registry::{Local, Registry};
use crate::{Member, disk_threads};

/// How often replicas are checked. Until then a log may grow beyond its part.
const INTERVAL: Duration = Duration::from_secs(1);
/// While the disk is full, the space of what was purged is given back this often.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(10);
/// A replica whose rows hold more than this in memory is flushed. A node's replicas share 64 MiB, beyond which
/// RocksDB flushes by itself.
const BYTES_MAX: u64 = 4 << 20;
/// Rows that were applied this long ago are flushed.
const AGE_MAX: Duration = Duration::from_secs(60);

/// Entries that a log keeps behind its last flush, so that a follower that restarts needs no snapshot. A longer log would slow
/// down the node's start, which verifies every entry.
pub(crate) fn entries_to_keep() -> u64 {
    // The bug needs snapshots, and a test has no time for ten thousand entries.
    if sabotage::is(Bug::DedupeNotInSnapshot) { 50 } else { 10_000 }
}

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
    /// Free bytes beyond the reserve, which scrubs, snapshots and pinned entries may use for a while.
    pub spare: u64,
}

impl LogRoom {
    /// Whether the disk has space for the files of a snapshot. Small ones may use the reserve, so that meta heals on a full disk.
    pub(crate) fn fits_snapshot(self, bytes: u64) -> bool {
        bytes <= self.spare.max(32 << 20)
    }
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
            () = shared_tick(INTERVAL) => {}
            // A closed channel means that the node is gone: stop too.
            _ = stop.wait_for(|stop| *stop) => return,
        }
        let (room, replicas) = (*room.borrow(), registry.all());
        let part = room.bytes / replicas.len().max(1) as u64;
        for local in replicas {
            if let Err(error) = limit(&local, part, room, &mut unflushed).await {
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
    part_bytes: u64,
    room: LogRoom,
    unflushed: &mut HashMap<ReplicaId, Unflushed>,
) -> Result<(), Fatal<Types>> {
    let Positions { purged, flushed, applied } = observe(local);
    let flushed_index = flushed.map(|flushed| flushed.index.get());
    let beyond = |bytes| local.log.excess(bytes).map(LogIndex::get);
    let too_many = flushed_index.and_then(|flushed| flushed.checked_sub(entries_to_keep()));
    let pin = local.followers.lock().pin(Instant::now()).unwrap_or(u64::MAX);
    let unwanted = beyond(part_bytes).max(too_many).min(Some(pin));
    // The spare space shrinks as pinned entries take it, so they get about half of it.
    let unaffordable = beyond(part_bytes.saturating_add(room.spare));
    let excess = unwanted.max(unaffordable);

    // Entries that are not flushed stay.
    if let Some(upto) = excess.min(flushed_index).filter(|upto| Some(*upto) > purged) {
        local.raft.trigger().purge_log(upto).await?;
    }
    // On a full disk the log stops growing, and no snapshot could replace it: followers may finish reading it.
    let forced = if room.is_short { None } else { unaffordable.min(flushed_index) };
    local.followers.lock().release(purged.max(forced));

    let holds_up = excess > flushed_index;
    if is_due(local, applied, flushed, unflushed) || (holds_up || room.is_short) && applied > flushed {
        local.raft.trigger().snapshot().await?;
    }
    Ok(())
}

/// The last entries of a replica that are purged, flushed and applied.
struct Positions {
    purged: Option<u64>,
    flushed: Option<LogPosition>,
    applied: Option<LogPosition>,
}

/// Reads the replica's positions, and updates those of its followers.
fn observe(local: &Local) -> Positions {
    let metrics = local.raft.metrics();
    let metrics = metrics.borrow_watched();
    let others = metrics.membership_config.nodes().filter(|(replica, _)| **replica != local.replica.0);
    let matched = others.filter_map(|(replica, home)| {
        let matched = metrics.replication.as_ref()?.get(replica)?;
        Some((Member { replica: ReplicaId(*replica), node: home.0 }, matched.map(|id| id.index)))
    });
    local.followers.lock().observe(
        metrics.last_log_index.unwrap_or_default(),
        &matched.collect(),
        Instant::now(),
    );
    Positions {
        purged: metrics.purged.map(|id| id.index),
        flushed: metrics.snapshot.as_ref().map(position),
        applied: metrics.last_applied.as_ref().map(position),
    }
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

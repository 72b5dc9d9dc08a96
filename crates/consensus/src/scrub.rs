//! Removes deleted content from a node's files, in one **round** per interval.
//!
//! A machine that removes or trims content [marks](crate::scrub_marks) its rows. The mark is written atomically with the removal and travels
//! in snapshots, so every replica finds it, whatever it missed. A round does this:
//!
//! 1. It purges each replica's log up to its mark, and at least up to where the previous round found it. The latter covers
//!    entries that left no rows, such as the retry of a redacted publish. Raft purges only what is flushed.
//! 2. In each replica whose mark is new, it rewrites the tables that held the removed content.
//! 3. It rewrites the log database, which also holds entries of replicas that have left this node, and checks that their tables are
//!    deleted.
//!
//! The node's [`Progress`] is saved after each step, so a restart neither postpones nor repeats a round.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use openraft::async_runtime::watch::WatchReceiver;
use roomkeeper_net::shared_tick;
use roomkeeper_storage::{Extent, read_checked, write_checked};
use roomkeeper_telemetry::Job;
use roomkeeper_types::{ReplicaId, Timestamp};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::registry::Local;
use crate::scrub_marks::{extent_after, newest_mark};
use crate::{Consensus, disk_threads, versioned};

/// Holds the [`Progress`], in the data database's folder. Earlier releases ignore it.
const FILE: &str = "scrubbed";
/// Of the file.
const VERSION: u8 = 1;

/// Between two checks whether a round is due, or a replica that it waits for has started.
const TICK: Duration = Duration::from_millis(500);
/// After a step that failed, unless the interval is shorter.
const RETRY_PAUSE: Duration = Duration::from_secs(300);
/// How often a round begins to rewrite the log database. A damaged table there stops the node, and must not do so at every start.
const LOG_ATTEMPTS_MAX: u8 = 2;
/// A compaction frees its inputs after about this many bytes, however large the database is.
const COMPACTION_BYTES_MAX: u64 = 2 << 30;
/// Longest wait for Raft to apply, flush or purge.
const RAFT_WAIT_MAX: Duration = Duration::from_secs(60);
const RAFT_POLL: Duration = Duration::from_millis(100);

/// How far the rounds are. The default makes the next round begin at once and scrub everything that has a mark.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Progress {
    /// When the latest round began, in milliseconds since 1970.
    began_ms: u64,
    /// The replicas that this round has yet to handle. One that does not run stays here until it does.
    pending: BTreeSet<ReplicaId>,
    /// Whether the log database has yet to be rewritten.
    is_log_pending: bool,
    /// Attempts at that in this round that did not succeed.
    log_attempts: u8,
    /// For each replica, the index (inclusive) up to which its marks have been handled.
    handled: BTreeMap<ReplicaId, u64>,
    /// The replicas that a release before 0.8 has trimmed without marks. Each is rewritten whole, once. The file has it as an added field.
    #[serde(skip)]
    unmarked: BTreeSet<ReplicaId>,
}

impl Progress {
    fn encode(&self) -> Bytes {
        versioned::encode(VERSION, &(self, &self.unmarked))
    }

    /// `stored` are the node's replicas.
    fn decode(bytes: &[u8], stored: Vec<ReplicaId>) -> Result<Self, versioned::DecodeError> {
        let mut fields = versioned::Fields::of(VERSION, bytes)?;
        let progress: Self = fields.read()?;
        let unmarked = fields.added()?.unwrap_or_else(|| stored.into_iter().collect());
        fields.end().map(|()| Self { unmarked, ..progress })
    }
}

impl Consensus {
    /// Scrubs this node's files once per `interval` of the wall clock `now`. Never returns; drop it before
    /// [`Consensus::shutdown`], which interrupts a compaction that is still running.
    pub fn scrub_every(
        &self,
        interval: Duration,
        job: Job,
        now: impl Fn() -> Timestamp + Send + 'static,
    ) -> BoxFuture<'static, ()> {
        let consensus = self.clone();
        // Lists the job before its first round.
        job.clear_error();
        Box::pin(async move {
            let started = now();
            let mut progress = consensus.load_progress(started).await.unwrap_or_else(|error| {
                tracing::warn!(%error, "the last scrub is unknown, starting a new one");
                Progress::default()
            });
            loop {
                shared_tick(TICK).await;
                let now_ms = now().millis();
                // A clock that was set back must not postpone the round indefinitely.
                let is_due = u128::from(now_ms.abs_diff(progress.began_ms)) >= interval.as_millis();
                let has_work = is_due || progress.is_log_pending || !progress.pending.is_empty();
                if let Err(error) = consensus.advance(&mut progress, is_due.then_some(now_ms)).await {
                    tracing::warn!(%error, "removed content may still be in this node's files, will retry");
                    job.fail(error);
                    tokio::time::sleep(RETRY_PAUSE.min(interval)).await;
                } else if has_work && progress.pending.is_empty() {
                    job.succeed();
                }
            }
        })
    }

    /// Begins a round if `begin_ms` is given, and does what the current round can do now.
    async fn advance(&self, progress: &mut Progress, begin_ms: Option<u64>) -> io::Result<()> {
        if let Some(began_ms) = begin_ms {
            let data = self.data.clone();
            let stored = BTreeSet::from_iter(disk_threads::run(move || data.replicas()).await?);
            progress.handled.retain(|replica, _| stored.contains(replica));
            progress.unmarked.retain(|replica| stored.contains(replica));
            (progress.began_ms, progress.pending, progress.is_log_pending) = (began_ms, stored, true);
            progress.log_attempts = 0;
            self.save_progress(progress).await?;
        }
        // One replica's failure must not hold up the others.
        let mut result = Ok(());
        let mut replicas = if progress.pending.is_empty() { Vec::new() } else { self.registry.all() };
        replicas.retain(|local| progress.pending.contains(&local.replica));
        for local in replicas {
            let replica = local.replica;
            match self.scrub_replica(&local, progress).await {
                Ok(handled) => {
                    progress.handled.extend(handled.map(|index| (replica, index)));
                    progress.pending.remove(&replica);
                    progress.unmarked.remove(&replica);
                    progress.is_log_pending = true;
                    self.save_progress(progress).await?;
                }
                Err(error) => result = Err(io::Error::other(format!("{replica}: {error}"))),
            }
        }
        if progress.is_log_pending {
            if progress.log_attempts >= LOG_ATTEMPTS_MAX {
                return Err(io::Error::other(
                    "rewriting the Raft logs failed twice, and waits for the next round",
                ));
            }
            self.check_space(self.log.table_bytes()?)?;
            progress.log_attempts += 1;
            self.save_progress(progress).await?;
            let (log, data) = (self.log.clone(), self.data.clone());
            disk_threads::run(move || log.scrub().and_then(|()| data.scrub_dropped())).await??;
            (progress.is_log_pending, progress.log_attempts) = (false, 0);
            self.save_progress(progress).await?;
            tracing::info!(replicas_left = progress.pending.len(), "scrubbed removed content from the files");
        }
        result
    }

    /// Purges a replica's log, and rewrites its rows if their mark is beyond the handled index. Returns the new handled index.
    async fn scrub_replica(&self, local: &Local, progress: &Progress) -> io::Result<Option<u64>> {
        let handled = progress.handled.get(&local.replica).copied();
        let is_unmarked = progress.unmarked.contains(&local.replica);
        // A crash may have lost a mark that replaying the log writes again.
        let last = Indexes::of(local).last;
        let is_replayed = || async {
            let now = Indexes::of(local);
            Ok(now.applied >= last.min(now.last))
        };
        wait_until("its log is not applied: the group may lack a quorum", is_replayed).await?;
        // In this order, so that the mark covers all entries up to `applied`.
        let (applied, store) = (Indexes::of(local).applied, local.store.clone());
        let mark = disk_threads::run(move || newest_mark(&store.view().uncached()))
            .await?
            .map_err(io::Error::other)?;
        let needs_rewrite = mark > handled || is_unmarked;
        if needs_rewrite {
            // Before the purge, which ends a running transfer. Its files may be the reason for the lack, and for endless retries.
            self.check_space(local.store.table_bytes()?)?;
        }
        if let Some(upto) = mark.max(handled) {
            purge(local, upto).await?;
        }
        if needs_rewrite {
            let store = local.store.clone();
            let scrub = move || {
                let extent = extent_after(&store.view().uncached(), handled).map_err(io::Error::other)?;
                store.scrub(if is_unmarked { Extent::All } else { extent }).map_err(io::Error::from)
            };
            disk_threads::run(scrub).await??;
        }
        Ok(handled.max(mark).max(applied))
    }

    fn check_space(&self, table_bytes: u64) -> io::Result<()> {
        let room = *self.log_room.borrow();
        match room.is_short || room.spare < table_bytes.min(COMPACTION_BYTES_MAX) {
            true => Err(io::Error::other("the disk is too full to rewrite files")),
            false => Ok(()),
        }
    }

    /// A node without the file counts its first interval from `now`.
    async fn load_progress(&self, now: Timestamp) -> io::Result<Progress> {
        let path = self.progress_path();
        if let Some(bytes) = disk_threads::run(move || read_checked(&path)).await?? {
            let data = self.data.clone();
            let stored = disk_threads::run(move || data.replicas()).await?;
            return Progress::decode(&bytes, stored).map_err(io::Error::other);
        }
        let progress = Progress { began_ms: now.millis(), ..Progress::default() };
        self.save_progress(&progress).await?;
        Ok(progress)
    }

    async fn save_progress(&self, progress: &Progress) -> io::Result<()> {
        let (path, bytes) = (self.progress_path(), progress.encode());
        Ok(disk_threads::run(move || write_checked(&path, &bytes)).await??)
    }

    fn progress_path(&self) -> PathBuf {
        self.data.path().join(FILE)
    }
}

/// A replica's log indexes, all inclusive: `purged ≤ flushed ≤ applied ≤ last`.
struct Indexes {
    purged: Option<u64>,
    flushed: Option<u64>,
    applied: Option<u64>,
    last: Option<u64>,
}

impl Indexes {
    fn of(local: &Local) -> Self {
        let metrics = local.raft.metrics();
        let metrics = metrics.borrow_watched();
        Self {
            purged: metrics.purged.map(|id| id.index),
            flushed: metrics.snapshot.map(|id| id.index),
            applied: metrics.last_applied.map(|id| id.index),
            last: metrics.last_log_index,
        }
    }
}

/// Purges the log up to `upto` (inclusive), and waits until that is on disk.
///
/// Both triggers are only requests. Raft ignores one for a snapshot while it builds another, and a leader postpones a purge
/// while it sends those entries. A follower that is down does not hold it up, and later gets a snapshot.
async fn purge(local: &Local, upto: u64) -> io::Result<()> {
    let is_purged = || async {
        let now = Indexes::of(local);
        let is_stored = local.log.state().first.is_none_or(|first| first.get() > upto);
        if now.purged >= Some(upto) && is_stored {
            return Ok(true);
        }
        let requested = match now.flushed >= Some(upto) {
            true => local.raft.trigger().purge_log(upto).await,
            false => local.raft.trigger().snapshot().await,
        };
        requested.map(|()| false).map_err(io::Error::other)
    };
    wait_until("its log is not purged: a follower may still be reading it", is_purged).await?;
    Ok(local.log.sync().await?)
}

async fn wait_until<F>(obstacle: &str, is_met: impl Fn() -> F) -> io::Result<()>
where
    F: Future<Output = io::Result<bool>>,
{
    let deadline = Instant::now() + RAFT_WAIT_MAX;
    while !is_met().await? {
        if Instant::now() >= deadline {
            return Err(io::Error::other(obstacle));
        }
        tokio::time::sleep(RAFT_POLL).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_of_release_0_7_has_every_replica_rewritten_once() {
        let stored = || vec![ReplicaId(3), ReplicaId(4)];
        let mut progress = Progress::decode(b"\x01\x09\0\0\0\x01\x03\x07", stored()).unwrap();
        assert_eq!((progress.began_ms, progress.handled[&ReplicaId(3)], progress.unmarked.len()), (9, 7, 2));
        progress.unmarked.clear();
        assert!(Progress::decode(&progress.encode(), stored()).unwrap().unmarked.is_empty());
    }
}

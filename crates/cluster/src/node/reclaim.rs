//! Has every replica on this node free the space of trimmed messages and deleted rooms, one replica at a time.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_net::shared_tick;
use roomkeeper_room::garbage::ShardGarbage;
use roomkeeper_storage::{Reclaimed, ReplicaStore, Urgency};
use roomkeeper_types::ReplicaId;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::disk::space::{free_and_total, reserve_of};
use crate::node::{Node, Shared};

/// Between two checks whether a pass over the replicas is due.
const TICK: Duration = Duration::from_secs(1);
/// While the disk has space, a pass is followed by a pause of this many times its duration, within the bounds below.
const PAUSE_FACTOR: u32 = 20;
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// On a full disk, compactions leave this part of the free space to the Raft logs and to flushes.
const MARGIN_PART: u64 = 8;
/// Between two warnings that space is missing.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A replica that was left without garbage needs no survey until one of these changes.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Checked {
    garbage_version: u64,
    urgency: Urgency,
}

struct Reclaimer {
    shared: Arc<Shared>,
    checked: BTreeMap<ReplicaId, Checked>,
    warned: Option<Instant>,
}

/// Runs until the node stops, which also interrupts a compaction.
pub(crate) async fn reclaim_space(shared: Arc<Shared>) {
    let space = shared.space.clone();
    let mut reclaimer = Reclaimer { shared, checked: BTreeMap::new(), warned: None };
    let mut due = Instant::now();
    loop {
        shared_tick(TICK).await;
        let begun = Instant::now();
        let waiting = space.awaiting_reclaim.lock().take();
        if begun >= due || waiting.is_some() || space.is_below_reserve() {
            let is_complete = reclaimer.pass(waiting.is_some()).await;
            if waiting.is_some_and(|waiting| waiting.send(is_complete).is_err()) {
                tracing::debug!("the caller that asked for a compaction has ended");
            }
            due = Instant::now() + (begun.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
        }
    }
}

impl Node {
    /// Has this node compact its deleted rows as eagerly as on a full disk. Returns whether none are left. For one caller at a time, which
    /// must end with the node.
    pub async fn reclaim(&self) -> bool {
        let (sender, is_complete) = oneshot::channel();
        *self.shared.space.awaiting_reclaim.lock() = Some(sender);
        is_complete.await.unwrap_or(false)
    }
}

impl Reclaimer {
    fn urgency(&self, is_wanted: bool) -> Urgency {
        if is_wanted || self.shared.space.is_below_reserve() { Urgency::DiskFull } else { Urgency::Routine }
    }

    /// Returns whether it has left no garbage that is worth a compaction.
    async fn pass(&mut self, is_wanted: bool) -> bool {
        let before = std::mem::take(&mut self.checked);
        let (mut has_failed, mut needs_space) = (false, false);
        for local in self.shared.shards.all() {
            let replica = local.group.replica();
            let now = Checked {
                garbage_version: local.group.store().garbage_version(),
                urgency: self.urgency(is_wanted),
            };
            let result = match before.get(&replica) == Some(&now) {
                true => Ok(Reclaimed::Done),
                false => self.reclaim(local.group.store().clone(), now.urgency).await,
            };
            match result {
                Ok(Reclaimed::Done) => drop(self.checked.insert(replica, now)),
                Ok(Reclaimed::NeedsSpace { bytes }) => {
                    needs_space = true;
                    if self.warned.is_none_or(|warned| warned.elapsed() >= WARNING_INTERVAL) {
                        let needed_mib = bytes.div_ceil(1 << 20);
                        tracing::warn!(shard = %local.shard, needed_mib, "too little free space to compact deleted rows");
                        self.warned = Some(Instant::now());
                    }
                }
                Err(_) if local.leaving.is_cancelled() => {}
                Err(error) => {
                    tracing::warn!(shard = %local.shard, %error, "cannot compact deleted rows, will retry");
                    has_failed = true;
                }
            }
        }
        if has_failed {
            // RocksDB recovers from a full disk only while it has no other work.
            sleep(PAUSE_MIN).await;
        }
        !has_failed && !needs_space
    }

    async fn reclaim(&self, store: ReplicaStore, urgency: Urgency) -> io::Result<Reclaimed> {
        if store.table_bytes()? < urgency.garbage_bytes_min() {
            return Ok(Reclaimed::Done);
        }
        let path = self.shared.dir.path().to_owned();
        let tuning = self.shared.tuning.clone();
        let is_full = self.shared.space.is_below_reserve();
        let free_bytes = move || {
            let (free, total) = free_and_total(&path)?;
            Ok(match is_full {
                // Using the reserve would make the node refuse writes.
                false => free.saturating_sub(reserve_of(&tuning, total)),
                true => free - free / MARGIN_PART,
            })
        };
        Ok(tokio::task::spawn_blocking(move || store.reclaim(&ShardGarbage, urgency, free_bytes)).await??)
    }
}

//! A leader's view of the followers that catch up: the entries that they still need, and their progress. Pure.
//!
//! A follower **pins** the log from its snapshot's position, and then from its last entry, for as long as it makes progress.
//! Without the pin, a busy group would purge the entries that follow a snapshot before that snapshot has arrived.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_types::{NodeId, Transfer, TransferObstacle, TransferPhase};
use tokio::time::Instant;

use crate::{GroupId, Member};

/// A follower that accepts nothing for this long loses its pin.
pub(crate) const STALL_MAX: Duration = Duration::from_secs(60);
/// A follower's lag is compared with its lag of this long ago.
const TREND_PERIOD: Duration = Duration::from_secs(60);
/// A second snapshot can be bad luck. A further one is reported.
const EXPORTS_EXPECTED_MAX: u32 = 2;

/// Shared by a replica's senders and the task that purges its log.
pub(crate) type SharedFollowers = Arc<Mutex<Followers>>;

/// The followers of one replica. Empty unless it leads. All indexes are inclusive.
#[derive(Default)]
pub(crate) struct Followers {
    all: BTreeMap<Member, Follower>,
    /// The leader's last entry at the previous observation.
    last: u64,
    /// Entries up to this one are purged, or must be purged regardless of pins.
    released: Option<u64>,
    /// All members had the entries up to this one, and they are committed. A follower learns it from its leader.
    pub(crate) replicated: Option<u64>,
}

#[derive(Default)]
struct Follower {
    matched: Option<u64>,
    /// Whether `matched` rose at the previous observation.
    is_advancing: bool,
    catch_up: Option<CatchUp>,
}

struct CatchUp {
    began: Instant,
    progressed: Instant,
    /// `None` while the follower receives entries.
    snapshot: Option<SnapshotProgress>,
    exports: u32,
    trend: Option<Trend>,
}

#[derive(Clone, Copy)]
struct Trend {
    sampled: Instant,
    lag: u64,
    is_growing: bool,
}

/// The state of a snapshot's sender. The follower will need the entries after `base`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SnapshotProgress {
    Queued,
    NoSpace,
    Exporting { base: u64 },
    Sending { base: u64, sent_bytes: u64, total_bytes: u64 },
    Installing { base: u64, total_bytes: u64 },
    Failed,
}

impl Followers {
    /// Takes the leader's last index and the last index of each follower. Called about once a second.
    pub(crate) fn observe(&mut self, last: u64, matched: &BTreeMap<Member, Option<u64>>, now: Instant) {
        let last_before = std::mem::replace(&mut self.last, last);
        self.all.retain(|member, _| matched.contains_key(member));
        for (member, &matched) in matched {
            let follower = self.all.entry(*member).or_default();
            follower.is_advancing = matched > follower.matched;
            follower.matched = follower.matched.max(matched);
            if matched >= Some(last_before) {
                follower.catch_up = None;
            } else if follower.is_advancing {
                let lag = follower.lag(last);
                follower.catch_up(now).advance(lag, now);
            }
        }
    }

    /// Records a step of a snapshot's sender.
    pub(crate) fn note_snapshot(&mut self, to: Member, progress: SnapshotProgress, now: Instant) {
        let catch_up = self.all.entry(to).or_default().catch_up(now);
        catch_up.snapshot = Some(progress);
        catch_up.trend = None;
        match progress {
            SnapshotProgress::Exporting { .. } => catch_up.exports += 1,
            SnapshotProgress::Sending { .. } => catch_up.progressed = now,
            SnapshotProgress::Queued
            | SnapshotProgress::NoSpace
            | SnapshotProgress::Installing { .. }
            | SnapshotProgress::Failed => {}
        }
    }

    /// Records that the follower has installed a snapshot, and needs the entries after `base`.
    pub(crate) fn note_installed(&mut self, to: Member, base: u64, now: Instant) {
        let follower = self.all.entry(to).or_default();
        follower.matched = follower.matched.max(Some(base));
        let catch_up = follower.catch_up(now);
        catch_up.snapshot = None;
        catch_up.progressed = now;
    }

    /// The last entry that can be purged without harm to a follower. `None`: no follower pins the log.
    pub(crate) fn pin(&self, now: Instant) -> Option<u64> {
        let pins = self.all.values().filter_map(|follower| follower.pin(now));
        pins.filter(|pin| self.keeps_entries_after(Some(*pin))).min()
    }

    /// Breaks the pins of all followers that lack an entry up to `upto`.
    pub(crate) fn release(&mut self, upto: Option<u64>) {
        self.released = self.released.max(upto);
    }

    /// Whether a follower whose log ends at `index` can continue without a snapshot.
    pub(crate) fn keeps_entries_after(&self, index: Option<u64>) -> bool {
        index >= self.released
    }

    /// The followers that catch up, for operators.
    pub(crate) fn transfers(&self, group: GroupId, from: NodeId, now: Instant) -> Vec<Transfer> {
        let shard = match group {
            GroupId::Meta => None,
            GroupId::Shard(shard) => Some(shard),
        };
        let describe = |(member, follower): (&Member, &Follower)| {
            let progress = follower.catch_up.as_ref()?.describe(now);
            Some(Transfer {
                shard,
                from,
                to: member.node,
                entries_behind: follower.lag(self.last),
                ..progress
            })
        };
        self.all.iter().filter_map(describe).collect()
    }
}

impl Follower {
    fn catch_up(&mut self, now: Instant) -> &mut CatchUp {
        self.catch_up.get_or_insert(CatchUp {
            began: now,
            progressed: now,
            snapshot: None,
            exports: 0,
            trend: None,
        })
    }

    fn lag(&self, last: u64) -> u64 {
        last.saturating_sub(self.matched.unwrap_or_default())
    }

    fn pin(&self, now: Instant) -> Option<u64> {
        let Some(catch_up) = &self.catch_up else { return self.matched.filter(|_| self.is_advancing) };
        match catch_up.snapshot {
            // The sender gives up a snapshot that stalls.
            Some(
                SnapshotProgress::Exporting { base }
                | SnapshotProgress::Sending { base, .. }
                | SnapshotProgress::Installing { base, .. },
            ) => Some(base),
            Some(SnapshotProgress::Queued | SnapshotProgress::NoSpace | SnapshotProgress::Failed) => None,
            None => self.matched.filter(|_| !catch_up.is_stalled(now)),
        }
    }
}

impl CatchUp {
    /// The follower has accepted entries, and still lacks `lag` of them.
    fn advance(&mut self, lag: u64, now: Instant) {
        self.progressed = now;
        self.snapshot.take_if(|snapshot| *snapshot == SnapshotProgress::Failed);
        if self.trend.is_none_or(|trend| now >= trend.sampled + TREND_PERIOD) {
            let is_growing = self.trend.is_some_and(|trend| lag > trend.lag);
            self.trend = Some(Trend { sampled: now, lag, is_growing });
        }
    }

    fn is_stalled(&self, now: Instant) -> bool {
        now >= self.progressed + STALL_MAX
    }

    fn obstacle(&self, now: Instant) -> Option<TransferObstacle> {
        match self.snapshot {
            Some(SnapshotProgress::NoSpace) => Some(TransferObstacle::NoSpace),
            None | Some(SnapshotProgress::Sending { .. } | SnapshotProgress::Failed)
                if self.is_stalled(now) =>
            {
                Some(TransferObstacle::Stalled)
            }
            Some(_) => (self.exports > EXPORTS_EXPECTED_MAX).then_some(TransferObstacle::Repeating),
            None => self.trend?.is_growing.then_some(TransferObstacle::TooSlow),
        }
    }

    fn describe(&self, now: Instant) -> Transfer {
        let at = |phase| Transfer {
            phase,
            elapsed_ms: u64::try_from((now - self.began).as_millis()).unwrap_or(u64::MAX),
            obstacle: self.obstacle(now),
            ..Transfer::default()
        };
        match self.snapshot {
            Some(SnapshotProgress::Queued | SnapshotProgress::NoSpace | SnapshotProgress::Failed) => {
                at(TransferPhase::Queued)
            }
            Some(SnapshotProgress::Exporting { .. }) => at(TransferPhase::Exporting),
            Some(SnapshotProgress::Sending { sent_bytes, total_bytes, .. }) => {
                Transfer { sent_bytes, total_bytes, ..at(TransferPhase::Sending) }
            }
            Some(SnapshotProgress::Installing { total_bytes, .. }) => {
                Transfer { sent_bytes: total_bytes, total_bytes, ..at(TransferPhase::Installing) }
            }
            None => at(TransferPhase::Replaying),
        }
    }
}

#[cfg(test)]
#[path = "followers_test.rs"]
mod tests;

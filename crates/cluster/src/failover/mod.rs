//! Fail-over that does not wait for Raft's timers.
//!
//! 1. A node that suspects another one (see [`roomkeeper_detector`]) asks the other voters of every group that the suspect
//!    leads, in one message per node.
//! 2. A majority of a group's voters must call the leader dead, and nobody may have heard it just now.
//! 3. The voter with the greatest log campaigns at once, past the lease of the dead leader; the others leave it to
//!    that one. If its campaign fails, or the leader has restarted unnoticed, [`leaderless`] goes on.
//! 4. A voter that hears the suspect ends the accusation, and the accuser waits longer each time, so that a bad
//!    link between two nodes does not flap owners.
//! 5. A leader that says that it gets too little CPU is replaced in the same way, by a voter that gets enough.
//!
//! Nothing here is needed for safety: who is elected, and that an epoch has one owner, is Raft's. A false alarm
//! costs a hand-over, never a message.

pub(crate) mod accuse;
pub(crate) mod handover;
pub(crate) mod leaderless;
pub(crate) mod leadership;
mod nomination;
pub(crate) mod offers;
pub(crate) mod pursue;

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_types::{NodeId, ShardId};
use tokio::sync::Notify;
use tokio::time::Instant;

/// A reason that is older than this is not the reason of what happens now.
const REASON_VALID: Duration = Duration::from_secs(5);

/// What fail-over keeps between its rounds.
#[derive(Default)]
pub(crate) struct Failover {
    /// Woken when another node accuses a leader: two that suspect the same should not wait for each other.
    accused: Notify,
    /// Notified when a replica of this node knows no leader.
    pub(crate) leaderless: Notify,
    reasons: Mutex<HashMap<ShardId, Reason>>,
    /// How often this node became an owner without a hand-over.
    unplanned: AtomicU64,
}

/// Why this node campaigns for a shard.
pub(crate) struct Reason {
    pub(crate) text: String,
    /// When the former owner was first suspected, or asked for the hand-over.
    pub(crate) since: Instant,
    pub(crate) is_hand_over: bool,
}

impl Failover {
    /// Another node suspects this one; failover tasks that suspect it too check again now.
    pub(crate) fn nudge(&self, node: NodeId) {
        tracing::trace!(%node, "accused by another node");
        self.accused.notify_waiters();
    }

    /// This node campaigns for the shard, for this reason.
    pub(crate) fn set_reason(&self, shard: ShardId, reason: Reason) {
        self.reasons.lock().insert(shard, reason);
    }

    /// Counts that this node was elected. Returns why, if that is known, and how long it took.
    pub(crate) fn note_election(&self, shard: ShardId) -> Option<(String, Duration)> {
        let reason = self.reasons.lock().remove(&shard).filter(|it| it.since.elapsed() < REASON_VALID);
        if !reason.as_ref().is_some_and(|it| it.is_hand_over) {
            self.unplanned.fetch_add(1, Ordering::Relaxed);
        }
        reason.map(|it| (it.text, it.since.elapsed()))
    }

    /// How often this node became an owner without a hand-over.
    pub(crate) fn unplanned_elections(&self) -> u64 {
        self.unplanned.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn every_election_but_a_hand_over_is_unplanned() {
        let (failover, shard) = (Failover::default(), ShardId(0));
        let elect = |is_hand_over| {
            failover.set_reason(shard, Reason { text: String::new(), since: Instant::now(), is_hand_over });
            failover.note_election(shard);
            failover.unplanned_elections()
        };
        assert_eq!([elect(true), elect(false), elect(true)], [0, 1, 1]);
        assert_eq!((failover.note_election(shard), failover.unplanned_elections()), (None, 2));
    }
}

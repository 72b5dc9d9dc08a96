//! Decides when a leader is idle, and keeps what its followers have answered to [node heartbeats](crate::heartbeats).
//!
//! Such an answer only prolongs the ownership. It never confirms a read, and openraft does not hear of it.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::async_runtime::Instant as _;
use openraft::metrics::RaftMetrics;
use parking_lot::Mutex;
use roomkeeper_types::{Epoch, LogIndex, ReplicaId};
use tokio::time::Instant;

use crate::Member;
use crate::raft_types::Types;

/// A leader whose whole log is committed, and on all replicas.
pub(crate) struct Settled {
    pub(crate) epoch: Epoch,
    pub(crate) other_voters: Vec<Member>,
    last: LogIndex,
    /// The age of the last request of Raft that a quorum has acked.
    quorum_age: Duration,
}

impl Settled {
    pub(crate) fn of(metrics: &RaftMetrics<Types>) -> Option<Self> {
        let last = metrics.local_committed.filter(|id| Some(id.index) == metrics.last_log_index)?;
        let membership = metrics.membership_config.membership();
        let is_replicated = metrics.replication.as_ref()?.values().all(|matched| *matched == Some(last));
        if !is_replicated || membership.get_joint_config().len() > 1 {
            return None;
        }
        let member = |id| Some(Member { replica: ReplicaId(id), node: membership.get_node(&id)?.0 });
        Some(Self {
            epoch: Epoch(metrics.current_term),
            other_voters: membership.voter_ids().filter(|id| *id != metrics.id).filter_map(member).collect(),
            last: LogIndex(last.index),
            quorum_age: metrics.last_quorum_acked?.elapsed(),
        })
    }
}

/// The idle state of one replica.
#[derive(Default)]
pub(crate) struct Idle(Mutex<State>);

#[derive(Default)]
struct State {
    /// The settled log that Raft's last heartbeat has announced as committed.
    announced: Option<(Epoch, LogIndex)>,
    waiting_reads: usize,
    /// For each voter, the epoch that it has confirmed last, and when that question was sent.
    confirmations: BTreeMap<ReplicaId, (Epoch, Instant)>,
}

/// Keeps a leader from being idle, until it is dropped.
pub(crate) struct WaitingRead<'idle>(&'idle Idle);

impl Idle {
    /// Returns `settled` if a node heartbeat may replace Raft's. Otherwise the caller must send Raft's, as it must
    /// without a `period`, or if a quorum has acked none for that long.
    pub(crate) fn skip_heartbeat(
        &self,
        settled: Option<Settled>,
        period: Option<Duration>,
    ) -> Option<Settled> {
        let mut state = self.0.lock();
        let log = settled.as_ref().map(|settled| (settled.epoch, settled.last));
        let is_announced = std::mem::replace(&mut state.announced, log) == log;
        let settled = settled?;
        state
            .confirmations
            .retain(|replica, _| settled.other_voters.iter().any(|voter| voter.replica == *replica));
        (is_announced && state.waiting_reads == 0 && Some(settled.quorum_age) < period).then_some(settled)
    }

    /// Has Raft send the next heartbeat.
    pub(crate) fn wake(&self) {
        self.0.lock().announced = None;
    }

    /// Has Raft send all heartbeats while a read waits for one.
    pub(crate) fn begin_read(&self) -> WaitingRead<'_> {
        self.0.lock().waiting_reads += 1;
        WaitingRead(self)
    }

    pub(crate) fn note_confirmation(&self, voter: ReplicaId, epoch: Epoch, sent: Instant) {
        let mut state = self.0.lock();
        let known = state.confirmations.entry(voter).or_insert((epoch, sent));
        *known = (*known).max((epoch, sent));
    }

    /// The latest time since which a majority of `voters` has confirmed `epoch`. The `leader` itself always does.
    pub(crate) fn confirmed_at(&self, epoch: Epoch, leader: ReplicaId, voters: &[Member]) -> Option<Instant> {
        let state = self.0.lock();
        let confirmed = |voter: &Member| match state.confirmations.get(&voter.replica) {
            _ if voter.replica == leader => Some(Instant::now()),
            Some((confirmed, sent)) if *confirmed == epoch => Some(*sent),
            _ => None,
        };
        let mut times: Vec<Instant> = voters.iter().filter_map(confirmed).collect();
        times.sort_unstable();
        times.into_iter().nth_back(voters.len() / 2)
    }
}

impl Drop for WaitingRead<'_> {
    fn drop(&mut self) {
        self.0.0.lock().waiting_reads -= 1;
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::NodeId;

    use super::*;

    const PERIOD: Duration = Duration::from_secs(1);

    fn skips(idle: &Idle, last: u64, quorum_age: Duration) -> bool {
        let settled = Settled { epoch: Epoch(2), other_voters: Vec::new(), last: LogIndex(last), quorum_age };
        idle.skip_heartbeat(Some(settled), Some(PERIOD)).is_some()
    }

    #[test]
    fn raft_sends_the_heartbeat_after_an_entry_a_refusal_or_a_period_and_during_a_read() {
        let idle = Idle::default();
        let next_two = |last| [skips(&idle, last, Duration::ZERO), skips(&idle, last, Duration::ZERO)];
        assert_eq!(next_two(7), [false, true]);
        assert_eq!(next_two(8), [false, true]);
        idle.wake();
        assert_eq!(next_two(8), [false, true]);
        assert!(!skips(&idle, 8, PERIOD));
        let read = idle.begin_read();
        assert_eq!(next_two(8), [false, false]);
        drop(read);
        assert_eq!(next_two(8), [true, true]);
    }

    #[test]
    fn confirmation_needs_a_majority_of_the_voters_in_the_same_epoch() {
        let voters = [1, 2, 3, 4, 5].map(|id| Member { replica: ReplicaId(id.into()), node: NodeId(id) });
        let (idle, now) = (Idle::default(), Instant::now());
        let confirm = |voter, epoch, seconds_ago| {
            idle.note_confirmation(ReplicaId(voter), Epoch(epoch), now - PERIOD * seconds_ago);
            idle.confirmed_at(Epoch(2), ReplicaId(1), &voters)
        };
        assert_eq!(confirm(2, 2, 1), None);
        assert_eq!(confirm(3, 1, 1), None, "an earlier epoch");
        assert_eq!(confirm(9, 2, 1), None, "not a voter");
        assert_eq!(confirm(4, 2, 3), Some(now - PERIOD * 3));
        assert_eq!(confirm(5, 2, 2), Some(now - PERIOD * 2));
        assert_eq!(confirm(5, 2, 4), Some(now - PERIOD * 2), "a late answer");
    }
}

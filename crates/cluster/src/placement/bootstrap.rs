//! Bootstraps a shard's group: any majority of its voters can start it, and only one group ever starts.
//!
//! 1. Meta names the replicas. The voters among them begin with the same first entry, if meta's leader confirms that
//!    the shard is not bootstrapped yet ([`first_voters`]). The one on the preferred node campaigns at once; without it another one
//!    does after Raft's election timeout.
//! 2. A first leader owns nothing until meta has recorded the bootstrap for its replica. It asks for that when all voters
//!    have begun, or [`LATE_MAX`] has passed: who begins later has no vote before the owner has filled its replica.
//! 3. Until then meta may name other replicas instead, all of them new: nothing was served, so nothing is lost. Which
//!    of the two comes first is decided by meta's log, and the replicas of the other group are deleted.
//!
//! `docs/decisions/0006-placement-through-meta.md` has the reasons.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_consensus::{Member, Role, Status};
use roomkeeper_detector::{Cause, Pings};
use roomkeeper_meta::{MetaCommand, MetaState, ShardRecord, voters};
use roomkeeper_types::{NodeId, ReplicaId, ShardId};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::backoff::{PATIENT_BACKOFF, QUICK_BACKOFF};
use crate::failover::leadership::Leadership;
use crate::shard::local::LocalShard;

/// One attempt to reach meta's leader.
const ATTEMPT: Duration = Duration::from_secs(5);
/// How long a first leader waits for voters that have not begun, unless their processes are known to be gone.
const LATE_MAX: Duration = Duration::from_secs(5);
/// How long after a first election others are waited for, so that their bootstraps are recorded together.
const TOGETHER: Duration = Duration::from_millis(20);

/// The voters that a replica begins its group with: none if the shard was bootstrapped before, or the replica has no vote.
/// `None`: the shard has other replicas by now. The state must be fresh: with an old one a replica that has lost its log
/// would vote again.
pub(crate) fn first_voters(fresh: &MetaState, shard: ShardId, member: Member) -> Option<&[Member]> {
    let record = fresh.shard(shard).filter(|record| record.has(member.replica))?;
    let voters = voters(&record.replicas);
    Some(if !record.bootstrapped && voters.contains(&member) { voters } else { &[] })
}

/// Lets replicas on preferred nodes campaign until their groups have a leader.
pub(crate) async fn elect_first_owners(leadership: Arc<Leadership>) {
    let mut backoff = PATIENT_BACKOFF;
    loop {
        let state = leadership.meta.state();
        let is_waiting = |local: &Arc<LocalShard>| {
            let record =
                state.shard(local.shard).filter(|record| needs_bootstrap(record, local.group.replica()));
            record.is_some_and(|record| record.preferred == leadership.me)
                && local.group.status().leader.is_none()
        };
        let waiting: Vec<_> = leadership.shards.all().into_iter().filter(is_waiting).collect();
        if waiting.is_empty() {
            return;
        }
        for local in waiting {
            if let Err(error) = local.group.campaign().await {
                tracing::warn!(shard = %local.shard, %error, "shard's first election did not begin");
            }
        }
        tokio::time::sleep(backoff.next_pause()).await;
    }
}

/// Tells meta of the groups that have their first leader here, until it has recorded their bootstrap. `bootstraps` wakes when a
/// replica here leads a shard that was never served, then at least every 50 ms until the bootstrap is recorded.
pub(crate) async fn report_bootstraps(leadership: Arc<Leadership>, bootstraps: Arc<Notify>) {
    let mut states = leadership.meta.states();
    let mut backoff = QUICK_BACKOFF;
    let is_gone = |node| {
        let suspicion = leadership.pings.suspicion(node);
        suspicion.is_some_and(|suspicion| suspicion.cause == Cause::Refused)
    };
    // First leaders here, and since when.
    let mut leading: BTreeMap<ReplicaId, Instant> = BTreeMap::new();
    loop {
        let state = states.borrow_and_update().clone();
        let mut led = BTreeMap::new();
        let mut replicas = Vec::new();
        for local in leadership.shards.all() {
            let (replica, status) = (local.group.replica(), local.group.status());
            let is_first = state.shard(local.shard).is_some_and(|record| needs_bootstrap(record, replica));
            if !is_first || status.role != Role::Leader || !status.term_applied {
                continue;
            }
            let since = leading.get(&replica).copied().unwrap_or_else(Instant::now);
            led.insert(replica, since);
            if since.elapsed() >= LATE_MAX || have_begun(&status, replica, is_gone) {
                replicas.push(replica);
            }
        }
        leading = led;
        let mut pause = Duration::MAX;
        // Meta would read the command as one of format 1, which named shards.
        if replicas.is_empty() || state.is_of_format_1() {
            backoff.reset();
        } else {
            let (count, command) = (replicas.len(), MetaCommand::Born { replicas });
            match leadership.meta.propose(&command, Instant::now() + ATTEMPT).await {
                Ok(_) => tracing::info!(count, "shards have their first leader here"),
                Err(error) => tracing::warn!(%error, "cannot report bootstrapped shards to meta yet"),
            }
            // Until it comes back as state. It never does if meta has named other replicas.
            pause = backoff.next_pause();
        }
        tokio::select! {
            () = bootstraps.notified() => tokio::time::sleep(TOGETHER).await,
            changed = states.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(pause) => {}
        }
    }
}

/// Whether the leader `me` knows that every voter has a log, but for those whose processes are gone.
fn have_begun(status: &Status, me: ReplicaId, is_gone: impl Fn(NodeId) -> bool) -> bool {
    let has_log = |replica| status.matched.get(&replica).copied().flatten().is_some();
    status.voters.iter().all(|voter| voter.replica == me || has_log(voter.replica) || is_gone(voter.node))
}

/// What an operator should know of a shard without an owner.
pub(crate) fn why_unowned(state: &MetaState, pings: &Pings, shard: ShardId) -> String {
    let unbootstrapped = state.shard(shard).filter(|record| !record.bootstrapped);
    match unbootstrapped.map(|record| pings.silent(voters(&record.replicas))).as_deref() {
        None => format!("{shard} has no owner that this node knows of"),
        Some("") => format!("{shard} is about to have its first owner"),
        Some(silent) => format!(
            "{shard} was never served, and {silent} of its nodes do not answer: start them, or give up those that \
             never come back (`roomkeeper node remove N --force`), and it begins on the others"
        ),
    }
}

/// Whether this is a replica of a shard that was never served.
fn needs_bootstrap(record: &ShardRecord, replica: ReplicaId) -> bool {
    !record.bootstrapped && record.has(replica)
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::{LogIndex, ShardCount};

    use super::*;
    use roomkeeper_meta::testing::cluster_of;
    use roomkeeper_meta::testing::{leader_status, member};

    const SHARD: ShardId = ShardId(0);

    fn placed_on(nodes: u32) -> MetaState {
        let mut state = cluster_of(nodes, ShardCount::new(1).unwrap());
        state.apply(MetaCommand::Place { table: vec![(1..=nodes).map(NodeId).collect()] });
        state
    }

    #[test]
    fn voters_of_an_unborn_shard_begin_it_and_are_odd() {
        for (nodes, count) in [(1, 1), (2, 1), (3, 3), (4, 3), (5, 5)] {
            let state = placed_on(nodes);
            let replicas = &state.shards[0].replicas;
            for (place, member) in replicas.iter().enumerate() {
                let expected = if place < count { &replicas[..count] } else { &[] };
                assert_eq!(first_voters(&state, SHARD, *member), Some(expected));
            }
        }
    }

    #[test]
    fn shard_is_begun_neither_twice_nor_by_replicas_that_were_replaced() {
        let mut state = placed_on(3);
        let former = state.shards[0].replicas[0];
        state.apply(MetaCommand::Renew { replica: former.replica });
        assert_eq!(first_voters(&state, SHARD, former), None);
        let present = state.shards[0].replicas[0];
        state.apply(MetaCommand::Born { replicas: vec![present.replica] });
        assert_eq!(first_voters(&state, SHARD, present), Some(&[][..]));
    }

    #[test]
    fn birth_waits_for_voters_without_a_log_unless_they_are_gone() {
        let mut status = leader_status(1, Instant::now());
        let (me, second, third) = (member(1), member(2), member(3));
        status.voters = vec![me, second, third];
        status.matched = [(second.replica, Some(LogIndex(1))), (third.replica, None)].into();
        assert!(!have_begun(&status, me.replica, |_| false));
        assert!(!have_begun(&status, me.replica, |node| node == second.node));
        assert!(have_begun(&status, me.replica, |node| node == third.node));
        status.matched.insert(third.replica, Some(LogIndex(0)));
        assert!(have_begun(&status, me.replica, |_| false));
    }
}

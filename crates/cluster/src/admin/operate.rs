//! Operator commands that meta's leader checks and carries out: drain, remove, recover and others.
//!
//! Any node takes a request and brings it to meta's leader, which refuses what would take a majority away.

use std::time::Duration;

use roomkeeper_consensus::Member;
use roomkeeper_meta::{Format, MetaCommand, MetaReply, MetaState, RevocationOrder, ShardRecord};
use roomkeeper_telemetry::{Event, EventKind};
use roomkeeper_types::{NodeId, ShardId};
use tokio::time::Instant;

use crate::error::OperateError;
use crate::meta::MetaError;
use crate::node::{Node, Shared};
use crate::peer::message::{Answer, Request};
use crate::peer::payload::Operation;

/// Longest wait for meta's leader.
const TIMEOUT: Duration = Duration::from_secs(10);

impl Node {
    /// Has a request carried out by the cluster. What it sets in motion goes on after this returns; the map shows
    /// how far it is.
    ///
    /// # Errors
    /// [`OperateError`].
    pub async fn operate(&self, operation: Operation) -> Result<(), OperateError> {
        let shared = &self.shared;
        let understand = |answer| match answer {
            Answer::Operated { refused } => Some(refused),
            _ => None,
        };
        let here = || shared.operate_here(operation.clone());
        let (request, deadline) = (Request::Operate(operation.clone()), Instant::now() + TIMEOUT);
        match shared.meta.at_leader(here, request, understand, deadline).await {
            Ok(None) => Ok(()),
            Ok(Some(refusal)) => Err(OperateError::Refused(refusal)),
            Err(error) => Err(OperateError::Unavailable(error.to_string())),
        }
    }
}

impl Shared {
    /// At meta's leader. Returns why the request was refused, if it was.
    pub(crate) async fn operate_here(&self, operation: Operation) -> Result<Option<String>, MetaError> {
        let state = self.meta.fresh_here().await?;
        if let Operation::Remove { node, force, fewer_copies } = operation {
            let voting = self.meta.group().map(|group| group.status().voters).unwrap_or_default();
            if node == self.identity.node {
                return Ok(Some(format!(
                    "{node} leads meta: drain it first (`roomkeeper node drain {} --wait`)",
                    node.0
                )));
            }
            let is_alive = |other| self.pings.is_alive(other);
            let mut checked = check_removal(&state, &voting, (node, force), is_alive);
            if !fewer_copies {
                // One that has just joined was perhaps not heard yet.
                checked =
                    checked.and_then(|()| check_copies(&state, node, |other| !self.pings.is_gone(other)));
            }
            if let Err(refusal) = checked {
                return Ok(Some(refusal));
            }
        }
        let (command, node, reason) = match operation {
            Operation::Recover(copies) => return self.recover_here(&copies).await,
            Operation::RotateSessionKey { ends_sessions } => {
                return self.apps.rotate_secret_here(ends_sessions).await;
            }
            Operation::Revoke { revocation, .. } => {
                return self.revoke_here(RevocationOrder::Add(revocation)).await;
            }
            Operation::Unrevoke(subject) => {
                return self.revoke_here(RevocationOrder::Remove(subject)).await;
            }
            Operation::NewProofKey { key, replaces } => {
                return self.add_proof_key_here(key, replaces).await;
            }
            Operation::Upgrade { format, next_node } => {
                let command = MetaCommand::Upgrade { format: Format(format), next_node };
                (command, self.identity.node, "an operator finished the upgrade")
            }
            Operation::Drain { node, force } => {
                (MetaCommand::Drain { node, force }, node, "drained by an operator")
            }
            Operation::Undrain(node) => (MetaCommand::Undrain { node }, node, "undrained by an operator"),
            Operation::Remove { node, force, .. } => {
                (MetaCommand::Remove { node, force }, node, "an operator removed it")
            }
        };
        match self.meta.propose_here(command.encode()).await? {
            MetaReply::Done => {
                let event = Event::new(EventKind::Membership, reason);
                self.events.record(Event { from: Some(node), ..event });
                Ok(None)
            }
            MetaReply::Refused(refusal) => Ok(Some(refusal.to_string())),
            reply => Err(MetaError::Unknown(format!("unexpected reply from meta: {reply:?}"))),
        }
    }
}

/// Refuses to remove a node without which a group would have no majority, or that was not drained.
fn check_removal(
    state: &MetaState,
    meta: &[Member],
    (node, force): (NodeId, bool),
    is_alive: impl Fn(NodeId) -> bool,
) -> Result<(), String> {
    let votes_in_meta = meta.iter().any(|voter| voter.node == node);
    if votes_in_meta && !force && state.nodes.contains_key(&node) {
        return Err(format!(
            "{node} votes in meta: drain it first (`roomkeeper node drain {} --wait`); if it never comes back, \
             `roomkeeper node remove {} --force` gives it up",
            node.0, node.0
        ));
    }
    let survives = |voters: &[Member]| {
        let left = voters.iter().filter(|voter| voter.node != node && is_alive(voter.node)).count();
        !voters.iter().any(|voter| voter.node == node) || left * 2 > voters.len()
    };
    let dead = || -> String {
        let silent: Vec<String> = state
            .nodes
            .keys()
            .filter(|other| **other != node && !is_alive(**other))
            .map(ToString::to_string)
            .collect();
        match silent.as_slice() {
            [] if !is_alive(node) => format!(
                "start {node} again; if it never comes back, `roomkeeper recover shards` goes on from the copies that \
                 are left"
            ),
            [] => format!("drain {node} instead: its shards move to other nodes first"),
            silent => format!("start {} again first", silent.join(", ")),
        }
    };
    if !survives(meta) {
        return Err(format!("without {node} meta would have no majority of its voters: {}", dead()));
    }
    // A shard that was never served begins on other nodes.
    let served = state.shards().filter(|(_, record)| record.bootstrapped);
    let endangered: Vec<ShardId> =
        served.filter(|(_, record)| !survives(record.voting())).map(|(shard, _)| shard).collect();
    match endangered.first() {
        Some(first) => Err(format!(
            "without {node} {} of {} shards would have no majority of their voters, {first} among them: {}",
            endangered.len(),
            state.shards.len(),
            dead()
        )),
        None => Ok(()),
    }
}

/// Refuses to give up the copies on a node while there are too few others to hold as many.
fn check_copies(state: &MetaState, node: NodeId, is_there: impl Fn(NodeId) -> bool) -> Result<(), String> {
    let copies = state.founded.map_or(0, |founded| founded.replicas as usize);
    let left = state.other_holders(node).filter(|other| is_there(*other)).count();
    let holds = |record: &ShardRecord| record.bootstrapped && record.on(node).is_some();
    if left >= copies || !state.shards().any(|(_, record)| holds(record)) {
        return Ok(());
    }
    let votes = match left.saturating_sub(usize::from(left.is_multiple_of(2))) {
        1 => "one voter, and the next node that dies takes shards down".to_owned(),
        votes => format!("{votes} voters"),
    };
    Err(format!(
        "without {node} {left} nodes are left for {copies} copies of each shard: each would have {votes}. Start a \
         replacement first (`roomkeeper node join` shows how) and ask again when `roomkeeper status` lists it; \
         --fewer-copies removes {node} all the same"
    ))
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::ShardCount;

    use roomkeeper_types::ReplicaId;

    use super::*;
    use roomkeeper_meta::testing::cluster_of;

    fn cluster(table: &[&[u32]], nodes: u32) -> MetaState {
        let mut state = cluster_of(nodes, ShardCount::new(table.len() as u32).unwrap());
        let table = table.iter().map(|row| row.iter().copied().map(NodeId).collect()).collect();
        state.apply(MetaCommand::Place { table });
        let replicas = state.shards.iter().map(|record| record.replicas[0].replica).collect();
        state.apply(MetaCommand::Born { replicas });
        state
    }

    fn check(state: &MetaState, node: u32, force: bool, dead: &[u32]) -> Result<(), String> {
        let meta: Vec<Member> =
            (1..=3).map(|node| Member { replica: ReplicaId(node.into()), node: NodeId(node) }).collect();
        check_removal(state, &meta, (NodeId(node), force), |other| !dead.contains(&other.0))
    }

    #[test]
    fn removal_of_a_dead_node_is_allowed_while_majorities_are_left() {
        let state = cluster(&[&[1, 2, 3], &[2, 3, 4]], 4);
        assert_eq!(check(&state, 2, true, &[2]), Ok(()));
        assert_eq!(check(&state, 4, true, &[]), Ok(()));
    }

    #[test]
    fn removal_that_leaves_fewer_nodes_than_copies_says_what_to_do_first() {
        let state = cluster(&[&[1, 2, 3], &[2, 3, 1]], 3);
        let refused = check_copies(&state, NodeId(3), |_| true).unwrap_err();
        assert!(
            refused.contains("2 nodes are left for 3 copies") && refused.contains("node join"),
            "{refused}"
        );
        assert_eq!(check_copies(&cluster(&[&[1, 2, 3]], 4), NodeId(3), |_| true), Ok(()));
        assert!(check_copies(&cluster(&[&[1, 2, 3]], 4), NodeId(3), |node| node != NodeId(4)).is_err());
        // It was drained.
        assert_eq!(check_copies(&cluster(&[&[1, 2]], 3), NodeId(3), |_| true), Ok(()));
    }

    #[test]
    fn removal_of_a_voter_of_meta_needs_force() {
        let refused = check(&cluster(&[&[1, 2, 3]], 3), 2, false, &[]).unwrap_err();
        assert!(refused.contains("votes in meta") && refused.contains("node drain 2 --wait"), "{refused}");
    }

    #[test]
    fn removal_that_takes_meta_s_majority_is_refused_and_names_who_is_missing() {
        let refused = check(&cluster(&[&[1, 2, 3]], 3), 2, true, &[2, 3]).unwrap_err();
        assert!(refused.contains("meta would have no majority") && refused.contains("start n3"), "{refused}");
    }

    #[test]
    fn removal_of_a_shard_s_only_voter_is_refused() {
        let state = cluster(&[&[1, 2], &[2, 1]], 4);
        assert_eq!(check(&state, 4, true, &[]), Ok(()));
        let refused = check(&state, 2, true, &[]).unwrap_err();
        assert!(refused.contains("1 of 2 shards") && refused.contains("drain n2 instead"), "{refused}");
    }

    #[test]
    fn removal_is_no_loss_for_a_shard_that_was_never_served() {
        let mut state = cluster(&[&[1, 2], &[2, 1]], 4);
        state.shards[1].bootstrapped = false;
        assert_eq!(check(&state, 2, true, &[]), Ok(()));
    }
}

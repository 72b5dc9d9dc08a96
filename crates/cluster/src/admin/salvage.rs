//! Recovers shards that have permanently lost the majority of their voters, from a surviving copy.
//!
//! Nobody but an operator can know that a node never comes back. So the cluster only shows what is left, and an
//! operator chooses the copy that each shard goes on from (`meta/recovery.rs`, `docs/decisions/0004-damaged-replicas-are-replaced.md`).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use roomkeeper_consensus::Member;
use roomkeeper_meta::{MetaCommand, MetaReply, MetaState, ShardRecord};
use roomkeeper_telemetry::{Event, EventKind};
use roomkeeper_types::{LogPosition, NodeId, ReplicaId, ShardId};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::error::OperateError;
use crate::meta::MetaError;
use crate::node::{Node, Shared};
use crate::peer::message::{Answer, Request};
use crate::peer::payload::{Found, ShardCopy};
use crate::recovery::liveness::{NodeAddresses, probe_liveness};

/// Longest wait for one node, which may have to open the logs of its replicas.
const ASK_TIMEOUT: Duration = Duration::from_secs(3);
/// Longest wait for a sign of life. The answer must arrive before the node that asks meta's leader gives up.
const SIGN_TIMEOUT: Duration = Duration::from_secs(1);
/// Longest wait for meta's leader.
const META_TIMEOUT: Duration = Duration::from_secs(5);

/// A shard without a majority of its voters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostShard {
    /// The shard.
    pub shard: ShardId,
    /// Its voters that do not answer, or cannot take part.
    pub lost: Vec<NodeId>,
    /// The last entry that any of those is known to have had. A copy that ends before it may lack acked messages.
    pub known: Option<LogPosition>,
    /// The copies that are left, the best one first.
    pub copies: Vec<ShardCopy>,
    /// Why it must not be recovered: a voter that says nothing here runs all the same, and may own the shard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objection: Option<String>,
}

impl Node {
    /// The shards that have lost the majority of their voters, as far as nodes answer now, with what is left of them.
    ///
    /// # Errors
    /// Meta has no majority itself.
    pub async fn lost_shards(&self) -> Result<Vec<LostShard>, OperateError> {
        let state = self.shared.meta.fresh(Instant::now() + META_TIMEOUT).await;
        let state = state.map_err(|error| {
            let way =
                "start the nodes that vote in it; if most of them never come back: `roomkeeper recover meta`";
            OperateError::Unavailable(format!("{error} ({way})"))
        })?;
        Ok(self.shared.find_lost(&state).await)
    }
}

impl Shared {
    async fn find_lost(&self, state: &MetaState) -> Vec<LostShard> {
        let bootstrapped = || state.shards().filter(|(_, record)| record.bootstrapped);
        let replicas: Vec<ReplicaId> =
            bootstrapped().flat_map(|(_, record)| record.copies()).map(|member| member.replica).collect();
        let there = state.nodes.keys().filter(|node| self.pings.is_alive(**node));
        let replicas = replicas.as_slice();
        let asked = there.map(|node| async move { Some((*node, self.found_at(*node, replicas).await?)) });
        let found: Vec<(NodeId, Found)> = join_all(asked).await.into_iter().flatten().collect();
        let answered: BTreeSet<NodeId> = found.iter().map(|(node, _)| *node).collect();
        let mut left: BTreeMap<ReplicaId, ShardCopy> = BTreeMap::new();
        let mut known: BTreeMap<ReplicaId, LogPosition> = BTreeMap::new();
        for (_, Found { copies, remembered }) in found {
            left.extend(copies.into_iter().map(|copy| (copy.replica, copy)));
            for (replica, standing) in remembered {
                if let Some(at) = standing.last {
                    let before = known.entry(replica).or_insert(at);
                    *before = at.max(*before);
                }
            }
        }
        let mut lost: Vec<LostShard> =
            bootstrapped().filter_map(|(shard, record)| judge(shard, record, &left, &known)).collect();
        if lost.iter().flat_map(|lost| &lost.lost).all(|node| answered.contains(node)) {
            return lost;
        }
        let (cluster, nodes) = (self.identity.cluster, NodeAddresses::all(state));
        let signs = probe_liveness(cluster, &nodes, &self.contacts.credentials, SIGN_TIMEOUT).await;
        for lost in &mut lost {
            let silent = lost.lost.iter().filter(|node| !answered.contains(node));
            let running = silent.filter_map(|node| Some((node, signs.running.get(node)?))).next();
            lost.objection = running.map(|(node, sign)| {
                format!(
                    "{node} runs, though {} does not hear it: {sign}. Repair the network between them; if {node} is to be given \
                     up, stop it for good first",
                    self.identity.node
                )
            });
        }
        lost
    }

    /// What a node has, if it answers.
    async fn found_at(&self, node: NodeId, replicas: &[ReplicaId]) -> Option<Found> {
        if node == self.identity.node {
            return Some(self.find_copies(replicas).await);
        }
        let request = Request::Copies(replicas.to_vec()).encode();
        match self.consensus.ask(node, request, ASK_TIMEOUT).await.map(|answer| Answer::decode(&answer)) {
            Ok(Ok(Answer::Copies(found))) => Some(found),
            answer => {
                tracing::debug!(%node, ?answer, "a node did not report its replicas");
                None
            }
        }
    }

    /// What this node has and knows of these replicas.
    pub(crate) async fn find_copies(&self, replicas: &[ReplicaId]) -> Found {
        let here: BTreeSet<ReplicaId> = self.dir.data.replicas().into_iter().collect();
        let mut copies = Vec::new();
        for replica in replicas.iter().filter(|replica| here.contains(replica)) {
            match self.consensus.last_entry(*replica).await {
                Ok(last) => {
                    let quarantined = self.quarantine.holds(*replica);
                    copies.push(ShardCopy { node: self.identity.node, replica: *replica, last, quarantined });
                }
                Err(error) => tracing::warn!(%replica, %error, "a copy cannot be read"),
            }
        }
        Found { copies, remembered: self.quarantine.recall(false, replicas).positions }
    }

    /// At meta's leader. Returns why the choices were refused, if they were: then nothing was done.
    pub(crate) async fn recover_here(&self, chosen: &[ReplicaId]) -> Result<Option<String>, MetaError> {
        let state = self.meta.fresh_here().await?;
        let lost = self.find_lost(&state).await;
        let mut copies = Vec::with_capacity(chosen.len());
        for replica in chosen {
            // What is in no record was recovered before: asked again after an answer that was lost.
            let Some((shard, record)) = state.copied(*replica) else { continue };
            if record.recovers_from(*replica) {
                continue;
            }
            let Some(lost) = lost.iter().find(|lost| lost.shard == shard) else {
                return Ok(Some(format!(
                    "{shard} has the majority of its voters back and needs no recovery: check its status again"
                )));
            };
            if let Some(objection) = &lost.objection {
                return Ok(Some(format!("{shard} may still be served: {objection}")));
            }
            copies.push(*replica);
        }
        if copies.is_empty() {
            return Ok(None);
        }
        let told = copies.clone();
        match self.meta.propose_here(MetaCommand::Recover { copies }.encode()).await? {
            MetaReply::Done => {
                for replica in told {
                    let shard = state.copied(replica).map(|(shard, _)| shard);
                    let reason = format!(
                        "an operator recovered it from the copy of {replica}: the other copies are lost"
                    );
                    self.events.record(Event { shard, ..Event::new(EventKind::Repair, reason) });
                }
                Ok(None)
            }
            MetaReply::Refused(refusal) => Ok(Some(refusal.to_string())),
            reply => Err(MetaError::Unknown(format!("unexpected reply from meta: {reply:?}"))),
        }
    }
}

/// The shard, if most of its voters have no copy that could take part.
fn judge(
    shard: ShardId,
    record: &ShardRecord,
    left: &BTreeMap<ReplicaId, ShardCopy>,
    known: &BTreeMap<ReplicaId, LogPosition>,
) -> Option<LostShard> {
    let voting = record.voting();
    let takes_part = |voter: &Member| left.get(&voter.replica).is_some_and(|copy| !copy.quarantined);
    let lost: Vec<&Member> = voting.iter().filter(|voter| !takes_part(voter)).collect();
    if (voting.len() - lost.len()) * 2 > voting.len() {
        return None;
    }
    let copies = record.copies();
    let mut copies: Vec<ShardCopy> =
        copies.iter().filter_map(|member| left.get(&member.replica)).cloned().collect();
    copies.sort_by_key(|copy| Reverse((!copy.quarantined, copy.last, copy.replica)));
    Some(LostShard {
        shard,
        known: lost.iter().filter_map(|voter| known.get(&voter.replica)).max().copied(),
        lost: lost.iter().map(|voter| voter.node).collect(),
        copies,
        objection: None,
    })
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::{Epoch, LogIndex};

    use super::*;
    use roomkeeper_meta::PlanVersion;

    fn at(epoch: u64, index: u64) -> LogPosition {
        LogPosition { epoch: Epoch(epoch), index: LogIndex(index) }
    }

    fn judged(left: &[(u64, LogPosition)], known: &[(u64, LogPosition)]) -> Option<LostShard> {
        let record = ShardRecord {
            replicas: (1..=3).map(|id| Member { replica: ReplicaId(id), node: NodeId(id as u32) }).collect(),
            preferred: NodeId(1),
            bootstrapped: true,
            version: PlanVersion::default(),
            plan: None,
            lost: BTreeSet::new(),
            recovery: None,
        };
        let copy = |(id, at): &(u64, LogPosition)| ShardCopy {
            node: NodeId(*id as u32),
            replica: ReplicaId(*id),
            last: Some(*at),
            quarantined: false,
        };
        let left = left.iter().map(|left| (ReplicaId(left.0), copy(left))).collect();
        judge(ShardId(0), &record, &left, &known.iter().map(|(id, at)| (ReplicaId(*id), *at)).collect())
    }

    #[test]
    fn shard_whose_majority_answers_elects_by_itself() {
        assert_eq!(judged(&[(1, at(3, 9)), (2, at(3, 9))], &[]), None);
    }

    #[test]
    fn best_copy_comes_first_and_what_lost_voters_had_is_known() {
        let lost = judged(&[(2, at(3, 9))], &[(1, at(3, 12)), (2, at(3, 9)), (3, at(3, 11))]).unwrap();
        assert_eq!((lost.lost, lost.known), (vec![NodeId(1), NodeId(3)], Some(at(3, 12))));
        assert_eq!(lost.copies.len(), 1);
        let nothing = judged(&[], &[]).unwrap();
        assert_eq!((nothing.copies, nothing.known), (vec![], None));
    }
}

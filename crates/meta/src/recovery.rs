//! Groups that have lost their majority for good: a new one takes their place.

use roomkeeper_consensus::Member;
use roomkeeper_types::{NodeId, ReplicaId, ShardId};
use serde::{Deserialize, Serialize};

use crate::command::{MetaReply, Refusal};
use crate::plans::check_version;
use crate::shard::{PlanVersion, ShardRecord};
use crate::state::MetaState;

/// After meta lost its majority, ids go on this much higher: entries that only lost nodes had may have given ids away.
const REPLICAS_SKIPPED: u64 = 1_000_000;
const NODES_SKIPPED: u32 = 100;

/// A shard's former group was given up, and a new one begins with the copy that one of its replicas had.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The replica whose copy it is.
    pub from: Member,
    /// What the shard had before, `from` included: kept on disk, without taking part, until the new group has an
    /// owner. Should the copy turn out to be unreadable, another one can still be chosen.
    pub former: Vec<Member>,
}

impl ShardRecord {
    /// Whether the replica has no part in its group any more, but its data may still be needed.
    pub fn keeps(&self, replica: ReplicaId) -> bool {
        let has = |recovery: &Recovery| recovery.former.iter().any(|member| member.replica == replica);
        self.recovery.as_ref().is_some_and(has)
    }

    /// Whether a new group is about to begin with this replica's copy.
    pub fn recovers_from(&self, replica: ReplicaId) -> bool {
        self.recovery.as_ref().is_some_and(|recovery| recovery.from.replica == replica)
    }

    /// Every replica that may have a copy of the shard.
    pub fn copies(&self) -> Vec<Member> {
        let former = self.recovery.iter().flat_map(|recovery| &recovery.former);
        let mut all: Vec<Member> = former.chain(&self.replicas).copied().collect();
        all.sort();
        all.dedup();
        all
    }
}

impl MetaState {
    /// The shard that the replica may have a copy of.
    pub fn copied(&self, replica: ReplicaId) -> Option<(ShardId, &ShardRecord)> {
        self.shards().find(|(_, record)| record.has(replica) || record.keeps(replica))
    }

    /// The shards that these replicas have copies of go on as new groups, each with a new replica on the same node as
    /// its only member. All or none.
    pub fn recover(&mut self, copies: &[ReplicaId]) -> Result<MetaReply, Refusal> {
        let mut recoveries = Vec::with_capacity(copies.len());
        for replica in copies {
            let (shard, record) = self.copied(*replica).ok_or(Refusal::UnknownReplica(*replica))?;
            let former = record.copies();
            let from = former.iter().copied().find(|member| member.replica == *replica);
            let from = from.ok_or(Refusal::UnknownReplica(*replica))?;
            if !self.nodes.contains_key(&from.node) {
                return Err(Refusal::UnknownNode(from.node));
            }
            if !record.recovers_from(*replica) {
                recoveries.push((shard, PlanVersion(record.version.0 + 1), Recovery { from, former }));
            }
        }
        for (shard, version, recovery) in recoveries {
            self.overrides.remove(&shard);
            let record = self.unbootstrapped(&[recovery.from.node], version);
            self.shards[shard.0 as usize] =
                ShardRecord { bootstrapped: true, recovery: Some(recovery), ..record };
        }
        Ok(MetaReply::Done)
    }

    /// The new group has an owner: what is left of the former one may go.
    pub fn recovered(&mut self, shard: ShardId, version: PlanVersion) -> Result<MetaReply, Refusal> {
        check_version(shard, self.placed(shard)?, version)?;
        self.shards[shard.0 as usize].recovery = None;
        Ok(MetaReply::Done)
    }

    /// Meta itself goes on as a new group with `replica` on `node`, without the lost nodes. Every other node gets a
    /// new replica of meta, since its present one is of the former group.
    pub fn survive(
        &mut self,
        node: NodeId,
        replica: ReplicaId,
        lost: &[NodeId],
    ) -> Result<MetaReply, Refusal> {
        let known = self.nodes.get(&node).ok_or(Refusal::UnknownNode(node))?.meta_replica;
        if known == replica {
            return Ok(MetaReply::Done);
        }
        if replica < self.next_replica {
            return Err(Refusal::UnknownReplica(replica));
        }
        self.next_replica = ReplicaId(replica.0 + 1);
        self.next_node = NodeId(self.next_node.0 + NODES_SKIPPED);
        self.nodes.retain(|other, _| !lost.contains(other));
        let others: Vec<NodeId> = self.nodes.keys().copied().collect();
        for other in others {
            let renewed = if other == node { replica } else { self.next_replica() };
            if let Some(record) = self.nodes.get_mut(&other) {
                record.former_meta = Some(std::mem::replace(&mut record.meta_replica, renewed));
            }
        }
        Ok(MetaReply::Done)
    }

    /// An id for the first replica of a new meta group, when this state may miss what the former one has decided.
    pub fn replica_beyond(&self) -> ReplicaId {
        ReplicaId(self.next_replica.0 + REPLICAS_SKIPPED)
    }
}

//! Meta's record of one shard.

use std::collections::BTreeSet;
use std::fmt;

use roomkeeper_consensus::Member;
use roomkeeper_types::{NodeId, ReplicaId};
use serde::{Deserialize, Serialize};

use crate::recovery::Recovery;

/// Counts the plans of a shard. Commands that change or report a plan name the version that they are based on.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub struct PlanVersion(pub u64);

/// One shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardRecord {
    /// Its replicas. Without a plan: exactly those of its group, in order of preference. With one: all that the
    /// group may have now, and those that it is to have. A node may have two, the newer one in the place of one
    /// that is lost.
    pub replicas: Vec<Member>,
    /// The node that should own it.
    pub preferred: NodeId,
    /// One of its replicas may have owned it. Until then nothing was served, and all replicas may be replaced at once.
    pub bootstrapped: bool,
    /// The version of its plan, or of the last one that it had.
    pub version: PlanVersion,
    /// Where it is moving, if it is.
    pub plan: Option<Plan>,
    /// The shard's replicas that are lost: they are never wanted again.
    pub lost: BTreeSet<ReplicaId>,
    /// Its group is a new one that has had no owner yet, since the former one lost its majority for good.
    pub recovery: Option<Recovery>,
}

/// Which replicas a shard's group is to have. Its owner brings that about; what it has to do next follows from the
/// group's present members, so that any owner can go on where another one was cut off.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The replicas that the group had when it was last known to have exactly those of its record.
    pub from: Vec<Member>,
    /// In order of preference; the first one's node should own the shard.
    pub target: Vec<Member>,
}

impl ShardRecord {
    /// The replica on this node, if it has one. Of two the newer one: the other one is lost.
    pub fn on(&self, node: NodeId) -> Option<Member> {
        let here = self.replicas.iter().filter(|member| member.node == node);
        here.max_by_key(|member| member.replica).copied()
    }

    /// Whether the replica is one of this shard's.
    pub fn has(&self, replica: ReplicaId) -> bool {
        self.replicas.iter().any(|member| member.replica == replica)
    }

    /// The voters that the group had before its plan, if it has one: the new ones may not have caught up.
    pub fn voting(&self) -> &[Member] {
        voters(self.plan.as_ref().map_or(&self.replicas, |plan| &plan.from))
    }

    /// The replicas that the group is to have, in order of preference.
    pub fn wanted(&self) -> &[Member] {
        self.plan.as_ref().map_or(&self.replicas, |plan| &plan.target)
    }

    /// The nodes of [`Self::wanted`].
    pub fn wanted_nodes(&self) -> Vec<NodeId> {
        self.wanted().iter().map(|member| member.node).collect()
    }
}

/// The replicas of a group that vote: an odd number of them, in order of preference. With two replicas one votes and the other learns:
/// two voters would fail twice as often as one.
pub fn voters<T>(replicas: &[T]) -> &[T] {
    let count = replicas.len();
    let odd = if count.is_multiple_of(2) { count.saturating_sub(1) } else { count };
    &replicas[..odd]
}

impl fmt::Display for PlanVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v{}", self.0)
    }
}

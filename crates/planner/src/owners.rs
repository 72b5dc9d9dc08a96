//! Which nodes should own shards, by their weights and the operator's owner zones. The others only vote, until a failover needs them.

use std::collections::BTreeSet;

use roomkeeper_meta::{MetaState, NodeRecord, NodeSpec, NodeState, ShardRecord, voters};
use roomkeeper_types::NodeId;

/// How suitable a node is as an owner, the best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum OwnerRank {
    /// It has a weight, and is in an owner zone if any are named.
    Wanted,
    /// It has a weight, but is outside the owner zones.
    OtherZone,
    /// It has the weight 0.
    Weightless,
}

impl OwnerRank {
    /// The rank of a node. Without `owner_zones`, owners may live anywhere.
    pub fn of(spec: &NodeSpec, owner_zones: &[String]) -> Self {
        if spec.weight == 0 {
            Self::Weightless
        } else if owner_zones.is_empty() || spec.zone.as_ref().is_some_and(|zone| owner_zones.contains(zone))
        {
            Self::Wanted
        } else {
            Self::OtherZone
        }
    }
}

/// The active nodes to which a shard's `owner` should hand it, the best first: the preferred one, and then, for as long as that one
/// cannot take it, the voters that outrank the owner.
pub fn better_owners(
    state: &MetaState,
    owner_zones: &[String],
    record: &ShardRecord,
    owner: NodeId,
) -> Vec<NodeId> {
    if record.preferred == owner || record.plan.is_some() {
        return Vec::new();
    }
    let rank = |node: &NodeId| state.nodes.get(node).map(|it| OwnerRank::of(&it.spec, owner_zones));
    let mut nodes: Vec<NodeId> = voters(&record.replicas).iter().map(|voter| voter.node).collect();
    nodes.retain(|node| state.nodes.get(node).is_some_and(|it| it.state == NodeState::Active));
    nodes.retain(|node| *node == record.preferred || rank(node) < rank(&owner));
    nodes.sort_by_key(|node| (*node != record.preferred, rank(node)));
    nodes
}

/// Names the owner zones in which no owner can live, such as mistyped ones. A lost node still counts, because it may return.
pub fn owner_zones_warning(state: &MetaState, owner_zones: &[String]) -> Option<String> {
    if state.shards.is_empty() || state.awaits_initial_nodes() {
        return None;
    }
    let could_own = |record: &&NodeRecord| record.state != NodeState::Draining && record.spec.weight > 0;
    let zones: BTreeSet<&str> =
        state.nodes.values().filter(could_own).filter_map(|record| record.spec.zone.as_deref()).collect();
    let empty: Vec<&String> = owner_zones.iter().filter(|zone| !zones.contains(zone.as_str())).collect();
    (!empty.is_empty()).then(|| {
        format!(
            "no owner can live in {empty:?} of placement.owner_zones: correct that setting, or add a node there. The nodes with a \
             weight above 0 are in the zones {:?}",
            Vec::from_iter(zones)
        )
    })
}

#[cfg(test)]
#[path = "owners_test.rs"]
mod tests;

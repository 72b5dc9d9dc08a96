//! Keeps balancing by count from undoing moves by load.
//!
//! The ring counts a moved shard where it placed it ([`Override::ring`]), so the move leaves its shares unchanged. When the ring
//! changes that placement, [`carry_over`] applies the move to the new one.

use roomkeeper_meta::{MetaState, Override};
use roomkeeper_ring::Member;
use roomkeeper_types::{NodeId, ShardId};

/// The shard's override, unless one of the nodes between which it moved a replica is unusable, or the move would not be made
/// today. The ring must then start from the actual replicas.
pub(crate) fn in_force<'s>(
    state: &'s MetaState,
    shard: ShardId,
    members: &[Member],
    is_abandoned: impl Fn(NodeId) -> bool,
) -> Option<&'s Override> {
    let stored = state.overrides.get(&shard)?;
    let actual = state.shard(shard)?.wanted_nodes();
    let member = |node: NodeId| members.iter().find(|member| member.node == node && !is_abandoned(node));
    let is_in_force = only_in(&stored.ring, &actual).all(|node| member(node).is_some())
        && only_in(&actual, &stored.ring).all(|node| member(node).is_some_and(|it| it.weight > 0))
        && !is_barred_from_owning(members, actual[0]);
    is_in_force.then_some(stored)
}

/// The new nodes of a shard that is on `actual`, and that the ring now places on `next`, which must not be empty.
pub(crate) fn carry_over(
    state: &MetaState,
    members: &[Member],
    former: &Override,
    actual: &[NodeId],
    next: &[NodeId],
) -> Vec<NodeId> {
    let mut substitutes = only_in(actual, &former.ring).filter(|node| !next.contains(node));
    let substitute = |node: &NodeId| {
        let was_relieved = former.ring.contains(node) && !actual.contains(node);
        if was_relieved { substitutes.next().unwrap_or(*node) } else { *node }
    };
    let mut nodes: Vec<NodeId> = next.iter().map(substitute).collect();
    if most_in_one_zone(state, &nodes) > most_in_one_zone(state, next) {
        nodes = next.to_vec();
    }
    if next.first() == former.ring.first() {
        // If the owner loses its replica, its replacement takes over, because the ring's choice was too busy.
        let owner = nodes.iter().position(|node| Some(node) == actual.first());
        let replacement = nodes.iter().position(|node| !actual.contains(node));
        nodes[..=owner.or(replacement).unwrap_or(0)].rotate_right(1);
    }
    if is_barred_from_owning(members, nodes[0]) { next.to_vec() } else { nodes }
}

fn is_barred_from_owning(members: &[Member], node: NodeId) -> bool {
    members.iter().any(|member| member.node == node && !member.may_own)
}

/// The most replicas on these nodes that one zone's failure would take. A node without a zone fails alone.
pub(crate) fn most_in_one_zone(state: &MetaState, nodes: &[NodeId]) -> usize {
    let zone = |node: &NodeId| state.nodes.get(node).and_then(|record| record.spec.zone.as_deref());
    let in_zone = |name: &str| nodes.iter().filter(|node| zone(node) == Some(name)).count();
    nodes.iter().filter_map(zone).map(in_zone).max().unwrap_or(1)
}

fn only_in(these: &[NodeId], others: &[NodeId]) -> impl Iterator<Item = NodeId> {
    these.iter().copied().filter(|node| !others.contains(node))
}

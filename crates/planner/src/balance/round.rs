//! The cluster in one round, as it will be once all planned moves are done.

use std::collections::BTreeMap;

use roomkeeper_meta::{MetaState, MoveCause, Override, ShardRecord};
use roomkeeper_ring::Member;
use roomkeeper_types::{NodeId, ShardId, Timestamp};

use super::Policy;
use crate::busy::{Bounds, Busy};
use crate::overrides::{in_force, most_in_one_zone};
use crate::report::{Disk, Report};
use crate::table::{NewPlan, members};

/// A moved shard rests for this many times [`Policy::after`].
const REST: u32 = 10;
/// A node gets no replica that would fill more than this part of its disk.
const DISK_USAGE_MAX: f64 = 0.75;

#[derive(Clone)]
pub(super) struct Round<'a> {
    pub(super) state: &'a MetaState,
    pub(super) reports: &'a BTreeMap<NodeId, Report>,
    pub(super) policy: Policy,
    /// The nodes that may become owners.
    pub(super) nodes: BTreeMap<NodeId, Share>,
    pub(super) busy: Busy,
    /// The nodes of the ring.
    members: Vec<Member>,
    /// The cost of each shard that has any.
    costs: BTreeMap<ShardId, f64>,
    pub(super) moves: Vec<NewPlan>,
    now: Timestamp,
}

/// A node's part of the load.
#[derive(Clone, Copy)]
pub(super) struct Share {
    pub(super) cost: f64,
    pub(super) weight: f64,
}

impl Share {
    pub(super) fn level_with(self, cost: f64) -> f64 {
        (self.cost + cost) / self.weight
    }
}

impl<'a> Round<'a> {
    /// A round in which nodes have only the load that belongs to none of their shards: deliveries that they relay.
    pub(super) fn new(
        state: &'a MetaState,
        owner_zones: &[String],
        reports: &'a BTreeMap<NodeId, Report>,
        is_fit: impl Fn(NodeId) -> bool,
        policy: Policy,
        now: Timestamp,
    ) -> Self {
        let members = members(state, owner_zones, |node| !is_fit(node));
        let nodes = members.iter().filter(|member| member.may_own && !member.silent).filter_map(|member| {
            let report = reports.get(&member.node)?;
            let owned: f64 = report.shards.values().map(|load| load.traffic_cost() as f64).sum();
            let cost = (report.total.traffic_cost() as f64 - owned).max(0.0);
            Some((member.node, Share { cost, weight: member.weight.max(1).into() }))
        });
        let bounds = Bounds { per_node: 1, all: policy.bounds.all.div_ceil(2) };
        Self {
            state,
            reports,
            policy,
            nodes: nodes.collect(),
            busy: Busy::of(state, bounds),
            members,
            costs: BTreeMap::new(),
            moves: Vec::new(),
            now,
        }
    }

    /// Charges each shard to the node that should own it, so that a pending hand-over counts as done. If that node can own nothing,
    /// the present owner pays. A shard that nobody reports keeps its `former` cost. Returns the reported costs.
    pub(super) fn add_shards(&mut self, former: &BTreeMap<ShardId, f64>) -> BTreeMap<ShardId, f64> {
        let mut owners = BTreeMap::new();
        let mut reported = BTreeMap::new();
        for (node, report) in self.reports {
            for (shard, load) in &report.shards {
                owners.insert(*shard, *node);
                reported.insert(*shard, load.traffic_cost() as f64);
            }
        }
        self.costs = former.iter().chain(&reported).map(|(shard, cost)| (*shard, *cost)).collect();
        for (shard, record) in self.state.shards() {
            let wanted = record.wanted().first().map(|member| member.node);
            let owner = wanted.filter(|node| self.nodes.contains_key(node)).or(owners.get(&shard).copied());
            if let Some(owner) = owner {
                self.charge(owner, self.cost(shard));
            }
        }
        reported
    }

    pub(super) fn cost(&self, shard: ShardId) -> f64 {
        self.costs.get(&shard).copied().unwrap_or_default()
    }

    pub(super) fn disk(&self, node: NodeId) -> Option<&'a Disk> {
        self.reports.get(&node)?.disk.as_ref()
    }

    /// The nodes that may take over the shard's replica on `from`. The owner's replica needs a node that may own.
    pub(super) fn takers(&self, record: &ShardRecord, from: NodeId) -> impl Iterator<Item = NodeId> {
        let may_take = move |member: &&Member| {
            !member.silent && member.weight > 0 && (member.may_own || record.preferred != from)
        };
        self.members.iter().filter(may_take).map(|member| member.node)
    }

    /// The shard's record, if the shard is at rest and may move.
    pub(super) fn movable(&self, shard: ShardId) -> Option<&'a ShardRecord> {
        let record = self.state.shard(shard)?;
        let rest_ms = (self.policy.after * REST).as_millis();
        // A move that seems to lie far ahead was stamped by a wrong clock.
        let is_recent = |last: &Override| u128::from(last.at.0.abs_diff(self.now.0)) < rest_ms;
        let is_movable = record.bootstrapped
            && record.plan.is_none()
            && record.recovery.is_none()
            && record.replicas.iter().all(|replica| self.members.iter().any(|it| it.node == replica.node))
            && !self.state.overrides.get(&shard).is_some_and(is_recent)
            && self.moves.iter().all(|plan| plan.shard != shard);
        is_movable.then_some(record)
    }

    /// Whether `to` can replace the replica on `from`: it has the space, the shard's nodes are healthy, and no zone gets more of them.
    pub(super) fn fits(&self, shard: ShardId, record: &ShardRecord, from: NodeId, to: NodeId) -> bool {
        let nodes = record.wanted_nodes();
        let bytes = self.disk(from).and_then(|disk| disk.replica_bytes.get(&shard)).copied().unwrap_or(0);
        !nodes.contains(&to)
            && self.disk(to).is_some_and(|disk| disk.usage_with(bytes) <= DISK_USAGE_MAX)
            && nodes.iter().all(|node| self.reports.contains_key(node))
            && most_in_one_zone(self.state, &exchanged(record, from, to))
                <= most_in_one_zone(self.state, &nodes)
    }

    /// Plans that `to` takes the place of `from`.
    pub(super) fn plan(
        &mut self,
        shard: ShardId,
        record: &ShardRecord,
        from: NodeId,
        to: NodeId,
        cause: MoveCause,
    ) {
        if record.preferred == from {
            self.charge(from, -self.cost(shard));
            self.charge(to, self.cost(shard));
        }
        let nodes = exchanged(record, from, to);
        self.busy.begin(record, &nodes);
        let former = in_force(self.state, shard, &self.members, |_| false);
        let ring = former.map_or_else(|| record.wanted_nodes(), |former| former.ring.clone());
        let with = Some(Override { ring, from, to, at: self.now, cause });
        self.moves.push(NewPlan { shard, version: record.version, nodes, with });
    }

    fn charge(&mut self, node: NodeId, cost: f64) {
        if let Some(share) = self.nodes.get_mut(&node) {
            share.cost += cost;
        }
    }
}

/// The shard's nodes with `from` and `to` exchanged. If `to` has no replica yet, `from` loses its own.
pub(super) fn exchanged(record: &ShardRecord, from: NodeId, to: NodeId) -> Vec<NodeId> {
    let exchange = |node: NodeId| match node {
        node if node == from => to,
        node if node == to => from,
        node => node,
    };
    record.wanted().iter().map(|member| exchange(member.node)).collect()
}

//! Bounds the plans that copy replicas at the same time.

use std::collections::BTreeMap;

use roomkeeper_meta::{MetaState, ShardRecord};
use roomkeeper_types::NodeId;

/// How much may be in progress.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    /// Plans that give a node a replica, or take one away.
    pub per_node: usize,
    /// Plans in all.
    pub all: usize,
}

/// What is in progress.
#[derive(Clone)]
pub(crate) struct Busy {
    bounds: Bounds,
    all: usize,
    nodes: BTreeMap<NodeId, usize>,
}

impl Busy {
    pub(crate) fn of(state: &MetaState, bounds: Bounds) -> Self {
        let mut busy = Self { bounds, all: 0, nodes: BTreeMap::new() };
        for (_, record) in state.shards().filter(|(_, record)| record.plan.is_some()) {
            busy.add(&touched(record, &record.wanted_nodes()));
        }
        busy
    }

    /// Whether a plan gives this node a replica, or takes one away.
    pub(crate) fn involves(&self, node: NodeId) -> bool {
        self.nodes.contains_key(&node)
    }

    /// Whether the bounds allow one more plan. They always allow one that replaces another, or that moves no replica.
    pub(crate) fn allows(&self, record: &ShardRecord, target: &[NodeId]) -> bool {
        let touched = touched(record, target);
        let full = |node: &NodeId| self.nodes.get(node).is_some_and(|count| *count >= self.bounds.per_node);
        touched.is_empty()
            || record.plan.is_some()
            || (self.all < self.bounds.all && !touched.iter().any(full))
    }

    /// Counts a new plan.
    pub(crate) fn begin(&mut self, record: &ShardRecord, target: &[NodeId]) {
        let touched = touched(record, target);
        if !touched.is_empty() && record.plan.is_none() {
            self.add(&touched);
        }
    }

    fn add(&mut self, touched: &[NodeId]) {
        self.all += 1;
        for node in touched {
            *self.nodes.entry(*node).or_default() += 1;
        }
    }
}

/// Nodes that get a replica or lose theirs.
fn touched(record: &ShardRecord, target: &[NodeId]) -> Vec<NodeId> {
    let from: Vec<NodeId> = match &record.plan {
        Some(plan) => plan.from.iter().map(|member| member.node).collect(),
        None => record.replicas.iter().map(|member| member.node).collect(),
    };
    let gained = target.iter().filter(|node| !from.contains(node));
    gained.chain(from.iter().filter(|node| !target.contains(node))).copied().collect()
}

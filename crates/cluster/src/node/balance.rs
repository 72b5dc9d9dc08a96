//! The nodes' loads and clients, and the shard for a new room.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use roomkeeper_meta::NodeState;
use roomkeeper_planner::{Candidate, Clients, choose};
use roomkeeper_protocol::admin::NodeLoad;
use roomkeeper_types::{NodeId, ShardId};

use crate::node::{Node, Shared};

/// A node's last report of its clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeClients {
    /// What it has reported.
    pub clients: Clients,
    /// Its weight in the placement.
    pub weight: u32,
}

impl Node {
    /// Tells the other nodes of this one's clients. Returns the recent reports of the nodes that take clients, including this one's.
    #[must_use]
    pub fn exchange_clients(&self, own: Clients) -> BTreeMap<NodeId, NodeClients> {
        let shared = &self.shared;
        *shared.loads.own_clients.lock() = Some(own);
        let state = shared.meta.state();
        let reports = shared.loads.recent(shared.tuning.load_age_max).into_iter();
        let takers = reports.filter(|(node, _)| shared.pings.is_well(*node)).filter_map(|(node, report)| {
            let record = state.nodes.get(&node).filter(|record| record.state == NodeState::Active)?;
            Some((node, NodeClients { clients: report.clients?, weight: record.spec.weight }))
        });
        takers.collect()
    }

    /// Every node's load, as far as this one has heard of it.
    #[must_use]
    pub fn loads(&self) -> BTreeMap<NodeId, NodeLoad> {
        let nodes = self.shared.meta.state();
        nodes.nodes.keys().filter_map(|node| Some((*node, self.shared.loads.load(*node)?))).collect()
    }

    /// The shard for a new room: the least loaded one of the least loaded node. Equals take turns. All nodes count as
    /// equal while any of their reports is older than `load_age_max`. Nodes that are silent, stop or drain get no room.
    /// `None`: no node is known to own a shard.
    #[must_use]
    pub fn least_loaded_shard(&self) -> Option<ShardId> {
        self.shared.least_loaded_shard()
    }
}

impl Shared {
    pub(crate) fn least_loaded_shard(&self) -> Option<ShardId> {
        let mut owned: BTreeMap<NodeId, Vec<ShardId>> = BTreeMap::new();
        for (shard, owner) in self.table.owners(self.identity.node) {
            owned.entry(owner).or_default().push(shard);
        }
        let state = self.meta.state();
        let candidates: Vec<Candidate> = owned
            .iter()
            .filter_map(|(node, shards)| {
                let record = state.nodes.get(node)?;
                let fit = record.state == NodeState::Active && self.pings.is_well(*node);
                let age_max = self.tuning.load_age_max;
                fit.then(|| self.loads.candidate(*node, record.spec.weight, shards, age_max))
            })
            .collect();
        choose(&candidates, self.loads.turn.fetch_add(1, Ordering::Relaxed))
    }
}

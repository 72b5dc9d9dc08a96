//! The verdicts behind `/readyz`, which covers the whole cluster, and `/routez`, which covers only this node.

use roomkeeper_meta::{MetaState, NodeState};

use crate::node::{Node, Shared};
use crate::placement::bootstrap::why_unowned;

impl Node {
    /// Ready: meta has a quorum, and this node knows the time and an owner of every shard.
    ///
    /// # Errors
    /// Why not, in words.
    pub fn ready(&self) -> Result<(), String> {
        let shared = &self.shared;
        let state = shared.meta.state();
        shared.check_reachable()?;
        shared.contacts.check_quorum()?;
        shared.check_started(&state)?;
        match shared.shards_without_owner().first() {
            Some(shard) => Err(why_unowned(&state, &shared.pings, *shard)),
            None => Ok(()),
        }
    }

    /// Routable: this node has started, is not cut off, and is not being drained.
    ///
    /// Shards without an owner do not count: they would close all nodes at once, and the other shards' rooms with them.
    ///
    /// # Errors
    /// Why not, in words.
    pub fn routable(&self) -> Result<(), String> {
        let shared = &self.shared;
        let state = shared.meta.state();
        shared.check_reachable()?;
        // Shards keep serving without meta, whose few voters can fail while most nodes run.
        let heard = state.nodes.keys().filter(|node| shared.pings.is_alive(**node)).count();
        if heard * 2 <= state.nodes.len() {
            shared.contacts.check_quorum()?;
        }
        match shared.check_started(&state)? {
            NodeState::Draining => Err("an operator has drained this node".to_owned()),
            NodeState::Active | NodeState::Lost => Ok(()),
        }
    }
}

impl Shared {
    fn check_reachable(&self) -> Result<(), String> {
        self.failure.known().or_else(|| self.contacts.addresses.why_unreached()).map_or(Ok(()), Err)
    }

    /// Returns this node's state, once it knows the time and is a member of a cluster that serves.
    fn check_started(&self, state: &MetaState) -> Result<NodeState, String> {
        if !self.pings.clock().is_known() {
            return Err("too few of the other nodes have reported their time".to_owned());
        }
        if state.shards.is_empty() || state.awaits_initial_nodes() {
            let expected = state.founded.map_or(1, |founded| founded.initial_nodes);
            return Err(format!("{} of {expected} nodes have joined", state.nodes.len()));
        }
        match state.nodes.get(&self.identity.node) {
            Some(record) => Ok(record.state),
            None => Err("this node's copy of the cluster's state does not list it".to_owned()),
        }
    }
}

//! The verdicts behind `/readyz`, which covers the whole cluster, and `/routez`, which covers only this node, and whether this node
//! should give up clients.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use roomkeeper_meta::{MetaState, NodeState};
use roomkeeper_types::NodeId;

use crate::node::{Node, Shared};
use crate::peer::message::{Answer, Request};
use crate::placement::bootstrap::why_unowned;

/// A link with a longer round trip cannot keep a mirror's lease.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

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
        shared.check_majority(&state)?;
        match shared.check_started(&state)? {
            NodeState::Draining => Err("an operator has drained this node".to_owned()),
            NodeState::Active | NodeState::Lost => Ok(()),
        }
    }

    /// Isolated: this node is cut off from the majority, or does not reach a running owner in time. Another node may serve its clients
    /// better. May ask all other nodes, for up to a second.
    pub async fn is_isolated(&self) -> bool {
        let shared = &self.shared;
        if shared.check_majority(&shared.meta.state()).is_err() {
            return true;
        }
        let asked = shared
            .meta
            .other_nodes()
            .into_iter()
            .map(|node| async move { Some((node, shared.ask_heard(node).await?)) });
        let mut heard: BTreeMap<_, _> = join_all(asked).await.into_iter().flatten().collect();
        heard.insert(shared.identity.node, shared.heard_nodes());
        shared.table.facts().iter().any(|fact| is_out_of_reach(fact.owner, &heard))
    }
}

/// Whether a node runs but has not answered. `heard` has the nodes that have answered, with the nodes that each hears.
fn is_out_of_reach(node: NodeId, heard: &BTreeMap<NodeId, BTreeSet<NodeId>>) -> bool {
    !heard.contains_key(&node) && heard.values().any(|nodes| nodes.contains(&node))
}

impl Shared {
    /// The nodes that this one hears, itself included.
    pub(crate) fn heard_nodes(&self) -> BTreeSet<NodeId> {
        self.meta.state().nodes.keys().copied().filter(|node| self.pings.is_alive(*node)).collect()
    }

    /// The nodes that another one hears. `None`: it does not say so in time.
    async fn ask_heard(&self, node: NodeId) -> Option<BTreeSet<NodeId>> {
        let answer = self.consensus.ask(node, Request::Heard.encode(), ROUND_TRIP_MAX).await.ok()?;
        let Ok(Answer::Heard { nodes, .. }) = Answer::decode(&answer) else { return None };
        Some(nodes)
    }

    fn check_majority(&self, state: &MetaState) -> Result<(), String> {
        // Shards keep serving without meta, whose few voters can fail while most nodes run.
        if self.heard_nodes().len() * 2 > state.nodes.len() { Ok(()) } else { self.contacts.check_quorum() }
    }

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silent_node_is_out_of_reach_only_while_some_node_hears_it() {
        let [me, witness, slow, cut_off, dead] = [1, 2, 3, 4, 5].map(NodeId);
        let heard = [(me, [me, witness, slow].into()), (witness, [me, witness, cut_off].into())].into();
        let nodes = [me, witness, slow, cut_off, dead].into_iter();
        assert_eq!(nodes.filter(|node| is_out_of_reach(*node, &heard)).collect::<Vec<_>>(), [slow, cut_off]);
    }
}

//! How nodes leave, and come back.

use roomkeeper_types::{NodeId, ReplicaId};

use crate::command::{MetaReply, Refusal};
use crate::format::Format;
use crate::state::{MetaState, NodeRecord, NodeState};

impl MetaState {
    pub(crate) fn drain(&mut self, node: NodeId, force: bool) -> Result<MetaReply, Refusal> {
        self.node(node)?;
        self.check_others(node)?;
        if !force {
            self.check_copies(node)?;
        }
        self.node(node)?.state = NodeState::Draining;
        Ok(MetaReply::Done)
    }

    pub(crate) fn undrain(&mut self, node: NodeId) -> Result<MetaReply, Refusal> {
        let record = self.node(node)?;
        if record.state == NodeState::Draining {
            record.state = NodeState::Active;
        }
        Ok(MetaReply::Done)
    }

    pub(crate) fn lose(&mut self, node: NodeId) -> Result<MetaReply, Refusal> {
        let record = self.node(node)?;
        // What drains is moved off anyway.
        if record.state == NodeState::Active {
            record.state = NodeState::Lost;
        }
        Ok(MetaReply::Done)
    }

    pub(crate) fn find(&mut self, node: NodeId) -> Result<MetaReply, Refusal> {
        let record = self.node(node)?;
        if record.state == NodeState::Lost {
            record.state = NodeState::Active;
        }
        Ok(MetaReply::Done)
    }

    pub(crate) fn remove(&mut self, node: NodeId, force: bool) -> Result<MetaReply, Refusal> {
        if self.was_removed(node) {
            return Ok(MetaReply::Done);
        }
        self.node(node)?;
        self.check_others(node)?;
        let replicas = self.replicas_on(node);
        if replicas > 0 && !force {
            return Err(Refusal::StillHolds { node, replicas });
        }
        // Its replicas stay in the shards' records until plans have replaced them.
        self.nodes.remove(&node);
        Ok(MetaReply::Done)
    }

    /// How many replicas of shards the node has, or is to have.
    pub fn replicas_on(&self, node: NodeId) -> u32 {
        let held = self.shards.iter().filter(|record| record.on(node).is_some()).count();
        u32::try_from(held).unwrap_or(u32::MAX)
    }

    /// The nodes besides this one that may take its replicas. Before format 7, meta's leader may be of a release that gives none
    /// to a node of weight 0.
    pub fn other_holders(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        let counts_weight_zero = self.format() >= Format(7);
        let may_hold = move |record: &NodeRecord| {
            record.state == NodeState::Active && (record.spec.weight > 0 || counts_weight_zero)
        };
        self.nodes
            .iter()
            .filter(move |(other, record)| **other != node && may_hold(record))
            .map(|(other, _)| *other)
    }

    /// The node of a replica, of a shard or of meta.
    pub fn node_of(&self, replica: ReplicaId) -> Option<NodeId> {
        let of_meta = self.nodes.iter().find(|(_, record)| record.has_meta(replica)).map(|(node, _)| *node);
        let mut members = self.shards.iter().flat_map(|record| &record.replicas);
        of_meta.or_else(|| members.find(|member| member.replica == replica).map(|member| member.node))
    }

    /// Another node may hold shards.
    fn check_others(&self, node: NodeId) -> Result<(), Refusal> {
        if self.others(node) > 0 { Ok(()) } else { Err(Refusal::LastNode(node)) }
    }

    /// The shards of this node can have all their copies on other nodes.
    fn check_copies(&self, node: NodeId) -> Result<(), Refusal> {
        let is_active = self.nodes.get(&node).is_some_and(|record| record.state == NodeState::Active);
        let (left, copies) = (self.others(node), self.founded.map_or(1, |founded| founded.replicas));
        if left < copies && is_active && self.replicas_on(node) > 0 {
            return Err(Refusal::FewerCopies { node, left, copies });
        }
        Ok(())
    }

    /// How many nodes besides this one may hold shards.
    fn others(&self, node: NodeId) -> u32 {
        u32::try_from(self.other_holders(node).count()).unwrap_or(u32::MAX)
    }

    fn node(&mut self, node: NodeId) -> Result<&mut NodeRecord, Refusal> {
        self.nodes.get_mut(&node).ok_or(Refusal::UnknownNode(node))
    }
}

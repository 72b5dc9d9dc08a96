//! The parts of a node that failover, hand-over and placement share.

use std::sync::Arc;

use roomkeeper_consensus::{Consensus, Group, GroupId};
use roomkeeper_detector::Pings;
use roomkeeper_telemetry::Events;
use roomkeeper_types::NodeId;

use crate::disk::space::Space;
use crate::failover::Failover;
use crate::meta::Meta;
use crate::router::table::Table;
use crate::shard::local::Shards;

/// What it takes to judge leaders, to replace them, and to give leadership away.
pub(crate) struct Leadership {
    /// This node.
    pub(crate) me: NodeId,
    pub(crate) consensus: Consensus,
    pub(crate) meta: Arc<Meta>,
    pub(crate) pings: Pings,
    pub(crate) shards: Arc<Shards>,
    pub(crate) table: Arc<Table>,
    pub(crate) failover: Failover,
    pub(crate) space: Arc<Space>,
    pub(crate) events: Arc<Events>,
}

impl Leadership {
    /// This node's running replicas.
    pub(crate) fn groups(&self) -> impl Iterator<Item = Group> {
        let shards = self.shards.all().into_iter().map(|local| local.group.clone());
        shards.chain(self.meta.group().cloned())
    }

    /// This node's replica of a group, if it runs.
    pub(crate) fn group(&self, id: GroupId) -> Option<Group> {
        match id {
            GroupId::Meta => self.meta.group().cloned(),
            GroupId::Shard(shard) => self.shards.get(shard).map(|local| local.group.clone()),
        }
    }
}

//! The replicas of shards that are open on this node.

use std::sync::Arc;

use parking_lot::RwLock;
use roomkeeper_consensus::Group;
use roomkeeper_storage::ReplicaStore;
use roomkeeper_types::{LogPosition, ReplicaId, ShardCount, ShardId};
use tokio_util::sync::CancellationToken;

use crate::shard::batcher::Turn;
use crate::shard::traffic::Traffic;
use roomkeeper_detector::Stamps;

/// This node's own copy of a shard, regardless of its owner.
pub struct LocalCopy {
    /// Which replica.
    pub replica: ReplicaId,
    /// The last entry applied to it.
    pub applied: Option<LogPosition>,
    /// Its rows.
    pub store: ReplicaStore,
}

/// A replica that runs here.
pub(crate) struct LocalShard {
    pub(crate) shard: ShardId,
    pub(crate) group: Group,
    pub(crate) stamps: Arc<Stamps>,
    pub(crate) turn: Turn,
    pub(crate) traffic: Arc<Traffic>,
    /// The replica is about to be removed: that it stops is no failure.
    pub(crate) leaving: CancellationToken,
}

/// All replicas that run here.
pub(crate) struct Shards {
    pub(crate) slots: Vec<RwLock<Option<Arc<LocalShard>>>>,
}

impl Shards {
    pub(crate) fn new(shards: ShardCount) -> Self {
        Self { slots: shards.iter().map(|_| RwLock::default()).collect() }
    }

    pub(crate) fn get(&self, shard: ShardId) -> Option<Arc<LocalShard>> {
        self.slots.get(shard.0 as usize)?.read().clone()
    }

    /// Every replica that runs here.
    pub(crate) fn all(&self) -> Vec<Arc<LocalShard>> {
        self.slots.iter().filter_map(|slot| slot.read().clone()).collect()
    }

    /// Takes the replica out, if it is still this one.
    pub(crate) fn take(&self, local: &LocalShard) {
        if let Some(slot) = self.slots.get(local.shard.0 as usize) {
            slot.write().take_if(|held| held.group.replica() == local.group.replica());
        }
    }

    pub(crate) fn put(&self, local: Arc<LocalShard>) {
        if let Some(slot) = self.slots.get(local.shard.0 as usize) {
            *slot.write() = Some(local);
        }
    }
}

impl LocalShard {
    pub(crate) fn copy(&self) -> LocalCopy {
        LocalCopy {
            replica: self.group.replica(),
            applied: self.group.status().applied,
            store: self.group.store().clone(),
        }
    }
}

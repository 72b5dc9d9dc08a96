//! Parts that several tests here use.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_consensus::{GroupError, ProposeError, Reply};
use roomkeeper_storage::DataStore;
use roomkeeper_types::{Epoch, ReplicaId, ShardId};
use tempfile::TempDir;
use tokio::time::Instant;

use crate::config::Tuning;
use crate::shard::batcher::ShardGroup;
use crate::shard::ownership::Ownership;

/// A group that leads nothing.
struct NoGroup;

impl ShardGroup for NoGroup {
    fn propose(&self, _: Epoch, _: Bytes) -> BoxFuture<'_, Result<Reply, ProposeError>> {
        Box::pin(async { Err(ProposeError::NotLeader) })
    }

    fn read_index(&self) -> BoxFuture<'_, Result<(), GroupError>> {
        Box::pin(async { Err(GroupError("no group".to_owned())) })
    }
}

/// Ownerships over a store that is there and a group that is not.
pub(crate) struct Ownerships {
    data: DataStore,
    _dir: TempDir,
}

impl Ownerships {
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { data: DataStore::open(dir.path()).unwrap(), _dir: dir }
    }

    /// Removes the store that they are over.
    pub(crate) fn remove(&self) {
        self.data.remove(ReplicaId(1)).unwrap();
    }

    /// One that holds for a minute unless it is ended.
    pub(crate) fn begin(&self, shard: u32, epoch: u64) -> Ownership {
        let claim = (Epoch(epoch), Instant::now() + Duration::from_secs(60));
        let store = self.data.replica(ReplicaId(1)).unwrap();
        let tuning = Tuning::default();
        Ownership::begin(
            ShardId(shard),
            claim,
            Arc::new(NoGroup),
            store,
            Default::default(),
            &tuning,
            (
                super::write_path::WritePath::new(Arc::default(), tuning.quotas),
                tokio::sync::watch::channel(Arc::default()).1,
                Arc::default(),
            ),
        )
        .0
    }
}

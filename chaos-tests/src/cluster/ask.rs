//! What the nodes say of their cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use roomkeeper_client::{ClusterMap, ShardEntry};
use roomkeeper_types::{Epoch, NodeId, RoomName, ShardCount, ShardId};
use tokio::time::{Instant, sleep};

use super::{Cluster, POLL, READY_LIMIT};

/// How long all shards may take to move, on a machine that is busy with other things.
const MOVES_LIMIT: Duration = Duration::from_secs(180);

impl Cluster {
    /// Nodes and shards, as that node sees them.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn map(&self, k: usize) -> Result<ClusterMap> {
        Ok(self.client.report_of(&self.url(k), None).await?.map)
    }

    /// The running node that owns a room, whether the room exists or not, as the first running node knows it.
    /// Waits while none does.
    ///
    /// # Errors
    /// None is known in time.
    pub async fn owner_of(&self, room: &RoomName) -> Result<usize> {
        let end = Instant::now() + READY_LIMIT;
        loop {
            if let Some(owner) = self.known_owner_of(room).await? {
                return Ok(owner);
            }
            ensure!(Instant::now() < end, "room {room} has no owner after {READY_LIMIT:?}");
            sleep(POLL).await;
        }
    }

    async fn known_owner_of(&self, room: &RoomName) -> Result<Option<usize>> {
        let (map, shard) = self.shard_of(room).await?;
        let owner = shard.owner.and_then(|owner| self.index_of(&map, owner));
        Ok(owner.filter(|k| self.runs(*k)))
    }

    /// The nodes that keep a copy of a room, whether they run or not, as the first running node knows it.
    ///
    /// # Errors
    /// No node answers.
    pub async fn replicas_of(&self, room: &RoomName) -> Result<Vec<usize>> {
        let (map, shard) = self.shard_of(room).await?;
        Ok(shard.replicas.iter().filter_map(|replica| self.index_of(&map, replica.node)).collect())
    }

    /// Nodes and shards, as the first node sees them that runs and answers.
    pub(super) async fn any_map(&self) -> Result<ClusterMap> {
        let mut trouble = None;
        for k in (0..self.size()).filter(|k| self.runs(*k)) {
            match self.map(k).await {
                Ok(map) => return Ok(map),
                Err(error) => trouble = Some(error),
            }
        }
        Err(trouble.unwrap_or_else(|| anyhow!("no node runs")))
    }

    async fn shard_of(&self, room: &RoomName) -> Result<(ClusterMap, ShardEntry)> {
        let map = self.any_map().await?;
        let count = u32::try_from(map.shards.len()).ok().and_then(ShardCount::new);
        let shard = room.hash_shard(count.context("the map has no shards")?);
        let entry = map.shards.iter().find(|entry| entry.shard == shard).cloned();
        let entry = entry.with_context(|| format!("the map lacks {shard}"))?;
        Ok((map, entry))
    }

    /// Which of the nodes that is to the cluster.
    pub(crate) fn index_of(&self, map: &ClusterMap, node: NodeId) -> Option<usize> {
        let url = &map.nodes.iter().find(|entry| entry.node == node)?.url;
        (0..self.size()).find(|k| self.url(*k) == *url)
    }

    /// The node that should own a room.
    pub(crate) async fn preferred_owner_of(&self, room: &RoomName) -> Result<usize> {
        let (map, shard) = self.shard_of(room).await?;
        let preferred = shard.preferred.and_then(|node| self.index_of(&map, node));
        preferred.with_context(|| format!("room {room} has no preferred owner"))
    }

    /// A running node that does not own a room.
    ///
    /// # Errors
    /// As [`Cluster::owner_of`]; there is no other node.
    pub async fn other_than_owner_of(&self, room: &RoomName) -> Result<usize> {
        let owner = self.owner_of(room).await?;
        (0..self.size()).find(|k| *k != owner && self.runs(*k)).context("no other node runs")
    }

    /// Waits until every running node reports every shard as owned by its preferred node. From then on owners change only
    /// after a fault.
    ///
    /// # Errors
    /// A node does not answer, or the owners do not settle in time.
    pub async fn wait_owners_settled(&self) -> Result<()> {
        let end = Instant::now() + READY_LIMIT;
        let is_settled = |shard: &ShardEntry| shard.owner.is_some() && shard.owner == shard.preferred;
        for k in (0..self.size()).filter(|k| self.runs(*k)) {
            while let Some(shard) = self.map(k).await?.shards.iter().find(|shard| !is_settled(shard)) {
                ensure!(Instant::now() < end, "after {READY_LIMIT:?} node {k} still reports {shard:?}");
                sleep(POLL).await;
            }
        }
        Ok(())
    }

    /// Waits until meta has a leader and every shard has an owner.
    pub(crate) async fn wait_served(&self) -> Result<()> {
        self.wait_for_shards("has no owner", |shard| shard.owner.is_some()).await
    }

    /// Waits until the cluster is whole, and every shard has all its voters and does not move.
    pub(crate) async fn wait_at_rest(&self) -> Result<()> {
        let is_at_rest = |shard: &ShardEntry| shard.moving_to.is_none() && shard.missing_voters == 0;
        self.wait_for_shards("is not at rest", is_at_rest).await?;
        self.wait_whole().await
    }

    /// Waits until meta has a leader and every shard is fine.
    pub(crate) async fn wait_for_shards(
        &self,
        complaint: &str,
        is_fine: impl Fn(&ShardEntry) -> bool,
    ) -> Result<()> {
        let end = Instant::now() + MOVES_LIMIT;
        loop {
            let map = self.any_map().await?;
            let why = match map.shards.iter().find(|shard| !is_fine(shard)) {
                Some(shard) => format!("a shard {complaint}: {shard:?}"),
                None if map.meta_leader.is_none() || map.shards.is_empty() => "meta has no leader".to_owned(),
                None => return Ok(()),
            };
            ensure!(Instant::now() < end, "after {MOVES_LIMIT:?} {why}");
            sleep(POLL).await;
        }
    }

    /// The freshest epoch of every shard, over all nodes that answer.
    ///
    /// # Errors
    /// None answers.
    pub async fn epochs(&self) -> Result<BTreeMap<ShardId, Epoch>> {
        let mut epochs = BTreeMap::new();
        for k in (0..self.size()).filter(|k| self.runs(*k)) {
            let Ok(map) = self.map(k).await else { continue };
            for shard in map.shards {
                let epoch = epochs.entry(shard.shard).or_insert(shard.epoch);
                *epoch = (*epoch).max(shard.epoch);
            }
        }
        ensure!(!epochs.is_empty(), "no node answers");
        Ok(epochs)
    }
}

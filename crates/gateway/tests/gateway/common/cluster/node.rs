//! What a node sees of the cluster in memory, which may be outdated or a part, and what it may do as an owner.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use roomkeeper_auth::Revocations;
use roomkeeper_cluster::{Clock, NodeEntry, NodeState, ProofKey, ReplicaEntry, SessionSecret, ShardEntry};
use roomkeeper_delivery::fanout::Hub;
use roomkeeper_host::{
    ClusterMap, Completion, Host, Identity, LocalCopy, LocateError, Located, OpenStreams, Owner, Ownership,
    Route, SubmitError, Tenure, View,
};
use roomkeeper_room::Command;
use roomkeeper_types::{
    Apps, Epoch, LogIndex, LogPosition, MessageId, NodeId, RemovedApps, ReplicaId, RoomName, ShardCount,
    ShardId, Timestamp,
};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Cluster;
use super::counted::CountedRows;

/// One node of the cluster.
#[derive(Clone)]
pub(crate) struct FakeNode {
    cluster: Cluster,
    identity: Identity,
    /// Shards of which it believes something else than the truth.
    believes: Arc<Mutex<HashMap<ShardId, (NodeId, Epoch)>>>,
    /// It has copies of the shards that it owns only, as most nodes of a large cluster.
    sparse: Arc<AtomicBool>,
    /// Written while a backup pauses its outbox.
    pub(crate) outbox_pause: Arc<tokio::sync::RwLock<()>>,
    pub(crate) full_replica: Arc<Mutex<Option<NodeId>>>,
    pub(crate) is_isolated: Arc<AtomicBool>,
    pub(crate) silences: Arc<Mutex<Vec<Duration>>>,
}

impl FakeNode {
    /// A node that believes the truth.
    pub(super) fn new(cluster: Cluster, identity: Identity) -> Self {
        let (believes, sparse, outbox_pause, full_replica) = Default::default();
        Self {
            cluster,
            identity,
            believes,
            sparse,
            outbox_pause,
            full_replica,
            is_isolated: Arc::default(),
            silences: Arc::default(),
        }
    }

    pub(crate) fn id(&self) -> NodeId {
        self.identity.node
    }

    /// Lets the node believe that another one owns the shard, in an epoch before the present one.
    pub(crate) fn believe(&self, shard: ShardId, owner: NodeId) {
        let epoch = Epoch(self.cluster.owner(shard).1.get() - 1);
        self.believes.lock().insert(shard, (owner, epoch));
    }

    /// Others reach the node by another gateway from now on.
    pub(crate) fn set_edge(&self, url: String, hub: Arc<Hub>) {
        let mut nodes = self.cluster.0.nodes.lock();
        let (identity, present) = &mut nodes[self.identity.node.0 as usize - 1];
        identity.client_url = url;
        *present = hub;
    }

    /// It has no copies of other nodes' shards from now on.
    pub(crate) fn make_sparse(&self) {
        self.sparse.store(true, Ordering::Release);
    }

    /// Lets the node see the truth again.
    pub(crate) fn forget(&self, shard: ShardId) {
        self.believes.lock().remove(&shard);
    }
}

impl Host for FakeNode {
    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn replica_without_upload_space(&self, _: ShardId, _: u64) -> Option<NodeId> {
        *self.full_replica.lock()
    }

    fn silences(&self) -> Vec<Duration> {
        self.silences.lock().clone()
    }

    fn outbox_resumed(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { drop(self.outbox_pause.read().await) })
    }

    fn clock(&self) -> Clock {
        self.cluster.0.clock.clone()
    }

    fn open_streams(&self) -> &OpenStreams {
        &self.cluster.0.streams
    }

    fn wait_for_stream<'a>(&'a self, id: MessageId, cancelled: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            while self.open_streams().find(id, cancelled.is_cancelled()) {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        })
    }

    fn shards(&self) -> ShardCount {
        self.cluster.count()
    }

    fn route(&self, shard: ShardId) -> Route {
        if let Some((node, epoch)) = self.believes.lock().get(&shard).copied() {
            return Route::Elsewhere(Owner { shard, node, url: self.cluster.url(node), epoch });
        }
        let doubtful = self.cluster.shard(shard).state.lock().doubtful;
        match self.cluster.owner(shard) {
            (Some(node), epoch) if node == self.identity.node && doubtful => {
                Route::Electing(Tenure { shard, epoch })
            }
            (Some(node), epoch) if node == self.identity.node => {
                Route::Owned(Arc::new(FakeOwnership { cluster: self.cluster.clone(), node, shard, epoch }))
            }
            (Some(node), epoch) => {
                Route::Elsewhere(Owner { shard, node, url: self.cluster.url(node), epoch })
            }
            (None, epoch) => Route::Electing(Tenure { shard, epoch }),
        }
    }

    fn wait_route(&self, shard: ShardId, stale: Option<Epoch>, deadline: Instant) -> BoxFuture<'_, Route> {
        Box::pin(async move {
            let mut changed = self.cluster.0.changed.subscribe();
            loop {
                let route = self.route(shard);
                let fresh = match &route {
                    Route::Owned(owned) => stale.is_none_or(|stale| owned.epoch() > stale),
                    Route::Elsewhere(owner) => stale.is_none_or(|stale| owner.epoch > stale),
                    Route::Electing(_) => false,
                };
                if fresh || tokio::time::timeout_at(deadline, changed.changed()).await.is_err() {
                    return route;
                }
            }
        })
    }

    fn learn_owner(&self, shard: ShardId, node: NodeId, epoch: Epoch) {
        let (owner, present) = self.cluster.owner(shard);
        assert!(epoch < present || (epoch == present && owner == Some(node)), "{node} was named for {shard}");
        // It learns the truth, as far as it is told something newer than it believes.
        let mut believes = self.believes.lock();
        if believes.get(&shard).is_some_and(|(_, believed)| epoch > *believed) {
            believes.remove(&shard);
        }
        drop(believes);
        self.cluster.0.changed.send_modify(|count| *count += 1);
    }

    fn local(&self, shard: ShardId) -> Option<LocalCopy> {
        let owns = self.cluster.owner(shard).0 == Some(self.identity.node);
        if !owns && self.sparse.load(Ordering::Acquire) {
            return None;
        }
        let state = self.cluster.shard(shard).state.lock();
        let applied = LogPosition { epoch: state.epoch, index: LogIndex(state.index) };
        let replica = ReplicaId(u64::from(self.identity.node.0));
        Some(LocalCopy { replica, applied: Some(applied), view: View::new(state.rows.clone()) })
    }

    fn client_urls(&self) -> Vec<String> {
        self.map().nodes.into_iter().map(|node| node.url).collect()
    }

    fn map(&self) -> ClusterMap {
        let nodes: Vec<NodeId> =
            self.cluster.0.nodes.lock().iter().map(|(identity, _)| identity.node).collect();
        let node = |node: &NodeId| NodeEntry {
            node: *node,
            url: self.cluster.url(*node),
            peer: Some("127.0.0.1:7701".to_owned()),
            admin: Some("127.0.0.1:7702".to_owned()),
            zone: None,
            weight: 1,
            state: NodeState::Active,
            votes: true,
            alive: true,
            load: None,
        };
        let shard = |shard| {
            let (owner, epoch) = self.cluster.owner(shard);
            let replica = |node: &NodeId| ReplicaEntry {
                node: *node,
                replica: ReplicaId(node.0.into()),
                lag: Some(0),
                quarantined: false,
            };
            let replicas = nodes.iter().map(replica).collect();
            ShardEntry {
                shard,
                owner,
                epoch,
                preferred: Some(nodes[0]),
                missing_voters: 0,
                replicas,
                moving_to: None,
            }
        };
        ClusterMap {
            transfers: Vec::new(),
            moves: Vec::new(),
            survival: None,
            awaits_nodes: false,
            warnings: vec![],
            version: roomkeeper_cluster::Version::new(String::new(), 0, 0),
            cluster: self.cluster.0.id,
            node: self.identity.node,
            meta_leader: Some(self.identity.node),
            shards: self.cluster.count().iter().map(shard).collect(),
            nodes: nodes.iter().map(node).collect(),
        }
    }

    fn locate<'a>(&'a self, room: &'a RoomName, deadline: Instant) -> Located<'a> {
        Box::pin(async move {
            let shard = room.hash_shard(self.cluster.count());
            let route = self.wait_route(shard, None, deadline).await;
            if matches!(route, Route::Electing(_)) {
                return Err(LocateError::NoOwner(shard));
            }
            Ok(self.cluster.located(room).unwrap_or(shard))
        })
    }

    fn place<'a>(&'a self, room: &'a RoomName, deadline: Instant) -> Located<'a> {
        Box::pin(async move {
            let found = self.locate(room, deadline).await?;
            let idle = self.cluster.0.idle.lock().filter(|idle| *idle != found);
            match (self.cluster.located(room), idle) {
                (None, Some(idle)) => {
                    self.cluster.forward(room.as_str(), idle);
                    Ok(idle)
                }
                _ => Ok(found),
            }
        })
    }

    fn least_loaded_shard(&self) -> Option<ShardId> {
        *self.cluster.0.idle.lock()
    }

    fn apps(&self) -> watch::Receiver<Arc<Apps>> {
        self.cluster.0.apps.subscribe()
    }

    fn session_secrets(&self) -> watch::Receiver<Arc<Vec<SessionSecret>>> {
        self.cluster.0.session_secrets.subscribe()
    }

    fn revocations(&self) -> watch::Receiver<Arc<Revocations>> {
        self.cluster.0.revocations.subscribe()
    }

    fn proof_keys(&self) -> watch::Receiver<Arc<Vec<ProofKey>>> {
        self.cluster.0.proof_keys.subscribe()
    }

    fn removed_apps(&self) -> watch::Receiver<Arc<RemovedApps>> {
        self.cluster.0.removed_apps.subscribe()
    }

    fn routable(&self) -> Result<(), String> {
        Ok(())
    }

    fn is_isolated(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { self.is_isolated.load(Ordering::Relaxed) })
    }

    fn ready(&self) -> Result<(), String> {
        let electing = self.cluster.count().iter().find(|shard| self.cluster.owner(*shard).0.is_none());
        electing.map_or(Ok(()), |shard| Err(format!("shard {} has no owner", shard.0)))
    }
}

/// How long each lazy read waits.
const UNTIL_HEARTBEAT: std::time::Duration = std::time::Duration::from_millis(200);

struct FakeOwnership {
    cluster: Cluster,
    node: NodeId,
    shard: ShardId,
    epoch: Epoch,
}

impl Ownership for FakeOwnership {
    fn shard(&self) -> ShardId {
        self.shard
    }

    fn epoch(&self) -> Epoch {
        self.epoch
    }

    fn begun(&self) -> Instant {
        self.cluster.shard(self.shard).state.lock().begun
    }

    fn now(&self) -> Timestamp {
        self.cluster.0.clock.now()
    }

    fn unconfirmed_until(&self) -> Option<Timestamp> {
        self.cluster.shard(self.shard).state.lock().unconfirmed_until
    }

    fn is_current(&self) -> bool {
        let doubtful = self.cluster.shard(self.shard).state.lock().doubtful;
        !doubtful && self.cluster.owner(self.shard) == (Some(self.node), self.epoch)
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        let (cluster, shard, mine) = (self.cluster.clone(), self.shard, (Some(self.node), self.epoch));
        Box::pin(async move {
            let mut changed = cluster.0.changed.subscribe();
            while cluster.owner(shard) == mine {
                changed.changed().await.unwrap();
            }
        })
    }

    fn was_handed_over(&self) -> bool {
        self.cluster.shard(self.shard).state.lock().handed_over.contains(&self.epoch)
    }

    fn submit(&self, command: Command, done: Completion) -> BoxFuture<'_, ()> {
        let queued = self.cluster.shard(self.shard).queue.send((self.epoch, command, done));
        assert!(queued.is_ok(), "the shard runs as long as the cluster");
        self.cluster.shard(self.shard).submissions.send_modify(|count| *count += 1);
        Box::pin(async {})
    }

    fn read(&self) -> BoxFuture<'_, Result<View, SubmitError>> {
        *self.cluster.0.confirmations.lock() += 1;
        Box::pin(self.confirm())
    }

    fn read_lazily(&self) -> BoxFuture<'_, Result<View, SubmitError>> {
        Box::pin(async {
            tokio::time::sleep(UNTIL_HEARTBEAT).await;
            self.confirm().await
        })
    }

    fn view(&self) -> View {
        let view = self.rows();
        let next = {
            let mut state = self.cluster.shard(self.shard).state.lock();
            state.looks += 1;
            state.next_owner.take()
        };
        if let Some(next) = next {
            self.cluster.set_owner(self.shard, next);
        }
        view
    }
}

impl FakeOwnership {
    async fn confirm(&self) -> Result<View, SubmitError> {
        self.cluster.ask_quorum().await;
        if !self.is_current() {
            return Err(SubmitError::NotProposed);
        }
        let rows = self.rows();
        let is_lost = std::mem::take(&mut self.cluster.shard(self.shard).state.lock().is_lost_by_read);
        if is_lost {
            self.cluster.set_owner(self.shard, None);
        }
        Ok(rows)
    }

    fn rows(&self) -> View {
        let rows = self.cluster.shard(self.shard).state.lock().rows.clone();
        View::new(CountedRows { rows, counter: self.cluster.0.counter.clone() })
    }
}

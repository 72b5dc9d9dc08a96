//! The cluster as this crate sees it.
//!
//! In production that is [`cluster::Node`]. The traits are the seam at which tests put a cluster in memory, to cause faults on demand: an
//! outcome that stays unknown, or an owner lost between two commands.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
pub use cluster::{
    Clients, ClusterMap, Completion, Identity, LocateError, NodeClients, OpenStreams, Owner, Sequence,
    SubmitError, Tenure,
};
use cluster::{Clock, JobKind, ProofKey, Relayed, SessionSecret};
use futures::future::BoxFuture;
use roomkeeper_auth::Revocations;
use roomkeeper_cluster as cluster;
use roomkeeper_export::removals::Erased;
use roomkeeper_net::Connections;
use roomkeeper_room::{Command, Rows, RowsError};
use roomkeeper_types::{
    Apps, Epoch, LogPosition, MessageId, NodeId, RemovedApps, ReplicaId, RoomName, ShardCount, ShardId,
    Timestamp, UserId,
};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::errors::LOG_TARGET;

/// The part of an erasure's record that clients depend on.
#[derive(Debug, Clone, Copy, serde::Deserialize)]
pub struct ErasureTimes {
    /// When it began.
    pub began: Timestamp,
    /// `None` while it runs.
    pub finished: Option<Timestamp>,
}

/// One node of a cluster. [`cluster::Node`] documents each method's guarantees.
pub trait Host: Send + Sync + 'static {
    /// Who this node is.
    fn identity(&self) -> &Identity;

    /// The connections of the node, for its gateway to share with its other ports; `None`: the gateway has its own.
    fn connections(&self) -> Option<Connections> {
        None
    }

    /// Connections on which other nodes relay for their clients, beside those at the client port. Once.
    fn take_relays(&self) -> Option<mpsc::Receiver<Relayed>> {
        None
    }

    /// Where another node takes such connections, if it may.
    fn peer_address(&self, _node: NodeId) -> Option<String> {
        None
    }

    /// A node's client URL.
    fn client_url(&self, node: NodeId) -> Option<String> {
        self.map().nodes.into_iter().find(|entry| entry.node == node).map(|entry| entry.url)
    }

    /// Whether another node is known to answer this one's pings.
    fn hears(&self, _node: NodeId) -> bool {
        false
    }

    /// The time since each other node last spoke, unless its process is known to be gone.
    fn silences(&self) -> Vec<Duration> {
        Vec::new()
    }

    /// A node with a replica of the shard whose disk is too full for embedded uploads, or would be with so many more bytes.
    fn replica_without_upload_space(&self, _shard: ShardId, _bytes: u64) -> Option<NodeId> {
        None
    }

    /// Whether this node's disk has less free space than its reserve.
    fn is_disk_full(&self) -> bool {
        false
    }

    /// The failures of this node's jobs that make the cluster degraded.
    fn job_warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// The load and size of each shard whose owner is alive.
    fn shard_usage(&self) -> Vec<cluster::ShardUsage> {
        Vec::new()
    }

    /// The records of erasures, as far as this node has applied them.
    fn erasures(&self) -> Vec<Bytes> {
        Vec::new()
    }

    /// The last erasure of this name, unless the cluster has forgotten it.
    fn last_erasure(&self, _user: &UserId) -> Option<ErasureTimes> {
        None
    }

    /// The erased user who has this alias, unless the cluster has forgotten that erasure.
    fn erased_user(&self, alias: &UserId) -> Option<UserId> {
        // Most of the 10,000 records need not be parsed.
        let has_alias = |record: &&Bytes| String::from_utf8_lossy(record).contains(alias.as_str());
        let records = self.erasures();
        let mut erased = records.iter().filter(has_alias).filter_map(|record| Erased::decode(record).ok());
        erased.find(|erased| erased.alias.as_ref() == Some(alias)).map(|erased| erased.user)
    }

    /// Whether the cluster has format 8, as far as this node knows.
    fn is_upgrade_finished(&self) -> bool {
        true
    }

    /// How long a room that a client deletes now stays in the trash. `None`: its rows are deleted at once.
    fn keep_deleted_ms(&self) -> Option<u64> {
        None
    }

    /// Resolves when no backup pauses the outbox.
    fn outbox_resumed(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// The cluster's time. By default that of this node alone.
    fn clock(&self) -> Clock {
        Clock::default()
    }

    /// Tells the other nodes of this one's clients, and returns those of all nodes that take clients.
    fn exchange_clients(&self, _own: Clients) -> BTreeMap<NodeId, NodeClients> {
        BTreeMap::new()
    }

    /// The streamed answers that this node reads.
    fn open_streams(&self) -> &OpenStreams;

    /// Resolves when no node reads this streamed answer. Passes a cancellation on to the node that does.
    fn wait_for_stream<'a>(&'a self, id: MessageId, cancelled: &'a CancellationToken) -> BoxFuture<'a, ()>;

    /// Number of shards of the cluster.
    fn shards(&self) -> ShardCount;

    /// Where the shard is served, as far as this node knows now.
    fn route(&self, shard: ShardId) -> Route;

    /// Like `route`, but waits until `deadline` while there is no owner, or only one whose epoch is not above `stale`.
    fn wait_route(&self, shard: ShardId, stale: Option<Epoch>, deadline: Instant) -> BoxFuture<'_, Route>;

    /// A hint from another node; taken if its epoch is higher than what is known.
    fn learn_owner(&self, shard: ShardId, node: NodeId, epoch: Epoch);

    /// This node's copy of the shard, if it has one.
    fn local(&self, shard: ShardId) -> Option<LocalCopy>;

    /// Nodes and shards, as this node sees them.
    fn map(&self) -> ClusterMap;

    /// The client URLs of the map's nodes, without the cost of the map.
    fn client_urls(&self) -> Vec<String>;

    /// Whether the node can serve every room, else why not.
    ///
    /// # Errors
    /// What is missing, for people.
    fn ready(&self) -> Result<(), String>;

    /// Whether a balancer should send clients to the node, even if some shards have no owner.
    ///
    /// # Errors
    /// The reason against it, for operators.
    fn routable(&self) -> Result<(), String>;

    /// Whether other nodes may reach owners that this node does not.
    fn is_isolated(&self) -> BoxFuture<'_, bool>;

    /// The shard that holds the room or would hold it, according to the owner of its name's hash shard.
    fn locate<'a>(&'a self, room: &'a RoomName, deadline: Instant) -> Located<'a>;

    /// Places an unused room name on a shard with little load, and returns that shard.
    fn place<'a>(&'a self, room: &'a RoomName, deadline: Instant) -> Located<'a>;

    /// A shard with little to do, for a new room. `None`: no node is known to own one.
    fn least_loaded_shard(&self) -> Option<ShardId>;

    /// The apps that are deployed, and each change of them.
    fn apps(&self) -> watch::Receiver<Arc<Apps>>;

    /// The secrets that seal session tokens, oldest first. Empty: the secret with which nodes vouch for each other is used.
    fn session_secrets(&self) -> watch::Receiver<Arc<Vec<SessionSecret>>>;

    /// Which tokens are revoked, and each change of it.
    fn revocations(&self) -> watch::Receiver<Arc<Revocations>>;

    /// The keys that sign checkpoints, oldest first. Empty until an operator enables proofs.
    fn proof_keys(&self) -> watch::Receiver<Arc<Vec<ProofKey>>>;

    /// The apps that were removed, and when.
    fn removed_apps(&self) -> watch::Receiver<Arc<RemovedApps>>;

    /// The shard whose authority the room's name is. It holds the room, or a forward to the shard that does.
    fn hash_shard(&self, room: &RoomName) -> ShardId {
        room.hash_shard(self.shards())
    }
}

/// The shard that holds a room, on its way.
pub type Located<'a> = BoxFuture<'a, Result<ShardId, LocateError>>;

/// Where a shard's rooms are served.
#[derive(Clone)]
pub enum Route {
    /// Here.
    Owned(Owned),
    /// There.
    Elsewhere(Owner),
    /// Nowhere for a moment; the last ownership known.
    Electing(Tenure),
}

/// A node's ownership of a shard in one epoch. [`cluster::Ownership`] documents each method's guarantees.
pub trait Ownership: Send + Sync + 'static {
    /// The shard.
    fn shard(&self) -> ShardId;

    /// The epoch.
    fn epoch(&self) -> Epoch;

    /// When it began.
    fn begun(&self) -> Instant;

    /// Shard and epoch.
    fn tenure(&self) -> Tenure {
        Tenure { shard: self.shard(), epoch: self.epoch() }
    }

    /// The shard's time, which never runs backwards.
    fn now(&self) -> Timestamp;

    /// While that time may be wrong: timers that are due at the returned time or before must wait. Call it after `now`.
    fn unconfirmed_until(&self) -> Option<Timestamp> {
        None
    }

    /// Whether it lasts, checked now.
    fn is_current(&self) -> bool;

    /// Resolves when it is over.
    fn lost(&self) -> BoxFuture<'static, ()>;

    /// Whether it has ended in a planned hand-over, to an owner that waits for this node's streamed answers.
    fn was_handed_over(&self) -> bool {
        false
    }

    /// Queues a command for the shard's next entry; waits while the queue is full.
    fn submit(&self, command: Command, done: Completion) -> BoxFuture<'_, ()>;

    /// A view that holds everything acked before the call.
    fn read(&self) -> BoxFuture<'_, Result<View, SubmitError>>;

    /// Like `read`, but it may wait for the shard's next heartbeat.
    fn read_lazily(&self) -> BoxFuture<'_, Result<View, SubmitError>> {
        self.read()
    }

    /// A view of what is applied here, without a check.
    fn view(&self) -> View;

    /// A view for reading many rows once: its reads evict nothing from the store's cache.
    fn uncached_view(&self) -> View {
        self.view()
    }
}

/// A shared [`Ownership`].
pub type Owned = Arc<dyn Ownership>;

/// A consistent view of one shard's rows. Cheap to clone.
#[derive(Clone)]
pub struct View(Arc<dyn Rows + Send + Sync>);

impl View {
    /// A view of rows that do not change any more.
    pub fn new(rows: impl Rows + Send + Sync + 'static) -> Self {
        Self(Arc::new(rows))
    }
}

impl Rows for View {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        self.0.get(key)
    }

    fn scan(
        &self,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), RowsError> {
        self.0.scan(from, to, visit)
    }

    fn scan_back(
        &self,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), RowsError> {
        self.0.scan_back(from, to, visit)
    }
}

/// A node's own copy of a shard, regardless of the shard's owner.
pub struct LocalCopy {
    /// Which copy.
    pub replica: ReplicaId,
    /// The last entry applied to it.
    pub applied: Option<LogPosition>,
    /// Its rows.
    pub view: View,
}

impl Host for cluster::Node {
    fn connections(&self) -> Option<Connections> {
        Some(self.connections().clone())
    }

    fn take_relays(&self) -> Option<mpsc::Receiver<Relayed>> {
        self.take_relays()
    }

    fn peer_address(&self, node: NodeId) -> Option<String> {
        self.peer_address(node)
    }

    fn client_url(&self, node: NodeId) -> Option<String> {
        self.client_url(node)
    }

    fn hears(&self, node: NodeId) -> bool {
        self.hears(node)
    }

    fn silences(&self) -> Vec<Duration> {
        self.silences()
    }

    fn replica_without_upload_space(&self, shard: ShardId, bytes: u64) -> Option<NodeId> {
        self.replica_without_upload_space(shard, bytes)
    }

    fn is_disk_full(&self) -> bool {
        let disk = self.disk_usage();
        disk.free < disk.reserve
    }

    fn job_warnings(&self) -> Vec<String> {
        let warnings = self.jobs().statuses().into_iter().filter_map(|job| {
            let consequence = match job.kind {
                JobKind::FilePlace => "cannot reach the files in S3",
                JobKind::Backup => "its scheduled backups fail",
                JobKind::Prune => "cannot delete old backups",
                _ => return None,
            };
            Some(format!("{consequence}: {}", job.error?))
        });
        warnings.collect()
    }

    fn shard_usage(&self) -> Vec<cluster::ShardUsage> {
        self.shard_usage()
    }

    fn erasures(&self) -> Vec<Bytes> {
        let records = self.records().borrow().clone();
        let erasures = records.iter().filter(|((table, _), _)| *table == cluster::RecordTable::Erasures);
        erasures.map(|(_, record)| record.clone()).collect()
    }

    fn last_erasure(&self, user: &UserId) -> Option<ErasureTimes> {
        let record =
            self.records().borrow().get(&(cluster::RecordTable::Erasures, user.to_string()))?.clone();
        let times = serde_json::from_slice(record.strip_prefix(&[Erased::VERSION])?);
        times
            .inspect_err(
                |error| tracing::warn!(target: LOG_TARGET, %error, "the record of an erasure is unreadable"),
            )
            .ok()
    }

    fn is_upgrade_finished(&self) -> bool {
        self.is_upgrade_finished()
    }

    fn keep_deleted_ms(&self) -> Option<u64> {
        let is_upgrade_finished = self.is_upgrade_finished();
        cluster::trash::keep_ms(&self.records().borrow(), is_upgrade_finished)
    }

    fn outbox_resumed(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.outbox_resumed())
    }

    fn identity(&self) -> &Identity {
        self.identity()
    }

    fn clock(&self) -> Clock {
        self.clock().clone()
    }

    fn exchange_clients(&self, own: Clients) -> BTreeMap<NodeId, NodeClients> {
        self.exchange_clients(own)
    }

    fn open_streams(&self) -> &OpenStreams {
        self.open_streams()
    }

    fn wait_for_stream<'a>(&'a self, id: MessageId, cancelled: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(self.wait_for_stream(id, cancelled))
    }

    fn shards(&self) -> ShardCount {
        self.shards()
    }

    fn route(&self, shard: ShardId) -> Route {
        Route::new(shard, self.route(shard))
    }

    fn wait_route(&self, shard: ShardId, stale: Option<Epoch>, deadline: Instant) -> BoxFuture<'_, Route> {
        Box::pin(async move { Route::new(shard, self.wait_route(shard, stale, deadline).await) })
    }

    fn learn_owner(&self, shard: ShardId, node: NodeId, epoch: Epoch) {
        self.learn_owner(shard, node, epoch);
    }

    fn local(&self, shard: ShardId) -> Option<LocalCopy> {
        let copy = self.local(shard)?;
        Some(LocalCopy { replica: copy.replica, applied: copy.applied, view: View::new(copy.store.view()) })
    }

    fn map(&self) -> ClusterMap {
        self.map()
    }

    fn client_urls(&self) -> Vec<String> {
        self.client_urls()
    }

    fn ready(&self) -> Result<(), String> {
        self.ready()
    }

    fn routable(&self) -> Result<(), String> {
        self.routable()
    }

    fn is_isolated(&self) -> BoxFuture<'_, bool> {
        Box::pin(self.is_isolated())
    }

    fn locate<'a>(&'a self, room: &'a RoomName, deadline: Instant) -> Located<'a> {
        Box::pin(self.locate(room, deadline))
    }

    fn place<'a>(&'a self, room: &'a RoomName, deadline: Instant) -> Located<'a> {
        Box::pin(self.place(room, deadline))
    }

    fn least_loaded_shard(&self) -> Option<ShardId> {
        self.least_loaded_shard()
    }

    fn apps(&self) -> watch::Receiver<Arc<Apps>> {
        self.apps()
    }

    fn session_secrets(&self) -> watch::Receiver<Arc<Vec<SessionSecret>>> {
        self.session_secrets()
    }

    fn revocations(&self) -> watch::Receiver<Arc<Revocations>> {
        self.revocations()
    }

    fn proof_keys(&self) -> watch::Receiver<Arc<Vec<ProofKey>>> {
        self.proof_keys()
    }

    fn removed_apps(&self) -> watch::Receiver<Arc<RemovedApps>> {
        self.removed_apps()
    }
}

impl Route {
    fn new(shard: ShardId, route: cluster::Route) -> Self {
        match route {
            cluster::Route::Owned(ownership) => Self::Owned(Arc::new(ownership)),
            cluster::Route::Elsewhere(owner) => Self::Elsewhere(owner),
            cluster::Route::Electing { epoch } => Self::Electing(Tenure { shard, epoch }),
        }
    }

    /// The ownership that it leads to, or the last one known.
    #[must_use]
    pub fn tenure(&self) -> Tenure {
        match self {
            Self::Owned(owned) => owned.tenure(),
            Self::Elsewhere(owner) => owner.tenure(),
            Self::Electing(last) => *last,
        }
    }
}

impl Ownership for cluster::Ownership {
    fn shard(&self) -> ShardId {
        self.shard()
    }

    fn epoch(&self) -> Epoch {
        self.epoch()
    }

    fn begun(&self) -> Instant {
        self.begun()
    }

    fn now(&self) -> Timestamp {
        self.now()
    }

    fn unconfirmed_until(&self) -> Option<Timestamp> {
        self.unconfirmed_until()
    }

    fn is_current(&self) -> bool {
        self.is_current()
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        let ownership = self.clone();
        Box::pin(async move { ownership.lost().await })
    }

    fn was_handed_over(&self) -> bool {
        self.was_handed_over()
    }

    fn submit(&self, command: Command, done: Completion) -> BoxFuture<'_, ()> {
        Box::pin(self.submit(command, done))
    }

    fn read(&self) -> BoxFuture<'_, Result<View, SubmitError>> {
        Box::pin(async move { Ok(View::new(self.read().await?.view())) })
    }

    fn read_lazily(&self) -> BoxFuture<'_, Result<View, SubmitError>> {
        Box::pin(async move { Ok(View::new(self.read_lazily().await?.view())) })
    }

    fn view(&self) -> View {
        View::new(self.store().view())
    }

    fn uncached_view(&self) -> View {
        View::new(self.store().view().uncached())
    }
}

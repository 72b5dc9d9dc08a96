//! The state that all of a node's rooms share, and its way to the other owners.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use roomkeeper_cluster::Reads;
use roomkeeper_delivery::fanout::Hub;
use roomkeeper_delivery::subscription::Resources;
use roomkeeper_delivery::summaries::wire;
use roomkeeper_fair::QueuedTask;
use roomkeeper_host::config::GatewayConfig;
use roomkeeper_host::metrics::Metrics;
use roomkeeper_host::probes::Probes;
use roomkeeper_host::router::{Router, spread};
use roomkeeper_host::{Host, Owned, Route, Tenure, read_in_time};
use roomkeeper_identity::Access;
use roomkeeper_limits::customers::{Customers, Exchange, LocalNode, Nodes};
use roomkeeper_limits::{Admission, Limiter};
use roomkeeper_net::{ConnectionLimits, Connections, Party};
use roomkeeper_objects::FileStore;
use roomkeeper_protocol::{Error, Limits, OwnerHint};
use roomkeeper_relay::{FRAME_MAX, PeerAddress, Peers};
use roomkeeper_room::RowsError;
use roomkeeper_telemetry::Tracer;
use roomkeeper_types::{RoomName, ShardId, Timestamp, UserId};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::app_runtime::AppRuntime;
use crate::audit::Audit;
use crate::checks::Checks;
use crate::file_place::{FilePlace, folder_prefix};
use crate::search::Searches;
use crate::summaries::Reporters;
use crate::tails::Tails;

/// All rooms of the cluster, as the clients of one node reach them.
pub struct Rooms {
    pub(crate) host: Arc<dyn Host>,
    config: ArcSwap<GatewayConfig>,
    pub(crate) tracer: Tracer,
    pub(crate) metrics: Metrics,
    pub(crate) connections: Connections,
    pub(crate) limiter: Limiter,
    pub(crate) customers: Customers,
    pub(crate) checks: Arc<Checks>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) access: Arc<Access>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) router: Arc<Router>,
    pub(crate) audit: Audit,
    pub(crate) tasks: TaskTracker,
    pub(crate) stop: CancellationToken,
    pub(crate) reads: Reads,
    pub(crate) hub: Arc<Hub>,
    pub(crate) probes: Arc<Probes>,
    reporters: Arc<Reporters>,
    pub(crate) tails: Tails,
    pub(crate) searches: Searches,
    pub(crate) apps: Arc<dyn AppRuntime>,
    file_store: ArcSwapOption<FileStore>,
    lacks_file_store: AtomicBool,
}

impl Rooms {
    /// `hub` is the observer that the node was started with.
    #[must_use]
    pub fn new(
        (host, hub): (Arc<dyn Host>, Arc<Hub>),
        config: GatewayConfig,
        access: Access,
        apps: Arc<dyn AppRuntime>,
        reads: Reads,
    ) -> Arc<Self> {
        let node = host.identity().node;
        let access = access.in_cluster(host.clock(), host.revocations(), host.session_secrets());
        let cluster = host.clone();
        let access = access.with_format(move || cluster.is_upgrade_finished());
        let cluster = host.clone();
        let is_being_erased =
            move |user: &UserId| cluster.last_erasure(user).is_some_and(|erasure| erasure.finished.is_none());
        let access = Arc::new(access.with_erasures(is_being_erased));
        let metrics = Metrics::new(node, hub.counts.clone());
        let own_connections = || Connections::new(ConnectionLimits::for_clients(config.max_connections));
        let connections = host.connections().unwrap_or_else(own_connections);
        let clients_max = connections.limits().parties[Party::Client as usize];
        let limiter = Limiter::new(&config, clients_max, metrics.limited.clone());
        hub.listen_to_effects(Box::new(limiter.work.charge_writes(&host)));
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        let router = Arc::new(Router::new(host.clone(), reads.clone()));
        let cluster = host.clone();
        let directory = Arc::new(move |node| {
            Some(PeerAddress { address: cluster.peer_address(node)?, answers_pings: cluster.hears(node) })
        });
        let peers = Arc::new(Peers::new(node, directory, access.clone(), connections.clone(), tasks.clone()));

        let admission = Arc::new(Admission::new(&config, metrics.limited.clone()));
        let audit = Audit::new(node, host.clock());
        let customers = Customers::default();
        hub.listen_to_effects(Box::new(customers.record_activity()));
        Arc::new(Self {
            probes: Probes::new(host.clone(), peers.clone(), tasks.clone()),
            reporters: Reporters::new(&hub, reads.clone(), limiter.work.clone()),
            tails: Tails::default(),
            searches: Searches::new(&hub, metrics.limited.clone()),
            customers,
            checks: Checks::new(reads.clone()),
            host,
            admission,
            config: ArcSwap::from_pointee(config),
            tracer: Tracer::default(),
            metrics,
            connections,
            limiter,
            access,
            peers,
            router,
            audit,
            tasks,
            stop,
            reads,
            hub,
            apps,
            file_store: ArcSwapOption::empty(),
            lacks_file_store: AtomicBool::new(false),
        })
    }

    /// Sets the place of files in S3. `None`: new files are embedded.
    pub fn use_file_store(&self, store: impl Into<Option<FileStore>>) {
        self.file_store.store(store.into().map(Arc::new));
        self.lacks_file_store.store(false, Ordering::Release);
    }

    /// Refuses new files until [`Rooms::use_file_store`], because this node cannot open the cluster's place.
    pub fn lose_file_store(&self) {
        self.lacks_file_store.store(true, Ordering::Release);
        self.file_store.store(None);
    }

    /// Whether new files are refused: see [`Rooms::lose_file_store`].
    pub fn lacks_file_store(&self) -> bool {
        self.lacks_file_store.load(Ordering::Acquire)
    }

    /// The place of files in S3, if this node has opened one.
    pub fn file_store(&self) -> Option<FileStore> {
        self.file_store.load().as_deref().cloned()
    }

    /// Draws the key of a new file in `shard`, and its folder if new files go to S3.
    pub fn new_file_place(&self, shard: ShardId) -> FilePlace {
        FilePlace::new(self.file_store().map(|_| folder_prefix(self.host.identity().cluster, shard)))
    }

    /// The most bytes that a new file may have.
    pub fn max_file_bytes(&self) -> u64 {
        self.config().files.file_bytes(self.file_store().is_some())
    }

    /// The questions about customers between this node and `nodes`.
    ///
    /// # Panics
    /// Outside a runtime.
    pub fn exchange(&self, nodes: impl Nodes) -> Arc<Exchange> {
        let local = LocalNode {
            host: self.host.clone(),
            reads: self.reads.clone(),
            customers: self.customers.clone(),
        };
        Exchange::new(Arc::new(local), nodes)
    }

    /// Answers the frames of another node that follows the summaries of a shard. The result ends with this node's ownership.
    pub fn report_summaries(
        &self,
        owned: Owned,
        requests: BoxStream<'static, io::Result<Bytes>>,
    ) -> BoxStream<'static, Bytes> {
        let reports = self.report_own_summaries(owned, wire::decode(requests));
        wire::encode(reports).take_until(self.stop.clone().cancelled_owned()).boxed()
    }

    /// Like `report_summaries`, for this node's own lines.
    pub fn report_own_summaries(
        &self,
        owned: Owned,
        requests: BoxStream<'static, wire::Request>,
    ) -> BoxStream<'static, wire::Report> {
        self.reporters.serve(owned, requests)
    }

    /// The current settings of the section `gateway`.
    pub fn config(&self) -> Guard<Arc<GatewayConfig>> {
        self.config.load()
    }

    /// The limits for a frame or a request's body. A relaying node has checked them against its own `max_frame`, which may be higher
    /// than this node's.
    pub fn limits(&self, is_relayed: bool) -> Limits {
        match is_relayed {
            true => Limits { max_frame: FRAME_MAX, ..self.config().limits },
            false => self.config().limits,
        }
    }

    /// Replaces the settings, except those that need a restart, which must not differ. Open sockets keep their `limits`.
    pub fn reconfigure(&self, config: GatewayConfig) {
        self.limiter.configure(&config);
        self.config.store(Arc::new(config));
    }

    /// Ends all connections, and waits up to `longest` for the tasks that serve clients.
    pub async fn shut_down(&self, longest: Duration) {
        self.stop.cancel();
        self.tasks.close();
        if tokio::time::timeout(longest, self.tasks.wait()).await.is_err() {
            tracing::warn!(connections = self.tasks.len(), "connections are cut off");
        }
    }

    /// Tells a client where a room's owner is.
    pub fn owner_hint(&self, room: &RoomName, route: &Route) -> OwnerHint {
        let host = self.host.as_ref();
        let wait = spread(self.tasks.len()).mul_f64(rand::random());
        let retry_after_ms = u32::try_from(wait.as_millis()).unwrap_or(u32::MAX);
        let (node, url) = match route {
            Route::Owned(_) => {
                let identity = host.identity();
                (Some(identity.node), Some(identity.client_url.clone()))
            }
            Route::Elsewhere(owner) => (Some(owner.node), Some(owner.url.clone())),
            Route::Electing(_) => (None, None),
        };
        let Tenure { shard, epoch } = route.tenure();
        let shard = (shard != host.hash_shard(room)).then_some(shard);
        OwnerHint { room: room.clone(), node, url, epoch, shard, retry_after_ms }
    }

    /// Spawns a task that works for one client only: see [`is_in_client_task`]. It shares the running task's
    /// [run queue](Limiter::queue_tasks).
    pub fn spawn_for_client<F>(&self, task: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.tasks.spawn(QueuedTask::new(CLIENT_TASK.scope((), task)))
    }

    /// Like [`Rooms::spawn_for_client`], in this user's run queue. For a caller that may be no task of that user.
    pub fn spawn_for_user(self: &Arc<Self>, user: UserId, task: impl Future<Output = ()> + Send + 'static) {
        let rooms = self.clone();
        self.spawn_for_client(async move {
            rooms.limiter.queue_tasks(&user);
            task.await;
        });
    }

    /// Reads rows where blocking is allowed.
    ///
    /// # Errors
    /// `internal`: the rows could not be read; `timeout`: the disk did not answer within `command_timeout`.
    pub async fn read_rows<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T, RowsError> + Send + 'static,
    ) -> Result<T, Error> {
        self.read_rows_as(None, read).await
    }

    /// Reads rows where blocking is allowed, in a user's turn.
    pub(crate) async fn read_rows_for<T: Send + 'static>(
        &self,
        user: &UserId,
        read: impl FnOnce() -> Result<T, RowsError> + Send + 'static,
    ) -> Result<T, Error> {
        self.read_rows_as(Some(user.clone()), read).await
    }

    /// `None` is the node's own account.
    pub(crate) async fn read_rows_as<T: Send + 'static>(
        &self,
        user: Option<UserId>,
        read: impl FnOnce() -> Result<T, RowsError> + Send + 'static,
    ) -> Result<T, Error> {
        read_in_time(&self.reads, user, self.command_timeout(), read).await
    }
}

impl Resources for Rooms {
    fn limiter(&self) -> &Limiter {
        &self.limiter
    }

    fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    fn reads(&self) -> &Reads {
        &self.reads
    }

    fn command_timeout(&self) -> Duration {
        self.config().command_timeout
    }

    fn now(&self) -> Timestamp {
        self.access.now()
    }
}

tokio::task_local! {
    static CLIENT_TASK: ();
}

/// Whether the running task works for one client only. If such a task panics, the node can go on without it.
#[must_use]
pub fn is_in_client_task() -> bool {
    CLIENT_TASK.try_with(|()| ()).is_ok()
}

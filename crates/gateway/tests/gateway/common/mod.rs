//! Gateways over a cluster in memory, and clients for them.

mod centrifuge;
mod clock;
mod cluster;
mod gate;
mod moderator;
#[path = "../../../../consensus/tests/consensus/support/panics.rs"]
mod panics;
mod rest;
mod scrape;
mod services;
mod sse;
mod way;
mod ws;

use std::sync::Arc;
use std::time::Duration;

use futures::channel::mpsc;
use futures::{FutureExt, StreamExt};
use prometheus_client::registry::Registry;
use roomkeeper_auth::{Behalf, Vouching};
use roomkeeper_client_node::ClientNode;
use roomkeeper_delivery::fanout::Hub;
use roomkeeper_gateway::{Drain, Gateway};
use roomkeeper_host::config::GatewayConfig;
use roomkeeper_identity::Access;
use roomkeeper_owner::Rooms;
use roomkeeper_sandbox::{Line, Options, Program};
use roomkeeper_types::{AppLimits, NodeId};
use tokio::net::TcpListener;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

pub(crate) use centrifuge::{API_KEY, Centrifuge};
pub(crate) use clock::now;
pub(crate) use cluster::{Cluster, FakeNode, Log};
pub(crate) use gate::Gate;
pub(crate) use moderator::Moderator;
pub(crate) use rest::{Answer, Rest};
pub(crate) use scrape::Scrape;
pub(crate) use services::{Body, Posted};
pub(crate) use sse::{Events, Fallback};
pub(crate) use way::Way;
pub(crate) use ws::{Client, PATIENCE};

/// A node that serves.
pub(crate) struct Served {
    pub(crate) node: FakeNode,
    /// `http://127.0.0.1:port`.
    pub(crate) url: String,
    pub(crate) drain: Drain,
    pub(crate) rooms: Arc<Rooms>,
    pub(crate) clients: Arc<ClientNode>,
    registry: Registry,
    /// What apps have logged here.
    app_log: watch::Receiver<Vec<Line>>,
    pub(crate) jobs: roomkeeper_telemetry::JobRegistry,
    /// The requests of its apps' calls.
    calls: Mutex<mpsc::UnboundedReceiver<Posted>>,
    stop: DropGuard,
    task: JoinHandle<std::io::Result<()>>,
}

impl Served {
    pub(crate) async fn start(cluster: &Cluster, config: GatewayConfig) -> Self {
        Self::guarded(cluster, config, open_access()).await
    }

    /// One that asks its clients for what `access` says.
    pub(crate) async fn guarded(cluster: &Cluster, config: GatewayConfig, access: Access) -> Self {
        panics::end_tests_on_panics_of_tasks();
        let (listener, url) = listen().await;
        let hub = Hub::new();
        let node = cluster.add_node(url.clone(), Arc::clone(&hub));
        Self::serve((listener, url), (node, hub), config, access)
    }

    /// Another gateway in place of a node's: it remembers nothing.
    pub(crate) async fn again(node: FakeNode) -> Self {
        let (listener, url) = listen().await;
        let hub = Hub::new();
        node.set_edge(url.clone(), Arc::clone(&hub));
        Self::serve((listener, url), (node, hub), config(), open_access())
    }

    fn serve(
        (listener, url): (TcpListener, String),
        (node, hub): (FakeNode, Arc<Hub>),
        config: GatewayConfig,
        access: Access,
    ) -> Self {
        let jobs = roomkeeper_telemetry::JobRegistry::default();
        let (lines, app_log) = watch::channel(Vec::new());
        let log = Arc::new(move |line: Line| {
            println!("{line:?}");
            lines.send_modify(|lines| lines.push(line));
        });
        let (posted, calls) = mpsc::unbounded();
        let gateway = Gateway::new(node.clone(), hub, config, access, Options { log, ..apps() })
            .with_centrifuge(Some(centrifuge::config()))
            .with_services(Arc::new(services::FakeServices(posted, jobs.clone())));
        let stop = CancellationToken::new();
        let (drain, rooms) = (gateway.drain(), gateway.rooms());
        let clients = gateway.clients();
        let mut registry = Registry::default();
        gateway.register_metrics(&mut registry);
        let task = tokio::spawn(gateway.serve(listener, stop.clone()));
        Self {
            node,
            url,
            drain,
            rooms,
            clients,
            registry,
            app_log,
            jobs,
            calls: calls.into(),
            stop: stop.drop_guard(),
            task,
        }
    }

    /// What apps have logged so far.
    pub(crate) fn lines(&self) -> Vec<Line> {
        self.app_log.borrow().clone()
    }

    /// Waits until an app has logged a line that contains this text.
    pub(crate) async fn logged(&self, text: &str) -> Line {
        let find = |lines: &Vec<Line>| lines.iter().find(|line| line.text.contains(text)).cloned();
        let mut log = self.app_log.clone();
        let lines = tokio::time::timeout(PATIENCE, log.wait_for(|lines| find(lines).is_some())).await;
        find(&lines.unwrap_or_else(|_| panic!("no app logged {text:?}")).unwrap()).unwrap()
    }

    /// Waits until this node sends a request to a service.
    pub(crate) async fn next_call(&self) -> Posted {
        tokio::time::timeout(PATIENCE, self.calls.lock().await.next())
            .await
            .expect("no call was made")
            .unwrap()
    }

    /// Takes such a request, if there is one.
    pub(crate) fn has_call(&self) -> bool {
        self.calls.try_lock().unwrap().next().now_or_never().is_some()
    }

    pub(crate) fn id(&self) -> NodeId {
        self.node.id()
    }

    pub(crate) fn rest(&self) -> Rest {
        Rest::new(&self.url)
    }

    /// What its metrics are now.
    pub(crate) fn scrape(&self) -> Scrape {
        Scrape::of(&self.registry)
    }

    /// The header that a request of this method and path has when another node relays it to this one.
    pub(crate) fn relay_mark(&self, request: &str) -> (&'static str, String) {
        ("roomkeeper-relay", vouching().vouch(NodeId(9), self.id(), request, &Behalf::Client, now()).unwrap())
    }

    /// A socket at this path.
    pub(crate) async fn client(&self, path: &str) -> Client {
        Client::open(&self.url, path, &[]).await
    }

    /// A socket bound to this room.
    pub(crate) async fn room(&self, room: &str) -> Client {
        self.client(&format!("/v1/rooms/{room}/ws")).await
    }

    /// Stops it in good order.
    pub(crate) async fn stop(self) {
        drop(self.stop);
        self.task.await.unwrap().unwrap();
    }
}

async fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    (listener, url)
}

/// Settings with short waits, and for clients that read, and so answer pings, only when they are asked to.
pub(crate) fn config() -> GatewayConfig {
    GatewayConfig {
        hold: Duration::from_millis(700),
        ping_interval: Duration::from_secs(60),
        ..GatewayConfig::default()
    }
}

fn vouching() -> Vouching {
    Vouching::new("what nodes of these tests share").unwrap()
}

/// What nodes ask for that take clients at their word.
pub(crate) fn open_access() -> Access {
    Access::open(vouching())
}

/// How nodes of these tests run apps: a thread is the worker, as the program that could be one is elsewhere.
pub(crate) fn apps() -> Options {
    let log = Arc::new(|line: Line| println!("{line:?}"));
    Options {
        program: Program::Thread,
        workers: std::num::NonZeroUsize::MIN,
        limits: AppLimits::default(),
        is_fresh: false,
        log,
    }
}

/// One node that owns everything.
pub(crate) async fn one_node() -> (Cluster, Served) {
    let cluster = Cluster::new(4);
    let served = Served::start(&cluster, config()).await;
    cluster.set_owner_of_all(served.id());
    (cluster, served)
}

/// Two nodes, of which the first owns everything.
pub(crate) async fn two_nodes() -> (Cluster, Served, Served) {
    let cluster = Cluster::new(4);
    let first = Served::start(&cluster, config()).await;
    let second = Served::start(&cluster, config()).await;
    cluster.set_owner_of_all(first.id());
    (cluster, first, second)
}

/// Three nodes, of which the first owns everything.
pub(crate) async fn three_nodes() -> (Cluster, [Served; 3]) {
    let (cluster, first, second) = two_nodes().await;
    let third = Served::start(&cluster, config()).await;
    (cluster, [first, second, third])
}

/// A fresh message id.
pub(crate) fn uuid() -> String {
    roomkeeper_types::MessageId::generate().to_string()
}

/// One node that owns everything, with these changes to its settings.
pub(crate) async fn one_node_with(change: impl FnOnce(&mut GatewayConfig)) -> (Cluster, Served) {
    let cluster = Cluster::new(4);
    let mut config = config();
    change(&mut config);
    let served = Served::start(&cluster, config).await;
    cluster.set_owner_of_all(served.id());
    (cluster, served)
}

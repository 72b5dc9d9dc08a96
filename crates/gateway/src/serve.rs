//! Accepting connections.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ::http::header::CONNECTION;
use ::http::{HeaderValue, StatusCode};
use axum::Router;
use axum::middleware::map_response;
use axum::routing::get;
use futures::FutureExt;
use futures::future::BoxFuture;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use prometheus_client::registry::Registry;
use roomkeeper_apps::{Arrivals, Executor, Outbox, Services, Sessions};
use roomkeeper_client_node::ClientNode;
use roomkeeper_cluster::Reads;
use roomkeeper_cluster::Relayed;
use roomkeeper_delivery::fanout::Hub;
use roomkeeper_host::Host;
use roomkeeper_host::config::GatewayConfig;
use roomkeeper_host::metrics::Limit;
use roomkeeper_identity::Access;
use roomkeeper_limits::Peer;
use roomkeeper_net::Party;
use roomkeeper_net::{Connection, Listener, Port};
use roomkeeper_owner::Rooms;
use roomkeeper_sandbox::Options as AppOptions;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::admin::Routes;
use crate::centrifuge::CentrifugeConfig;
use crate::centrifuge_table::CentrifugeTable;
use crate::edge::Edge;
use crate::fallback_table::FallbackTable;
use crate::http::HeadTimer;
use crate::metrics::{ConnectionKind, Metrics};
use crate::origins::Origins;
use crate::{link, routes};

/// Read buffer of a connection before it is a socket; also the longest head of a request.
const HTTP_BUFFER: usize = 64 << 10;

/// How long a node that has stopped serving waits for its connections to end, unless `drain_timeout` is shorter.
const CLOSING_MAX: Duration = Duration::from_secs(10);
/// How long a stopping node waits for a new connection's handshake, and then for its first request.
const FIRST_REQUEST_GRACE: Duration = Duration::from_secs(1);

/// The client edge of a node.
pub struct Gateway {
    edge: Arc<Edge>,
    pages: Pages,
    services: Option<Arc<dyn Services>>,
    centrifuge: Option<CentrifugeConfig>,
}

/// Static files that anybody may have.
#[derive(Default)]
struct Pages {
    for_clients: Router,
    for_operators: Router,
}

impl Gateway {
    /// A gateway to the cluster that `host` is a node of. `hub` is the observer that the node was started with,
    /// `access` what clients are asked for, `apps` how apps are run.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use]
    pub fn new(
        host: impl Host,
        hub: Arc<Hub>,
        config: GatewayConfig,
        access: Access,
        apps: AppOptions,
    ) -> Self {
        let reads = Reads::default();
        let executor = Executor::new(&host, hub.clone(), (apps, config.removed_app_grace), reads.clone());
        let origins = Origins::new(&config.allowed_origins, access.is_token_needed());
        let rooms = Rooms::new((Arc::new(host), hub), config, access, executor.clone(), reads);
        let metrics = Metrics::default();
        let clients_max = rooms.connections().limits().parties[Party::Client as usize];
        metrics.connections_max.set(i64::try_from(clients_max).unwrap_or(i64::MAX));
        let sessions = Sessions::new(rooms.clone(), executor.clone());
        let edge = Edge {
            clients: ClientNode::new(rooms.clone()),
            rooms,
            executor,
            sessions,
            metrics,
            origins: origins.into(),
            fallbacks: FallbackTable::default(),
            centrifuge_sockets: CentrifugeTable::default(),
        };
        Self { edge: Arc::new(edge), pages: Pages::default(), services: None, centrifuge: None }
    }

    /// Adds web pages to the client port and to the admin port. They are served without authentication, so they must be
    /// static.
    #[must_use]
    pub fn with_pages(self, for_clients: Router, for_operators: Router) -> Self {
        Self { pages: Pages { for_clients, for_operators }, ..self }
    }

    /// Lets apps call these services.
    #[must_use]
    pub fn with_services(self, services: Arc<dyn Services>) -> Self {
        Self { services: Some(services), ..self }
    }

    /// Serves Centrifuge's protocol, if there are settings for it.
    #[must_use]
    pub fn with_centrifuge(self, centrifuge: Option<CentrifugeConfig>) -> Self {
        Self { centrifuge, ..self }
    }

    /// Where another transport connects its clients.
    #[must_use]
    pub fn clients(&self) -> Arc<ClientNode> {
        self.edge.clients.clone()
    }

    /// The rooms behind this gateway.
    #[must_use]
    pub fn rooms(&self) -> Arc<Rooms> {
        self.edge.rooms.clone()
    }

    /// Returns a function that replaces the settings, as [`Rooms::reconfigure`] does.
    pub fn reconfigurer(&self) -> impl Fn(GatewayConfig) + Send + Sync + use<> {
        let edge = self.edge.clone();
        move |config| {
            *edge.origins.write() =
                Origins::new(&config.allowed_origins, edge.rooms.access().is_token_needed());
            edge.rooms.reconfigure(config);
        }
    }

    /// Leads a planned stop.
    #[must_use]
    pub fn drain(&self) -> Drain {
        Drain::new(self.edge.clone())
    }

    /// Registers the gateway's metrics, named `roomkeeper_gateway_…`.
    pub fn register_metrics(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("roomkeeper_gateway");
        self.edge.metrics.register(registry);
        self.edge.rooms.metrics().register(registry);
        self.edge.executor.register_metrics(registry);
    }

    /// Serves operators until `shutdown`: the probes, `/v1/cluster` and what the binary adds.
    ///
    /// # Errors
    /// The listener cannot be used.
    pub fn serve_admin(
        &self,
        listener: TcpListener,
        added: Routes,
        shutdown: CancellationToken,
    ) -> BoxFuture<'static, io::Result<()>> {
        let (edge, pages) = (self.edge.clone(), self.pages.for_operators.clone());
        Box::pin(async move {
            let is_on_loopback = listener.local_addr()?.ip().is_loopback();
            let router = routes::admin(edge.clone(), added, is_on_loopback).merge(pages);
            accept_until(&edge, (listener, Port::Admin), None, router, shutdown).await;
            Ok(())
        })
    }

    /// Serves monitoring until `shutdown`: the probes and what the binary adds, without authentication.
    ///
    /// # Errors
    /// The listener cannot be used.
    pub fn serve_monitoring(
        &self,
        listener: TcpListener,
        added: Router,
        shutdown: CancellationToken,
    ) -> BoxFuture<'static, io::Result<()>> {
        let edge = self.edge.clone();
        Box::pin(async move {
            listener.local_addr()?;
            let router = routes::health(edge.clone()).merge(added);
            accept_until(&edge, (listener, Port::Monitoring), None, router, shutdown).await;
            Ok(())
        })
    }

    /// Serves clients until `shutdown`, then closes their sockets with 4301 and waits a while for them.
    ///
    /// # Errors
    /// The listener cannot be used.
    pub fn serve(
        self,
        listener: TcpListener,
        shutdown: CancellationToken,
    ) -> BoxFuture<'static, io::Result<()>> {
        let Self { edge, pages, services, centrifuge } = self;
        // Boxed, like the others, so that it is compiled in this crate and not again in every program that awaits it.
        Box::pin(async move {
            listener.local_addr()?;
            let _background = spawn_background(&edge, services);
            let router = routes::client(edge.clone(), get(link::accept))
                .merge(routes::centrifuge(&edge, centrifuge))
                .merge(pages.for_clients);
            accept_until(&edge, (listener, Port::Client), edge.rooms.host().take_relays(), router, shutdown)
                .await;
            let closing = edge.rooms.config().drain_timeout.min(CLOSING_MAX);
            edge.rooms.shut_down(closing).await;
            Ok(())
        })
    }
}

/// Starts the gateway's background work, which ends when the set is dropped. Each job has its own task, so that none delays fan-out.
fn spawn_background(edge: &Arc<Edge>, services: Option<Arc<dyn Services>>) -> JoinSet<()> {
    let jobs: [fn(Arc<Edge>) -> BoxFuture<'static, ()>; 3] = [
        |edge| Box::pin(async move { edge.executor.load().await }),
        |edge| Box::pin(Arrivals::run(edge.rooms.clone(), edge.executor.clone())),
        |edge| Box::pin(async move { edge.clients.rebalance_clients().await }),
    ];
    let outbox: BoxFuture<'_, ()> =
        Box::pin(Outbox::run(edge.rooms.clone(), edge.executor.clone(), services));
    jobs.into_iter()
        .map(|job| job(edge.clone()))
        .chain([outbox])
        .chain(edge.rooms.background_jobs())
        .collect()
}

/// Leads a planned stop of a gateway that serves.
#[derive(Clone)]
pub struct Drain {
    edge: Arc<Edge>,
}

impl Drain {
    pub(crate) fn new(edge: Arc<Edge>) -> Self {
        Self { edge }
    }

    /// From now on `/readyz` and `/routez` say `draining`, and HTTP connections are closed after their next answer. Everything is
    /// still served. Room sockets are sent to the new owners as their rooms move.
    pub fn begin(&self) {
        self.edge.clients.draining().begin();
    }

    /// Closes the remaining sockets with 4301 at a steady rate, or faster if that would take more than `longest`.
    /// Returns when all have been told.
    pub async fn dismiss(&self, longest: Duration) {
        let deadline = tokio::time::Instant::now() + longest;
        self.edge.clients.draining().dismiss(longest).await;
        // A client that polls needs the open port to fetch its last replies and the close. Its connection ends within seconds anyway.
        drop(tokio::time::timeout_at(deadline, self.edge.fallbacks.open_ones_ended()).await);
    }
}

/// Serves the connections of a port, and those of nodes that relay over their own.
async fn accept_until(
    edge: &Arc<Edge>,
    (listener, port): (TcpListener, Port),
    relays: Option<mpsc::Receiver<Relayed>>,
    router: Router,
    shutdown: CancellationToken,
) {
    let router = router.layer(map_response(routes::word_refusal));
    let write_stall = edge.rooms.config().write_stall;
    let mut listener = Listener::new(listener, port, edge.rooms.connections().clone(), Some(write_stall));
    // Without a sender it has nothing.
    let mut relays = relays.unwrap_or_else(|| mpsc::channel(1).1);
    let serve = |connection: Connection, address: SocketAddr| {
        let peer = Peer::new(address, &connection, edge.rooms.connections(), edge.rooms.limiter());
        let open = (port == Port::Client).then(|| edge.metrics.open(ConnectionKind::Http));
        let serving = serve_connection(edge.clone(), connection, peer, router.clone());
        // An async block would have room for the future twice.
        edge.rooms.spawn_for_client(serving.map(|()| drop(open)));
    };
    loop {
        let (connection, address) = tokio::select! {
            accepted = listener.accept() => accepted,
            // The peer port belongs to the cluster's runtime, which must not poll the sockets of clients.
            Some((connection, address)) = relays.recv() => match connection.into_this_runtime() {
                Ok(connection) => (connection.with_write_stall(write_stall), address),
                Err(error) => {
                    tracing::warn!(%address, %error, "cannot serve a relay connection");
                    continue;
                }
            },
            () = shutdown.cancelled() => break,
        };
        serve(connection, address);
    }
    for (connection, address) in listener.close(FIRST_REQUEST_GRACE).await {
        serve(connection, address);
    }
}

async fn serve_connection(edge: Arc<Edge>, connection: Connection, peer: Peer, router: Router) {
    let service = TowerToHyperService::new(router);
    let answering = edge.clone();
    let service = service_fn(move |mut request: hyper::Request<Incoming>| {
        request.extensions_mut().insert(peer.clone());
        routes::hide_tokens(request.headers_mut());
        let (answer, edge, peer) = (service.call(request), answering.clone(), peer.clone());
        async move {
            let mut answer = answer.await?;
            // Otherwise the holder of a revoked token could keep its user's connections occupied with any requests.
            let is_unproven = peer.is_unproven_for(edge.rooms.config().keep_alive);
            // So that no client sends a request on a connection that is being closed.
            let is_draining = edge.clients.draining().has_begun();
            if (is_unproven || is_draining) && answer.status() != StatusCode::SWITCHING_PROTOCOLS {
                answer.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            }
            Ok::<_, !>(answer)
        }
    });
    let timer = HeadTimer::new(
        connection.traffic(),
        edge.rooms.config().head_timeout,
        edge.rooms.config().keep_alive,
    );
    let connection = http1::Builder::new()
        .timer(timer.clone())
        .header_read_timeout(edge.rooms.config().head_timeout)
        .max_buf_size(HTTP_BUFFER)
        .serve_connection(TokioIo::new(connection), service)
        .with_upgrades();
    tokio::pin!(connection);
    let stopped = async {
        edge.rooms.stop().cancelled().await;
        // A client that has just connected is about to send a request, whose result it could not know after a reset.
        if timer.awaits_first_response() {
            // Boxed, because an idle connection's task is as large as its largest future.
            Box::pin(tokio::time::sleep(FIRST_REQUEST_GRACE)).await;
        }
    };
    let ended = tokio::select! {
        ended = &mut connection => ended,
        () = stopped => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        if error.is_timeout() && !timer.is_idle() {
            edge.rooms.metrics().limited(Limit::HeadTime);
        } else if is_stalled(&error) {
            edge.rooms.metrics().limited(Limit::WriteTime);
        }
        tracing::debug!(%error, "a connection ended");
    }
}

/// Whether the connection ended because the client did not read its answer for `write_stall`.
fn is_stalled(error: &hyper::Error) -> bool {
    let source = std::error::Error::source(error).and_then(|source| source.downcast_ref::<io::Error>());
    source.is_some_and(|error| error.kind() == io::ErrorKind::TimedOut)
}

//! What all requests and sockets of a gateway share.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use roomkeeper_cluster::Reads;
use roomkeeper_net::{ConnectionLimits, Connections, Party};
use roomkeeper_protocol::{Error, Limits, OwnerHint};
use roomkeeper_room::RowsError;
use roomkeeper_sandbox::Options;
use roomkeeper_types::RoomName;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::app::RoomApps;
use crate::audit::Audit;
use crate::config::GatewayConfig;
use crate::failure;
use crate::host::{Host, Route, Tenure};
use crate::hub::Hub;
use crate::identity::{Access, Caller};
use crate::limits::{Limiter, Peer};
use crate::metrics::Metrics;
use crate::origins::Origins;
use crate::relay::{FRAME_MAX, Node, NodeLinks, Peers};
use crate::route::{Whereabouts, spread};

/// What all requests and sockets of a gateway share.
pub(crate) struct Edge {
    pub(crate) host: Arc<dyn Host>,
    pub(crate) hub: Arc<Hub>,
    pub(crate) config: GatewayConfig,
    pub(crate) metrics: Metrics,
    /// Who may have a connection.
    pub(crate) connections: Connections,
    /// How much clients may ask for.
    pub(crate) limiter: Limiter,
    /// Which web pages may use the node.
    pub(crate) origins: Origins,
    /// Who may do what.
    pub(crate) access: Arc<Access>,
    /// The ways to other nodes.
    pub(crate) peers: Arc<Peers>,
    /// The rooms of other nodes that clients of this one are subscribed to.
    pub(crate) links: NodeLinks,
    /// The apps of rooms.
    pub(crate) apps: Arc<RoomApps>,
    /// Where rooms are.
    pub(crate) whereabouts: Arc<Whereabouts>,
    /// What operators do.
    pub(crate) audit: Audit,
    /// Everything that serves a client; waited for at the end.
    pub(crate) tasks: TaskTracker,
    /// Cancelled when the node stops.
    pub(crate) stop: CancellationToken,
    /// How far a planned stop has come.
    pub(crate) draining: Draining,
    /// Reads rows on threads that may block.
    pub(crate) reads: Reads,
}

impl Edge {
    pub(crate) fn new(
        host: Arc<dyn Host>,
        hub: Arc<Hub>,
        config: GatewayConfig,
        access: Access,
        apps: Options,
    ) -> Self {
        let access = Arc::new(access.of(host.as_ref()));
        let metrics = Metrics::new(host.identity().node);
        let connections = host.connections();
        let connections = connections
            .unwrap_or_else(|| Connections::new(ConnectionLimits::for_clients(config.max_connections)));
        let clients_max = connections.limits().parties[Party::Client as usize];
        metrics.connections_max.set(i64::try_from(clients_max).unwrap_or(i64::MAX));
        let (tasks, stop, reads) = (TaskTracker::new(), CancellationToken::new(), Reads::default());
        let whereabouts = Arc::new(Whereabouts::new(host.clone(), reads.clone()));
        let peers = Peers::new(host.clone(), access.clone(), connections.clone(), tasks.clone());
        let peers = Arc::new(peers);
        let links = NodeLinks::new(Node {
            host: host.clone(),
            whereabouts: whereabouts.clone(),
            peers: peers.clone(),
            hub: hub.clone(),
            stop: stop.clone(),
        });
        let grace = config.removed_app_grace;
        let apps =
            RoomApps::new(host.as_ref(), hub.clone(), (apps, grace), reads.clone(), metrics.apps.clone());
        Self {
            apps,
            limiter: Limiter::new(&config, clients_max, metrics.limited.clone()),
            metrics,
            peers,
            connections,
            links,
            origins: Origins::new(&config.allowed_origins, access.is_token_needed()),
            whereabouts,
            host,
            hub,
            config,
            access,
            audit: Audit::default(),
            tasks,
            stop,
            draining: Draining::default(),
            reads,
        }
    }

    /// Whether another node relays a request, and in whose name.
    pub(crate) fn caller(&self, parts: &http::request::Parts) -> Caller {
        Caller::of(&self.access, self.host.identity().node, parts)
    }

    /// The address whose limits a request counts against; `None`: many share it, or it is this machine.
    pub(crate) fn address(&self, parts: &http::request::Parts) -> Option<IpAddr> {
        parts.extensions.get::<Peer>().and_then(|peer| self.connections.counted_as(peer.address.ip()))
    }

    /// What a socket's frames or a request's body are checked against. A relaying node has checked them against its own `max_frame`,
    /// which may be higher than this node's.
    pub(crate) fn limits(&self, relayed: bool) -> Limits {
        match relayed {
            true => Limits { max_frame: FRAME_MAX, ..self.config.limits },
            false => self.config.limits,
        }
    }

    /// What clients are told of a room's owner.
    pub(crate) fn owner_hint(&self, room: &RoomName, route: &Route) -> OwnerHint {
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

    /// Spawns a task that works for one client only: see [`is_in_client_task`].
    pub(crate) fn spawn_for_client<F>(&self, task: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.tasks.spawn(CLIENT_TASK.scope((), task))
    }

    /// Reads rows where blocking is allowed.
    ///
    /// # Errors
    /// `internal`: the rows could not be read; `timeout`: the disk did not answer within `command_timeout`.
    pub(crate) async fn read_rows<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T, RowsError> + Send + 'static,
    ) -> Result<T, Error> {
        match tokio::time::timeout(self.config.command_timeout, self.reads.wait(read)).await {
            Ok(rows) => rows.map_err(|error| failure::unreadable(&error)),
            Err(_) => Err(failure::timed_out()),
        }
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

/// How far a planned stop has come.
#[derive(Default)]
pub(crate) struct Draining {
    /// No new clients should come.
    pub(crate) begun: CancellationToken,
    /// The remaining clients are sent away, spread over `within`.
    pub(crate) dismissed: CancellationToken,
    pub(crate) within: OnceLock<Duration>,
}

impl Draining {
    /// Whether it has begun.
    pub(crate) fn has_begun(&self) -> bool {
        self.begun.is_cancelled()
    }

    /// Resolves when the caller must go, at a random time within the spread.
    pub(crate) async fn dismissed(&self) {
        self.dismissed.cancelled().await;
        let within = self.within.get().copied().unwrap_or_default();
        tokio::time::sleep(within.mul_f64(rand::random())).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn clients_are_dismissed_one_after_the_other() {
        let (draining, begun) = (Draining::default(), tokio::time::Instant::now());
        draining.within.set(Duration::from_secs(10)).unwrap();
        draining.dismissed.cancel();
        let second = async |_| {
            draining.dismissed().await;
            begun.elapsed().as_secs()
        };
        let seconds = futures::future::join_all((0..1_000).map(second)).await;
        assert!(
            (0..10).all(|second| seconds.contains(&second)) && seconds.iter().all(|second| *second <= 10)
        );
    }
}

//! The client: its seeds and its rooms.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use reqwest::redirect::Policy;
use reqwest::{StatusCode, Url};
use roomkeeper_tls::Roots;
use roomkeeper_types::{MessageId, RoomName, UserId};
use tokio::sync::{broadcast, watch};

use crate::dial::{are_encrypted, parse_base};
use crate::driver::{Lives, Pool, Role};
use crate::protocol::Codec;
use crate::retry::Budget;
use crate::{Connection, Error, Room, TokenSource, driver};

/// Longest window: what a semaphore and a channel of that size cost is still small.
const WINDOW_MAX: usize = 1 << 16;
/// A [`Window`](crate::Window) that falls further behind the marks of threads is loaded again.
const THREAD_MARKS_MAX: usize = 16;

/// Stands in on the systems where reqwest has neither this timeout nor its method.
#[allow(dead_code, reason = "reqwest's own method takes precedence")]
trait TcpUserTimeout: Sized {
    fn tcp_user_timeout(self, _: Option<Duration>) -> Self {
        self
    }
}

impl TcpUserTimeout for reqwest::ClientBuilder {}

/// A client of a cluster. Cheap to clone.
///
/// [`Client::room`] opens rooms. The other calls are requests over plain HTTP, each by itself, to whichever
/// node answers: for what is not worth a socket.
#[derive(Debug, Clone)]
pub struct Client {
    pub(crate) config: Arc<ClientConfig>,
    pub(crate) seeds: Arc<[Url]>,
    pub(crate) http: reqwest::Client,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) budget: Arc<Budget>,
    pub(crate) sockets: Arc<Mutex<Pool>>,
    /// Tells all windows the room and root of each thread that one of them has marked as read.
    pub(crate) thread_marks: broadcast::Sender<(RoomName, MessageId)>,
    /// A node's latest refusal of an HTTP request.
    pub(crate) http_refusals: watch::Sender<Option<roomkeeper_protocol::Error>>,
}

impl Client {
    /// A client with these settings. Connects nowhere yet.
    ///
    /// # Errors
    /// [`Error::NoUrl`], [`Error::BadUrl`].
    pub fn new(mut config: ClientConfig) -> Result<Self, Error> {
        if config.urls.is_empty() {
            return Err(Error::NoUrl);
        }
        let seeds: Arc<[Url]> = config.urls.iter().map(|url| parse_base(url)).collect::<Result<_, _>>()?;
        config.window = config.window.clamp(1, WINDOW_MAX);
        config.buffer = config.buffer.max(1);
        // Only a proxy serves the cluster under a path.
        if config.route != Route::Shared && seeds.iter().any(|seed| seed.path() != "/") {
            config.route = Route::Proxy;
        }
        let http = crate::http_builder()
            .connect_timeout(config.connect_timeout)
            // The default ends an upload after 30 s in which its node reads nothing, as it does while it waits for memory.
            .tcp_user_timeout(None::<Duration>)
            .tls_backend_preconfigured(config.roots.client_config())
            .https_only(are_encrypted(&seeds))
            .redirect(redirects())
            .build()
            .map_err(|error| Error::Unreadable {
                url: "the HTTP client".into(),
                reason: error.to_string(),
            })?;
        Ok(Self {
            config: Arc::new(config),
            seeds,
            http,
            metrics: Arc::default(),
            budget: Arc::default(),
            sockets: Arc::default(),
            thread_marks: broadcast::Sender::new(THREAD_MARKS_MAX),
            http_refusals: watch::Sender::default(),
        })
    }

    /// Returns a client for another user, which shares this one's settings and counters, but no socket.
    #[must_use]
    pub fn as_user(&self, user: UserId) -> Self {
        let config = ClientConfig { user: Some(user), ..self.config.as_ref().clone() };
        // One user's rate limit must not delay another.
        Self { config: Arc::new(config), budget: Arc::default(), sockets: Arc::default(), ..self.clone() }
    }

    /// Returns a client with this token, or without one, which shares this one's other settings and its counters, but no socket.
    #[must_use]
    pub fn with_token(&self, token: Option<TokenSource>) -> Self {
        let config = ClientConfig { token, ..self.config.as_ref().clone() };
        Self { config: Arc::new(config), sockets: Arc::default(), ..self.clone() }
    }

    /// The settings.
    #[must_use]
    pub fn config(&self) -> &ClientConfig {
        &self.config
    }

    /// Counters of this client and of those made from it.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// A room. Each call makes a handle with its own session, so clone a handle to use it in several places.
    ///
    /// # Panics
    /// Outside a tokio runtime, as the room is served by a task.
    #[must_use]
    pub fn room(&self, name: RoomName) -> Room {
        self.open(name, Lives::Continuing(None), watch::Sender::default())
    }

    /// A room that reports the state of its connection to `connection`.
    pub(crate) fn open(&self, name: RoomName, lives: Lives, connection: watch::Sender<Connection>) -> Room {
        let told = connection.subscribe();
        let handle = driver::spawn(self.clone(), Role::Room(name.clone(), lives), connection);
        Room::new(self.clone(), name, handle, told)
    }
}

/// Follows the redirects of proxies, but not a node's `307` to a room's owner: [`Client::answer`] asks for a relay instead.
fn redirects() -> Policy {
    Policy::custom(|attempt| match attempt.status() {
        StatusCode::TEMPORARY_REDIRECT if attempt.url().query_pairs().any(|(name, _)| name == "hops") => {
            attempt.stop()
        }
        _ => Policy::default().redirect(attempt),
    })
}

/// How a room reaches its owner. All routes but the first give each room handle a socket.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Route {
    /// The client's rooms share one socket to any node, which relays. A socket carries up to 1,000 rooms, and each name once. Further
    /// handles share the next socket.
    #[default]
    Shared,
    /// The client follows a `307` to the owner. That saves a hop, and each room has a socket's whole rates. If the client cannot reach
    /// the owner's URL, it asks for a relay.
    Redirect,
    /// A node names the owner in a push, as browsers need it.
    Frame,
    /// Any node relays, so the client needs to reach no other address.
    Proxy,
}

impl Route {
    /// The value of a room socket's parameter `route`. A room that has to leave a shared socket asks for a relay.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Redirect => "redirect",
            Self::Frame => "frame",
            Self::Proxy | Self::Shared => "proxy",
        }
    }
}

/// Settings of a [`Client`](crate::Client). [`ClientConfig::new`] has the defaults.
#[derive(Debug, Clone)]
pub struct ClientConfig {
    /// Client URLs of some nodes, `https://host:port` or `http://host:port`; at least one. Any node will do, and after a
    /// failure another one is tried. If all are `https`, the client never goes to a node that is not. The URL of a
    /// load balancer is enough, also with a path: `https://example.com/rk`.
    pub urls: Vec<String>,
    /// Whose certificates are trusted; by default those that the system trusts.
    pub roots: Roots,
    /// Who the client says it is. Where the cluster asks for a token, that says it.
    pub user: Option<UserId>,
    /// Which of the user's devices this is: presence tells them apart.
    pub device: Option<String>,
    /// What proves it, where the cluster asks for a token: a text, or [`TokenSource::fresh`].
    pub token: Option<TokenSource>,
    /// The subprotocol.
    pub codec: Codec,
    /// How a room reaches its owner. With a path in a URL, [`Route::Proxy`] replaces the routes that redirect.
    pub route: Route,
    /// Publishes of one [`Room`](crate::Room) that may be unanswered at a time, 1 to 65,536. When as many
    /// are, `publish` waits.
    pub window: usize,
    /// Pushes of one subscription that may wait for its reader, at least 1. A [`Subscription`](crate::Subscription) says what
    /// happens beyond that.
    pub buffer: usize,
    /// From a call to its answer, over all retries and reconnects. After it the call fails with
    /// [`Error::Deadline`](crate::Error::Deadline). A publish that waits behind others has as long from the answer to the one
    /// before it, so that a full window does not fail where the room is slow.
    pub deadline: Duration,
    /// For one TCP connection to be accepted.
    pub connect_timeout: Duration,
    /// For one handshake, or one request over plain HTTP, to be answered. A node holds it up to 5 s while an owner is being
    /// elected.
    pub handshake_timeout: Duration,
    /// A server that sends nothing for this long, not even the answer to a ping, counts as gone. Part of a frame counts as
    /// something, and so does what it takes of a frame that is sent to it: none of these limits ends a slow transfer.
    pub idle_timeout: Duration,
    /// Replaces `idle_timeout` while calls wait for an answer, so that a stopped owner costs no more than its failover. A server that
    /// answers the ping may take longer over the calls. If a socket gives a node up and then reaches it again, the node was only slow,
    /// and gets twice the time for a minute.
    pub answer_timeout: Duration,
    /// Redirects followed in a row before the client goes back to the seeds.
    pub hops_max: usize,
    /// Whether a message that the server skipped, which it never should, is got in silence by a heartbeat or
    /// another join. Without it [`Error::Gap`](crate::Error::Gap) ends the subscription at once: for tests of
    /// servers.
    pub fill_holes: bool,
}

impl ClientConfig {
    /// The default settings, with these nodes to start from.
    pub fn new<U: Into<String>>(urls: impl IntoIterator<Item = U>) -> Self {
        Self {
            urls: urls.into_iter().map(Into::into).collect(),
            roots: Roots::default(),
            user: None,
            device: None,
            token: None,
            codec: Codec::Proto,
            route: Route::default(),
            window: 256,
            buffer: 64,
            deadline: Duration::from_secs(30),
            connect_timeout: Duration::from_secs(2),
            handshake_timeout: Duration::from_secs(7),
            idle_timeout: Duration::from_secs(8),
            answer_timeout: Duration::from_millis(800),
            hops_max: 4,
            fill_holes: true,
        }
    }
}

/// Counters shared by all rooms of a client, and by the clients made from it.
#[derive(Debug, Default)]
pub struct Metrics {
    connects: AtomicU64,
    reconnects: AtomicU64,
    redirects: AtomicU64,
    republished: AtomicU64,
    holes: AtomicU64,
    signals_dropped: AtomicU64,
}

/// The counters at one moment, each since the client was made.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Sockets opened.
    pub connects: u64,
    /// Of these, the ones opened because an earlier one ended.
    pub reconnects: u64,
    /// Redirects followed, whether by a `307` or by a push.
    pub redirects: u64,
    /// Publishes sent again because their outcome was not known.
    pub republished: u64,
    /// Times that the server skipped a message, which it never should; what was missing was got otherwise.
    pub holes: u64,
    /// Signals that found the buffer of their subscription full.
    pub signals_dropped: u64,
}

impl Metrics {
    /// The counters now.
    pub fn counts(&self) -> Counts {
        Counts {
            connects: self.connects.load(Ordering::Relaxed),
            reconnects: self.reconnects.load(Ordering::Relaxed),
            redirects: self.redirects.load(Ordering::Relaxed),
            republished: self.republished.load(Ordering::Relaxed),
            holes: self.holes.load(Ordering::Relaxed),
            signals_dropped: self.signals_dropped.load(Ordering::Relaxed),
        }
    }

    pub(crate) fn connected(&self, again: bool) {
        self.connects.fetch_add(1, Ordering::Relaxed);
        if again {
            self.reconnects.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn hole(&self) {
        self.holes.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn signal_dropped(&self) {
        self.signals_dropped.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn redirected(&self) {
        self.redirects.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn republished(&self, publishes: u64) {
        self.republished.fetch_add(publishes, Ordering::Relaxed);
    }
}

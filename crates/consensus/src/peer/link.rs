//! The calling end of a pipe: sends requests and returns answers to their callers.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use roomkeeper_net::{Backoff, Credentials, Jitter};
use roomkeeper_tls::{Protocol, explain};
use roomkeeper_types::NodeId;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Request, Response, Status, Streaming};

use super::incarnations::UrlCheck;
use super::outgoing::coalesce;
use super::{
    Incarnations, MAX_MESSAGE, PIPE_QUEUE, PeerError, PeerHandler, PeerIdentity, SECOND_PROCESS, SendWindow,
    header, incarnation_in,
};
use crate::GroupId;
use crate::wire::pb::{Envelope, IdleHeartbeat, peer_client::PeerClient};
use crate::wire::{Body, group_number};

/// The time between two attempts to connect.
const RECONNECT: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(1), Jitter::None);

/// What a pipe is for. Lanes have connections of their own, so that bulk does not delay heartbeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Lane {
    /// Appends and votes.
    Raft,
    /// Heartbeats and the messages of the layer above.
    Ping,
    /// Snapshots and backups.
    Bulk,
    /// Questions that clients cause. Their answers wait for heartbeats, so on that lane enough of them would block each other.
    Lookup,
}

/// A request that was sent. Dropping it gives up the answer.
pub(crate) struct Call {
    link: Arc<Link>,
    number: u64,
    answer: oneshot::Receiver<Result<Body, PeerError>>,
}

impl Call {
    /// Waits for the answer, or the end of the connection. Cancel-safe.
    pub(crate) async fn answer(&mut self) -> Result<Body, PeerError> {
        (&mut self.answer).await.unwrap_or_else(|_| Err(self.link.unreachable("the connection broke")))
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        if !self.answer.is_terminated() {
            self.link.pipe.lock().waiting.remove(&self.number);
        }
    }
}

#[derive(Default)]
struct Pipe {
    /// Counts the connections; a waiter of an older one is not answered by a newer one.
    generation: u64,
    out: Option<mpsc::Sender<Envelope>>,
    waiting: HashMap<u64, oneshot::Sender<Result<Body, PeerError>>>,
    connecting: bool,
    retry_at: Option<Instant>,
    /// Why the last attempt to connect failed.
    why: String,
    /// Failed attempts since the last connection.
    failures: u32,
}

/// A pipe to one node. Connects when it is used, and waits after a failure before it connects again.
pub(crate) struct Link {
    node: NodeId,
    dialer: Arc<Dialer>,
    next_call: AtomicU64,
    pipe: Mutex<Pipe>,
    connected: tokio::sync::Notify,
}

impl Link {
    fn new(node: NodeId, dialer: Arc<Dialer>) -> Self {
        Self {
            node,
            dialer,
            next_call: AtomicU64::new(1),
            pipe: Mutex::default(),
            connected: tokio::sync::Notify::new(),
        }
    }

    fn unreachable(&self, why: impl ToString) -> PeerError {
        PeerError::Unreachable(self.node.to_string(), why.to_string())
    }

    /// The sender to the peer and the number of its connection. Connects if necessary.
    async fn out(self: &Arc<Self>) -> Result<(mpsc::Sender<Envelope>, u64), PeerError> {
        loop {
            let connected = self.connected.notified();
            {
                let mut pipe = self.pipe.lock();
                if let Some(out) = pipe.out.as_ref().filter(|out| !out.is_closed()) {
                    return Ok((out.clone(), pipe.generation));
                }
                if !pipe.connecting {
                    if pipe.retry_at.is_some_and(|at| at > Instant::now()) {
                        return Err(self.unreachable(&pipe.why));
                    }
                    pipe.connecting = true;
                    self.dialer.runtime.spawn(self.clone().connect());
                }
            }
            connected.await;
            let pipe = self.pipe.lock();
            if pipe.out.is_none() {
                return Err(self.unreachable(&pipe.why));
            }
        }
    }

    /// One connection's life.
    async fn connect(self: Arc<Self>) {
        match self.open().await {
            Ok(Connected { out, mut answers, met: _met }) => {
                let generation = {
                    let mut pipe = self.pipe.lock();
                    pipe.generation += 1;
                    pipe.out = Some(out);
                    pipe.connecting = false;
                    pipe.failures = 0;
                    pipe.generation
                };
                self.connected.notify_waiters();
                tracing::debug!(peer = %self.node, "connected to peer");
                let mut stop = self.dialer.stop.clone();
                let why = tokio::select! {
                    why = self.deliver_all(&mut answers) => why,
                    // An open connection means to the peer that this process still runs.
                    _ = stop.wait_for(|stop| *stop) => "this node has stopped".to_owned(),
                };
                tracing::debug!(peer = %self.node, reason = why, "lost connection to peer");
                self.broken(generation, &why);
            }
            Err(why) => {
                tracing::debug!(peer = %self.node, reason = why, "cannot connect to peer");
                let mut pipe = self.pipe.lock();
                pipe.connecting = false;
                pipe.out = None;
                pipe.retry_at = Some(Instant::now() + RECONNECT.pause_after(pipe.failures));
                pipe.failures = pipe.failures.saturating_add(1);
                pipe.why = why;
                drop(pipe);
                self.connected.notify_waiters();
            }
        }
    }

    async fn open(&self) -> Result<Connected, String> {
        let address = self.dialer.handler.address(self.node).ok_or("its address is not known yet")?;
        let opened = self.dialer.open(self.node, &address).await;
        let refusal = opened.as_ref().err().filter(|status| status.code() == SECOND_PROCESS);
        self.dialer.incarnations.asked(self.node, refusal.map(Status::message));
        let (out, answers) = opened.map_err(|status| status.message().to_owned())?;
        let met = match incarnation_in(answers.metadata()) {
            Some(incarnation) => {
                let met = self.dialer.incarnations.meet(self.node, incarnation, Some(&address));
                Some(met.ok_or_else(|| format!("a second process of {} answers at {address}", self.node))?)
            }
            None => None,
        };
        Ok(Connected { out, answers: answers.into_inner(), met })
    }

    /// Returns why the answers have ended.
    async fn deliver_all(&self, answers: &mut Streaming<Envelope>) -> String {
        loop {
            match answers.message().await {
                Ok(Some(envelope)) => self.deliver(envelope),
                Ok(None) => return "the peer closed the stream".to_owned(),
                Err(status) => return status.message().to_owned(),
            }
        }
    }

    fn deliver(&self, envelope: Envelope) {
        let mut pipe = self.pipe.lock();
        let answer = match envelope.body {
            Some(Body::Failed(why)) => Err(PeerError::Refused(self.node.to_string(), why)),
            Some(body) => Ok(body),
            None => Err(PeerError::Refused(self.node.to_string(), "an answer without content".into())),
        };
        if let Some(waiter) = pipe.waiting.remove(&envelope.call) {
            // A caller that gave up is no error.
            drop(waiter.send(answer));
        }
    }

    fn broken(&self, generation: u64, why: &str) {
        let mut pipe = self.pipe.lock();
        if pipe.generation != generation {
            return;
        }
        pipe.out = None;
        pipe.retry_at = None;
        for (_, waiter) in pipe.waiting.drain() {
            drop(waiter.send(Err(self.unreachable(why))));
        }
    }

    /// Asks, and waits for the answer until `timeout`. Fails at once if the queue to the peer is full.
    pub(crate) async fn ask(
        self: &Arc<Self>,
        group: GroupId,
        to: u64,
        body: Body,
        timeout: Duration,
    ) -> Result<Body, PeerError> {
        let asking = async {
            let (out, generation) = self.out().await?;
            let short = IdleHeartbeat::of(&body);
            let body = short.map_or(body, Body::IdleHeartbeat);
            let mut call = self.begin_call(generation)?;
            let envelope = Envelope { call: call.number, group: group_number(group), to, body: Some(body) };
            out.try_send(envelope).map_err(|_| self.unreachable("its send queue is full"))?;
            match (call.answer().await?, short) {
                (Body::Matched(true), Some(short)) => Ok(short.matched()),
                (answer, _) => Ok(answer),
            }
        };
        let result = tokio::time::timeout(timeout, asking).await;
        result.unwrap_or_else(|_| Err(PeerError::Timeout(self.node.to_string(), timeout)))
    }

    /// Sends a request, and leaves the wait for its answer to the caller. Waits while the queue to the peer is full.
    pub(crate) async fn call(
        self: &Arc<Self>,
        group: GroupId,
        to: u64,
        body: Body,
    ) -> Result<Call, PeerError> {
        let (out, generation) = self.out().await?;
        let call = self.begin_call(generation)?;
        let envelope = Envelope { call: call.number, group: group_number(group), to, body: Some(body) };
        out.send(envelope).await.map_err(|_| self.unreachable("the connection broke"))?;
        Ok(call)
    }

    /// Sends a message that has no answer, if the link is connected and its queue has room.
    pub(crate) fn tell(&self, group: GroupId, body: Body) {
        let envelope = Envelope { group: group_number(group), body: Some(body), ..Envelope::default() };
        if let Some(out) = &self.pipe.lock().out
            && let Err(error) = out.try_send(envelope)
        {
            tracing::trace!(peer = %self.node, %error, "a message without an answer was not sent");
        }
    }

    /// A number for the next request.
    pub(crate) fn next_call(&self) -> u64 {
        self.next_call.fetch_add(1, Ordering::Relaxed)
    }

    fn begin_call(self: &Arc<Self>, generation: u64) -> Result<Call, PeerError> {
        let mut pipe = self.pipe.lock();
        if pipe.generation != generation || pipe.out.is_none() {
            return Err(self.unreachable("the connection broke"));
        }
        let (number, (waiter, answer)) = (self.next_call(), oneshot::channel());
        pipe.waiting.insert(number, waiter);
        Ok(Call { link: self.clone(), number, answer })
    }
}

/// Longest time for a connection to a peer.
const CONNECT_MAX: Duration = Duration::from_secs(1);

/// Connects to a peer address. The keep-alives find a silent peer within two seconds. Returns the secret too if the peer is to be told
/// it.
pub(super) async fn connect_to<'a>(
    address: &str,
    credentials: &'a Credentials,
) -> Result<(PeerClient<Channel>, Option<&'a str>), String> {
    let failed = |reason: &dyn std::fmt::Display| format!("cannot connect to {address}: {reason}");
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|error| format!("'{address}' is not host:port: {error}"))?
        .http2_keep_alive_interval(Duration::from_secs(1))
        .keep_alive_timeout(Duration::from_secs(1))
        .keep_alive_while_idle(true)
        .initial_stream_window_size(Some(4 << 20))
        .initial_connection_window_size(Some(8 << 20));
    let connecting = tokio::time::timeout(CONNECT_MAX, credentials.connect(address, Protocol::Peer)).await;
    let (stream, secret) = connecting.map_err(|_| failed(&"no answer in time"))?.map_err(|error| {
        failed(&explain(&error, "those of this cluster (cluster.ca)").unwrap_or_else(|| error.to_string()))
    })?;
    // Made once: a pipe that breaks is opened again with a connection of its own.
    let mut stream = Some(stream);
    let connector = tower::service_fn(move |_: Uri| {
        let stream = stream.take().ok_or(io::ErrorKind::NotConnected);
        std::future::ready(stream.map(TokioIo::new).map_err(io::Error::from))
    });
    let channel = endpoint.connect_with_connector(connector).await.map_err(|error| failed(&error))?;
    let client = PeerClient::new(channel);
    Ok((client.max_decoding_message_size(MAX_MESSAGE).max_encoding_message_size(MAX_MESSAGE), secret))
}

/// A pipe that was opened.
struct Connected {
    out: mpsc::Sender<Envelope>,
    answers: Streaming<Envelope>,
    met: Option<UrlCheck>,
}

/// Opens connections to other nodes in the name of this one.
struct Dialer {
    identity: Arc<PeerIdentity>,
    incarnations: Arc<Incarnations>,
    handler: Arc<dyn PeerHandler>,
    /// True when the node stops.
    stop: watch::Receiver<bool>,
    /// The runtime of Raft. It runs every connection, even if a task of the clients' runtime was the first to need it.
    runtime: Handle,
}

impl Dialer {
    async fn open(
        &self,
        node: NodeId,
        address: &str,
    ) -> Result<(mpsc::Sender<Envelope>, Response<Streaming<Envelope>>), Status> {
        let connected = connect_to(address, &self.identity.credentials).await;
        let (mut client, secret) = connected.map_err(Status::unavailable)?;
        let (out, requests) = mpsc::channel(PIPE_QUEUE);
        let mut request = Request::new(coalesce(requests));
        let metadata = request.metadata_mut();
        let text = |value: &str| {
            value.parse().map_err(|_| Status::invalid_argument("the secret is not plain ASCII"))
        };
        metadata.insert(header::CLUSTER, text(&self.identity.cluster.to_string())?);
        metadata.insert(header::FROM, self.identity.node.0.into());
        metadata.insert(header::TO, node.0.into());
        metadata.insert(header::INCARNATION, self.incarnations.own().0.into());
        if let Some(secret) = secret {
            metadata.insert(header::SECRET, text(secret)?);
        }
        Ok((out, client.pipe(request).await?))
    }
}

/// Snapshots that travel to one node at a time. Each takes disk space at both ends until it is installed.
const SNAPSHOTS_MAX: usize = 2;

/// The limits that all groups share while their replicas on one node catch up.
#[derive(Clone)]
pub(crate) struct CatchUpBudget {
    pub(crate) window: Arc<SendWindow>,
    pub(crate) snapshots: Arc<Semaphore>,
    /// Held during an export. The same for all nodes, so that no two exports count on the same free space.
    pub(crate) export: Arc<tokio::sync::Mutex<()>>,
}

/// The pipes of a node, made when first used.
pub(crate) struct Links {
    dialer: Arc<Dialer>,
    links: Mutex<HashMap<(NodeId, Lane), Arc<Link>>>,
    budgets: Mutex<HashMap<NodeId, CatchUpBudget>>,
    export: Arc<tokio::sync::Mutex<()>>,
}

impl Links {
    pub(crate) fn new(
        identity: Arc<PeerIdentity>,
        incarnations: Arc<Incarnations>,
        handler: Arc<dyn PeerHandler>,
        stop: watch::Receiver<bool>,
    ) -> Self {
        let dialer = Arc::new(Dialer { identity, incarnations, handler, stop, runtime: Handle::current() });
        Self { dialer, links: Mutex::default(), budgets: Mutex::default(), export: Arc::default() }
    }

    pub(crate) fn budget(&self, node: NodeId) -> CatchUpBudget {
        let make = || CatchUpBudget {
            window: Arc::default(),
            export: self.export.clone(),
            snapshots: Arc::new(Semaphore::new(SNAPSHOTS_MAX)),
        };
        self.budgets.lock().entry(node).or_insert_with(make).clone()
    }

    pub(crate) fn to(&self, node: NodeId, lane: Lane) -> Arc<Link> {
        let make = || Arc::new(Link::new(node, self.dialer.clone()));
        self.links.lock().entry((node, lane)).or_insert_with(make).clone()
    }

    /// What another process of this node says that answers at the address, if one does.
    pub(crate) async fn second_process_at(&self, address: &str) -> Option<String> {
        let refused = self.dialer.open(self.dialer.identity.node, address).await.err()?;
        (refused.code() == SECOND_PROCESS).then(|| refused.message().to_owned())
    }

    /// Connects to a node at an address. Fails if it is not there, or only another process of it than this node speaks with.
    pub(crate) async fn find(&self, node: NodeId, address: &str) -> Result<(), String> {
        let opened = self.dialer.open(node, address).await;
        let (_, answers) = opened.map_err(|status| status.message().to_owned())?;
        match incarnation_in(answers.metadata()) {
            Some(found) if self.dialer.incarnations.refuses(node, found) => {
                Err(format!("it is another process of {node} than the one that runs"))
            }
            _ => Ok(()),
        }
    }
}

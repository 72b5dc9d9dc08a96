//! The answering end of a pipe: hands requests to the groups they are for.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, Stream, StreamExt};
use roomkeeper_net::{Credentials, shared_ticks};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{ClusterId, Epoch, NodeId};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, mpsc, watch};
use tonic::metadata::MetadataMap;
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};

use super::appends::Appends;
use super::incarnations::UrlCheck;
use super::outgoing::coalesce;
use super::stream::Caller;
use super::{
    Incarnations, PIPE_QUEUE, PeerError, PeerHandler, PeerIdentity, SECOND_PROCESS, header, incarnation_in,
};
use crate::group::read_state;
use crate::registry::{Local, Registry};
use crate::wire::pb::{self, Envelope, peer_server};
use crate::wire::{self, Body};

/// Maximum number of requests of one pipe in progress, not counting appends. At the limit the pipe is not read,
/// and its caller waits.
const ANSWERING: usize = 256;

/// The same for appends. A group has one in flight, and at most 64 during a backlog.
const APPENDING: usize = 4_096;

/// Connections to a node without an identity whose first bytes are waited for.
const WELCOMING: usize = 64;

/// A member's pipe gets an empty answer this often. Its caller pings only after a second of silence, and on a slow link that ping
/// would time out behind a large request.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(750);

type Out = mpsc::Sender<Result<Envelope, Status>>;

/// The peer service of a node.
#[derive(Clone)]
pub(crate) struct PeerServer {
    identity: Arc<PeerIdentity>,
    incarnations: Arc<Incarnations>,
    handler: Arc<dyn PeerHandler>,
    registry: Registry,
    /// True when the node stops: pipes must end then, or the listener would never finish.
    stop: watch::Receiver<bool>,
}

impl PeerServer {
    pub(crate) fn new(
        identity: Arc<PeerIdentity>,
        incarnations: Arc<Incarnations>,
        handler: Arc<dyn PeerHandler>,
        registry: Registry,
        stop: watch::Receiver<bool>,
    ) -> Self {
        Self { identity, incarnations, handler, registry, stop }
    }

    /// For a node that is in no cluster yet: answers non-members only.
    fn of_nobody(
        credentials: Credentials,
        handler: Arc<dyn PeerHandler>,
        stop: watch::Receiver<bool>,
    ) -> Self {
        let identity = PeerIdentity { cluster: ClusterId([0; 16]), node: NodeId::default(), credentials };
        let incarnations = Incarnations::draw(identity.node);
        Self::new(identity.into(), incarnations, handler, Registry::default(), stop)
    }

    /// Authenticates the caller. A member names the cluster, itself and this node; a joining node names nothing. Both
    /// need a certificate or the secret.
    fn admit(&self, request: &Request<Streaming<Envelope>>) -> Result<Option<NodeId>, Status> {
        let text = |name| request.metadata().get(name).and_then(|value| value.to_str().ok());
        let number = |name| text(name).and_then(|text| text.parse().ok()).map(NodeId);
        let key = request.extensions().get().and_then(|caller: &Caller| caller.key);
        self.identity.credentials.admit(key, text(header::SECRET)).map_err(Status::unauthenticated)?;
        let Some(cluster) = text(header::CLUSTER) else { return Ok(None) };
        if cluster != self.identity.cluster.to_string() {
            self.handler.called_by_other_cluster(cluster, number(header::TO).unwrap_or_default());
            let ours = self.identity.cluster;
            return Err(Status::failed_precondition(format!("this is cluster {ours}, not {cluster}")));
        }
        match number(header::TO) {
            Some(to) if to == self.identity.node => {}
            to => {
                let (ours, meant) = (self.identity.node, to.unwrap_or_default());
                return Err(Status::failed_precondition(format!("this is node {ours}, not {meant}")));
            }
        }
        let from = number(header::FROM).ok_or_else(|| Status::invalid_argument("who is calling?"))?;
        if key.is_none()
            && let Some(address) = self.handler.address(from)
        {
            self.identity.credentials.forget_certificate(&address);
        }
        Ok(Some(from))
    }

    /// Refuses a second process of a node.
    pub(super) fn meet(&self, from: NodeId, metadata: &MetadataMap) -> Result<Option<UrlCheck>, Status> {
        let Some(incarnation) = incarnation_in(metadata) else { return Ok(None) };
        self.incarnations.meet(from, incarnation, None).map(Some).ok_or_else(|| {
            let is_this = from == self.identity.node;
            let address = if is_this { self.handler.address(from) } else { self.incarnations.address(from) };
            let place = address.map_or_else(String::new, |address| format!(" at {address}"));
            Status::new(SECOND_PROCESS, format!("another process of {from} is running{place}"))
        })
    }
}

/// Answers requests to a node that is in no cluster yet, as [`ask_address`](super::ask_address) does, until it is
/// dropped.
///
/// # Errors
/// The listener failed.
pub async fn answer_non_members(
    listener: &TcpListener,
    credentials: Credentials,
    handler: Arc<dyn PeerHandler>,
) -> Result<(), PeerError> {
    // Dropped with this future, which ends the pipes.
    let (_running, stop) = watch::channel(false);
    let server = PeerServer::of_nobody(credentials.clone(), handler, stop);
    let accepted = futures::stream::poll_fn(|context| listener.poll_accept(context).map(Some));
    let welcomed = accepted.map(|accepted| {
        let credentials = &credentials;
        async move {
            match accepted {
                Ok((tcp, _)) => credentials.welcome(tcp).await.ok().map(Ok),
                Err(error) => Some(Err(error)),
            }
        }
    });
    let incoming = welcomed.buffer_unordered(WELCOMING).filter_map(std::future::ready);
    let incoming = incoming.map(|accepted| accepted.map(super::Incoming));
    Server::builder()
        .add_service(peer_server::PeerServer::new(server))
        .serve_with_incoming(incoming)
        .await
        .map_err(|error| PeerError::Unreachable("the peer listener".to_owned(), error.to_string()))
}

#[tonic::async_trait]
impl peer_server::Peer for PeerServer {
    type PipeStream = Pin<Box<dyn Stream<Item = Result<Envelope, Status>> + Send>>;

    async fn pipe(
        &self,
        request: Request<Streaming<Envelope>>,
    ) -> Result<Response<Self::PipeStream>, Status> {
        let caller: Option<&Caller> = request.extensions().get();
        let removed = self.identity.credentials.removed(caller.and_then(|caller| caller.key));
        // A node that was removed belongs to no group, and is told so whatever it asks.
        let (from, handler): (_, Arc<dyn PeerHandler>) = match removed {
            Some(_) => (None, Arc::new(Farewell(self.handler.clone()))),
            None => (self.admit(&request)?, self.handler.clone()),
        };
        let met = from.map(|from| self.meet(from, request.metadata())).transpose()?;
        if removed.is_none()
            && let Some(Caller { on_authenticated, .. }) = request.extensions().get()
        {
            on_authenticated().map_err(Status::resource_exhausted)?;
        }
        let (out, answers) = mpsc::channel(PIPE_QUEUE);
        let serving = Serving {
            from,
            server: Self { handler, ..self.clone() },
            out,
            appends: Appends::default(),
            answering: Arc::new(Semaphore::new(ANSWERING)),
        };
        tokio::spawn(serving.run(request.into_inner()));
        // Dropped with the connection, also while a request is waited for.
        let answers = coalesce(answers).inspect(move |_| _ = &met);
        let mut response = Response::new(Box::pin(answers) as Self::PipeStream);
        response.metadata_mut().insert(header::INCARNATION, self.incarnations.own().0.into());
        Ok(response)
    }
}

/// Answers a node that was removed from the cluster.
struct Farewell(Arc<dyn PeerHandler>);

impl PeerHandler for Farewell {
    fn handle(&self, _: Option<NodeId>, _: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(std::future::ready(Ok(self.0.farewell())))
    }

    fn address(&self, _: NodeId) -> Option<String> {
        None
    }
}

/// One open pipe.
struct Serving {
    from: Option<NodeId>,
    server: PeerServer,
    out: Out,
    appends: Appends,
    answering: Arc<Semaphore>,
}

impl Serving {
    async fn run(mut self, mut requests: Streaming<Envelope>) {
        let mut stop = self.server.stop.clone();
        // A closed channel means that the node is gone: stop too.
        let mut stopped = pin!(stop.wait_for(|stop| *stop).map(drop));
        let mut keep_alive = shared_ticks(KEEP_ALIVE_INTERVAL);
        loop {
            let request = tokio::select! {
                request = requests.message(), if self.appends.len() < APPENDING => request,
                Some((call, answer)) = self.appends.next_answer() => {
                    send(&self.out, call, answer).await;
                    continue;
                }
                _ = keep_alive.tick(), if self.from.is_some() => {
                    // A full queue has answers that serve as well.
                    drop(self.out.try_send(Ok(Envelope::default())));
                    continue;
                }
                () = &mut stopped => break,
            };
            match request {
                Ok(Some(envelope)) => self.take(envelope).await,
                Ok(None) => break,
                Err(status) => {
                    tracing::debug!(peer = ?self.from, reason = status.message(), "peer's stream broke");
                    break;
                }
            }
        }
    }

    async fn take(&mut self, envelope: Envelope) {
        let Envelope { call, group, to, body } = envelope;
        match body {
            Some(Body::Append(append)) => {
                let appended = self.server.append(self.from, group, to, append);
                self.appends.begin(group, call, appended).await;
            }
            Some(Body::IdleHeartbeat(short)) => {
                let shorten =
                    move |answer| if answer == short.matched() { Body::Matched(true) } else { answer };
                let appended = self.server.append(self.from, group, to, short.request());
                self.appends.begin(group, call, appended.map(move |answer| answer.map(shorten))).await;
            }
            Some(Body::AppendEnd(_)) => {}
            Some(Body::NodeHeartbeat(heartbeat)) if self.from.is_some() => {
                let following = answer_heartbeat(&self.server.registry, &heartbeat);
                send(&self.out, call, Ok(Body::Following(following))).await;
            }
            Some(body) => {
                // Every other request gets a task, so that a slow answer delays no other.
                let Ok(place) = self.answering.clone().acquire_owned().await else { return };
                let (server, from) = (self.server.clone(), self.from);
                let out = self.out.clone();
                tokio::spawn(async move {
                    let answer = server.answer(from, group, to, body).await;
                    send(&out, call, answer).await;
                    drop(place);
                });
            }
            None => send(&self.out, call, Err("a request without content".to_owned())).await,
        }
    }
}

impl PeerServer {
    /// The replica that a request is for.
    fn member(&self, from: Option<NodeId>, group: u32, to: u64) -> Result<Arc<Local>, String> {
        if from.is_none() {
            return Err("only members may take part in a group".to_owned());
        }
        let group = wire::group_id(group);
        let local = self.registry.get(group).ok_or_else(|| format!("no replica of {group} here"))?;
        if local.replica.0 != to {
            return Err(format!("the replica of {group} here is {}, not r{to}", local.replica));
        }
        Ok(local)
    }

    /// Refuses entries while the disk is full. A write that fails would stop the replica for good.
    fn room_for(&self, append: &pb::Append) -> Result<(), String> {
        match append.entries.is_empty() || self.handler.has_room() {
            true => Ok(()),
            false => Err("there is no room for entries".to_owned()),
        }
    }

    /// Hands an append to its replica, and waits for the answer.
    fn append(
        &self,
        from: Option<NodeId>,
        group: u32,
        to: u64,
        append: pb::Append,
    ) -> impl Future<Output = Result<Body, String>> + use<> {
        let local = self.room_for(&append).and_then(|()| self.member(from, group, to));
        async move {
            let local = local?;
            if append.stream != 0 {
                local.followers.lock().replicated = append.replicated;
            }
            let request = wire::append_in(append).map_err(|error| error.to_string())?;
            Ok(Body::Appended(wire::appended_out(local.append(request).await?)))
        }
    }

    async fn answer(&self, from: Option<NodeId>, group: u32, to: u64, body: Body) -> Result<Body, String> {
        let text = |error: &dyn std::fmt::Display| error.to_string();
        match body {
            Body::Ask(body) => self.handler.handle(from, body).await.map(Body::Answered),
            Body::Vote(vote) => {
                let local = self.member(from, group, to)?;
                may_vote(&local).await?;
                let pre_vote = vote.pre_vote;
                let own_vote =
                    read_state(&local.raft, |state| *state.vote_ref()).await.map_err(|e| text(&e))?;
                let request = wire::request_vote_in(vote, own_vote).map_err(|e| text(&e))?;
                let answer = match pre_vote {
                    true => local.raft.pre_vote(request).await,
                    false => local.raft.vote(request).await,
                };
                Ok(Body::Voted(wire::voted_out(&answer.map_err(|e| text(&e))?)))
            }
            Body::Transfer(transfer) => {
                let local = self.member(from, group, to)?;
                let request = wire::transfer_in(transfer).map_err(|e| text(&e))?;
                let answer = local.raft.handle_transfer_leader(request).await.map_err(|e| text(&e))?;
                let refused = answer.err().map(|error| error.to_string()).unwrap_or_default();
                Ok(Body::Transferred(pb::Transferred { refused }))
            }
            Body::Snapshot(piece) => {
                let local = self.member(from, group, to)?;
                let sender = from.expect("only members reach a replica");
                let received =
                    local.snapshots.receive(&local.raft, sender, piece, self.handler.has_room()).await;
                let vote = received.map_err(|e| text(&e))?;
                Ok(Body::Snapshotted(pb::Snapshotted { vote: vote.as_ref().map(wire::vote_out) }))
            }
            _ => Err("an answer where a request was expected".to_owned()),
        }
    }
}

/// A replica without a log never votes: its former self may have voted, or the log that it should have may hold what
/// was acked. Voters of a new group have its first entry before they are reached.
async fn may_vote(local: &Local) -> Result<(), String> {
    if sabotage::is(Bug::ReplicaIdReused) {
        return Ok(());
    }
    let has_log = read_state(&local.raft, |state| state.log_ids.last().is_some());
    match has_log.await.map_err(|error| error.to_string())? {
        true => Ok(()),
        false => Err(format!("the log of {} is empty, it does not vote", local.replica)),
    }
}

async fn send(out: &Out, call: u64, answer: Result<Body, String>) {
    let body = Some(answer.unwrap_or_else(Body::Failed));
    if out.send(Ok(Envelope { call, group: 0, to: 0, body })).await.is_err() {
        tracing::trace!("the peer disconnected before it was answered");
    }
}

/// Answers a node heartbeat from the votes on disk, without entering Raft.
fn answer_heartbeat(registry: &Registry, heartbeat: &pb::NodeHeartbeat) -> pb::Following {
    let follows = |asked: &pb::Leadership| {
        registry.get(wire::group_id(asked.group)).is_some_and(|local| {
            let on_disk = local.synced.get();
            local.replica.0 == asked.to && on_disk.term == Epoch(asked.term) && on_disk.elected
        })
    };
    pb::Following { follows: heartbeat.groups.iter().map(follows).collect() }
}

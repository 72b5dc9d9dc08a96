//! What is shown of nodes and rooms: health, `/v1/cluster`, `GET /v1/rooms`, `/v1/rooms/{room}` and its cursors.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode, Uri};
use roomkeeper_auth::{Action, Behalf, Identity};
use roomkeeper_cluster::{ClusterMap, GapKind, ShardUsage, process_id};
use roomkeeper_host::{Owned, Owner, Route, errors};
use roomkeeper_identity::check;
use roomkeeper_owner::SingleCommand;
use roomkeeper_owner::{Cursor, LocalRoom};
use roomkeeper_protocol::{Command, Commit, Error, ErrorCode, Reply, RoomRef, Rooms, encode_reply_json};
use roomkeeper_relay::Forwarded;
use roomkeeper_room::{CursorId, RoomOptions, read};
use roomkeeper_types::{Access, ClusterId, ConsumerId, Epoch, NodeId, Offset, ReplicaId, RoomName, ShardId};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::time::Instant;

use super::credentials::{self, Caller};
use super::forward::HttpCall;
use super::request::{RoomRequest, ask, life, param, query};
use super::response::{Rejection, json, json_bytes, misdirected, passed_on};
use crate::edge::Edge;

/// Longest wait for the node that `?node=` names: shorter than `roomkeeper status` waits for this one.
const RELAY_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Reasons of failed requests among a node's warnings. `doctor` has all.
const FAILURES_SHOWN: usize = 3;
/// A node that is silent for this long counts as frozen.
const FROZEN_AFTER: Duration = Duration::from_secs(10);
/// How long a balancer may go on sending requests to a frozen node.
const BALANCER_LAG_MAX: Duration = Duration::from_secs(60);

#[derive(Serialize)]
struct Health {
    status: &'static str,
    /// What is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
}

/// The map, and why the node that answers is not ready, if it is not.
#[derive(Serialize)]
struct MapBody {
    #[serde(flatten)]
    map: ClusterMap,
    #[serde(skip_serializing_if = "Option::is_none")]
    not_ready: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    shard_usage: Vec<ShardUsage>,
}

#[derive(Deserialize)]
struct NodeQuery {
    node: Option<NodeId>,
}

/// `GET /v1/cluster` for clients: every authenticated client may see it. Internal addresses, backups, failures and the shards' usage
/// are shown only to tokens with a role. With `?node=`, that node answers, for those who reach the cluster at one address only.
pub(crate) async fn map_for_clients(
    State(edge): State<Arc<Edge>>,
    request: Request,
) -> Result<Response, Rejection> {
    let (parts, _) = request.into_parts();
    let identity = credentials::of_request(edge.rooms.access(), &parts, &Caller::of(&edge.rooms, &parts))?;
    let mut map = edge.rooms.host().map();
    let NodeQuery { node } = query(&parts.uri)?;
    if let Some(node) = node.filter(|node| *node != map.node) {
        return Ok(relay_to(&edge, node, "/v1/cluster".to_owned(), parts.headers).await?);
    }
    let mut shard_usage = Vec::new();
    if edge.rooms.access().is_token_needed() && identity.role().is_none() {
        for node in &mut map.nodes {
            (node.peer, node.admin) = (None, None);
        }
        if let Some(survival) = &mut map.survival {
            survival.backup_age_s = None;
            survival.gaps.retain(|gap| matches!(gap.kind, GapKind::Node | GapKind::Zone));
        }
    } else {
        map.warnings.extend(ongoing_failures(&edge));
        shard_usage = edge.rooms.host().shard_usage();
    }
    Ok(json(StatusCode::OK, &MapBody { map, not_ready: readiness(&edge).err(), shard_usage }))
}

/// A quiet cluster has too few requests for files to show that S3 fails.
fn ongoing_failures(edge: &Edge) -> Vec<String> {
    let recent = edge.rooms.metrics().failures.recent();
    let requests = recent.iter().filter(|failed| failed.is_ongoing).take(FAILURES_SHOWN);
    requests.map(ToString::to_string).chain(edge.rooms.host().job_warnings()).collect()
}

/// Relays a `GET` to the node that `?node=` names.
async fn relay_to(edge: &Edge, node: NodeId, path: String, headers: HeaderMap) -> Result<Response, Error> {
    let map = edge.rooms.host().map();
    let entry = map.nodes.iter().find(|entry| entry.node == node);
    let entry =
        entry.ok_or_else(|| Error::new(ErrorCode::NotFound, format!("{} knows no node {node}", map.node)))?;
    let to = Owner { shard: ShardId(0), node, url: entry.url.clone(), epoch: Epoch::default() };
    let request =
        Forwarded { method: Method::GET, path, headers, body: Bytes::new(), behalf: Behalf::Client };
    let why = match edge.rooms.peers().send(&to, &request, Instant::now() + RELAY_TIMEOUT).await {
        Ok(response) => return Ok(passed_on(response)),
        Err(error) => error,
    };
    Err(Error::new(ErrorCode::Unavailable, format!("{} does not reach {node}: {why}", map.node)))
}

fn readiness(edge: &Edge) -> Result<(), String> {
    check_running(edge).and_then(|()| edge.rooms.host().ready())
}

fn check_running(edge: &Edge) -> Result<(), String> {
    let stops = edge.clients.draining().has_begun() || edge.rooms.stop().is_cancelled();
    if stops { Err("draining".to_owned()) } else { Ok(()) }
}

/// `GET /v1/cluster`: nodes and shards, enough for a client to find rooms by itself.
pub(crate) async fn map(State(edge): State<Arc<Edge>>) -> Response {
    let mut map = edge.rooms.host().map();
    map.warnings.extend(ongoing_failures(&edge));
    let shard_usage = edge.rooms.host().shard_usage();
    json(StatusCode::OK, &MapBody { map, not_ready: readiness(&edge).err(), shard_usage })
}

/// Which process runs: other nodes look here whether they meet the one that they expect.
#[derive(Serialize)]
struct Alive<'a> {
    status: &'static str,
    cluster: ClusterId,
    node: NodeId,
    process: &'a str,
}

#[derive(Deserialize)]
struct AliveQuery {
    /// How long another request of the client has been waiting, at a node that a balancer chose.
    waited_ms: Option<u64>,
}

/// `GET /healthz`: the process runs. With `?waited_ms=`, also: no frozen node can have the client's waiting request.
pub(crate) async fn alive(State(edge): State<Arc<Edge>>, uri: Uri) -> Result<Response, Rejection> {
    let AliveQuery { waited_ms } = query(&uri)?;
    if let Some(waited) = waited_ms.map(Duration::from_millis) {
        let suspect = FROZEN_AFTER..waited + BALANCER_LAG_MAX;
        if edge.rooms.host().silences().iter().any(|silence| suspect.contains(silence)) {
            // No 5xx, which a balancer may count against this node.
            return Err(Error::new(
                ErrorCode::Conflict,
                "a node has fallen silent: repeat the waiting request",
            )
            .into());
        }
    }
    let identity = edge.rooms.host().identity();
    let process = process_id();
    Ok(json(StatusCode::OK, &Alive { status: "ok", cluster: identity.cluster, node: identity.node, process }))
}

/// `GET /readyz`: there is a quorum, the owners of all shards are known, and the node is not about to stop.
pub(crate) async fn ready(State(edge): State<Arc<Edge>>) -> Response {
    probe_response(readiness(&edge))
}

/// `GET /routez`: balancers should send clients here. Shards without an owner do not fail it.
pub(crate) async fn routable(State(edge): State<Arc<Edge>>) -> Response {
    probe_response(check_running(&edge).and_then(|()| edge.rooms.host().routable()))
}

fn probe_response(verdict: Result<(), String>) -> Response {
    match verdict {
        Ok(()) => json(StatusCode::OK, &Health { status: "ready", reason: None }),
        Err(reason) => {
            json(StatusCode::SERVICE_UNAVAILABLE, &Health { status: "not ready", reason: Some(reason) })
        }
    }
}

/// What `?replica=local` answers.
#[derive(Serialize)]
struct LocalCopyBody {
    node: NodeId,
    replica: ReplicaId,
    /// Index of the last entry applied to the copy.
    applied: u64,
    next: Offset,
    hash: String,
    source: &'static str,
}

/// One room, as its owner sees it.
#[derive(Serialize)]
struct RoomBody {
    room: RoomName,
    life: String,
    owner: NodeId,
    epoch: Epoch,
    /// The shard that holds it.
    shard: ShardId,
    /// Whether it was put there, and its name hashes to another one.
    placed: bool,
    first: Offset,
    next: Offset,
    messages: u64,
    /// Of the payloads of the messages.
    bytes: u64,
    options: OptionsBody,
    #[serde(skip_serializing_if = "Option::is_none")]
    meta: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    receipts: bool,
    /// Absent where the room has no presence, or they are not known yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    members: Option<u64>,
    replicas: Vec<ReplicaBody>,
}

/// A room's options, including those that it took from the cluster's defaults.
#[derive(Serialize)]
pub(crate) struct OptionsBody {
    #[serde(skip_serializing_if = "Option::is_none")]
    retain_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retain_messages: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retain_bytes: Option<u64>,
    presence: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_members: Option<u32>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    proofs: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    access: Option<Access>,
}

impl From<RoomOptions> for OptionsBody {
    fn from(options: RoomOptions) -> Self {
        let RoomOptions { retain_ms, retain_messages, retain_bytes, presence, max_members, proofs, access } =
            options;
        let access = (access != Access::Token).then_some(access);
        Self { retain_ms, retain_messages, retain_bytes, presence, max_members, proofs, access }
    }
}

#[derive(Serialize)]
struct ReplicaBody {
    node: NodeId,
    /// Log entries behind the owner; absent where it is not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    lag: Option<u64>,
}

#[derive(Deserialize)]
struct Source {
    replica: Option<String>,
}

/// Either lets a client see a room.
const SEEING: &[Action] = &[Action::Subscribe, Action::History];

/// `GET /v1/rooms/{room}`.
pub(crate) async fn show(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Result<Response, Rejection> {
    let reader = &request.allow_to_see(&edge)?;
    let life = life(&request.parts.uri)?;
    let Source { replica } = query(&request.parts.uri)?;
    let NodeQuery { node } = query(&request.parts.uri)?;
    match (replica.as_deref(), node) {
        (None, None) => {}
        (Some("local"), Some(node)) if node != edge.rooms.host().identity().node => {
            let path = format!("/v1/rooms/{}?replica=local", request.room.in_path());
            return Ok(relay_to(&edge, node, path, request.parts.headers).await?);
        }
        (Some("local"), _) => return local_copy(&edge, reader, &request.room).await,
        _ => return Err(Error::bad_request("replica: expected local").into()),
    }
    let call = HttpCall::new(&edge, request).await?.for_user(reader.user());
    let (room, (visible, meta)) =
        call.run(true, |room, _| async move { room.visible_with_meta(reader, SEEING, life).await }).await?;
    let members = room.member_count(&visible);
    let info = visible.info;
    let body = RoomBody {
        room: info.room,
        life: info.life.to_string(),
        owner: edge.rooms.host().identity().node,
        epoch: room.ownership().epoch(),
        shard: room.ownership().shard(),
        placed: room.is_placed(),
        first: info.first,
        next: info.next,
        messages: info.messages,
        bytes: info.bytes,
        options: info.options.into(),
        meta,
        receipts: info.receipts,
        members,
        replicas: replicas(&edge, &room),
    };
    Ok(json(StatusCode::OK, &body))
}

fn replicas(edge: &Edge, room: &LocalRoom) -> Vec<ReplicaBody> {
    let shard = room.ownership().shard();
    let entry = edge.rooms.host().map().shards.into_iter().find(|entry| entry.shard == shard);
    let replicas = entry.map(|entry| entry.replicas).unwrap_or_default();
    replicas.into_iter().map(|replica| ReplicaBody { node: replica.node, lag: replica.lag }).collect()
}

/// This node's own copy, regardless of the room's owner.
async fn local_copy(edge: &Edge, reader: &Identity, room: &RoomName) -> Result<Response, Rejection> {
    let missing = |what| {
        Error::new(ErrorCode::NotFound, format!("node {} {what}", edge.rooms.host().identity().node.0))
    };
    let shard = edge.rooms.router().locate(room, Instant::now() + edge.rooms.config().hold).await;
    let copy = edge.rooms.host().local(shard).ok_or_else(|| missing("has no replica of the room"))?;
    let name = room.clone();
    let info = edge.rooms.reads().read(&copy.view, move |view| read::room(view, &name)).await;
    let info = info.map_err(|error| errors::unreadable(&error))?;
    let info = info.ok_or_else(|| missing("does not have the room in its replica"))?;
    // The hash covers messages that a grant may hide, and this copy may not have heard of a revocation.
    if roomkeeper_delivery::visibility::Reader::new(reader, room).needs_grant(info.options.access)
        && edge.rooms.access().is_token_needed()
    {
        let text = "the replicas of a room with grants are shown only to a token with manage";
        return Err(Error::new(ErrorCode::Forbidden, text).into());
    }
    let body = LocalCopyBody {
        node: edge.rooms.host().identity().node,
        replica: copy.replica,
        applied: copy.applied.map_or(0, |applied| applied.index.get()),
        next: info.next,
        hash: info.hash.to_string(),
        source: "local copy",
    };
    Ok(json(StatusCode::OK, &body))
}

/// How far a consumer has come.
#[derive(Serialize)]
struct CursorBody {
    committed: Offset,
    unread: u64,
}

#[derive(Deserialize)]
struct Whose {
    user: Option<String>,
}

/// `GET /v1/rooms/{room}/cursors/{consumer}`.
pub(crate) async fn cursor(
    State(edge): State<Arc<Edge>>,
    mut request: RoomRequest,
) -> Result<Response, Rejection> {
    let identity = request.allow_any(&edge, &[Action::Subscribe, Action::Manage])?;
    let life = life(&request.parts.uri)?;
    let consumer = param(&mut request.parts, &edge, "consumer").await?;
    let consumer = consumer.parse().map_err(|error| Error::bad_request(format!("consumer: {error}")))?;
    let Whose { user } = query(&request.parts.uri)?;
    let user = user.map(|user| user.parse()).transpose();
    let user = user.map_err(|error| Error::bad_request(format!("user: {error}")))?;
    // The same as a commit that moves nothing.
    let (room, offset) = (RoomRef::default(), Offset(0));
    let commit = Commit { room, consumer, offset, reset: false, user, lazy: false };
    let id = CursorId {
        user: commit.user.clone().unwrap_or_else(|| identity.user().clone()),
        consumer: commit.consumer.clone(),
    };
    check(&identity, &Command::Commit(commit), Some(&request.room))?;
    let call = HttpCall::new(&edge, request).await?.for_user(identity.user());
    let identity = &identity;
    let id = &id;
    let read = |room: LocalRoom, _| async move { room.cursor(identity, life, id).await };
    let (_, Cursor { committed, unread }) = call.run(true, read).await?;
    Ok(json(StatusCode::OK, &CursorBody { committed, unread }))
}

#[derive(Deserialize)]
struct ListQuery {
    prefix: Option<String>,
    after: Option<String>,
    limit: Option<u32>,
    page: Option<u32>,
    #[serde(default)]
    granted: bool,
    consumer: Option<ConsumerId>,
    #[serde(default)]
    last: bool,
    #[serde(default)]
    partial: bool,
    /// From another node: only these, which this node must own.
    shards: Option<String>,
}

/// `GET /v1/rooms`.
pub(crate) async fn list(
    State(edge): State<Arc<Edge>>,
    request: Request<Body>,
) -> Result<Response, Rejection> {
    let (parts, _) = request.into_parts();
    let caller = Caller::of(&edge.rooms, &parts);
    let ask = ask(&parts, &caller)?;
    let identity = credentials::of_request(edge.rooms.access(), &parts, &caller)?;
    let ListQuery { prefix, after, limit, page, granted, consumer, last, partial, shards: numbers } =
        query(&parts.uri)?;
    let rooms = Rooms { prefix, after, limit, page, granted, consumer, last, partial };
    let accepted = SingleCommand::accept(&edge.rooms, identity.clone(), Command::Rooms(rooms.clone()), None)?;
    let respond =
        |listed| json_bytes(StatusCode::OK, accepted.hold_reply(encode_reply_json(&Reply::Rooms(listed))));
    if !ask.relayed {
        let listed = edge.rooms.list(&identity, &rooms).await?;
        return Ok(respond(listed));
    }
    let owned = owned_shards(&edge, numbers.as_deref().unwrap_or_default())?;
    Ok(respond(edge.rooms.list_owned(&identity, &owned, &rooms).await?))
}

/// The shards that another node names in a command across rooms. This node must own them all.
#[allow(clippy::result_large_err, reason = "the error is the response")]
pub(super) fn owned_shards(edge: &Edge, numbers: &str) -> Result<Vec<Owned>, Rejection> {
    let expected = || Error::bad_request("shards: expected numbers of shards, separated by commas");
    let host = edge.rooms.host().as_ref();
    let mut owned = Vec::new();
    for number in numbers.split(',') {
        let shard = number.parse().ok().map(ShardId).filter(|shard| shard.0 < host.shards().get());
        match host.route(shard.ok_or_else(expected)?) {
            Route::Owned(ownership) => owned.push(ownership),
            route => return Err(misdirected(host, &route).into()),
        }
    }
    Ok(owned)
}

/// Any other path.
pub(crate) async fn unknown_path() -> Rejection {
    Error::new(ErrorCode::NotFound, "there is nothing under this path").into()
}

//! Sessions of apps: `POST /v1/sessions/{kind}` begins one, `/v1/session` uses and ends it.
//!
//! A session is a room, which the client does not need to know: its token names the room, and any node can open it. So the requests
//! reach the room's owner as those that name a room do. The node that is asked to begin a session chooses the room's name, so that
//! its hash leads to the right owner, and goes on as if the client had used the session already.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{HeaderValue, StatusCode, request};
use roomkeeper_auth::{Action, Identity, SessionGrant, Subject, TokenRef};
use roomkeeper_cluster::NodeState;
use roomkeeper_protocol::{Command, Error, ErrorCode, PublishOk, decode_signal_json};
use roomkeeper_sandbox::SessionPlace;
use roomkeeper_types::{AppName, MessageId, NodeId, RoomName, ShardId, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::time::Instant;

use super::answer::{Failure, json};
use super::commands::admit;
use super::deliver::Delivery;
use super::redirect::{Ask, RouteMode};
use super::request::{RoomRequest, ask, body, param, query};
use crate::app::SessionNode;
use crate::edge::Edge;
use crate::failure;
use crate::host::Route;
use crate::identity::{Caller, session_over, session_token};
use crate::room::{LocalRoom, publish_of};

type Answered = Result<Response, Failure>;

/// What may stand in the query.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
struct Options {
    /// Of the event: sent again with the same one, it has the same answer.
    id: Option<MessageId>,
    /// How long the client waits for the answer.
    timeout_ms: Option<u64>,
    #[serde(rename = "else")]
    otherwise: Option<Otherwise>,
}

/// What to do about a session that is over, or does not answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Otherwise {
    /// Begin another one with the same event.
    New,
}

/// The answer to an event.
#[derive(Serialize)]
struct AnswerBody {
    /// What the app answered; `null`: nothing.
    answer: Box<RawValue>,
    #[serde(flatten)]
    begun: Option<Begun>,
}

/// Of a session that has begun.
#[derive(Serialize)]
struct Begun {
    room: RoomName,
    /// For all further requests, and for sockets.
    token: String,
    /// When the session ends at the latest.
    expires: Timestamp,
}

/// `POST /v1/sessions/{kind}`: begins a session of this app with its first event.
pub(crate) async fn begin(State(edge): State<Arc<Edge>>, request: Request) -> Answered {
    let (mut parts, event) = request.into_parts();
    let kind = param(&mut parts, &edge, "kind").await?;
    let app = kind.parse::<AppName>().map_err(|error| Error::bad_request(format!("kind: {error}")))?;
    let options: Options = query(&parts.uri)?;
    let caller = edge.caller(&parts);
    let visitor = match session_token(&parts.headers) {
        // A former session's, perhaps.
        Some(token) => {
            edge.access.open_session(token).ok().and_then(|grant| grant.visitor(&app, edge.access.now()))
        }
        None => edge.access.visitor(&parts, &caller)?.filter(|visitor| !visitor.is_of_session()),
    };
    let event = read_event(&edge, event).await?;
    let visit = Visit { edge, parts, caller, event, options };
    within(options.timeout_ms, visit.begin(&app, visitor)).await
}

/// `POST /v1/session`: publishes an event in the session whose token the request has.
pub(crate) async fn publish(State(edge): State<Arc<Edge>>, request: Request) -> Answered {
    let (parts, event) = request.into_parts();
    let options: Options = query(&parts.uri)?;
    let caller = edge.caller(&parts);
    let grant = granted(&edge, &parts)?;
    let event = read_event(&edge, event).await?;
    let visit = Visit { edge, parts, caller, event, options };
    let used = within(options.timeout_ms, visit.publish(&grant)).await;
    match used {
        // The relaying node does this.
        Err(Failure(response))
            if options.otherwise == Some(Otherwise::New)
                && !visit.caller.is_relay()
                && is_lost(response.status()) =>
        {
            let now = visit.edge.access.now();
            match grant.room.app().and_then(|app| Some((grant.visitor(&app, now)?, app))) {
                Some((visitor, app)) => visit.begin(&app, Some(visitor)).await,
                None => Err(Failure(response)),
            }
        }
        used => used,
    }
}

/// `DELETE /v1/session`: ends it. The app's `ended` runs, then the room is deleted.
pub(crate) async fn end(State(edge): State<Arc<Edge>>, request: Request) -> Answered {
    let (parts, _) = request.into_parts();
    let options = query(&parts.uri)?;
    let caller = edge.caller(&parts);
    let grant = granted(&edge, &parts)?;
    let visit = Visit { edge, parts, caller, event: Bytes::new(), options };
    within(visit.options.timeout_ms, visit.end(&grant)).await
}

/// What the request's token grants.
///
/// # Errors
/// `unauthorized`, `forbidden`: see [`Access::open_session`](crate::identity::Access::open_session).
fn granted(edge: &Edge, parts: &request::Parts) -> Result<SessionGrant, Error> {
    let token = session_token(&parts.headers).ok_or_else(|| {
        let text = "expected the session's token, as `Authorization: Bearer rks_…`: POST /v1/sessions/{kind} answers with one";
        Error::new(ErrorCode::Unauthorized, text)
    })?;
    edge.access.open_session(token)
}

/// Reads a request's body: one event, which has to be what a message's data are.
async fn read_event(edge: &Edge, unread: Body) -> Result<Bytes, Error> {
    let event = body(edge, edge.config.limits.max_frame, unread).await?;
    let wrong = |error: &dyn std::fmt::Display| {
        Error::bad_request(format!("body: expected one event, for example {{\"type\": \"login\"}}: {error}"))
    };
    let event: &RawValue = serde_json::from_slice(&event).map_err(|error| wrong(&error))?;
    let signal = format!("{{\"data\":{event}}}").into();
    Ok(decode_signal_json(&signal, &edge.config.limits)?.data.bytes().clone())
}

/// Whether the session is over, or did not answer.
fn is_lost(status: StatusCode) -> bool {
    [StatusCode::GONE, StatusCode::SERVICE_UNAVAILABLE, StatusCode::GATEWAY_TIMEOUT].contains(&status)
}

async fn within(timeout_ms: Option<u64>, answer: impl Future<Output = Answered>) -> Answered {
    let Some(timeout_ms) = timeout_ms else { return answer.await };
    match tokio::time::timeout(Duration::from_millis(timeout_ms), answer).await {
        Ok(answered) => answered,
        Err(_) => Err(failure::timed_out().into()),
    }
}

/// A request that begins or uses a session.
struct Visit {
    edge: Arc<Edge>,
    parts: request::Parts,
    caller: Caller,
    event: Bytes,
    options: Options,
}

impl Visit {
    /// Begins a session of this app. Without a `visitor` it has a user of its own. It can be revoked like the token that it is begun with.
    async fn begin(&self, app: &AppName, visitor: Option<Identity>) -> Answered {
        let edge = &self.edge;
        let session = edge.apps.session(app).await?;
        edge.limiter.begin_session(edge.address(&self.parts), Instant::now()).map_err(Error::from)?;
        let shards = self.shards(app, session.place).await;
        let now = edge.access.now();
        let expires = Timestamp(now.millis().saturating_add(session.lifetime_ms));
        let token = visitor.as_ref().and_then(Identity::token).cloned();
        let issued = token.as_ref().map_or(Some(now), |token| token.issued);
        let TokenRef { issuer, id, key, .. } = token.unwrap_or_default();
        // Longer ones cannot be revoked.
        let id = id.filter(|id| id.len() <= Subject::NAME_MAX);
        let renewable_until = visitor.as_ref().and_then(Identity::expires);
        let user = match visitor {
            Some(visitor) => visitor.user().clone(),
            None => name(format!("visitor-{:016x}", rand::random::<u64>()))?,
        };
        let room = self.draw(app, &shards)?;
        let grant =
            SessionGrant { room, user, expires, renewable_until, begins: true, issued, id, key, issuer };
        self.publish(&grant).await
    }

    /// Publishes the event. The first one creates the room.
    async fn publish(&self, grant: &SessionGrant) -> Answered {
        let id = self.options.id.unwrap_or_else(MessageId::generate);
        let delivery = self.deliver(grant, id).await?;
        let (identity, event, begins) = (&grant.identity(), &self.event, grant.begins);
        let act = |room: LocalRoom, may_be_done: bool| async move {
            let publish = publish_of([(id, event.clone())], None);
            // A limit is a definite no, which would be wrong if the event has been stored.
            if !may_be_done {
                admit(&room, identity, &Command::Publish(publish.clone()))?;
            }
            room.use_session(identity, publish, begins).await
        };
        let (_, ok) = delivery.run(true, act).await?;
        Ok(self.answer(grant, &ok)?)
    }

    /// Runs at the room's owner, whose answer other nodes pass on.
    fn answer(&self, grant: &SessionGrant, ok: &PublishOk) -> Result<Response, Error> {
        let text = ok.answers.first().map_or("null".into(), |answer| String::from_utf8_lossy(answer));
        let unreadable = |_| Error::new(ErrorCode::Internal, "the app's answer is not JSON");
        let answer = RawValue::from_string(text.into_owned()).map_err(unreadable)?;
        let begun = match grant.begins {
            false => None,
            true => {
                let token = self.edge.access.seal(&SessionGrant { begins: false, ..grant.clone() })?;
                Some(Begun { room: grant.room.clone(), token, expires: grant.expires })
            }
        };
        let status = if grant.begins { StatusCode::CREATED } else { StatusCode::OK };
        Ok(json(status, &AnswerBody { answer, begun }))
    }

    async fn end(&self, grant: &SessionGrant) -> Answered {
        let id = self.options.id.unwrap_or_else(MessageId::generate);
        let delivery = self.deliver(grant, id).await?;
        delivery.run(true, |room: LocalRoom, _| async move { room.end_session(id).await }).await?;
        Ok(json(StatusCode::OK, &serde_json::Map::new()))
    }

    /// The request on its way to the room's owner. It names the event's id and has the session's token, so that whichever node
    /// gets it does the same.
    async fn deliver(&self, grant: &SessionGrant, id: MessageId) -> Result<Delivery, Failure> {
        let edge = &self.edge;
        if edge.access.now() >= grant.expires {
            return Err(session_over().into());
        }
        let mut parts = self.parts.clone();
        let unusable = |error: &dyn std::fmt::Display| {
            tracing::error!(%error, "a session's request cannot be passed on");
            Error::new(ErrorCode::Internal, "the server could not pass the request on")
        };
        let path = format!("/v1/session?id={id}");
        parts.uri = path.parse().map_err(|error: http::uri::InvalidUri| unusable(&error))?;
        let token = HeaderValue::from_str(&format!("Bearer {}", edge.access.seal(grant)?));
        parts.headers.insert(AUTHORIZATION, token.map_err(|error| unusable(&error))?);
        let ask = Ask { mode: Some(RouteMode::Proxy), ..ask(&self.parts, &self.caller)? };
        if ask.unproven {
            // It would be redirected, with a token that is for nodes.
            return Err(failure::no_owner().into());
        }
        let (room, caller, body) = (grant.room.clone(), self.caller.clone(), Body::from(self.event.clone()));
        let request = RoomRequest { room, ask, caller, parts, body };
        // Its connection is no stranger's any more.
        request.allow_any(edge, &[Action::Publish])?;
        Ok(Delivery::new(edge, request).await?)
    }
}

/// Counts sessions that were placed on nodes in turn.
static TURN: AtomicUsize = AtomicUsize::new(0);

impl Visit {
    /// A name that nobody can guess, and that hashes to one of these shards, if there are any.
    fn draw(&self, app: &AppName, shards: &[ShardId]) -> Result<RoomName, Error> {
        loop {
            let room: RoomName = name(format!("{app}:{:032x}", rand::random::<u128>()))?;
            if shards.is_empty() || shards.contains(&self.edge.host.hash_shard(&room)) {
                return Ok(room);
            }
        }
    }

    /// The shards of the node that is to own a new session. None: any will do.
    async fn shards(&self, app: &AppName, place: SessionPlace) -> Vec<ShardId> {
        let host = self.edge.host.as_ref();
        let here = host.identity().node;
        let mut owned: BTreeMap<NodeId, Vec<ShardId>> = BTreeMap::new();
        for shard in host.shards().iter() {
            match host.route(shard) {
                Route::Owned(_) => owned.entry(here).or_default().push(shard),
                Route::Elsewhere(owner) => owned.entry(owner.node).or_default().push(shard),
                Route::Electing(_) => {}
            }
        }
        let node = match place {
            SessionPlace::Local => Some(here),
            SessionPlace::LeastLoaded => return host.least_loaded_shard().into_iter().collect(),
            SessionPlace::RoundRobin => {
                let nodes = self.nodes(&owned);
                let turn = TURN.fetch_add(1, Ordering::Relaxed);
                nodes.get(turn % nodes.len().max(1)).map(|node| node.node)
            }
            SessionPlace::Function => {
                let nodes = self.nodes(&owned);
                let chosen = self.edge.apps.choose_node(app, &self.event, &nodes).await;
                chosen.filter(|node| owned.contains_key(node)).or(Some(here))
            }
        };
        node.and_then(|node| owned.remove(&node)).unwrap_or_default()
    }

    /// The nodes that own shards and are to keep them.
    fn nodes(&self, owned: &BTreeMap<NodeId, Vec<ShardId>>) -> Vec<SessionNode> {
        let map = self.edge.host.map();
        let fit = map
            .nodes
            .into_iter()
            .filter(|node| owned.contains_key(&node.node) && node.alive && node.state == NodeState::Active);
        fit.map(|node| SessionNode {
            node: node.node,
            here: node.node == map.node,
            zone: node.zone,
            load: node.load.map(Into::into),
        })
        .collect()
    }
}

/// A name that is always one.
fn name<T: std::str::FromStr<Err: std::fmt::Display>>(text: String) -> Result<T, Error> {
    text.parse().map_err(|error: T::Err| Error::new(ErrorCode::Internal, format!("{text}: {error}")))
}

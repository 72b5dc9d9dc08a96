//! Sessions of apps: `POST /v1/sessions/{kind}` begins one, `/v1/session` uses and ends it.
//!
//! A session is a room, which the client does not need to know: its token names the room, and any node can open it. So the requests
//! reach the room's owner as those that name a room do. The node that is asked to begin a session chooses the room's name, so that
//! its hash leads to the right owner, and goes on as if the client had used the session already.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{HeaderValue, StatusCode, request};
use roomkeeper_auth::{Action, Identity, SessionGrant};
use roomkeeper_host::errors;
use roomkeeper_identity::session_over;
use roomkeeper_owner::{Attempt, LocalRoom, publish_of};
use roomkeeper_protocol::{Error, ErrorCode, PublishOk, decode_signal_json};
use roomkeeper_types::{AppName, MessageId, RoomName, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::credentials::{self, Caller, session_token};
use super::forward::HttpCall;
use super::redirect::{Ask, RouteMode};
use super::request::{RoomRequest, ask, body, param, query};
use super::response::{Rejection, json};
use crate::edge::Edge;

type Handled = Result<Response, Rejection>;

/// The query parameters.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
struct Options {
    /// The event's id. A retry with the same id gets the same answer.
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

/// The fields that only a new session's answer has.
#[derive(Serialize)]
struct Begun {
    room: RoomName,
    /// For all further requests, and for sockets.
    token: String,
    /// When the session ends at the latest.
    expires: Timestamp,
}

/// `POST /v1/sessions/{kind}`: begins a session of this app with its first event.
pub(crate) async fn begin(State(edge): State<Arc<Edge>>, request: Request) -> Handled {
    let (mut parts, event) = request.into_parts();
    let kind = param(&mut parts, &edge, "kind").await?;
    let app = kind.parse::<AppName>().map_err(|error| Error::bad_request(format!("kind: {error}")))?;
    let options: Options = query(&parts.uri)?;
    let caller = Caller::of(&edge.rooms, &parts);
    let visitor = match session_token(&parts.headers) {
        // The token of an earlier session of this app lets its user begin another one, while it is renewable.
        Some(token) => edge
            .rooms
            .access()
            .open_session(token)
            .ok()
            .and_then(|grant| grant.visitor(&app, edge.rooms.access().now())),
        None => credentials::visitor(edge.rooms.access(), &parts, &caller)?
            .filter(|visitor| !visitor.is_of_session()),
    };
    let event = read_event(&edge, event).await?;
    let request = SessionRequest { edge, parts, caller, event, options };
    within(options.timeout_ms, request.begin(&app, visitor)).await
}

/// `POST /v1/session`: publishes an event in the session whose token the request has.
pub(crate) async fn publish(State(edge): State<Arc<Edge>>, request: Request) -> Handled {
    let (parts, event) = request.into_parts();
    let options: Options = query(&parts.uri)?;
    let caller = Caller::of(&edge.rooms, &parts);
    let grant = granted(&edge, &parts)?;
    let event = read_event(&edge, event).await?;
    let request = SessionRequest { edge, parts, caller, event, options };
    let used = within(options.timeout_ms, request.publish(&grant)).await;
    match used {
        // The relaying node does this.
        Err(Rejection(response))
            if options.otherwise == Some(Otherwise::New)
                && !request.caller.is_relay()
                && is_lost(response.status()) =>
        {
            let now = request.edge.rooms.access().now();
            match grant.room.app().and_then(|app| Some((grant.visitor(&app, now)?, app))) {
                Some((visitor, app)) => request.begin(&app, Some(visitor)).await,
                None => Err(Rejection(response)),
            }
        }
        used => used,
    }
}

/// `DELETE /v1/session`: ends it. The app's `ended` runs, then the room is deleted.
pub(crate) async fn end(State(edge): State<Arc<Edge>>, request: Request) -> Handled {
    let (parts, _) = request.into_parts();
    let options = query(&parts.uri)?;
    let caller = Caller::of(&edge.rooms, &parts);
    let grant = granted(&edge, &parts)?;
    let request = SessionRequest { edge, parts, caller, event: Bytes::new(), options };
    within(request.options.timeout_ms, request.end(&grant)).await
}

/// What the request's token grants.
///
/// # Errors
/// `unauthorized`, `forbidden`: see [`Access::open_session`](roomkeeper_identity::Access::open_session).
fn granted(edge: &Edge, parts: &request::Parts) -> Result<SessionGrant, Error> {
    let token = session_token(&parts.headers).ok_or_else(|| {
        let text = "expected the session's token, as `Authorization: Bearer rks_…`: POST /v1/sessions/{kind} answers with one";
        Error::new(ErrorCode::Unauthorized, text)
    })?;
    edge.rooms.access().open_session(token)
}

/// Reads a request's body: one event, which must be valid as a message's data.
async fn read_event(edge: &Edge, unread: Body) -> Result<Bytes, Error> {
    let event = body(edge, edge.rooms.config().limits.max_frame, unread).await?;
    let wrong = |error: &dyn std::fmt::Display| {
        Error::bad_request(format!("body: expected one event, for example {{\"type\": \"login\"}}: {error}"))
    };
    let event: &RawValue = serde_json::from_slice(&event).map_err(|error| wrong(&error))?;
    let signal = format!("{{\"data\":{event}}}").into();
    Ok(decode_signal_json(&signal, &edge.rooms.config().limits)?.data.bytes().clone())
}

/// Whether the session is over, or did not answer.
fn is_lost(status: StatusCode) -> bool {
    [StatusCode::GONE, StatusCode::SERVICE_UNAVAILABLE, StatusCode::GATEWAY_TIMEOUT].contains(&status)
}

async fn within(timeout_ms: Option<u64>, answer: impl Future<Output = Handled>) -> Handled {
    let Some(timeout_ms) = timeout_ms else { return answer.await };
    match tokio::time::timeout(Duration::from_millis(timeout_ms), answer).await {
        Ok(answered) => answered,
        Err(_) => Err(errors::timed_out().into()),
    }
}

/// A request that begins or uses a session.
struct SessionRequest {
    edge: Arc<Edge>,
    parts: request::Parts,
    caller: Caller,
    event: Bytes,
    options: Options,
}

impl SessionRequest {
    /// Begins a session of this app.
    async fn begin(&self, app: &AppName, visitor: Option<Identity>) -> Handled {
        let address = credentials::counted_address(&self.edge.rooms, &self.parts);
        self.publish(&self.edge.sessions.grant(app, (visitor, address), &self.event).await?).await
    }

    /// Publishes the event. The first one creates the room.
    async fn publish(&self, grant: &SessionGrant) -> Handled {
        let id = self.options.id.unwrap_or_else(MessageId::generate);
        let mut call = self.call(grant, id).await?;
        call.limit_as_publish(None);
        let (publish, deadline) = (&publish_of([(id, self.event.clone())], None), call.deadline.reply);
        let sender = &grant.identity();
        call.charge_sender(sender.user(), publish.messages.len())?;
        let local = |room: LocalRoom, _: Attempt| async move {
            let published = self.edge.sessions.publish(&room, grant, publish.clone(), deadline).await;
            published.inspect_err(|error| self.edge.rooms.customers().note_error(sender.user(), error))
        };
        let (_, ok) = call.run(true, local).await?;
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
                let token =
                    self.edge.rooms.access().seal(&SessionGrant { begins: false, ..grant.clone() })?;
                Some(Begun { room: grant.room.clone(), token, expires: grant.expires })
            }
        };
        let status = if grant.begins { StatusCode::CREATED } else { StatusCode::OK };
        Ok(json(status, &AnswerBody { answer, begun }))
    }

    async fn end(&self, grant: &SessionGrant) -> Handled {
        let id = self.options.id.unwrap_or_else(MessageId::generate);
        let call = self.call(grant, id).await?;
        let deadline = call.deadline.reply;
        call.run(true, |room: LocalRoom, _| async move { self.edge.sessions.end(&room, id, deadline).await })
            .await?;
        Ok(json(StatusCode::OK, &serde_json::Map::new()))
    }

    /// The request on its way to the room's owner. It names the event's id and has the session's token, so that whichever node
    /// gets it does the same.
    async fn call(&self, grant: &SessionGrant, id: MessageId) -> Result<HttpCall, Rejection> {
        let edge = &self.edge;
        if edge.rooms.access().now() >= grant.expires {
            return Err(session_over().into());
        }
        let mut parts = self.parts.clone();
        let unusable = |error: &dyn std::fmt::Display| {
            tracing::error!(%error, "a session's request cannot be passed on");
            Error::new(ErrorCode::Internal, "the server could not pass the request on")
        };
        let path = format!("/v1/session?id={id}");
        parts.uri = path.parse().map_err(|error: http::uri::InvalidUri| unusable(&error))?;
        let token = HeaderValue::from_str(&format!("Bearer {}", edge.rooms.access().seal(grant)?));
        parts.headers.insert(AUTHORIZATION, token.map_err(|error| unusable(&error))?);
        let ask = Ask { mode: Some(RouteMode::Proxy), ..ask(&self.parts, &self.caller)? };
        if ask.unproven {
            // It would be redirected, with a token that is for nodes.
            return Err(errors::no_owner().into());
        }
        let (room, caller, body) = (grant.room.clone(), self.caller.clone(), Body::from(self.event.clone()));
        let request = RoomRequest { room, ask, caller, parts, body };
        // This also counts its connection as authenticated.
        request.allow_any(edge, &[Action::Publish])?;
        Ok(HttpCall::new(edge, request).await?)
    }
}

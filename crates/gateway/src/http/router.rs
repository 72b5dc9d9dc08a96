//! The paths, and what happens to every request before it is served: checks of where it comes from, limits, counts.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::to_bytes;
use axum::extract::{MatchedPath, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use http::header::{ALLOW, AUTHORIZATION, CONTENT_TYPE, LOCATION, ORIGIN, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderMap, HeaderName, Method, StatusCode, request};
use roomkeeper_auth::Role;
use roomkeeper_protocol::{CommandKind, Error, ErrorCode};
use roomkeeper_types::UserId;
use tokio::time::Instant;
use tower_http::cors::{AllowOrigin, CorsLayer};

use super::answer::{error_with, refused};
use super::redirect::{OF_CLIENTS, check_parameters};
use super::{commands, proofs, sessions, show, sign_in, sockets};
use crate::audit::Act;
use crate::edge::Edge;
use crate::identity::{USER_HEADER, bearer, said};
use crate::limits::Peer;
use crate::metrics::{Asked, Outcome, ServedBy};
use crate::origins::check_near;

pub(super) const ROOMS: &str = "/v1/rooms";
pub(super) const ROOM: &str = "/v1/rooms/{room}";
pub(super) const MESSAGES: &str = "/v1/rooms/{room}/messages";
pub(super) const PRESENCE: &str = "/v1/rooms/{room}/presence";
pub(super) const CURSORS: &str = "/v1/rooms/{room}/cursors";
pub(super) const CURSOR: &str = "/v1/rooms/{room}/cursors/{consumer}";
pub(super) const CONFIRM: &str = "/v1/rooms/{room}/confirm";
pub(super) const ROLLBACK: &str = "/v1/rooms/{room}/rollback";
pub(super) const VIEW: &str = "/v1/rooms/{room}/views/{view}";
pub(super) const SIGNAL: &str = "/v1/rooms/{room}/signal";
pub(super) const CHECKPOINT: &str = "/v1/rooms/{room}/checkpoint";
pub(super) const PROOFS: &str = "/v1/rooms/{room}/proofs";
pub(super) const CONSISTENCY: &str = "/v1/rooms/{room}/consistency";
pub(super) const SESSIONS: &str = "/v1/sessions/{kind}";
pub(super) const SESSION: &str = "/v1/session";

/// The client listener's paths.
pub(crate) fn client(edge: Arc<Edge>) -> Router {
    Router::new()
        .route("/v1/cluster", get(show::map_for_clients))
        .merge(sign_in_paths())
        .route("/v1/ws", get(sockets::session))
        .route(ROOMS, get(show::list))
        .route(ROOM, get(show::show).put(commands::create).delete(commands::delete))
        .route(MESSAGES, get(commands::history).post(commands::publish))
        .route(PRESENCE, get(commands::presence))
        .route(CURSORS, post(commands::commit))
        .route(CURSOR, get(show::cursor))
        .route(CONFIRM, post(commands::confirm))
        .route(ROLLBACK, post(commands::rollback))
        .route(SIGNAL, post(commands::signal))
        .route(VIEW, get(commands::view))
        .route(CHECKPOINT, get(proofs::checkpoint))
        .route(PROOFS, get(proofs::proofs))
        .route(CONSISTENCY, get(proofs::consistency))
        .route("/v1/proof-keys", get(proofs::keys))
        .route("/v1/rooms/{room}/ws", get(sockets::room))
        .route(SESSIONS, post(sessions::begin))
        .route(SESSION, post(sessions::publish).delete(sessions::end))
        .layer(from_fn_with_state(edge.clone(), check_client))
        .layer(from_fn_with_state(edge.clone(), count))
        .merge(health_paths())
        .fallback(show::unknown_path)
        .method_not_allowed_fallback(wrong_method)
        .layer(from_fn_with_state(edge.clone(), sockets::tell_pages))
        .layer(cors(edge.clone()))
        .with_state(edge)
}

/// The admin port's paths, with those that the binary adds.
pub(crate) fn admin(
    edge: Arc<Edge>,
    (added, parameters): (Router, Parameters),
    is_on_loopback: bool,
) -> Router {
    let port = AdminPort { edge: edge.clone(), is_on_loopback, parameters };
    Router::new()
        .route("/v1/cluster", get(show::map))
        .with_state(edge.clone())
        .merge(added)
        .layer(from_fn_with_state(port, check_operator))
        .merge(sign_in_paths().with_state(edge.clone()))
        .merge(health(edge))
}

/// Where people get tokens: for everybody, as it is for those who have none.
fn sign_in_paths() -> Router<Arc<Edge>> {
    Router::new()
        .route("/v1/sign-in", get(sign_in::list))
        .route("/v1/sign-in/{provider}/token", post(sign_in::token))
        .route("/v1/sign-in/{provider}/device", post(sign_in::device))
        .route("/v1/sign-in/{provider}/device/token", post(sign_in::device_token))
}

/// The health checks, without authentication.
pub(crate) fn health(edge: Arc<Edge>) -> Router {
    health_paths().with_state(edge)
}

fn health_paths() -> Router<Arc<Edge>> {
    Router::new().route("/healthz", get(show::alive)).route("/readyz", get(show::ready))
}

async fn wrong_method() -> Response {
    let error = Error::bad_request("this path does not take this method");
    error_with(StatusCode::METHOD_NOT_ALLOWED, &error)
}

/// Longest text of a refusal that is shown.
const REFUSAL_MAX: usize = 4 << 10;

/// Words refusals as the protocol does that come from the router or from a handler's arguments: those are plain text.
pub(crate) async fn word_refusal(answer: Response) -> Response {
    let status = answer.status();
    let is_json = answer.headers().get(CONTENT_TYPE).is_some_and(|kind| kind == "application/json");
    if is_json || !(status.is_client_error() || status.is_server_error()) {
        return answer;
    }
    let (head, body) = answer.into_parts();
    let mut worded = match status {
        StatusCode::NOT_FOUND => show::unknown_path().await.into_response(),
        StatusCode::METHOD_NOT_ALLOWED => wrong_method().await,
        _ => {
            let text = to_bytes(body, REFUSAL_MAX).await.unwrap_or_default();
            error_with(status, &Error::bad_request(String::from_utf8_lossy(&text)))
        }
    };
    worded.headers_mut().extend(head.headers.get(ALLOW).map(|allowed| (ALLOW, allowed.clone())));
    worded
}

/// Limits and counts commands. Handshakes and health checks are not commands.
pub(crate) async fn count(State(edge): State<Arc<Edge>>, request: Request, next: Next) -> Response {
    let path = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    let Some(asked) = path.and_then(|path| asked(request.method(), path)) else {
        return next.run(request).await;
    };
    let taken = Instant::now();
    let (parts, body) = request.into_parts();
    let response = match admit(&edge, &parts, taken) {
        Ok(()) => next.run(Request::from_parts(parts, body)).await,
        Err(error) => refused(&error),
    };
    match (response.extensions().get::<Error>(), response.status()) {
        (Some(error), _) => edge.metrics.answered(asked, Some(error)),
        (None, StatusCode::TEMPORARY_REDIRECT) => {
            edge.metrics.answered_as(asked, Outcome::Redirected);
            return response;
        }
        (None, status) if status.is_success() => edge.metrics.answered(asked, None),
        (None, _) => edge.metrics.answered_as(asked, Outcome::RefusedThere),
    }
    if asked == Asked::Command(CommandKind::Publish) {
        let served_by = response.extensions().get().copied().unwrap_or(ServedBy::Here);
        edge.metrics.publish_duration.observe(served_by, taken.elapsed());
    }
    response
}

/// Counts a request against the rates of its connection, unless another node relays it.
fn admit(edge: &Edge, parts: &request::Parts, now: Instant) -> Result<(), Error> {
    match parts.extensions.get::<Peer>() {
        Some(peer) if edge.limiter.limits_commands() && !edge.caller(parts).is_relay() => {
            Ok(edge.limiter.command(&peer.meter, 0, now)?)
        }
        _ => Ok(()),
    }
}

/// The query parameters that a path takes, besides those of every path.
pub(crate) fn parameters(method: &Method, path: &str) -> &'static [&'static str] {
    let method = if *method == Method::HEAD { &Method::GET } else { method };
    match (method, path) {
        (&Method::GET, "/v1/cluster") => &["node"],
        // `shards` is sent by other nodes.
        (&Method::GET, ROOMS) => &["prefix", "after", "limit", "page", "shards"],
        (&Method::GET, ROOM) => &["life", "replica", "node"],
        (&Method::GET, MESSAGES) => &["from", "to", "last", "limit", "life"],
        (&Method::GET, PRESENCE) => &["after", "life"],
        (&Method::GET, VIEW) => &["args", "life"],
        (&Method::GET, PROOFS) => &["from", "limit", "size", "life"],
        (&Method::GET, CONSISTENCY) => &["from", "to", "life"],
        (_, SESSIONS) => &["id", "timeout_ms"],
        (&Method::POST, SESSION) => &["id", "timeout_ms", "else"],
        (_, SESSION) => &["id", "timeout_ms"],
        (_, ROOM | MESSAGES | PRESENCE | CURSORS | CURSOR | CONFIRM | ROLLBACK | SIGNAL | CHECKPOINT) => {
            &["life"]
        }
        _ => &[],
    }
}

fn asked(method: &Method, path: &str) -> Option<Asked> {
    let command = match (method, path) {
        (&Method::GET, ROOM | CHECKPOINT | CONSISTENCY) => return Some(Asked::Room),
        (&Method::GET, CURSOR) => return Some(Asked::Cursor),
        (&Method::GET, ROOMS) => CommandKind::Rooms,
        (&Method::PUT, ROOM) => CommandKind::Create,
        (&Method::DELETE, ROOM) => CommandKind::Delete,
        (&Method::GET, MESSAGES | PROOFS) => CommandKind::History,
        (&Method::POST, MESSAGES | SESSIONS | SESSION) => CommandKind::Publish,
        (&Method::DELETE, SESSION) => CommandKind::Delete,
        (&Method::GET, PRESENCE) => CommandKind::Presence,
        (&Method::POST, CURSORS) => CommandKind::Commit,
        (&Method::POST, CONFIRM) => CommandKind::Confirm,
        (&Method::POST, ROLLBACK) => CommandKind::Rollback,
        (&Method::POST, SIGNAL) => CommandKind::Signal,
        (&Method::GET, VIEW) => CommandKind::Watch,
        _ => return None,
    };
    Some(Asked::Command(command))
}

/// Header that requests to the admin port need if they change something. Browsers do not send it for pages of other
/// sites.
const ADMIN_HEADER: &str = "roomkeeper-admin";
/// Release 324a01a served these paths without [`ADMIN_HEADER`], so only browsers need it there. They send `Origin` with every
/// request that changes something.
const PATHS_BEFORE_ADMIN_HEADER: [&str; 3] =
    ["/v1/nodes/{node}", "/v1/nodes/{node}/drain", "/v1/nodes/{node}/undrain"];
/// How long a browser remembers what it may send.
const PREFLIGHT_AGE: Duration = Duration::from_secs(600);

/// Lets pages that may use the node read its answers, errors and redirects.
pub(crate) fn cors(edge: Arc<Edge>) -> CorsLayer {
    let allow = move |origin: &http::HeaderValue, parts: &request::Parts| {
        edge.origins.allow(origin.as_bytes(), &parts.headers)
    };
    CorsLayer::new()
        .allow_origin(AllowOrigin::predicate(allow))
        .allow_methods([Method::GET, Method::POST, Method::PUT, Method::DELETE])
        .allow_headers([AUTHORIZATION, CONTENT_TYPE, HeaderName::from_static(USER_HEADER)])
        .expose_headers([LOCATION, RETRY_AFTER, WWW_AUTHENTICATE])
        .allow_private_network(true)
        .max_age(PREFLIGHT_AGE)
}

/// Refuses web pages that may not use the node, clients on other machines if there are no tokens, and unknown query
/// parameters.
pub(crate) async fn check_client(State(edge): State<Arc<Edge>>, request: Request, next: Next) -> Response {
    let headers = request.headers();
    let own = [edge.host.identity().client_url.as_str()];
    let near = if edge.access.is_token_needed() { Ok(()) } else { check_near(headers, &own) };
    let path = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let known = parameters(request.method(), path);
    let allowed = near.and_then(|()| edge.origins.check(headers));
    match allowed.and_then(|()| check_parameters(request.uri(), &[known, OF_CLIENTS])) {
        Ok(()) => {
            find_key(&edge, headers).await;
            next.run(request).await
        }
        Err(error) => refused(&error),
    }
}

/// Waits for the key of a request's token, if its provider has to be asked for it.
async fn find_key(edge: &Edge, headers: &HeaderMap) {
    let token = bearer(headers).ok().flatten();
    edge.access.find_key(token.or_else(|| sockets::offered_token(headers))).await;
}

/// Says which query parameters a path takes, as its router has it: `/v1/nodes/{node}`.
pub type Parameters = fn(path: &str) -> &'static [&'static str];

/// The admin port.
#[derive(Clone)]
pub(crate) struct AdminPort {
    pub(crate) edge: Arc<Edge>,
    /// Only this machine can reach it, so its programs may do everything.
    pub(crate) is_on_loopback: bool,
    /// Of the paths that the binary adds.
    pub(crate) parameters: Parameters,
}

/// Serves operators, and refuses unknown query parameters. Their [`Role`] and [`UserId`] are extensions of the request. What is to change
/// something, and each refusal, is recorded.
pub(crate) async fn check_operator(State(port): State<AdminPort>, request: Request, next: Next) -> Response {
    // In a task, because hyper drops this future when the operator disconnects, and the act may have happened by then.
    let serving = port.edge.clone().spawn_for_client(serve_operator(port, request, next));
    serving.await.unwrap_or_else(|_| refused(&Error::new(ErrorCode::Internal, "the request failed")))
}

async fn serve_operator(port: AdminPort, request: Request, next: Next) -> Response {
    let (mut parts, body) = request.into_parts();
    let path = parts.extensions.get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let known = (port.parameters)(path);
    find_key(&port.edge, &parts.headers).await;
    let operator = port.operator(&parts);
    let (mut act, changes) = (Act::new(&parts, operator.as_ref().ok()), !parts.method.is_safe());
    if operator.as_ref().is_err_and(|error| error.code == ErrorCode::Forbidden) {
        // A valid token without a role still says who asked.
        act.user = port.edge.access.proved_user(&parts);
    }
    let admitted = port.admit(&parts, operator);
    let answer = match admitted.and_then(|operator| check_parameters(&parts.uri, &[known]).map(|()| operator))
    {
        Ok((role, user)) => {
            parts.extensions.insert(role);
            parts.extensions.insert(user);
            next.run(Request::from_parts(parts, body)).await
        }
        Err(error) => refused(&error),
    };
    let edge = &port.edge;
    edge.audit.record((edge.host.identity().node, edge.access.now()), act, changes, &answer);
    answer
}

/// Who asks, and what it may do, or why that is not known.
type Operator = Result<(Role, UserId), Error>;

impl AdminPort {
    fn admit(&self, parts: &request::Parts, operator: Operator) -> Operator {
        let needed = if parts.method.is_safe() { Role::Viewer } else { Role::Operator };
        let path = parts.extensions.get::<MatchedPath>().map_or("", MatchedPath::as_str);
        let is_exempt = PATHS_BEFORE_ADMIN_HEADER.contains(&path) && !parts.headers.contains_key(ORIGIN);
        if needed > Role::Viewer && !is_exempt && !parts.headers.contains_key(ADMIN_HEADER) {
            let text =
                format!("header {ADMIN_HEADER}: expected, with any value, on requests that change something");
            return Err(Error::new(ErrorCode::Forbidden, text));
        }
        let (role, user) = operator?;
        if role < needed {
            let text = format!("this takes the role {needed}, and you have {role}");
            return Err(Error::new(ErrorCode::Forbidden, text));
        }
        Ok((role, user))
    }

    fn operator(&self, parts: &request::Parts) -> Operator {
        let text = "expected a token with a cluster_role, as `Authorization: Bearer …`, or a client certificate with a role";
        let near = if self.is_on_loopback {
            // With keys, the advice to make one would mislead.
            check_near(&parts.headers, &[&self.edge.host.identity().client_url]).map_err(|error| {
                if self.edge.access.is_token_needed() { Error::new(error.code, text) } else { error }
            })
        } else {
            Err(Error::new(ErrorCode::Unauthorized, text))
        };
        match near {
            Ok(()) => Ok((Role::Admin, self.edge.access.proved_user(parts).map_or_else(|| said(parts), Ok)?)),
            Err(error) => match self.edge.access.operator_by_certificate(parts)? {
                Some(operator) => Ok(operator),
                None => self.edge.access.operator_by_token(parts)?.ok_or(error),
            },
        }
    }
}

//! The paths, and what happens to every request before it is served: checks of where it comes from, limits, counts.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::to_bytes;
use axum::extract::{MatchedPath, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, any, delete, get, head, post, put};
use http::header::{
    ALLOW, AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE, LOCATION, RETRY_AFTER, SEC_WEBSOCKET_PROTOCOL,
    WWW_AUTHENTICATE,
};
use http::{HeaderMap, HeaderName, Method, StatusCode, request};
use roomkeeper_host::metrics::{Asked, Outcome, ServedBy};
use roomkeeper_limits::Peer;
use roomkeeper_protocol::{CommandKind, Error, ErrorCode};
use roomkeeper_relay::link::LINK_PATH;
use roomkeeper_relay::{CONNECTION_HEADER, USER_HEADER};
use roomkeeper_telemetry::{TRACEPARENT_HEADER, Trace};
use tokio::time::Instant;
use tower_http::cors::{AllowOrigin, CorsLayer};

use crate::admin::{Routes, guarded};
use crate::centrifuge::{self, API_KEY_HEADER, Centrifuge, CentrifugeConfig};
use crate::edge::Edge;
use crate::files::{self, FILE, UPLOAD, UPLOADS, UPLOADS_SLASH, download, tus};
use crate::http::commands::Form;
use crate::http::credentials::{Caller, find_key};
use crate::http::redirect::{OF_CLIENTS, check_parameters};
use crate::http::response::{error_with, refused};
use crate::http::{
    badges, commands, manage, members, notifications, proofs, search, sessions, show, sign_in, transfer,
    users,
};
use crate::origins::check_near;
use crate::socket::handshake;
use crate::{events, fallback};

const ROOMS: &str = "/v1/rooms";
const ROOM: &str = "/v1/rooms/{room}";
const SEARCH: &str = "/v1/search";
const UNREAD: &str = "/v1/unread";
const USER: &str = "/v1/users/{user}";
const BLOCK: &str = "/v1/users/{user}/blocks/{other}";
const DIRECT: &str = "/v1/direct";
const MEMBERSHIP: &str = "/v1/users/{user}/rooms/{room}";
const CURSOR: &str = "/v1/rooms/{room}/cursors/{consumer}";
const NOTIFICATIONS: &str = "/v1/rooms/{room}/notifications";
const ROWS: &str = "/v1/rooms/{room}/rows";
const DELETIONS: &str = "/v1/rooms/{room}/deletions";
const EXPORT: &str = "/v1/rooms/{room}/export";
const IMPORT: &str = "/v1/rooms/{room}/import";
const CHECKPOINT: &str = "/v1/rooms/{room}/checkpoint";
const PROOFS: &str = "/v1/rooms/{room}/proofs";
const CONSISTENCY: &str = "/v1/rooms/{room}/consistency";
const SOCKET: &str = "/v1/ws";
const ROOM_SOCKET: &str = "/v1/rooms/{room}/ws";
const EVENTS: &str = "/v1/rooms/{room}/events";
const TICKETS: &str = "/v1/rooms/{room}/tickets";
const CONNECTION: &str = "/v1/connection";
const SEND: &str = "/v1/connection/send";
const POLL: &str = "/v1/connection/poll";
const CENTRIFUGE_SOCKET: &str = "/connection/websocket";
const CENTRIFUGE_API: &str = "/api/{method}";
const CENTRIFUGE_OLDER_API: &str = "/api";
const SESSIONS: &str = "/v1/sessions/{kind}";
const SESSION: &str = "/v1/session";

/// The client listener's paths. `accept_link` comes from the caller, because a link serves these paths too.
pub(crate) fn client(edge: Arc<Edge>, accept_link: MethodRouter<Arc<Edge>>) -> Router {
    commands::route(Router::new())
        .route("/v1/cluster", get(show::map_for_clients))
        .merge(sign_in_paths())
        .route(SOCKET, get(handshake::multiplexed))
        .route(LINK_PATH, accept_link)
        .route(ROOMS, get(show::list))
        .route(SEARCH, post(search::across_rooms))
        .route(UNREAD, post(badges::count))
        .route(ROOM, get(show::show).patch(manage::set_options))
        .route(USER, get(users::show))
        .route(BLOCK, put(users::set_block).delete(users::set_block))
        .route(DIRECT, post(members::direct))
        .route(MEMBERSHIP, delete(members::leave))
        .route(CURSOR, get(show::cursor))
        .route(NOTIFICATIONS, post(notifications::check))
        .route(ROWS, get(manage::rows))
        .route(DELETIONS, get(manage::deletions))
        .route(EXPORT, get(transfer::export))
        .route(IMPORT, post(transfer::import))
        .route(UPLOADS, post(tus::create))
        .route(UPLOADS_SLASH, post(tus::create))
        .route(UPLOAD, head(tus::resume).patch(tus::resume).delete(tus::resume).post(tus::resume))
        .route(FILE, get(download::serve))
        .route(CHECKPOINT, get(proofs::checkpoint))
        .route(PROOFS, get(proofs::proofs))
        .route(CONSISTENCY, get(proofs::consistency))
        .route("/v1/proof-keys", get(proofs::keys))
        .route(ROOM_SOCKET, get(handshake::room))
        .route(EVENTS, get(events::open))
        .route(TICKETS, post(events::ticket))
        .route(CONNECTION, post(fallback::open).delete(fallback::close))
        .route(SEND, post(fallback::send))
        .route(POLL, post(fallback::poll))
        .route(SESSIONS, post(sessions::begin))
        .route(SESSION, post(sessions::publish).delete(sessions::end))
        .layer(from_fn_with_state(edge.clone(), check_client))
        .layer(from_fn_with_state(edge.clone(), count))
        .merge(health_paths())
        .fallback(show::unknown_path)
        .method_not_allowed_fallback(wrong_method)
        .layer(from_fn_with_state(edge.clone(), handshake::tell_pages))
        .layer(cors(edge.clone()))
        .layer(from_fn_with_state(edge.clone(), files::add_headers))
        .with_state(edge)
}

/// The paths of Centrifuge's protocol. Without settings they say that it is off.
pub(crate) fn centrifuge(edge: &Arc<Edge>, config: Option<CentrifugeConfig>) -> Router {
    let Some(config) = config else {
        let off = || async {
            refused(&Error::new(ErrorCode::NotFound, "this path needs the setting centrifuge.enabled"))
        };
        return Router::new()
            .route(CENTRIFUGE_SOCKET, any(off))
            .route(CENTRIFUGE_API, any(off))
            .route(CENTRIFUGE_OLDER_API, any(off));
    };
    Router::new()
        .route(CENTRIFUGE_SOCKET, get(centrifuge::accept))
        .route(CENTRIFUGE_API, post(centrifuge::call))
        .route(CENTRIFUGE_OLDER_API, post(centrifuge::call_older))
        .route_layer(from_fn_with_state(edge.clone(), check_client))
        .with_state(Arc::new(Centrifuge { edge: edge.clone(), config, subscribing: Default::default() }))
}

/// The admin port's paths, with those that the binary adds.
pub(crate) fn admin(edge: Arc<Edge>, added: Routes, is_on_loopback: bool) -> Router {
    guarded(edge.clone(), added, is_on_loopback)
        .merge(sign_in_paths().with_state(edge.clone()))
        .merge(health(edge))
}

/// Keeps tokens out of debug output of a request's headers.
pub(crate) fn hide_tokens(headers: &mut HeaderMap) {
    for (name, value) in headers.iter_mut() {
        if [AUTHORIZATION, SEC_WEBSOCKET_PROTOCOL].contains(name)
            || [CONNECTION_HEADER, API_KEY_HEADER].contains(&name.as_str())
        {
            value.set_sensitive(true);
        }
    }
}

/// The sign-in paths. They need no authentication, because their callers have no token yet.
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
    Router::new()
        .route("/healthz", get(show::alive))
        .route("/readyz", get(show::ready))
        .route("/routez", get(show::routable))
}

async fn wrong_method() -> Response {
    let error = Error::bad_request("this path does not take this method");
    error_with(StatusCode::METHOD_NOT_ALLOWED, &error)
}

/// Longest text of a refusal that is shown.
const REFUSAL_MAX: usize = 4 << 10;

/// Turns the plain-text rejections of the router and of extractors into errors of the protocol.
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

/// A client that leaves after waiting this long has given up.
const ABANDONED_AFTER: Duration = Duration::from_secs(20);

/// Counts a request as failed if its client gives up, which drops the request's future.
struct Pending<'e> {
    edge: &'e Edge,
    asked: Asked,
    /// `None`: the client does not wait for this node.
    since: Option<Instant>,
}

impl Pending<'_> {
    fn finish(&mut self) {
        self.since = None;
    }
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        if let Some(waited) = self.since.map(|since| since.elapsed()).filter(|it| *it >= ABANDONED_AFTER) {
            let error = Error::new(ErrorCode::Timeout, "the client gave up waiting for the response");
            self.edge.rooms.metrics().answered(self.asked, Some(&error));
            self.edge.rooms.metrics().failures.note(self.asked, &error, waited);
        }
    }
}

/// Counts requests, and limits those that are commands.
async fn count(State(edge): State<Arc<Edge>>, request: Request, next: Next) -> Response {
    let path = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    let Some(asked) = path.and_then(|path| asked(request.method(), path)) else {
        return next.run(request).await;
    };
    let taken = Instant::now();
    let (mut parts, body) = request.into_parts();
    let is_publish = asked == Asked::Command(CommandKind::Publish);
    let parent = parts.headers.get(TRACEPARENT_HEADER).and_then(|header| header.to_str().ok());
    let trace = if is_publish { edge.rooms.tracer().begin(taken, parent) } else { Trace::default() };
    if trace.is_sampled() {
        parts.extensions.insert(trace.clone());
    }
    let is_command = !matches!(asked, Asked::Connect | Asked::SignIn);
    let admitted = if is_command { admit(&edge, &parts, taken) } else { Ok(()) };
    // A request with a body may be slow through its client's fault.
    let mut pending = Pending { edge: &edge, asked, since: parts.method.is_safe().then_some(taken) };
    let response = match admitted {
        Ok(()) => next.run(Request::from_parts(parts, body)).await,
        Err(error) => refused(&error),
    };
    pending.finish();
    match (response.extensions().get::<Error>(), response.status()) {
        (Some(error), status) => {
            edge.rooms.metrics().answered(asked, Some(error));
            // After a 421, the relaying node asks another owner.
            if status != StatusCode::MISDIRECTED_REQUEST {
                edge.rooms.metrics().failures.note(asked, error, taken.elapsed());
            }
        }
        (None, StatusCode::TEMPORARY_REDIRECT) => {
            edge.rooms.metrics().answered_as(asked, Outcome::Redirected);
            return response;
        }
        (None, status)
            if status.is_success() || status.is_informational() || status == StatusCode::NOT_MODIFIED =>
        {
            edge.rooms.metrics().answered(asked, None);
        }
        (None, _) => edge.rooms.metrics().answered_as(asked, Outcome::RefusedThere),
    }
    if is_publish {
        let served_by = response.extensions().get().copied().unwrap_or(ServedBy::Here);
        edge.rooms.metrics().publish_took(served_by, taken.elapsed());
        served_by.note_in(&trace);
        let code = response.extensions().get::<Error>().map(|error| error.code.name().to_owned());
        let status = response.status();
        // Otherwise anyone could fill the queue of traces, by sending `traceparent`.
        if ![StatusCode::UNAUTHORIZED, StatusCode::TOO_MANY_REQUESTS].contains(&status) {
            trace.finish(code.or_else(|| (!status.is_success()).then(|| status.as_str().to_owned())));
        }
    }
    response
}

/// Counts a request against the rates of its connection, unless another node relays it.
fn admit(edge: &Edge, parts: &request::Parts, now: Instant) -> Result<(), Error> {
    match parts.extensions.get::<Peer>() {
        Some(peer)
            if edge.rooms.limiter().limits_commands() && !Caller::of(&edge.rooms, parts).is_relay() =>
        {
            let admitted = edge.rooms.limiter().command(&peer.meter, 0, now).map_err(Error::from);
            admitted.inspect_err(|error| edge.rooms.customers().note_error(&peer.address.ip(), error))
        }
        _ => Ok(()),
    }
}

/// The query parameters that a path takes, besides those of every path.
fn parameters(method: &Method, path: &str) -> &'static [&'static str] {
    let method = if *method == Method::HEAD { &Method::GET } else { method };
    if let Some((_, form)) = Form::find(method, path) {
        return form.parameters;
    }
    match (method, path) {
        (&Method::GET, "/v1/cluster") => &["node"],
        // `shards` is sent by other nodes.
        (&Method::GET, ROOMS) => {
            &["prefix", "after", "limit", "page", "granted", "consumer", "last", "partial", "shards"]
        }
        (&Method::POST, SEARCH | UNREAD) => &["shards"],
        (&Method::GET, ROOM) => &["life", "replica", "node"],
        (&Method::GET, ROWS) => &["table", "after", "limit", "life"],
        (&Method::GET, DELETIONS) => &["retain_ms", "retain_messages", "retain_bytes", "life"],
        (&Method::GET, PROOFS) => &["from", "limit", "size", "life"],
        (&Method::GET, CONSISTENCY) => &["from", "to", "life"],
        (_, EVENTS) => &["from", "last", "life", "consumer", "ticket"],
        (&Method::POST, CONNECTION) => &["poll"],
        (_, SEND) => &["seq"],
        (_, POLL) => &["after", "wait_ms"],
        (_, CENTRIFUGE_SOCKET) => &["format", "cf_protocol", "cf_protocol_version", "cf_ws_frame_ping_pong"],
        (_, EXPORT | UPLOADS | UPLOADS_SLASH | UPLOAD) => &["life"],
        (_, FILE) => &["life", "ticket", "download"],
        (_, IMPORT) => &["replace", "append", "grants"],
        (_, SESSIONS) => &["id", "timeout_ms"],
        (&Method::POST, SESSION) => &["id", "timeout_ms", "else"],
        (_, SESSION) => &["id", "timeout_ms"],
        (_, ROOM | CURSOR | CHECKPOINT | NOTIFICATIONS) => &["life"],
        _ => &[],
    }
}

fn asked(method: &Method, path: &str) -> Option<Asked> {
    if let Some((kind, _)) = Form::find(method, path) {
        return Some(Asked::Command(kind));
    }
    let command = match (method, path) {
        (&Method::GET, ROOM | ROWS | DELETIONS | EXPORT | CHECKPOINT | CONSISTENCY)
        | (&Method::PATCH, ROOM)
        | (&Method::POST, IMPORT | TICKETS) => {
            return Some(Asked::Room);
        }
        (&Method::GET, CURSOR) => return Some(Asked::Cursor),
        (_, UPLOADS | UPLOADS_SLASH | UPLOAD) => return Some(Asked::Upload),
        (_, FILE) => return Some(Asked::Download),
        (&Method::GET, SOCKET | ROOM_SOCKET | EVENTS) | (&Method::POST, CONNECTION) => {
            return Some(Asked::Connect);
        }
        (&Method::POST, _) if path.starts_with("/v1/sign-in/") => return Some(Asked::SignIn),
        (&Method::GET, ROOMS) => CommandKind::Rooms,
        (&Method::POST, SEARCH) => CommandKind::Search,
        (&Method::POST, UNREAD | NOTIFICATIONS) => CommandKind::Unread,
        (&Method::GET, PROOFS | USER) => CommandKind::History,
        (&Method::PUT | &Method::DELETE, BLOCK) => CommandKind::Publish,
        (&Method::POST, DIRECT) => CommandKind::Create,
        (&Method::DELETE, MEMBERSHIP) => CommandKind::Revoke,
        (&Method::POST, SESSIONS | SESSION) => CommandKind::Publish,
        (&Method::DELETE, SESSION) => CommandKind::Delete,
        _ => return None,
    };
    Some(Asked::Command(command))
}

/// How long a browser remembers what it may send.
const PREFLIGHT_AGE: Duration = Duration::from_secs(600);

/// Lets pages that may use the node read its answers, errors and redirects.
fn cors(edge: Arc<Edge>) -> CorsLayer {
    let allow = move |origin: &http::HeaderValue, parts: &request::Parts| {
        edge.origins.read().allow(origin.as_bytes(), &parts.headers)
    };
    let ours = [USER_HEADER, TRACEPARENT_HEADER, CONNECTION_HEADER, events::LAST_EVENT_ID]
        .into_iter()
        .chain(files::REQUEST_HEADERS)
        .map(HeaderName::from_static);
    CorsLayer::new()
        .allow_origin(AllowOrigin::predicate(allow))
        .allow_methods([Method::GET, Method::HEAD, Method::POST, Method::PUT, Method::PATCH, Method::DELETE])
        .allow_headers(
            [AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE].into_iter().chain(ours).collect::<Vec<_>>(),
        )
        .expose_headers([LOCATION, RETRY_AFTER, WWW_AUTHENTICATE])
        .allow_private_network(true)
        .max_age(PREFLIGHT_AGE)
}

/// Refuses web pages that may not use the node, clients on other machines if there are no tokens, and unknown query
/// parameters.
async fn check_client(State(edge): State<Arc<Edge>>, request: Request, next: Next) -> Response {
    let headers = request.headers();
    let own = [edge.rooms.host().identity().client_url.as_str()];
    let near = if edge.rooms.access().is_token_needed() { Ok(()) } else { check_near(headers, &own) };
    let path = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let known = parameters(request.method(), path);
    let allowed = near.and_then(|()| edge.origins.read().check(headers));
    match allowed.and_then(|()| check_parameters(request.uri(), &[known, OF_CLIENTS])) {
        Ok(()) => {
            find_key(edge.rooms.access(), headers).await;
            next.run(request).await
        }
        Err(error) => refused(&error),
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn tokens_in_headers_are_not_shown_by_debug() {
        let mut headers = HeaderMap::new();
        headers.insert(AUTHORIZATION, HeaderValue::from_static("Bearer canary"));
        headers.append(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static("roomkeeper.v1.json"));
        headers.append(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static("roomkeeper.token.canary"));
        hide_tokens(&mut headers);
        assert!(!format!("{headers:?}").contains("canary"));
    }
}

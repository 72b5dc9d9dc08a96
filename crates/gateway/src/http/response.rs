//! HTTP responses: JSON bodies, and errors with the status of their code.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, LOCATION, RETRY_AFTER, UPGRADE, WWW_AUTHENTICATE};
use http::{HeaderValue, StatusCode, Uri};
use roomkeeper_host::{Host, Route, Tenure, errors};
use roomkeeper_limits::Charge;
use roomkeeper_protocol::{Error, ErrorCode, OwnerHint, encode_error_json, encode_redirect_json};
use roomkeeper_relay::{
    APP_FAILED, CAUSE_HEADER, Failure, Misdirected, OwnerElsewhere, ResponseBody, socket_url,
};
use roomkeeper_types::RefusalCause;
use serde::Serialize;

use super::redirect::location;

/// `Retry-After` of `503` and `429`, in seconds.
const RETRY_AFTER_SECONDS: &str = "1";

/// The answer to a request that is refused, or served by another node.
#[derive(Debug)]
pub(crate) struct Rejection(pub(crate) Response);

impl From<Error> for Rejection {
    fn from(error: Error) -> Self {
        Self(refused(&error))
    }
}

impl From<Response> for Rejection {
    fn from(response: Response) -> Self {
        Self(response)
    }
}

impl IntoResponse for Rejection {
    fn into_response(self) -> Response {
        self.0
    }
}

/// The response to a failed command. A node that relays the request also learns whether an app failed.
pub(crate) fn failed(failure: &Failure, is_relayed: bool) -> Response {
    let mut response = refused(&failure.error);
    if let Some(cause) = failure.cause.filter(|_| is_relayed) {
        let cause = if cause == RefusalCause::AppFailed { APP_FAILED } else { "refused" };
        response.headers_mut().insert(CAUSE_HEADER, HeaderValue::from_static(cause));
    }
    response
}

/// Another node's response, for the client.
pub(crate) fn passed_on(response: Response<ResponseBody>) -> Response {
    let (head, body) = response.into_parts();
    let mut passed = Response::new(Body::new(body));
    *passed.status_mut() = head.status;
    for name in [CONTENT_LENGTH, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE] {
        passed.headers_mut().extend(head.headers.get(&name).map(|value| (name, value.clone())));
    }
    passed
}

/// An error with the status of its code.
pub(crate) fn refused(error: &Error) -> Response {
    let status = StatusCode::from_u16(error.code.http_status());
    error_with(status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR), error)
}

/// An error with another status. It is also an extension of the response, for the metrics.
pub(crate) fn error_with(status: StatusCode, error: &Error) -> Response {
    let mut response = json_bytes(status, encode_error_json(error));
    response.extensions_mut().insert(error.clone());
    let said = match (status, error.retry_after_ms) {
        (StatusCode::TOO_MANY_REQUESTS, Some(ms)) => {
            Some((RETRY_AFTER, HeaderValue::from(ms.div_ceil(1_000).max(1))))
        }
        (StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS, _) => {
            Some((RETRY_AFTER, HeaderValue::from_static(RETRY_AFTER_SECONDS)))
        }
        (StatusCode::UNAUTHORIZED, _) => Some((WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))),
        _ => None,
    };
    if let Some((name, value)) = said {
        response.headers_mut().insert(name, value);
    }
    response
}

/// Plain text.
pub(crate) fn text(body: String) -> Response {
    let mut response = Response::new(Body::from(body));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}

/// Any value as JSON that may be long. Its client is charged for it until it is written.
pub(crate) fn long_json(charge: Charge, value: &impl Serialize) -> Response {
    match serde_json::to_vec(value) {
        Ok(body) => json_bytes(StatusCode::OK, charge.hold(body.into())),
        Err(error) => unwritable(&error),
    }
}

/// Any value as JSON.
pub(crate) fn json(status: StatusCode, value: &impl Serialize) -> Response {
    match serde_json::to_vec(value) {
        Ok(body) => json_bytes(status, body.into()),
        Err(error) => unwritable(&error),
    }
}

fn unwritable(error: &serde_json::Error) -> Response {
    tracing::error!(%error, "an answer cannot be written as json");
    refused(&Error::new(ErrorCode::Internal, "the server could not write its answer"))
}

/// Encoded JSON.
pub(crate) fn json_bytes(status: StatusCode, body: Bytes) -> Response {
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

/// `307` to the room's owner.
pub(crate) fn redirect(hint: &OwnerHint, uri: &Uri, hops: u32, socket: bool) -> Response {
    let base = hint.url.as_deref().unwrap_or_default();
    let target = if socket { location(&socket_url(base), uri, hops) } else { location(base, uri, hops) };
    let mut response = json_bytes(StatusCode::TEMPORARY_REDIRECT, encode_redirect_json(hint));
    match HeaderValue::from_str(&target) {
        Ok(target) => {
            response.headers_mut().insert(LOCATION, target);
            response
        }
        Err(error) => {
            tracing::error!(%error, "the owner's client url is no header value");
            refused(&Error::new(ErrorCode::Internal, "the owner's address is unusable"))
        }
    }
}

/// `421`: the request was relayed to this node, which does not own the room.
pub(crate) fn misdirected(host: &dyn Host, route: &Route) -> Response {
    let (node, url) = match route {
        Route::Elsewhere(owner) => (Some(owner.node), Some(owner.url.clone())),
        Route::Owned(_) | Route::Electing(_) => (None, None),
    };
    let Tenure { shard, epoch } = route.tenure();
    let owner = OwnerElsewhere { shard: Some(shard), node, url, epoch };
    let misdirected = Misdirected { error: errors::not_owner(host.identity().node), owner };
    let mut response = json(StatusCode::MISDIRECTED_REQUEST, &misdirected);
    response.extensions_mut().insert(misdirected.error);
    response
}

/// `426`: a request to a socket's address that is not a WebSocket handshake.
pub(crate) fn upgrade_required() -> Response {
    let error = Error::bad_request("this address takes WebSocket handshakes of version 13 only");
    let mut response = error_with(StatusCode::UPGRADE_REQUIRED, &error);
    response.headers_mut().insert(UPGRADE, HeaderValue::from_static("websocket"));
    response
}

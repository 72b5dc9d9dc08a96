//! Files over plain HTTP. Every node serves these paths itself, because browsers and tus clients lose credentials on a redirect.
//!
//! - `tus`: uploads.
//! - `download`, `range`, `content`: downloads, the part that a request wants, and how a browser may treat it.

mod content;
pub(crate) mod download;
mod range;
pub(crate) mod tus;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{MatchedPath, Request, State};
use axum::middleware::Next;
use axum::response::Response;
use futures::stream;
use http::header::ACCESS_CONTROL_EXPOSE_HEADERS;
use http::{HeaderName, HeaderValue, Method, StatusCode, request};
use roomkeeper_auth::Behalf;
use roomkeeper_owner::CallError;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_types::FileId;

use crate::edge::Edge;
use crate::http::credentials::{self, Caller};
use crate::http::request::{RoomRequest, body, param};
use crate::http::response::{Rejection, misdirected};

pub(crate) const UPLOADS: &str = "/v1/rooms/{room}/uploads";
/// The examples of tus clients end their endpoints with a slash.
pub(crate) const UPLOADS_SLASH: &str = "/v1/rooms/{room}/uploads/";
pub(crate) const UPLOAD: &str = "/v1/rooms/{room}/uploads/{id}";
pub(crate) const FILE: &str = "/v1/rooms/{room}/files/{id}";

/// The headers that web pages may send for files.
pub(crate) const REQUEST_HEADERS: [&str; 10] = [
    tus::RESUMABLE,
    tus::LENGTH,
    tus::OFFSET,
    tus::METADATA,
    tus::METHOD_OVERRIDE,
    // An option of tus-js-client.
    "x-request-id",
    "range",
    "if-range",
    "if-match",
    "if-none-match",
];

/// Adds the headers that every response of these paths has. It must be outside the layer for CORS, which answers each `OPTIONS`.
pub(crate) async fn add_headers(State(edge): State<Arc<Edge>>, request: Request, next: Next) -> Response {
    let is_upload = match request.extensions().get::<MatchedPath>().map(MatchedPath::as_str) {
        Some(UPLOADS | UPLOADS_SLASH | UPLOAD) => Some(true),
        Some(FILE) => Some(false),
        Some(_) | None => None,
    };
    let is_options = request.method() == Method::OPTIONS;
    let mut response = next.run(request).await;
    let Some(is_upload) = is_upload else { return response };
    let tells_abilities = is_upload && (is_options || response.status() == StatusCode::PRECONDITION_FAILED);
    let headers = response.headers_mut();
    let (constant, exposed) =
        if is_upload { (tus::ALWAYS, tus::EXPOSED) } else { (content::ALWAYS, download::EXPOSED) };
    for &(name, value) in constant.iter().chain(if tells_abilities { tus::ABILITIES } else { &[] }) {
        headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    if tells_abilities {
        headers.insert(HeaderName::from_static(tus::MAX_SIZE), edge.rooms.max_file_bytes().into());
    }
    headers.append(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(exposed));
    response
}

/// `POST /v1/files/{room}` on a link: one step of a transfer at another node.
pub(crate) async fn relayed_step(
    State(edge): State<Arc<Edge>>,
    request: RoomRequest,
) -> Result<Response, Rejection> {
    let RoomRequest { room, caller, parts, body: unread, .. } = request;
    let identity = credentials::of_request(edge.rooms.access(), &parts, &caller)?;
    // The answer may have a file's key, so it must not be passed on to a client.
    if !matches!(caller, Caller::Relay(Behalf::Of(_))) {
        return Err(
            Error::new(ErrorCode::Forbidden, "only the nodes of this cluster may use this path").into()
        );
    }
    let step = body(&edge, edge.rooms.limits(true).max_frame, unread).await?;
    match edge.rooms.serve_file_step(&room, &identity, &step).await {
        Ok(parts) => Ok(Response::new(Body::from_stream(stream::iter(parts.map(Ok::<_, !>))))),
        Err(CallError::Failed(failure)) => Err(failure.error.into()),
        Err(CallError::Misdirected(route)) => Err(misdirected(edge.rooms.host().as_ref(), &route).into()),
    }
}

/// The path's `{id}`.
async fn file_id(parts: &mut request::Parts, edge: &Arc<Edge>) -> Result<FileId, Error> {
    param(parts, edge, "id").await?.parse().map_err(|error| Error::bad_request(format!("id: {error}")))
}

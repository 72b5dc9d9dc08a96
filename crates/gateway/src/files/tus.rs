//! Uploads by tus 1.0, with its extensions creation, creation-with-upload, expiration and termination.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use axum::body::{BodyDataStream, HttpBody};
use axum::extract::State;
use axum::response::{AppendHeaders, IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::StreamExt;
use http::header::{CONTENT_TYPE, LOCATION, USER_AGENT};
use http::{HeaderMap, HeaderName, Method, StatusCode, request};
use roomkeeper_auth::{Action, Identity};
use roomkeeper_client_node::Upload;
use roomkeeper_host::file_wire::UploadState;
use roomkeeper_limits::Peer;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_types::{FileId, MessageId, RoomName};
use tokio::time::timeout;

use super::file_id;
use crate::edge::Edge;
use crate::http::credentials::tokens;
use crate::http::redirect::relay_path;
use crate::http::request::{RoomRequest, life};
use crate::http::response::{error_with, refused};

pub(super) const RESUMABLE: &str = "tus-resumable";
pub(super) const MAX_SIZE: &str = "tus-max-size";
pub(super) const LENGTH: &str = "upload-length";
pub(super) const OFFSET: &str = "upload-offset";
pub(super) const METADATA: &str = "upload-metadata";
pub(super) const METHOD_OVERRIDE: &str = "x-http-method-override";
const EXPIRES: &str = "upload-expires";

const VERSION: &str = "1.0.0";
const MEDIA_TYPE: &str = "application/offset+octet-stream";

/// The headers of every response.
pub(super) const ALWAYS: &[(&str, &str)] = &[(RESUMABLE, VERSION), ("cache-control", "no-store")];
/// The headers of the response to `OPTIONS`, besides [`MAX_SIZE`].
pub(super) const ABILITIES: &[(&str, &str)] =
    &[("tus-version", VERSION), ("tus-extension", "creation,creation-with-upload,expiration,termination")];
/// The headers that web pages may read.
pub(super) const EXPOSED: &str =
    "tus-resumable,tus-version,tus-extension,tus-max-size,upload-length,upload-offset,upload-expires";

/// How long the rest of a refused body is read. A connection that is closed while the client sends loses the response.
const LINGER: Duration = Duration::from_secs(30);
/// When to try again after a limit that does not know when it ends.
const RETRY_AFTER_MS: u32 = 5_000;

/// Which path a request has.
#[derive(Clone, Copy)]
enum Resource {
    Uploads,
    Upload,
}

/// `POST /v1/rooms/{room}/uploads`.
pub(crate) async fn create(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Response {
    serve(edge, request, Resource::Uploads).await
}

/// `HEAD`, `PATCH` and `DELETE /v1/rooms/{room}/uploads/{id}`, or a `POST` that stands for one of them.
pub(crate) async fn resume(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Response {
    serve(edge, request, Resource::Upload).await
}

async fn serve(edge: Arc<Edge>, request: RoomRequest, resource: Resource) -> Response {
    let allowed = request.allow_any(&edge, &[Action::Publish]);
    let RoomRequest { room, parts, body, .. } = request;
    let rooms = edge.rooms.clone();
    let length = body.size_hint().exact();
    let mut exchange = Exchange { edge, room, parts, body: body.into_data_stream(), length };
    // In a task, so that the last bytes of a client that disconnects are stored too.
    let serving = rooms.spawn_for_client(async move {
        let answered = match allowed {
            Ok(identity) => exchange.answer(identity, resource).await,
            Err(error) => Err(error),
        };
        let Exchange { edge, mut body, .. } = exchange;
        let linger = timeout(LINGER, async move { while let Some(Ok(_)) = body.next().await {} });
        edge.rooms.spawn_for_client(edge.rooms.stop().clone().run_until_cancelled_owned(linger));
        answered
    });
    match serving.await.unwrap_or_else(|_| Err(Error::new(ErrorCode::Internal, "the upload's task failed"))) {
        Ok(response) => response,
        Err(mut error) => {
            if error.code == ErrorCode::RateLimited {
                error.retry_after_ms = error.retry_after_ms.or(Some(RETRY_AFTER_MS));
            }
            refused(&error)
        }
    }
}

/// One request.
struct Exchange {
    edge: Arc<Edge>,
    room: RoomName,
    parts: request::Parts,
    body: BodyDataStream,
    /// The body's, unless it is chunked.
    length: Option<u64>,
}

impl Exchange {
    async fn answer(&mut self, identity: Identity, resource: Resource) -> Result<Response, Error> {
        if text(&self.parts.headers, RESUMABLE) != Some(VERSION) {
            let error = Error::bad_request(format!("Tus-Resumable: expected {VERSION}"));
            return Ok(error_with(StatusCode::PRECONDITION_FAILED, &error));
        }
        let id = match resource {
            Resource::Uploads => chosen_id(&self.parts.headers)?,
            Resource::Upload => file_id(&mut self.parts, &self.edge).await?,
        };
        let upload = Upload {
            rooms: self.edge.rooms.clone(),
            identity,
            room: self.room.clone(),
            life: life(&self.parts.uri)?,
            id,
            meter: self.parts.extensions.get::<Peer>().map(|peer| peer.meter.clone()),
        };
        let method = method_of(&self.parts);
        match (resource, method) {
            (Resource::Uploads, _) => self.create(&upload).await,
            (Resource::Upload, Some(Method::HEAD)) => {
                Ok(resumable(&upload.status().await?, &self.parts.headers))
            }
            (Resource::Upload, Some(Method::PATCH)) => self.append(&upload).await,
            (Resource::Upload, Some(Method::DELETE)) => {
                upload.remove().await.map(|()| StatusCode::NO_CONTENT.into_response())
            }
            (Resource::Upload, _) => {
                Err(Error::bad_request("X-HTTP-Method-Override: expected HEAD, PATCH or DELETE"))
            }
        }
    }

    async fn create(&mut self, upload: &Upload) -> Result<Response, Error> {
        let size = number(&self.parts.headers, LENGTH)?;
        let has_bytes = has_media_type(&self.parts.headers);
        if !has_bytes && self.length.is_some_and(|length| length > 0) {
            return Ok(wrong_media_type());
        }
        let mut state = upload.begin(size).await?;
        // The body of a repeated creation begins too early. The offset tells the client where to go on.
        if has_bytes && state.received == 0 {
            state = upload.append(state, &mut self.body, self.length).await?;
        }
        let path = relay_path(&self.parts.uri);
        let query = path.find('?').map_or("", |start| &path[start..]);
        let folder = if self.parts.uri.path().ends_with('/') { "" } else { "uploads/" };
        let location = [(LOCATION, format!("{folder}{}{query}", upload.id))];
        Ok((location, progress(StatusCode::CREATED, &state)).into_response())
    }

    async fn append(&mut self, upload: &Upload) -> Result<Response, Error> {
        if !has_media_type(&self.parts.headers) {
            return Ok(wrong_media_type());
        }
        let offset = number(&self.parts.headers, OFFSET)?;
        let state = upload.status_at(offset).await?;
        let state = upload.append(state, &mut self.body, self.length).await?;
        Ok(progress(StatusCode::NO_CONTENT, &state))
    }
}

/// `None`: the override names no method.
fn method_of(parts: &request::Parts) -> Option<Method> {
    match parts.headers.get(METHOD_OVERRIDE).filter(|_| parts.method == Method::POST) {
        Some(name) => Method::from_bytes(name.as_bytes()).ok(),
        None => Some(parts.method.clone()),
    }
}

fn text<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    headers.get(name)?.to_str().ok()
}

fn number(headers: &HeaderMap, name: &str) -> Result<u64, Error> {
    let digits = text(headers, name).filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
    let number: Option<u64> = digits.and_then(|digits| digits.parse().ok());
    number.ok_or_else(|| Error::bad_request(format!("header {name}: expected a number of bytes")))
}

fn has_media_type(headers: &HeaderMap) -> bool {
    text(headers, CONTENT_TYPE.as_str()).is_some_and(|kind| kind.eq_ignore_ascii_case(MEDIA_TYPE))
}

fn wrong_media_type() -> Response {
    let error = Error::bad_request(format!("Content-Type: expected {MEDIA_TYPE}"));
    error_with(StatusCode::UNSUPPORTED_MEDIA_TYPE, &error)
}

/// The `id` of the metadata, or a new one. Other keys are ignored, because only a message may store a file's name.
fn chosen_id(headers: &HeaderMap) -> Result<FileId, Error> {
    let name = HeaderName::from_static(METADATA);
    let mut pairs = tokens(headers, &name).map(|pair| pair.split_once(' ').unwrap_or((pair, "")));
    let Some((_, encoded)) = pairs.find(|(key, _)| *key == "id") else {
        return Ok(FileId(MessageId::from_random(rand::random()).0));
    };
    let decoded = STANDARD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    let id: Option<FileId> = decoded.and_then(|text| text.parse().ok());
    id.ok_or_else(|| Error::bad_request("Upload-Metadata: expected as id the text of a UUID, in base64"))
}

/// The response to `HEAD`. Clients remember finished uploads, and would take an attached one for a new upload of the same file.
fn resumable(state: &UploadState, headers: &HeaderMap) -> Response {
    // The Python SDK remembers none, and needs the offset when another attempt of its publish has attached the upload.
    let is_python_sdk = text(headers, USER_AGENT.as_str()) == Some("roomkeeper-python");
    if state.expires.is_some() || is_python_sdk {
        return progress(StatusCode::OK, state);
    }
    let error = Error::new(ErrorCode::Conflict, "the upload is attached to a message: create a new one");
    (progress_headers(state), error_with(StatusCode::GONE, &error)).into_response()
}

/// A response that tells how far an upload has come.
fn progress(status: StatusCode, state: &UploadState) -> Response {
    (status, progress_headers(state)).into_response()
}

fn progress_headers(state: &UploadState) -> AppendHeaders<Vec<(&'static str, String)>> {
    let expires =
        state.expires.map(|time| httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(time.millis())));
    let mut headers = vec![(OFFSET, state.received.to_string()), (LENGTH, state.size.to_string())];
    headers.extend(expires.map(|date| (EXPIRES, date)));
    AppendHeaders(headers)
}

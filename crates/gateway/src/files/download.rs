//! Downloads, with credentials or by a link.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::response::{AppendHeaders, IntoResponse, Response};
use bytes::Bytes;
use futures::TryStreamExt;
use http::header::{
    ACCEPT_RANGES, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG, IF_MATCH,
    IF_NONE_MATCH, IF_RANGE, RANGE,
};
use http::{HeaderMap, Method, StatusCode, request};
use roomkeeper_client_node::{Credential, Download};
use roomkeeper_host::metrics::Asked;
use roomkeeper_identity::required_actions;
use roomkeeper_protocol::{CommandKind, Error, ErrorCode};
use serde::Deserialize;
use tokio::time::Instant;

use super::content::Content;
use super::file_id;
use super::range::Part;
use crate::edge::Edge;
use crate::http::credentials::{self, tokens};
use crate::http::request::{RoomRequest, life, query};
use crate::http::response::{Rejection, error_with};

/// The headers that web pages may read.
pub(super) const EXPOSED: &str = "accept-ranges,content-disposition,content-range,etag";

#[derive(Deserialize)]
struct Query {
    ticket: Option<String>,
    download: Option<String>,
}

/// `GET` and `HEAD /v1/rooms/{room}/files/{id}`.
pub(crate) async fn serve(
    State(edge): State<Arc<Edge>>,
    request: RoomRequest,
) -> Result<Response, Rejection> {
    let Query { ticket, download } = query(&request.parts.uri)?;
    let is_to_save = match download.as_deref() {
        None | Some("0" | "false") => false,
        Some("1" | "true") => true,
        Some(_) => return Err(Error::bad_request("download: expected 1 or 0").into()),
    };
    let credential = match ticket {
        Some(ticket) => Credential::Ticket(ticket),
        None => Credential::Client {
            identity: request.allow_any(&edge, required_actions(CommandKind::Links))?,
            life: life(&request.parts.uri)?,
        },
    };
    let RoomRequest { room, caller, mut parts, .. } = request;
    let id = file_id(&mut parts, &edge).await?;
    let file = Download::open(edge.rooms.clone(), room, id, credential).await?;
    // The holder of a ticket is known only now.
    credentials::authenticated(&parts, &caller, &file.info().reader)?;
    Ok(respond(edge, file, &parts, is_to_save).await?)
}

async fn respond(
    edge: Arc<Edge>,
    file: Download,
    parts: &request::Parts,
    is_to_save: bool,
) -> Result<Response, Error> {
    let info = file.info().clone();
    let size = info.size;
    let etag = format!("\"{}-{}\"", info.life, info.offset.get());
    if expects_other(&parts.headers, &etag) {
        let error = Error::new(ErrorCode::Conflict, "If-Match: the file has another ETag");
        return Ok(error_with(StatusCode::PRECONDITION_FAILED, &error));
    }
    if is_cached(&parts.headers, &etag) {
        return Ok((StatusCode::NOT_MODIFIED, [(ETAG, etag)]).into_response());
    }
    let is_head = parts.method == Method::HEAD;
    let part = if is_head { Part::Whole } else { wanted_part(&parts.headers, &etag, size) };
    let mut headers = vec![(ETAG, etag), (ACCEPT_RANGES, "bytes".to_owned())];
    let (status, range) = match part {
        Part::Whole => (StatusCode::OK, 0..size),
        Part::Range(range) => {
            headers.push((CONTENT_RANGE, format!("bytes {}-{}/{size}", range.start, range.end - 1)));
            (StatusCode::PARTIAL_CONTENT, range)
        }
        Part::Outside => {
            let error = Error::bad_request(format!("Range: the file has only {size} bytes"));
            let refusal = error_with(StatusCode::RANGE_NOT_SATISFIABLE, &error);
            return Ok(([(CONTENT_RANGE, format!("bytes */{size}"))], refusal).into_response());
        }
    };
    headers.push((CONTENT_LENGTH, (range.end - range.start).to_string()));
    let (content, body) = if info.is_thumbnail {
        let pieces: Vec<Bytes> = file.read(0..size).await?.try_collect().await?;
        let bytes = Bytes::from(pieces.concat());
        (Content::of_thumbnail(&bytes), Body::from(bytes.slice(range.start as usize..range.end as usize)))
    } else if is_head {
        (Content::of_file(&info.name, &info.media_type), Body::empty())
    } else {
        let begun = Instant::now();
        // An error closes the connection before the announced length, so no client takes a part for the whole.
        let pieces = file.read(range).await?.inspect_err(move |error| {
            tracing::debug!(%error, "a download is cut short");
            edge.rooms.metrics().failures.note(Asked::Download, error, begun.elapsed());
        });
        (Content::of_file(&info.name, &info.media_type), Body::from_stream(pieces))
    };
    headers.push((CONTENT_TYPE, content.media_type().to_owned()));
    headers.push((CONTENT_DISPOSITION, content.disposition(is_to_save)));
    Ok((status, AppendHeaders(headers), body).into_response())
}

fn expects_other(headers: &HeaderMap, etag: &str) -> bool {
    headers.contains_key(IF_MATCH) && !tokens(headers, &IF_MATCH).any(|known| known == "*" || known == etag)
}

fn is_cached(headers: &HeaderMap, etag: &str) -> bool {
    tokens(headers, &IF_NONE_MATCH)
        .any(|known| known == "*" || known.strip_prefix("W/").unwrap_or(known) == etag)
}

fn wanted_part(headers: &HeaderMap, etag: &str, size: u64) -> Part {
    let is_same_file = headers.get(IF_RANGE).is_none_or(|known| known == etag);
    match headers.get(RANGE).and_then(|range| range.to_str().ok()) {
        Some(range) if is_same_file => Part::parse(range, size),
        Some(_) | None => Part::Whole,
    }
}

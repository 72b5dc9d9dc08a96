//! Exporting and importing a room over plain HTTP. Both stream their bodies.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, BodyDataStream};
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use futures::{StreamExt, TryStreamExt, stream};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use roomkeeper_auth::{Action, Behalf, Identity};
use roomkeeper_export::removals::Query;
use roomkeeper_export::{MEDIA_TYPE, error_line};
use roomkeeper_owner::LocalRoom;
use roomkeeper_owner::audit::AccessKind;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_transfer::{GrantSource, Import, answer_import, import_step};
use serde::Deserialize;
use tokio::time::{sleep, timeout};

use super::credentials::{self, Caller};
use super::forward::HttpCall;
use super::request::{RoomRequest, life, query};
use super::response::{Rejection, json};
use crate::edge::Edge;

/// Longest pause in the body of an import. Its sender may be reading a backup.
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// How long the rest of a refused import is read. A connection that is closed during an upload loses the response.
const LINGER: Duration = Duration::from_secs(30);
/// Lets the connection write the last line of a failed export, before the failure breaks it.
const ABORT_PAUSE: Duration = Duration::from_millis(250);

/// `GET /v1/rooms/{room}/export`.
pub(crate) async fn export(
    State(edge): State<Arc<Edge>>,
    request: RoomRequest,
) -> Result<Response, Rejection> {
    // An export has all users' cursors, and what the room's app hides from its readers.
    let identity = request.allow_admin(&edge, Action::History, "exporting a room")?;
    let life = life(&request.parts.uri)?;
    let charge = edge.rooms.limiter().reply(identity.user()).map_err(Error::from)?;
    let call = HttpCall::new(&edge, request).await?;
    let (room, pages) =
        call.run(true, |room, _| async move { roomkeeper_transfer::export(&room, life).await }).await?;
    room.record_access(AccessKind::Export, (&identity, call.address()));
    let pages = pages.flat_map(move |page| {
        // One page is in memory until the stream is dropped.
        let _charge = &charge;
        let reason = page.as_ref().err().map(|error| {
            tracing::warn!(%error, "an export is cut short");
            Ok::<_, Error>(error_line(&error.message))
        });
        stream::iter(reason).chain(stream::once(async move {
            if page.is_err() {
                sleep(ABORT_PAUSE).await;
            }
            page
        }))
    });
    Ok(([(CONTENT_TYPE, MEDIA_TYPE)], Body::from_stream(pages)).into_response())
}

#[derive(Deserialize)]
struct ImportQuery {
    #[serde(default)]
    replace: bool,
    #[serde(default)]
    append: bool,
    grants: Option<GrantSource>,
}

/// `POST /v1/rooms/{room}/import?replace=&append=&grants=`. From another node, the body is one step or one query of an import that it runs.
pub(crate) async fn import(
    State(edge): State<Arc<Edge>>,
    request: RoomRequest,
) -> Result<Response, Rejection> {
    if matches!(request.caller, Caller::Relay(Behalf::Of(_))) {
        let call = &HttpCall::new(&edge, request).await?;
        // No step is JSON.
        if let Ok(query) = &serde_json::from_slice::<Query>(&call.body) {
            let answer = |room: LocalRoom, _| async move { answer_import(&room, query.clone()).await };
            return Ok(json(StatusCode::OK, &call.run(true, answer).await?.1));
        }
        let step = |room: LocalRoom, _| async move { import_step(&room, call.body.clone()).await };
        return Ok(json(StatusCode::OK, &call.run(true, step).await?.1));
    }
    let allowed = allow_import(&edge, &request);
    let RoomRequest { room, parts, body, .. } = request;
    let (rooms, from, mut body) = (edge.rooms.clone(), credentials::address(&parts), body.into_data_stream());
    // In a task, so that a client cannot avoid the audit record by disconnecting.
    let importing = edge.rooms.spawn_for_client(async move {
        let imported = match allowed {
            Ok((identity, ImportQuery { replace, append, grants })) => {
                let import = Import {
                    rooms: rooms.clone(),
                    room,
                    replace,
                    append,
                    grants,
                    is_undelete: false,
                    identity,
                    from,
                };
                import.run(&mut stream::try_unfold(&mut body, next_chunk).boxed()).await
            }
            Err(error) => Err(error),
        };
        let linger = timeout(LINGER, async move { while let Some(Ok(_)) = body.next().await {} });
        rooms.spawn_for_client(rooms.stop().clone().run_until_cancelled_owned(linger));
        imported
    });
    let imported =
        importing.await.map_err(|_| Error::new(ErrorCode::Internal, "the import's task failed"))?;
    Ok(json(StatusCode::OK, &imported?))
}

/// Who imports, and how.
fn allow_import(edge: &Edge, request: &RoomRequest) -> Result<(Identity, ImportQuery), Error> {
    // An import names any authors and times.
    let identity = request.allow_admin(edge, Action::Create, "importing a room")?;
    let options: ImportQuery = query(&request.parts.uri)?;
    if options.replace && options.append {
        return Err(Error::bad_request("replace and append: expected at most one of them"));
    }
    if options.append {
        request.allow_any(edge, &[Action::Manage])?;
    }
    if options.replace {
        request.allow_any(edge, &[Action::Delete])?;
    }
    Ok((identity, options))
}

async fn next_chunk(body: &mut BodyDataStream) -> Result<Option<(bytes::Bytes, &mut BodyDataStream)>, Error> {
    match timeout(PAUSE_MAX, body.try_next()).await {
        Ok(Ok(chunk)) => Ok(chunk.map(|chunk| (chunk, body))),
        Ok(Err(error)) => Err(Error::bad_request(format!("body: {error}"))),
        Err(_) => Err(Error::bad_request(format!("body: nothing arrived for {} s", PAUSE_MAX.as_secs()))),
    }
}

//! Managing a room over plain HTTP: changing its options, counting what that would delete, and reading its app's rows.

use std::num::NonZeroU64;
use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use http::StatusCode;
use roomkeeper_auth::{Action, Identity};
use roomkeeper_identity::forbidden;
use roomkeeper_owner::audit::AccessKind;
use roomkeeper_owner::{LocalRoom, RowsQuery};
use roomkeeper_protocol::{Error, decode_options_json};
use roomkeeper_types::OptionsChange;
use serde::{Deserialize, Serialize};

use super::forward::HttpCall;
use super::request::{RoomRequest, life, query};
use super::response::{Rejection, json, long_json};
use super::show::OptionsBody;
use crate::edge::Edge;

#[derive(Serialize)]
struct ChangedBody {
    options: OptionsBody,
}

#[derive(Deserialize)]
struct LimitsQuery {
    retain_ms: Option<NonZeroU64>,
    retain_messages: Option<NonZeroU64>,
    retain_bytes: Option<NonZeroU64>,
}

/// A lower retention deletes messages, so it needs both actions.
fn allow_limits(edge: &Edge, request: &RoomRequest) -> Result<Identity, Rejection> {
    let identity = request.allow_any(edge, &[Action::Manage])?;
    if identity.allows(Action::Delete, &request.room) {
        Ok(identity)
    } else {
        Err(forbidden(&request.room).into())
    }
}

/// `PATCH /v1/rooms/{room}`.
pub(crate) async fn set_options(
    State(edge): State<Arc<Edge>>,
    request: RoomRequest,
) -> Result<Response, Rejection> {
    let identity = allow_limits(&edge, &request)?;
    let life = life(&request.parts.uri)?;
    let call = HttpCall::new(&edge, request).await?;
    let (change, sender) = (decode_options_json(&call.body)?, (&identity, call.address()));
    let set = |room: LocalRoom, _| async move { room.set_options(sender, life, change).await };
    // Not repeatable: a repetition might undo a change that came in between.
    let (_, options) = call.run(false, set).await?;
    Ok(json(StatusCode::OK, &ChangedBody { options: options.into() }))
}

/// `GET /v1/rooms/{room}/deletions?retain_ms=&retain_messages=&retain_bytes=`. It is no flag of `PATCH`, which an older node would
/// ignore.
pub(crate) async fn deletions(
    State(edge): State<Arc<Edge>>,
    request: RoomRequest,
) -> Result<Response, Rejection> {
    let identity = &allow_limits(&edge, &request)?;
    let life = life(&request.parts.uri)?;
    let limits: LimitsQuery = query(&request.parts.uri)?;
    let mut change = OptionsChange::default();
    [change.retain_ms, change.retain_messages, change.retain_bytes] =
        [limits.retain_ms, limits.retain_messages, limits.retain_bytes]
            .map(|limit| limit.map(|it| Some(it.get())));
    let call = HttpCall::new(&edge, request).await?.for_user(identity.user());
    let count = |room: LocalRoom, _| async move { room.count_deletions(identity, life, change).await };
    let (_, deletions) = call.run(true, count).await?;
    Ok(json(StatusCode::OK, &deletions))
}

/// `GET /v1/rooms/{room}/rows?table=&after=&limit=`.
pub(crate) async fn rows(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Result<Response, Rejection> {
    // Rows may hold data that the app hides from the room's readers, even in their private rooms.
    let identity = request.allow_admin(&edge, Action::History, "reading an app's rows")?;
    let life = life(&request.parts.uri)?;
    let wanted: &RowsQuery = &query(&request.parts.uri)?;
    let charge = edge.rooms.limiter().reply(identity.user()).map_err(Error::from)?;
    let call = HttpCall::new(&edge, request).await?;
    let (room, page) = call.run(true, |room, _| async move { room.app_rows(life, wanted).await }).await?;
    room.record_access(AccessKind::Read, (&identity, call.address()));
    Ok(long_json(charge, &page))
}

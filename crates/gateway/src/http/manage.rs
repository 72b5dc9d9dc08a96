//! Managing a room over plain HTTP: changing its options, and reading its app's rows.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use http::StatusCode;
use roomkeeper_auth::Action;
use roomkeeper_identity::forbidden;
use roomkeeper_owner::{LocalRoom, RowsQuery};
use roomkeeper_protocol::{Error, decode_options_json};
use serde::Serialize;

use super::forward::HttpCall;
use super::request::{RoomRequest, life, query};
use super::response::{Rejection, json, long_json};
use super::show::OptionsBody;
use crate::edge::Edge;

#[derive(Serialize)]
struct ChangedBody {
    options: OptionsBody,
}

/// `PATCH /v1/rooms/{room}`.
pub(crate) async fn set_options(
    State(edge): State<Arc<Edge>>,
    request: RoomRequest,
) -> Result<Response, Rejection> {
    let identity = request.allow_any(&edge, &[Action::Manage])?;
    // A lower retention deletes messages.
    if !identity.allows(Action::Delete, &request.room) {
        return Err(forbidden(&request.room).into());
    }
    let life = life(&request.parts.uri)?;
    let call = HttpCall::new(&edge, request).await?;
    let (change, sender) = (decode_options_json(&call.body)?, (&identity, call.address()));
    let set = |room: LocalRoom, _| async move { room.set_options(sender, life, change).await };
    // Not repeatable: a repetition might undo a change that came in between.
    let (_, options) = call.run(false, set).await?;
    Ok(json(StatusCode::OK, &ChangedBody { options: options.into() }))
}

/// `GET /v1/rooms/{room}/rows?table=&after=&limit=`.
pub(crate) async fn rows(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Result<Response, Rejection> {
    // Rows may hold data that the app hides from the room's readers, even in their private rooms.
    let identity = request.allow_admin(&edge, Action::History, "reading an app's rows")?;
    let life = life(&request.parts.uri)?;
    let wanted: &RowsQuery = &query(&request.parts.uri)?;
    let charge = edge.rooms.limiter().reply(identity.user()).map_err(Error::from)?;
    let call = HttpCall::new(&edge, request).await?;
    let (_, page) = call.run(true, |room, _| async move { room.app_rows(life, wanted).await }).await?;
    Ok(long_json(charge, &page))
}

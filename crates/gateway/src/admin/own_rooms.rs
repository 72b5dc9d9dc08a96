//! Lets an admin trim or delete a user's own room, which no token's scope reaches. Nothing here reads a room.

use std::sync::Arc;

use axum::Json;
use axum::body::{Body, to_bytes};
use axum::extract::{Extension, Path, State};
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use roomkeeper_auth::{Behalf, Identity, Role};
use roomkeeper_host::Deadline;
use roomkeeper_owner::{Call, LocalRoom, Rooms};
use roomkeeper_protocol::{Error, decode_error_json, decode_options_json};
use roomkeeper_relay::{Failure, Forwarded, RelayError};
use roomkeeper_types::{OptionsChange, RoomName, UserId};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Method::{Delete, Put};
use super::{Note, Refused, Route, Routes};
use crate::http::show::OptionsBody;

/// Longest response of the room's owner.
const RESPONSE_BYTES: usize = 64 << 10;

const DELETE: Route = Route::new(
    Delete,
    "/v1/own-rooms/{room}",
    Role::Admin,
    "Deletes a user's own room, such as `~ann:notes`.",
);
const SET_OPTIONS: Route = Route::new(
    Put,
    "/v1/own-rooms/{room}/options",
    Role::Admin,
    "Changes the limits of a user's own room, as `PATCH /v1/rooms/{room}` does on the client port.",
);

pub(super) fn routes(rooms: Arc<Rooms>) -> Routes {
    Routes::default().route(DELETE, delete).route(SET_OPTIONS, set_options).with_state(rooms)
}

async fn delete(
    State(rooms): State<Arc<Rooms>>,
    Path(room): Path<String>,
    Extension(admin): Extension<UserId>,
) -> Result<StatusCode, Refused> {
    run(&rooms, &room, admin, None).await.map(|_| StatusCode::NO_CONTENT)
}

async fn set_options(
    State(rooms): State<Arc<Rooms>>,
    Path(room): Path<String>,
    Extension(admin): Extension<UserId>,
    body: Bytes,
) -> Result<(Extension<Note>, Json<Value>), Refused> {
    let change = decode_options_json(&body).map_err(|error| Refused::bad_request(error.message))?;
    let changed = run(&rooms, &room, admin, Some(change)).await?;
    Ok((Note::new(json!(change)), Json(changed)))
}

/// Has the room's owner change the options, or delete the room if there is no change. Returns the body of the response.
async fn run(
    rooms: &Arc<Rooms>,
    name: &str,
    admin: UserId,
    change: Option<OptionsChange>,
) -> Result<Value, Refused> {
    let name: RoomName = name.parse().map_err(|error| Refused::bad_request(format!("room: {error}")))?;
    if name.user().is_none() || name.is_audit() {
        return Err(Refused::bad_request("room: expected a user's own room, such as ~ann:notes"));
    }
    let identity = &Identity::of_node(admin).with_role(Some(Role::Admin));
    let deadline = Deadline::of_command(&rooms.config(), Instant::now());
    let local = |room: LocalRoom, _| async move {
        let body = match change {
            Some(change) => {
                let options = room.set_options((identity, None), None, change).await?;
                json!({ "options": OptionsBody::from(options) })
            }
            None => {
                room.delete_for(identity, None, None).await?;
                Value::Null
            }
        };
        Ok::<_, Failure>(Ok(body))
    };
    let request = &Forwarded {
        method: if change.is_some() { Method::PATCH } else { Method::DELETE },
        path: format!("/v1/rooms/{}", name.in_path()),
        headers: HeaderMap::new(),
        body: change.map(|change| json!({ "options": change }).to_string().into()).unwrap_or_default(),
        behalf: Behalf::Of(identity.clone()),
    };
    let remote = |owner, _| async move {
        let (head, body) = rooms.peers().send(&owner, request, deadline.reply).await?.into_parts();
        let body = to_bytes(Body::new(body), RESPONSE_BYTES).await.map_err(unanswered)?;
        if !head.status.is_success() {
            return decode_error_json(&body).map(Err).map_err(unanswered);
        }
        if change.is_none() {
            return Ok(Ok(Value::Null));
        }
        serde_json::from_slice(&body).map(Ok).map_err(unanswered)
    };
    let called = rooms.call(Call::new(&name, deadline), local, remote).await;
    let result: Result<Value, Error> = called.map_err(|error| Failure::from(error).error).flatten();
    result.map_err(|error| match error.code.is_unknown() {
        true => Refused::new(StatusCode::SERVICE_UNAVAILABLE, error.message),
        false => Refused::conflict(error.message),
    })
}

fn unanswered(error: impl ToString) -> RelayError {
    RelayError::Unanswered(error.to_string())
}

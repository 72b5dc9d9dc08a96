//! The deleted rooms that the cluster keeps. Paths name them by their lives, because one name may have several.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Extension, Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use roomkeeper_auth::Role;
use roomkeeper_cluster::Node;
use roomkeeper_owner::Rooms;
use roomkeeper_owner::audit::room_label;
use roomkeeper_transfer::trash::{DeletedRooms, Progress, Trash, TrashError};
use roomkeeper_types::{LifeId, RoomName, UserId};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::Method::{Delete, Get, Post, Put};
use super::{Continuation, Note, Refused, Route, Routes};

const LIMIT_DEFAULT: usize = 100;

/// It names private rooms, so viewers may not read it.
const LIST: Route = Route::new(
    Get,
    "/v1/deleted-rooms",
    Role::Operator,
    "The deleted `rooms` that can be brought back, by name; whether the cluster is `keeping` them; and `errors` for unreadable shards. Repeat it with `after` set to `next` until that is `null`.",
)
.with_query(&["prefix", "after", "limit"]);
const SET_KEEPING: Route = Route::new(
    Put,
    "/v1/deleted-rooms",
    Role::Admin,
    r#"Takes `{"keeping": true}` or `false`: whether rooms that are deleted from now on are kept for a day."#,
);
const UNDELETE: Route = Route::new(
    Post,
    "/v1/deleted-rooms/{life}/undelete",
    Role::Admin,
    "Brings the room back, under its name or the one in `as`, and returns its `room`, `life` and `messages`. Repeat it while it answers 202.",
)
.with_query(&["as"]);
const PURGE: Route =
    Route::new(Delete, "/v1/deleted-rooms/{life}", Role::Admin, "Removes the deleted room for good.");

/// Keeps this node's trash within its bounds until `stop`, and returns the routes for the admin port.
pub fn start(node: Node, rooms: Arc<Rooms>, stop: CancellationToken) -> Routes {
    let trash = Trash::start(node, rooms);
    let evicting = trash.clone();
    tokio::spawn(stop.run_until_cancelled_owned(async move { evicting.evict().await }));
    Routes::default()
        .route(LIST, list)
        .route(SET_KEEPING, set_keeping)
        .route(UNDELETE, undelete)
        .route(PURGE, purge)
        .with_state(trash)
}

#[derive(Deserialize)]
struct Page {
    #[serde(default)]
    prefix: String,
    after: Option<String>,
    limit: Option<usize>,
}

async fn list(
    State(trash): State<Arc<Trash>>,
    Query(Page { prefix, after, limit }): Query<Page>,
) -> Result<Json<DeletedRooms>, Refused> {
    let limit = limit.unwrap_or(LIMIT_DEFAULT);
    if !(1..=Trash::PAGE_MAX).contains(&limit) {
        return Err(Refused::bad_request(format!("limit: expected 1 to {}", Trash::PAGE_MAX)));
    }
    if prefix.len() > RoomName::MAX_LEN {
        return Err(Refused::bad_request(format!("prefix: expected at most {} bytes", RoomName::MAX_LEN)));
    }
    let invalid = || Refused::bad_request("after: expected the `next` of an earlier response");
    let after = after.map(|after| parse_after(&after).ok_or_else(invalid)).transpose()?;
    Ok(Json(trash.list(prefix, after, limit).await))
}

fn parse_after(text: &str) -> Option<(RoomName, LifeId)> {
    let (name, life) = text.rsplit_once('/')?;
    Some((RoomName::from_stored(name).ok()?, life.parse().ok()?))
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Setting {
    keeping: bool,
}

async fn set_keeping(
    State(trash): State<Arc<Trash>>,
    Json(setting): Json<Setting>,
) -> Result<(Extension<Note>, Json<Setting>), Refused> {
    trash.set_keeping(setting.keeping).await?;
    Ok((Note::new(json!(setting)), Json(setting)))
}

#[derive(Deserialize)]
struct NewName {
    #[serde(rename = "as")]
    name: Option<String>,
}

async fn undelete(
    State(trash): State<Arc<Trash>>,
    Extension(by): Extension<UserId>,
    Path(life): Path<String>,
    Query(NewName { name }): Query<NewName>,
) -> Result<Response, Refused> {
    let name = name.map(|name| name.parse::<RoomName>()).transpose();
    let name = name.map_err(|error| Refused::bad_request(format!("as: {error}")))?;
    Ok(match trash.undelete(parse_life(&life)?, name, by).await.map_err(refused)? {
        Progress::Done(room) => (Note::new(room_label(&room.room)), Json(room)).into_response(),
        Progress::Running { is_new: true } => (StatusCode::ACCEPTED, Json(json!({}))).into_response(),
        Progress::Running { is_new: false } => {
            (StatusCode::ACCEPTED, Extension(Continuation), Json(json!({}))).into_response()
        }
    })
}

async fn purge(
    State(trash): State<Arc<Trash>>,
    Path(life): Path<String>,
) -> Result<(StatusCode, Extension<Note>, ()), Refused> {
    let name = trash.purge(parse_life(&life)?).await.map_err(refused)?;
    Ok((StatusCode::NO_CONTENT, Note::new(room_label(&name)), ()))
}

fn parse_life(text: &str) -> Result<LifeId, Refused> {
    text.parse()
        .map_err(|_| Refused::bad_request("life: expected that of a deleted room, as the list shows it"))
}

fn refused(error: TrashError) -> Refused {
    match error {
        TrashError::Refused(reason) => Refused::conflict(reason),
        TrashError::Unavailable(reason) => Refused::new(StatusCode::SERVICE_UNAVAILABLE, reason),
    }
}

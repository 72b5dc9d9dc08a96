//! Where a room is. It reads nothing of the room, so it needs no action in the token.

use std::time::Duration;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use roomkeeper_auth::Role;
use roomkeeper_cluster::Node;
use roomkeeper_types::{RoomName, ShardId};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::Method::Get;
use super::{Refused, Route, Routes};

/// How long to wait for the shard that knows where the room is.
const TIMEOUT: Duration = Duration::from_secs(5);

const PLACE: Route = Route::new(
    Get,
    "/v1/cluster/place",
    Role::Viewer,
    "The `shard` that holds a room, or would hold it. `/v1/cluster` names its owner.",
)
.with_query(&["room"]);

pub(super) fn routes() -> Routes<Node> {
    Routes::default().route(PLACE, place)
}

#[derive(Deserialize)]
struct Asked {
    #[serde(default)]
    room: String,
}

#[derive(Serialize)]
struct Place {
    shard: ShardId,
}

async fn place(
    State(node): State<Node>,
    Query(Asked { room }): Query<Asked>,
) -> Result<Json<Place>, Refused> {
    let room: RoomName = room.parse().map_err(|error| Refused::bad_request(format!("room: {error}")))?;
    let found = node.locate(&room, Instant::now() + TIMEOUT).await;
    let shard = found.map_err(|error| Refused::new(StatusCode::SERVICE_UNAVAILABLE, error))?;
    Ok(Json(Place { shard }))
}

//! The largest rooms of the cluster.

use axum::Json;
use axum::extract::{Query, State};
use roomkeeper_auth::Role;
use roomkeeper_cluster::{LargestRooms, Node};
use roomkeeper_types::LifeId;
use serde::Deserialize;

use super::Method::Get;
use super::{Refused, Route, Routes};

const LIMIT_DEFAULT: u16 = 20;

/// It names private rooms, so viewers may not read it.
const LARGEST_ROOMS: Route = Route::new(Get, "/v1/cluster/largest-rooms", Role::Operator, "The largest `rooms` in a part of the cluster, and `errors` for unreadable shards. Repeat it with `from` set to `next` until that is `null`.").with_query(&["from", "limit"]);

pub(super) fn routes() -> Routes<Node> {
    Routes::default().route(LARGEST_ROOMS, largest_rooms)
}

#[derive(Deserialize)]
struct Part {
    from: Option<LifeId>,
    limit: Option<u16>,
}

async fn largest_rooms(
    State(node): State<Node>,
    Query(Part { from, limit }): Query<Part>,
) -> Result<Json<LargestRooms>, Refused> {
    let limit = limit.unwrap_or(LIMIT_DEFAULT);
    if !(1..=LargestRooms::LIMIT_MAX).contains(&limit) {
        let why = format!("limit: expected 1 to {}", LargestRooms::LIMIT_MAX);
        return Err(Refused::bad_request(why));
    }
    if from.is_some_and(|from| from.shard.0 >= node.shards().get()) {
        return Err(Refused::bad_request("from: expected the `next` of an earlier response"));
    }
    Ok(Json(node.largest_rooms(from, limit).await))
}

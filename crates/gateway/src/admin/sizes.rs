//! The largest rooms of the cluster.

use axum::Json;
use axum::extract::{Extension, Query, State};
use axum::http::StatusCode;
use roomkeeper_auth::Role;
use roomkeeper_cluster::{LargestRooms, Node};
use roomkeeper_types::LifeId;
use serde::Deserialize;

use super::{Refused, refused};

const LIMIT_DEFAULT: u16 = 20;

#[derive(Deserialize)]
pub(super) struct Part {
    from: Option<LifeId>,
    limit: Option<u16>,
}

/// `GET /v1/cluster/largest-rooms?limit=20&from=NEXT`. It names private rooms, so viewers may not read it.
pub(super) async fn largest_rooms(
    State(node): State<Node>,
    Extension(role): Extension<Role>,
    Query(Part { from, limit }): Query<Part>,
) -> Result<Json<LargestRooms>, Refused> {
    if role < Role::Operator {
        let why = format!("this takes the role {}, and you have {role}", Role::Operator);
        return Err(refused(StatusCode::FORBIDDEN, why));
    }
    let limit = limit.unwrap_or(LIMIT_DEFAULT);
    if !(1..=LargestRooms::LIMIT_MAX).contains(&limit) {
        let why = format!("limit: expected 1 to {}", LargestRooms::LIMIT_MAX);
        return Err(refused(StatusCode::BAD_REQUEST, why));
    }
    if from.is_some_and(|from| from.shard.0 >= node.shards().get()) {
        return Err(refused(StatusCode::BAD_REQUEST, "from: expected the `next` of an earlier response"));
    }
    Ok(Json(node.largest_rooms(from, limit).await))
}

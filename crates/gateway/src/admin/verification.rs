//! The verification of replicas, and the checks of the nodes' files.

use axum::Json;
use axum::extract::{Query, State};
use roomkeeper_auth::Role;
use roomkeeper_cluster::{FileCheck, Node, Verification};
use roomkeeper_types::ShardId;
use serde::Deserialize;

use super::Method::{Get, Post};
use super::{Refused, Route, Routes};

const SHOW: Route = Route::new(
    Get,
    "/v1/verification",
    Role::Viewer,
    "For each shard, the `pass` that [verifies its replicas](../disks.md#verify-the-replicas) next, and the result of the `last` one.",
)
.with_query(&["shard"]);
const BEGIN: Route = Route::new(
    Post,
    "/v1/verification",
    Role::Operator,
    "Begins a new pass over one shard, or over all shards and all nodes' files, and answers like `GET`. A pass has ended when `last.pass` reaches its number.",
)
.with_query(&["shard"]);
const SHOW_FILES: Route = Route::new(
    Get,
    "/v1/verification/files",
    Role::Viewer,
    "For each node, whether the [check of its files](../disks.md#verify-the-replicas) `is_running`, its `last` one, and the `damaged` files.",
);

pub(super) fn routes() -> Routes<Node> {
    Routes::default().route(SHOW, show).route(BEGIN, begin).route(SHOW_FILES, show_files)
}

async fn show_files(State(node): State<Node>) -> Json<Vec<FileCheck>> {
    Json(node.file_checks())
}

async fn show(
    State(node): State<Node>,
    Query(only): Query<Only>,
) -> Result<Json<Vec<Verification>>, Refused> {
    let shards = node.select_shards(only.shard)?;
    let mut verifications = node.verifications();
    verifications.retain(|it| shards.binary_search(&it.shard).is_ok());
    Ok(Json(verifications))
}

#[derive(Deserialize)]
struct Only {
    shard: Option<ShardId>,
}

async fn begin(
    State(node): State<Node>,
    Query(only): Query<Only>,
) -> Result<Json<Vec<Verification>>, Refused> {
    node.request_verification(only.shard).await.map(Json).map_err(Refused::from)
}

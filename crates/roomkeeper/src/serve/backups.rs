//! The admin routes that `backup create` uses.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::{Extension, Json};
use bytes::Bytes;
use roomkeeper_auth::Role;
use roomkeeper_backup::{Cut, Service};
use roomkeeper_cluster::Node;
use roomkeeper_gateway::admin::Method::{Delete, Post, Put};
use roomkeeper_gateway::admin::{Continuation, Refused, Route, Routes};
use roomkeeper_types::{ClusterId, Timestamp};
use serde::Deserialize;

use crate::cli::backups::{CUT_PATH, NEWEST_PATH, STEP_PATH};

const CUT: Route =
    Route::new(Post, CUT_PATH, Role::Admin, "Takes consistent views of all shards, for `backup create`.");
const STEP: Route =
    Route::new(Post, STEP_PATH, Role::Admin, "Reads a part of those views, in an internal format.");
const NEWEST: Route = Route::new(
    Put,
    NEWEST_PATH,
    Role::Admin,
    "Records that a backup of this `cluster` and `time` is complete and verified, for `status`.",
);
const WITHDRAW: Route = Route::new(
    Delete,
    NEWEST_PATH,
    Role::Admin,
    "Withdraws that record, because S3 has lost files of the backup of this `cluster` and `time`. A newer record stays.",
);

/// The body of [`NEWEST`] and [`WITHDRAW`].
#[derive(Deserialize)]
struct Newest {
    cluster: ClusterId,
    time: Timestamp,
}

pub(super) fn routes(service: Arc<Service>, node: Node) -> Routes {
    let reading = Routes::default().route(CUT, cut).route(STEP, step).with_state(service);
    reading.merge(Routes::default().route(NEWEST, newest).route(WITHDRAW, withdraw).with_state(node))
}

async fn newest(State(node): State<Node>, body: Bytes) -> Result<StatusCode, Refused> {
    node.report_backup(backup_time(&node, &body)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn withdraw(State(node): State<Node>, body: Bytes) -> Result<StatusCode, Refused> {
    node.report_lost_files(backup_time(&node, &body)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn backup_time(node: &Node, body: &[u8]) -> Result<Timestamp, Refused> {
    let Newest { cluster, time } = serde_json::from_slice(body).map_err(Refused::bad_request)?;
    if cluster != node.identity().cluster {
        return Err(Refused::conflict(format!("the backup is of another cluster, {cluster}")));
    }
    Ok(time)
}

async fn cut(State(service): State<Arc<Service>>) -> Result<Json<Cut>, Refused> {
    service.cut().await.map(Json).map_err(Refused::conflict)
}

async fn step(State(service): State<Arc<Service>>, request: Bytes) -> (Extension<Continuation>, Bytes) {
    (Extension(Continuation), service.relay_for_operator(request).await)
}

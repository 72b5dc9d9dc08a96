//! The admin routes that `backup create` reads.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use bytes::Bytes;
use roomkeeper_admin::Method::Post;
use roomkeeper_admin::{Continuation, Refused, Route, Routes};
use roomkeeper_auth::Role;
use roomkeeper_backup::{Cut, Service};

use crate::cli::backups::{CUT_PATH, STEP_PATH};

const CUT: Route =
    Route::new(Post, CUT_PATH, Role::Admin, "Takes consistent views of all shards, for `backup create`.")
        .private();
const STEP: Route =
    Route::new(Post, STEP_PATH, Role::Admin, "Reads a part of those views, in an internal format.").private();

pub(super) fn routes(service: Arc<Service>) -> Routes {
    Routes::default().route(CUT, cut).route(STEP, step).with_state(service)
}

async fn cut(State(service): State<Arc<Service>>) -> Result<Json<Cut>, Refused> {
    service.cut().await.map(Json).map_err(Refused::conflict)
}

async fn step(State(service): State<Arc<Service>>, request: Bytes) -> (Extension<Continuation>, Bytes) {
    (Extension(Continuation), service.relay_for_operator(request).await)
}

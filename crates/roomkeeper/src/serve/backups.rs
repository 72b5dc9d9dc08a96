//! The admin routes that `backup create` reads.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Extension, Json, Router};
use bytes::Bytes;
use roomkeeper_auth::Role;
use roomkeeper_backup::Service;
use roomkeeper_gateway::admin::{Continuation, Note};
use serde_json::json;

use crate::cli::backups::{CUT_PATH, STEP_PATH};

/// The admin routes. They take the role admin, because a backup contains every room and the cluster's keys.
pub(super) fn router(service: Arc<Service>) -> Router {
    Router::new().route(CUT_PATH, post(cut)).route(STEP_PATH, post(step)).with_state(service)
}

async fn cut(State(service): State<Arc<Service>>, Extension(role): Extension<Role>) -> Response {
    if role < Role::Admin {
        return forbidden(role);
    }
    service.cut().await.map_or_else(|why| refused(StatusCode::CONFLICT, why), |cut| Json(cut).into_response())
}

async fn step(
    State(service): State<Arc<Service>>,
    Extension(role): Extension<Role>,
    request: Bytes,
) -> Response {
    if role < Role::Admin {
        return forbidden(role);
    }
    (Extension(Continuation), service.relay_for_operator(request).await).into_response()
}

fn forbidden(role: Role) -> Response {
    refused(StatusCode::FORBIDDEN, format!("this takes the role {}, and you have {role}", Role::Admin))
}

fn refused(status: StatusCode, error: String) -> Response {
    (status, Note::new(&error), Json(json!({ "error": error }))).into_response()
}

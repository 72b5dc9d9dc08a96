//! The admin routes. The user is part of each path, because the audit log records the paths of `POST` requests.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use roomkeeper_admin::Method::{Get, Post};
use roomkeeper_admin::{Refused, Route, Routes};
use roomkeeper_auth::{Revocation, Role, Subject};
use roomkeeper_cluster::Node;
use roomkeeper_types::{Timestamp, UserId};
use serde::{Deserialize, Serialize};

use crate::export::Exporter;
use crate::record::{self, Erasure};

/// `GET` lists all erasures, the oldest first.
pub const ERASURES_PATH: &str = "/v1/erasures";
const EXPORTS_PATH: &str = "/v1/backup/users";

/// `POST` with an [`EraseRequest`] begins the user's [`Erasure`] unless it is running; `GET` returns it.
#[must_use]
pub fn erasure_path(user: &UserId) -> String {
    user_path(ERASURES_PATH, user)
}

/// `POST` streams the user's export.
#[must_use]
pub fn export_path(user: &UserId) -> String {
    user_path(EXPORTS_PATH, user)
}

/// The tilde keeps URL parsers from dropping the names `.` and `..`.
fn user_path(base: &str, user: &UserId) -> String {
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() || b"-._@".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    format!("{base}/~{}", user.as_str().bytes().map(encode).collect::<String>())
}

/// The body of a request to erase a user.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EraseRequest {
    /// How long the user's tokens stay revoked, in milliseconds. It must exceed their lifetime.
    pub revoke_for_ms: u64,
}

const LIST: Route = Route::new(Get, ERASURES_PATH, Role::Viewer, "All erasures, oldest first.");
const SHOW: Route = Route::new(Get, "/v1/erasures/~{user}", Role::Viewer, "The user's latest erasure.");
const ERASE: Route = Route::new(
    Post,
    "/v1/erasures/~{user}",
    Role::Admin,
    r#"Takes `{"revoke_for_ms": 86400000}`, and begins to erase the user."#,
);
const EXPORT: Route = Route::new(
    Post,
    "/v1/backup/users/~{user}",
    Role::Admin,
    "Streams everything that the user has stored, as JSON lines.",
)
.private();

pub(crate) fn routes(node: Node, exporter: Arc<Exporter>) -> Routes {
    let exports = Routes::default().route(EXPORT, export).with_state(exporter);
    Routes::default().route(LIST, list).route(SHOW, show).route(ERASE, erase).with_state(node).merge(exports)
}

async fn list(State(node): State<Node>) -> Result<Json<Vec<Erasure>>, Refused> {
    let records = node.records().borrow().clone();
    Ok(Json(record::all(&node, &records)?))
}

async fn show(State(node): State<Node>, Path(user): Path<String>) -> Result<Json<Erasure>, Refused> {
    let erasure = record::get(&node, &parse_user(&user)?)?;
    erasure
        .map(Json)
        .ok_or_else(|| Refused::new(StatusCode::NOT_FOUND, format!("no erasure of {user} is recorded")))
}

async fn erase(
    State(node): State<Node>,
    Extension(by): Extension<UserId>,
    Path(user): Path<String>,
    Json(EraseRequest { revoke_for_ms }): Json<EraseRequest>,
) -> Result<Json<Erasure>, Refused> {
    let (user, at) = (parse_user(&user)?, node.clock().now());
    if revoke_for_ms == 0 {
        let why = "revoke_for_ms is 0, but must exceed the lifetime of the user's tokens";
        return Err(Refused::bad_request(why));
    }
    // First, or the user could write behind the erasure. Tokens count in seconds, and those of this second are revoked too.
    let after = |ms: u64| Timestamp(at.millis().saturating_add(ms));
    let (subject, issued_before) = (Subject::User(user.to_string()), Some(after(1_000)));
    let revocation =
        Revocation { subject, issued_before, until: after(revoke_for_ms), by: by.to_string(), at };
    let unconfirmed = node.revoke(revocation).await?;
    if !unconfirmed.is_empty() {
        tracing::warn!(?unconfirmed, "some nodes have not confirmed the revocation that begins an erasure");
    }
    Ok(Json(record::begin(&node, &user, &by).await?))
}

async fn export(
    State(exporter): State<Arc<Exporter>>,
    Path(user): Path<String>,
) -> Result<Response, Refused> {
    let lines = Body::from_stream(exporter.export(parse_user(&user)?));
    Ok(([(CONTENT_TYPE, "application/x-ndjson")], lines).into_response())
}

fn parse_user(text: &str) -> Result<UserId, Refused> {
    text.parse().map_err(|error| Refused::bad_request(format!("user: {error}")))
}

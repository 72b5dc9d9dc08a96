//! The admin routes. The user is part of each path, because the audit log records the paths of `POST` requests.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use roomkeeper_auth::{Revocation, Role, Subject};
use roomkeeper_cluster::{Node, OperateError};
use roomkeeper_types::{NameError, Timestamp, UserId};
use serde::{Deserialize, Serialize};

use crate::export::Exporter;
use crate::record::{self, Erasure};

/// `GET` lists all erasures, the oldest first.
pub const ERASURES_PATH: &str = "/v1/erasures";
/// Where clients need tokens, paths below `/v1/backup` need one even on loopback.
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

pub(crate) fn router(node: Node, exporter: Arc<Exporter>) -> Router {
    let exports = Router::new().route(&format!("{EXPORTS_PATH}/~{{user}}"), post(export));
    Router::new()
        .route(ERASURES_PATH, get(list))
        .route(&format!("{ERASURES_PATH}/~{{user}}"), get(show).post(erase))
        .with_state(node.clone())
        .merge(exports.with_state((node, exporter)))
}

async fn list(State(node): State<Node>) -> Result<Json<Vec<Erasure>>, Refused> {
    let records = node.records().borrow().clone();
    Ok(Json(record::all(&node, &records)?))
}

async fn show(State(node): State<Node>, Path(user): Path<String>) -> Result<Json<Erasure>, Refused> {
    let erasure = record::get(&node, &user.parse()?)?;
    erasure
        .map(Json)
        .ok_or_else(|| Refused(StatusCode::NOT_FOUND, format!("no erasure of {user} is recorded")))
}

async fn erase(
    State(node): State<Node>,
    (Extension(role), Extension(by)): (Extension<Role>, Extension<UserId>),
    Path(user): Path<String>,
    Json(EraseRequest { revoke_for_ms }): Json<EraseRequest>,
) -> Result<Json<Erasure>, Refused> {
    check(&node, role)?;
    let (user, at) = (user.parse::<UserId>()?, node.clock().now());
    if revoke_for_ms == 0 {
        let why = "revoke_for_ms is 0, but must exceed the lifetime of the user's tokens";
        return Err(Refused(StatusCode::BAD_REQUEST, why.to_owned()));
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
    State((node, exporter)): State<(Node, Arc<Exporter>)>,
    Extension(role): Extension<Role>,
    Path(user): Path<String>,
) -> Result<Response, Refused> {
    check(&node, role)?;
    let lines = Body::from_stream(exporter.export(user.parse()?));
    Ok(([(CONTENT_TYPE, "application/x-ndjson")], lines).into_response())
}

fn check(node: &Node, role: Role) -> Result<(), Refused> {
    if role < Role::Admin {
        let why = format!("this takes the role {}, and you have {role}", Role::Admin);
        return Err(Refused(StatusCode::FORBIDDEN, why));
    }
    if node.has_format_2() {
        let why = "exporting and erasing users need format 3: upgrade every node, then run `roomkeeper upgrade finish`";
        return Err(Refused(StatusCode::CONFLICT, why.to_owned()));
    }
    Ok(())
}

/// A response with `{"error": …}`.
struct Refused(StatusCode, String);

impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        (self.0, Json(serde_json::json!({ "error": self.1 }))).into_response()
    }
}

impl From<OperateError> for Refused {
    fn from(error: OperateError) -> Self {
        match error {
            OperateError::Refused(_) => Self(StatusCode::CONFLICT, error.to_string()),
            OperateError::Unavailable(_) => Self(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
        }
    }
}

impl From<NameError> for Refused {
    fn from(error: NameError) -> Self {
        Self(StatusCode::BAD_REQUEST, format!("user: {error}"))
    }
}

//! The admin routes. The user is part of each path, because the audit log records the paths of `POST` requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use futures::StreamExt;
use roomkeeper_auth::Role;
use roomkeeper_cluster::Node;
use roomkeeper_gateway::admin::Method::{Delete, Get, Post};
use roomkeeper_gateway::admin::{Note, Refused, Route, Routes};
use roomkeeper_types::{Timestamp, UserId};
use serde::{Deserialize, Serialize};

use crate::pages::Pages;
use crate::record::{self, EraseRequest, Erasure};
use crate::report::time;
use crate::schedule::{self, ScheduleState, ScheduledErasure};
use crate::survey::USERS_MAX;

/// `GET` lists all erasures, the oldest first.
pub const ERASURES_PATH: &str = "/v1/erasures";
/// `GET` lists the erasures that wait for their time.
pub const SCHEDULED_PATH: &str = "/v1/scheduled-erasures";
/// `POST` with a [`PreviewRequest`] streams [`PreviewLine`](crate::PreviewLine)s.
pub const PREVIEW_PATH: &str = "/v1/erasure-previews";
const EXPORTS_PATH: &str = "/v1/backup/users";
const JSON_LINES: &str = "application/x-ndjson";
/// The longest delay of an erasure, in milliseconds: a year.
pub const DELAY_MS_MAX: u64 = 366 * 24 * 3_600_000;

/// `POST` with an [`EraseRequest`] begins the user's [`Erasure`] unless it is running; `GET` returns it.
#[must_use]
pub fn erasure_path(user: &UserId) -> String {
    user_path(ERASURES_PATH, user)
}

/// `POST` with a [`ScheduleRequest`] schedules the user's erasure; `DELETE` cancels it.
#[must_use]
pub fn scheduled_path(user: &UserId) -> String {
    user_path(SCHEDULED_PATH, user)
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

/// The body of a request to erase a user later.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScheduleRequest {
    /// The time until the erasure begins, in milliseconds.
    pub delay_ms: u64,
    /// As in [`EraseRequest`], from the end of the delay on.
    pub revoke_for_ms: u64,
}

/// The body of a request to count what erasing these users would remove.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PreviewRequest {
    /// At most [`USERS_MAX`] different users.
    pub users: Vec<UserId>,
}

const LIST: Route = Route::new(Get, ERASURES_PATH, Role::Viewer, "All erasures, oldest first.");
const SHOW: Route = Route::new(Get, "/v1/erasures/~{user}", Role::Viewer, "The user's latest erasure.");
const ERASE: Route = Route::new(
    Post,
    "/v1/erasures/~{user}",
    Role::Admin,
    r#"Takes `{"revoke_for_ms": 86400000}`, optionally with `"delete_empty_groups": true`, and begins to erase the user."#,
);
const EXPORT: Route = Route::new(
    Post,
    "/v1/backup/users/~{user}",
    Role::Admin,
    "Streams everything that the user has stored, as JSON lines.",
);
const PREVIEW: Route = Route::new(
    Post,
    PREVIEW_PATH,
    Role::Admin,
    r#"Takes `{"users": ["eve"]}`, and [counts](../erasure.md#admin-api) what erasing them would remove."#,
);
const LIST_SCHEDULED: Route =
    Route::new(Get, SCHEDULED_PATH, Role::Viewer, "The erasures that wait for their time, the next first.");
const SCHEDULE: Route = Route::new(
    Post,
    "/v1/scheduled-erasures/~{user}",
    Role::Admin,
    r#"Takes `{"delay_ms": 3600000, "revoke_for_ms": 86400000}`, and erases the user after that delay."#,
);
const CANCEL: Route = Route::new(
    Delete,
    "/v1/scheduled-erasures/~{user}",
    Role::Admin,
    "Cancels the user's erasure, unless it has begun.",
);

pub(crate) fn routes(node: Node, pages: Arc<Pages>) -> Routes {
    let walks = Routes::default().route(EXPORT, export).route(PREVIEW, preview).with_state(pages);
    Routes::default()
        .route(LIST, list)
        .route(SHOW, show)
        .route(ERASE, erase)
        .route(LIST_SCHEDULED, list_scheduled)
        .route(SCHEDULE, erase_later)
        .route(CANCEL, cancel)
        .with_state(node)
        .merge(walks)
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
    Json(request): Json<EraseRequest>,
) -> Result<Json<Erasure>, Refused> {
    let user = parse_user(&user)?;
    check_revocation(request.revoke_for_ms)?;
    Ok(Json(record::begin(&node, (&user, &by), request, |_| false).await?))
}

async fn list_scheduled(State(node): State<Node>) -> Result<Json<Vec<ScheduledErasure>>, Refused> {
    let records = node.records().borrow().clone();
    let mut scheduled = Vec::new();
    for record in schedule::all(&node, &records)? {
        if !record.seems_fulfilled(&node)? {
            scheduled.push(record.erasure);
        }
    }
    Ok(Json(scheduled))
}

async fn erase_later(
    State(node): State<Node>,
    Extension(by): Extension<UserId>,
    Path(user): Path<String>,
    Json(ScheduleRequest { delay_ms, revoke_for_ms }): Json<ScheduleRequest>,
) -> Result<Response, Refused> {
    let user = parse_user(&user)?;
    check_revocation(revoke_for_ms)?;
    if !(1..=DELAY_MS_MAX).contains(&delay_ms) {
        return Err(Refused::bad_request(format!("delay_ms is {delay_ms}, but must be 1 to {DELAY_MS_MAX}")));
    }
    let due = Timestamp(node.clock().now().millis() + delay_ms);
    let erasure = ScheduledErasure { user, by, due, revoke_for_ms, state: ScheduleState::Waiting };
    schedule::add(&node, &erasure).await?;
    Ok((Note::new(format!("due at {}", time(due))), Json(erasure)).into_response())
}

async fn cancel(
    State(node): State<Node>,
    Path(user): Path<String>,
) -> Result<Json<ScheduledErasure>, Refused> {
    Ok(Json(schedule::cancel(&node, &parse_user(&user)?).await?))
}

async fn preview(
    State(pages): State<Arc<Pages>>,
    Json(PreviewRequest { users }): Json<PreviewRequest>,
) -> Result<Response, Refused> {
    let different = users.iter().collect::<BTreeSet<_>>().len();
    if different < users.len() || !(1..=USERS_MAX).contains(&different) {
        return Err(Refused::bad_request(format!("users: expected 1 to {USERS_MAX} different names")));
    }
    let note = Note::new(users.iter().map(UserId::as_str).collect::<Vec<_>>().join(" "));
    let lines = pages.preview(users).map(|line| serde_json::to_string(&line).map(|json| json + "\n"));
    Ok((note, [(CONTENT_TYPE, JSON_LINES)], Body::from_stream(lines)).into_response())
}

async fn export(State(pages): State<Arc<Pages>>, Path(user): Path<String>) -> Result<Response, Refused> {
    let lines = Body::from_stream(pages.export(parse_user(&user)?));
    Ok(([(CONTENT_TYPE, JSON_LINES)], lines).into_response())
}

fn check_revocation(revoke_for_ms: u64) -> Result<(), Refused> {
    if revoke_for_ms == 0 {
        let why = "revoke_for_ms is 0, but must exceed the lifetime of the user's tokens";
        return Err(Refused::bad_request(why));
    }
    Ok(())
}

fn parse_user(text: &str) -> Result<UserId, Refused> {
    text.parse().map_err(|error| Refused::bad_request(format!("user: {error}")))
}

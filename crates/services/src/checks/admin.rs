//! The admin routes. Changes take the role admin, because a check's service reads the messages of its rooms.

use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, Path, State};
use axum::http::StatusCode;
use bytes::Bytes;
use futures::future::join_all;
use roomkeeper_auth::{Role, RoomPattern};
use roomkeeper_cluster::{Node, RecordTable, pause};
use roomkeeper_gateway::admin::Method::{Delete, Get, Post, Put};
use roomkeeper_gateway::admin::{Note, Refused, Route, Routes};
use roomkeeper_types::NodeId;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::definition::{
    CHECKS_MAX, CheckChange, CheckDefinition, CheckName, Definitions, KEY, OnFailure, TABLE, decode, encode,
    record_of,
};

/// The list of checks on the admin port. Each check is below it, by name.
pub const PATH: &str = "/v1/checks";

/// Longest wait until another node applies a change.
const SPREAD_MAX: Duration = Duration::from_secs(2);
/// Between two questions to that node.
const SPREAD_PAUSE: Duration = Duration::from_millis(20);

/// The response to `GET /v1/checks`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Listing {
    /// By name.
    pub checks: Vec<Listed>,
    /// Whether checks may have secrets. Only an earlier release says no.
    #[serde(default)]
    pub can_sign: bool,
}

/// A check with its name.
#[derive(Debug, Serialize, Deserialize)]
pub struct Listed {
    /// Its name.
    pub name: String,
    /// As [`CheckDefinition::rooms`].
    pub rooms: Vec<RoomPattern>,
    /// As [`CheckDefinition::service`].
    pub service: String,
    /// As [`CheckDefinition::timeout_ms`].
    pub timeout_ms: u64,
    /// As [`CheckDefinition::on_failure`].
    pub on_failure: OnFailure,
    /// Whether it has a secret.
    #[serde(default)]
    pub signed: bool,
    /// Why no message passes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The response to `POST /v1/checks/NAME`: the check after the change.
#[derive(Debug, Serialize, Deserialize)]
pub struct Saved {
    /// As [`CheckDefinition::rooms`].
    pub rooms: Vec<RoomPattern>,
    /// As [`CheckDefinition::service`].
    pub service: String,
    /// As [`CheckDefinition::timeout_ms`].
    pub timeout_ms: u64,
    /// As [`CheckDefinition::on_failure`].
    pub on_failure: OnFailure,
    /// Whether it signs with [`CheckChange::initial_secret`].
    pub uses_initial_secret: bool,
}

const LIST: Route = Route::new(Get, PATH, Role::Viewer, "The checks, without their secrets.");
const POST: Route = Route::new(
    Post,
    "/v1/checks/{name}",
    Role::Admin,
    r#"Takes `{"rooms", "service", "timeout_ms"?, "on_failure"?, "secret"?}`, and adds the check. With `"replace": true`, it changes an existing check, and omitted fields stay. `initial_secret` is a secret that only a check without one takes."#,
);
const PUT: Route =
    Route::new(Put, "/v1/checks/{name}", Role::Admin, "As `POST` with `replace`, with an empty response.");
const REMOVE: Route = Route::new(Delete, "/v1/checks/{name}", Role::Admin, "Removes the check.");

pub(super) fn routes(node: Node) -> Routes {
    Routes::default()
        .route(LIST, list)
        .route(POST, post)
        .route(PUT, put)
        .route(REMOVE, remove)
        .with_state(node)
}

async fn list(State(node): State<Node>) -> Result<Json<Listing>, Refused> {
    let definitions = decode(record_of(&node).as_deref()).map_err(Refused::conflict)?;
    let paused = pause::is_paused(&node.records().borrow()).then_some(pause::NOTICE);
    let checks = definitions.into_iter().map(|(name, definition)| {
        let CheckDefinition { rooms, service, timeout_ms, on_failure, secret } = definition;
        let error = require_service(&node, &service).err().or(paused.map(str::to_owned));
        Listed { name, rooms, service, timeout_ms, on_failure, signed: secret.is_some(), error }
    });
    Ok(Json(Listing { checks: checks.collect(), can_sign: true }))
}

async fn post(
    State(node): State<Node>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<(Extension<Note>, Json<Saved>), Refused> {
    save(&node, name, parse(&body)?).await.map(|(note, saved)| (note, Json(saved)))
}

async fn put(
    State(node): State<Node>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<(Extension<Note>, StatusCode), Refused> {
    let (note, _) = save(&node, name, CheckChange { replace: true, ..parse(&body)? }).await?;
    Ok((note, StatusCode::NO_CONTENT))
}

fn parse(body: &[u8]) -> Result<CheckChange, Refused> {
    serde_json::from_slice(body).map_err(|error| {
        // The parser quotes a misplaced value, which may be the secret.
        let why = error.to_string();
        let quotes_secret = why.contains("\"whsec_") || why.contains("`whsec_");
        let why = if quotes_secret { "the secret belongs in the field `secret`" } else { &why };
        Refused::bad_request(format!(r#"{why}; an example is {{"rooms": ["dm:*"], "service": "moderate"}}"#))
    })
}

/// Adds or changes. Succeeds with a note for the audit log.
async fn save(node: &Node, name: String, change: CheckChange) -> Result<(Extension<Note>, Saved), Refused> {
    name.parse::<CheckName>().map_err(Refused::bad_request)?;
    node.catch_up_records().await?;
    let present = record_of(node);
    let mut definitions = decode(present.as_deref()).map_err(Refused::conflict)?;
    let former = definitions.get(&name);
    if former.is_some() && !change.replace {
        return Err(Refused::conflict(format!("the check {name} exists: use another name, or --replace")));
    }
    let initial_secret = change.initial_secret.clone();
    let definition = change.apply(former).map_err(Refused::bad_request)?;
    require_service(node, &definition.service).map_err(Refused::conflict)?;
    definitions.insert(name, definition.clone());
    if definitions.len() > CHECKS_MAX {
        return Err(Refused::conflict(format!(
            "the cluster has at most {CHECKS_MAX} checks: remove one first"
        )));
    }
    replace(node, present, &definitions).await?;
    let note = Note::new(serde_json::json!(CheckDefinition { secret: None, ..definition.clone() }));
    let CheckDefinition { rooms, service, timeout_ms, on_failure, secret } = definition;
    let uses_initial_secret = secret.is_some() && secret == initial_secret;
    Ok((note, Saved { rooms, service, timeout_ms, on_failure, uses_initial_secret }))
}

async fn remove(State(node): State<Node>, Path(name): Path<String>) -> Result<StatusCode, Refused> {
    name.parse::<CheckName>().map_err(Refused::bad_request)?;
    node.catch_up_records().await?;
    let present = record_of(&node);
    let left = match decode(present.as_deref()) {
        Ok(mut definitions) => {
            let unknown =
                || Refused::conflict(format!("there is no check {name}: `roomkeeper check list` shows all"));
            definitions.remove(&name).ok_or_else(unknown)?;
            definitions
        }
        // The only way out of an unreadable record, which stops all publishes.
        Err(_) => Definitions::new(),
    };
    replace(&node, present, &left).await.map(|()| StatusCode::NO_CONTENT)
}

fn require_service(node: &Node, service: &str) -> Result<(), String> {
    let exists = node.records().borrow().contains_key(&(RecordTable::Services, service.to_owned()));
    exists
        .then_some(())
        .ok_or_else(|| format!("there is no service {service}: `roomkeeper service add` adds one"))
}

/// Stores the checks, and waits until the live nodes apply them. The change stands even if a node does not confirm it.
async fn replace(node: &Node, present: Option<Bytes>, definitions: &Definitions) -> Result<(), Refused> {
    let record = encode(definitions);
    if !node.set_record(TABLE, KEY.to_owned(), present, record.clone()).await? {
        return Err(Refused::conflict("the checks have just been changed: try again"));
    }
    let record = record.unwrap_or_default();
    let live = node.map().nodes.into_iter().filter(|entry| entry.alive);
    let confirmations: Vec<_> = live.map(|entry| await_applied(node, entry.node, &record)).collect();
    join_all(confirmations).await;
    Ok(())
}

async fn await_applied(node: &Node, other: NodeId, record: &Bytes) {
    let applied = async {
        while !node.progress_of(other, TABLE).await.is_ok_and(|applied| applied == *record) {
            sleep(SPREAD_PAUSE).await;
        }
    };
    if timeout(SPREAD_MAX, applied).await.is_err() {
        tracing::warn!(node = %other, "a node has not confirmed a change of the checks");
    }
}

//! The admin routes. Changes take the role admin, because a webhook can read every room.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, Path, State};
use axum::http::StatusCode;
use bytes::Bytes;
use roomkeeper_auth::{Role, RoomPattern};
use roomkeeper_cluster::{Node, RecordTable};
use roomkeeper_gateway::admin::Method::{Delete, Get, Post, Put};
use roomkeeper_gateway::admin::{Note, Refused, Route, Routes};
use roomkeeper_outbound::Secret;
use roomkeeper_owner::audit;
use roomkeeper_types::{NodeId, Offset, RoomName, Timestamp};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use crate::change::WebhookChange;
use crate::progress::{Incident, Progress};
use crate::supervisor::records_of;
use crate::webhook::{BatchLimits, NotifyOptions, Webhook, WebhookName};

/// The list of webhooks on the admin port. Each webhook is below it, by name.
pub const PATH: &str = "/v1/webhooks";

/// Longest wait until all nodes run a new webhook, and how often they are asked.
const START_TIMEOUT: Duration = Duration::from_secs(2);
const START_POLL: Duration = Duration::from_millis(20);

/// The response to `POST /v1/webhooks/NAME`: the webhook after the change.
#[derive(Debug, Serialize, Deserialize)]
pub struct Saved {
    /// Its URL without user, password and query.
    pub url: String,
    /// Present if it notifies.
    pub notify: Option<NotifyOptions>,
    /// Whether it signs with [`WebhookChange::initial_secret`].
    pub uses_initial_secret: bool,
}

/// The body of `POST /v1/webhooks/NAME/secret`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RotateSecret {
    /// The new secret.
    pub secret: Secret,
    /// How long the present one signs too.
    pub overlap_ms: u64,
}

/// The body of `POST /v1/webhooks/NAME/skip`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SkipItem {
    /// The room.
    pub room: RoomName,
    /// The item that holds it up.
    pub offset: Offset,
}

/// The response to `GET /v1/webhooks`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Listing {
    /// By name.
    pub webhooks: Vec<Listed>,
    /// The nodes whose rooms are missing from the figures, and why.
    pub unanswered: BTreeMap<NodeId, String>,
    /// The cluster's time.
    pub time: Timestamp,
}

/// A webhook without its credentials, and its progress on all nodes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Listed {
    /// Its name.
    pub name: String,
    /// Its rooms.
    pub rooms: Vec<RoomPattern>,
    /// Its URL without user, password and query.
    pub url: String,
    /// When it was added.
    pub since: Timestamp,
    /// The size of its requests.
    #[serde(default)]
    pub batch: BatchLimits,
    /// Present if it notifies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notify: Option<NotifyOptions>,
    /// Summed over the nodes.
    #[serde(flatten)]
    pub progress: Progress,
}

const LIST: Route =
    Route::new(Get, PATH, Role::Viewer, "The webhooks with their lag and errors, without their credentials.");
const SAVE: Route = Route::new(
    Post,
    "/v1/webhooks/{name}",
    Role::Admin,
    r#"Takes `{"rooms": ["chat:*"], "url": "https://…", "secret": "whsec_…"}`, and optionally `"batch": {"items": 10, "bytes": 8000}` and `"notify": {"delay_ms": 10000, "repeat_ms": 900000, "content": true}`. With `"replace": true`, it changes an existing webhook, and omitted fields stay. `initial_secret` is a secret that only a new webhook takes."#,
);
const PUT: Route = Route::new(Put, "/v1/webhooks/{name}", Role::Admin, "As `POST`, with an empty response.");
const REMOVE: Route =
    Route::new(Delete, "/v1/webhooks/{name}", Role::Admin, "Removes the webhook, and drops its backlog.");
const ROTATE: Route = Route::new(
    Post,
    "/v1/webhooks/{name}/secret",
    Role::Admin,
    r#"Takes `{"secret": "whsec_…", "overlap_ms": 86400000}`. The former secret signs too during the overlap."#,
);
const SKIP: Route = Route::new(
    Post,
    "/v1/webhooks/{name}/skip",
    Role::Admin,
    r#"Takes `{"room": "chat:1", "offset": 7}`, one of the webhook's `blockers`, and never sends that item."#,
);

pub(crate) fn routes(node: Node) -> Routes {
    Routes::default()
        .route(LIST, list)
        .route(SAVE, save)
        .route(PUT, put)
        .route(REMOVE, remove)
        .route(ROTATE, rotate)
        .route(SKIP, skip)
        .with_state(node)
}

async fn list(State(node): State<Node>) -> Json<Listing> {
    let (records, time) = (records_of(&node.records().borrow()), node.clock().now());
    let nodes = if records.is_empty() { Vec::new() } else { progress_of_all(&node).await };
    let mut listing = Listing { webhooks: Vec::new(), unanswered: BTreeMap::new(), time };
    for (name, record) in records {
        let mut listed = Listed { name, ..Listed::default() };
        match Webhook::decode(&record) {
            Ok(Webhook { since, rooms, url, batch, notify, .. }) => {
                listed.batch = batch;
                listed.notify = notify;
                (listed.since, listed.rooms, listed.url) = (since, rooms, url.to_string())
            }
            Err(why) => {
                listed.progress.last_error = Some(Incident { time, room: None, message: why.to_owned() })
            }
        }
        for (node, answer) in &nodes {
            match answer.as_ref().map(|all| all.get(&listed.name)) {
                Ok(Some(progress)) => listed.progress.merge(progress),
                Ok(None) => {
                    drop(listing.unanswered.insert(*node, format!("it does not run {}", listed.name)))
                }
                Err(why) => drop(listing.unanswered.insert(*node, why.clone())),
            }
        }
        listing.webhooks.push(listed);
    }
    Json(listing)
}

/// Adds or changes. Succeeds with a note for the audit log.
async fn save(
    State(node): State<Node>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<(Extension<Note>, Json<Saved>), Refused> {
    let name = check_name(&name)?;
    let example = r#"{"rooms": ["chat:*"], "url": "https://…", "secret": "whsec_…"}"#;
    let change: WebhookChange = parse(&body, example)?;
    change.validate().map_err(Refused::bad_request)?;
    let initial_secret = change.initial_secret.clone();
    node.catch_up_records().await?;
    let present = record_of(&node, &name);
    let webhook = match &present {
        Some(record) => change
            .apply(&decode(&name, record)?)
            .map_err(|why| Refused::conflict(format!("the webhook {name} {why}")))?,
        None => change.create(node.clock().now()).map_err(Refused::bad_request)?,
    };
    set(&node, &name, present, Some(webhook.encode())).await?;
    // A node that runs the webhook sends every later item. One that does not answer in time goes by the items' times.
    let _ = timeout(START_TIMEOUT, started(&node, &name)).await;
    let Webhook { rooms, url, secret, notify, .. } = webhook;
    let note = format!("{} to {url}", rooms.iter().map(RoomPattern::as_str).collect::<Vec<_>>().join(","));
    let saved = Saved { url: url.to_string(), notify, uses_initial_secret: initial_secret == Some(secret) };
    Ok((Note::new(note), Json(saved)))
}

async fn put(
    node: State<Node>,
    name: Path<String>,
    body: Bytes,
) -> Result<(Extension<Note>, StatusCode), Refused> {
    save(node, name, body).await.map(|(note, _)| (note, StatusCode::NO_CONTENT))
}

async fn remove(State(node): State<Node>, Path(name): Path<String>) -> Result<StatusCode, Refused> {
    set(&node, &name, Some(existing(&node, &name).await?), None).await.map(|()| StatusCode::NO_CONTENT)
}

async fn rotate(
    State(node): State<Node>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<StatusCode, Refused> {
    let RotateSecret { secret, overlap_ms } =
        parse(&body, r#"{"secret": "whsec_…", "overlap_ms": 86400000}"#)?;
    let record = existing(&node, &name).await?;
    let mut webhook = decode(&name, &record)?;
    webhook.rotate(secret, Timestamp(node.clock().now().millis().saturating_add(overlap_ms)));
    set(&node, &name, Some(record), Some(webhook.encode())).await.map(|()| StatusCode::NO_CONTENT)
}

async fn skip(
    State(node): State<Node>,
    Path(name): Path<String>,
    Json(SkipItem { room, offset }): Json<SkipItem>,
) -> Result<(Extension<Note>, StatusCode), Refused> {
    let record = existing(&node, &name).await?;
    let mut webhook = decode(&name, &record)?;
    let nodes = progress_of_all(&node).await;
    let mut blockers =
        nodes.iter().filter_map(|(_, all)| all.as_ref().ok()?.get(&name)).flat_map(|it| &it.blockers);
    let item = format!("item {} of {}", offset.get(), audit::room_label(&room));
    let blocker = blockers.find(|it| it.room == room && it.offset == offset).ok_or_else(|| {
        Refused::conflict(format!(
            "{item} does not hold up {name}: `roomkeeper webhook list` shows the items that do"
        ))
    })?;
    webhook.skip(blocker.life, offset);
    set(&node, &name, Some(record), Some(webhook.encode())).await?;
    Ok((Note::new(item), StatusCode::NO_CONTENT))
}

fn parse<T: DeserializeOwned>(body: &[u8], example: &str) -> Result<T, Refused> {
    serde_json::from_slice(body).map_err(|error| {
        // The parser quotes a misplaced string, which may be the secret or the URL.
        let why = error.to_string();
        Refused::bad_request(if why.contains('"') { format!("expected {example}") } else { why })
    })
}

fn decode(name: &str, record: &[u8]) -> Result<Webhook, Refused> {
    Webhook::decode(record).map_err(|why| Refused::conflict(format!("{name}: {why}: remove it first")))
}

async fn existing(node: &Node, name: &str) -> Result<Bytes, Refused> {
    let unknown =
        || Refused::conflict(format!("there is no webhook {name}: `roomkeeper webhook list` shows all"));
    let name = check_name(name)?;
    node.catch_up_records().await?;
    record_of(node, &name).ok_or_else(unknown)
}

fn check_name(name: &str) -> Result<String, Refused> {
    name.parse::<WebhookName>().map(|name| name.to_string()).map_err(Refused::bad_request)
}

fn record_of(node: &Node, name: &str) -> Option<Bytes> {
    node.records().borrow().get(&(RecordTable::Webhooks, name.to_owned())).cloned()
}

async fn set(node: &Node, name: &str, present: Option<Bytes>, record: Option<Bytes>) -> Result<(), Refused> {
    let is_set = node.set_record(RecordTable::Webhooks, name.to_owned(), present, record).await?;
    is_set
        .then_some(())
        .ok_or_else(|| Refused::conflict(format!("the webhook {name} has just been changed: try again")))
}

/// Returns when every node that answers runs the webhook.
async fn started(node: &Node, name: &str) {
    while progress_of_all(node)
        .await
        .iter()
        .any(|(_, all)| all.as_ref().is_ok_and(|all| !all.contains_key(name)))
    {
        sleep(START_POLL).await;
    }
}

async fn progress_of_all(node: &Node) -> Vec<(NodeId, Result<BTreeMap<String, Progress>, String>)> {
    let parse = |json: Bytes| serde_json::from_slice(&json).map_err(|error| error.to_string());
    let answers = node.progress_of_all(RecordTable::Webhooks).await;
    answers.into_iter().map(|(node, answer)| (node, answer.and_then(parse))).collect()
}

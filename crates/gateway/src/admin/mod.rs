//! The admin API: what only operators may see and do. `guard` checks each request before it reaches these routes.
//!
//! There is one way to add a route, also for other crates: a [`Route`] declares who may use it, and [`Routes`] pairs it with its handler.

mod apps;
mod guard;
pub mod limits;
mod own_rooms;
mod place;
mod response;
mod revocations;
mod route;
mod sizes;
pub mod trash;
mod verification;

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Extension, Path, Query, State};
use axum::http::StatusCode;
use roomkeeper_auth::Role;
use roomkeeper_cluster::{LostShard, Node, OperateError, Operation, ProofKey, Recorded, Told, Upgrade};
use roomkeeper_sandbox::Options;
use roomkeeper_types::{NodeId, ReplicaId};
use serde::{Deserialize, Serialize};

use Method::{Delete, Get, Post, Put};

pub(crate) use guard::guarded;
pub use response::{Continuation, Note, Refused, require_role};
pub use revocations::{Revoke, Revoked};
pub use route::{Method, Route, Routes};

const EVENTS: Route =
    Route::new(Get, "/v1/events", Role::Viewer, "This node's events, after the one with this number.")
        .with_query(&["after"]);
const EVENTS_OF_ALL: Route = Route::new(
    Get,
    "/v1/cluster/events",
    Role::Viewer,
    "Every node's events. `after=1:17,2:4` skips those up to 17 of node 1 and 4 of node 2.",
)
.with_query(&["after"]);
const DRAIN: Route =
    Route::new(Post, "/v1/nodes/{node}/drain", Role::Operator, "Moves all replicas off the node.")
        .with_query(&["force"]);
const UNDRAIN: Route =
    Route::new(Post, "/v1/nodes/{node}/undrain", Role::Operator, "Lets the node hold replicas again.");
const REMOVE: Route = Route::new(Delete, "/v1/nodes/{node}", Role::Admin, "Removes the node for good.")
    .with_query(&["force", "fewer_copies"]);
const LOST_SHARDS: Route = Route::new(
    Get,
    "/v1/recovery",
    Role::Viewer,
    "The shards that have lost their majority, and their remaining copies.",
);
const RECOVER: Route = Route::new(
    Post,
    "/v1/recovery",
    Role::Admin,
    "Takes replica ids, such as `[17, 23]`, and continues their shards from these copies.",
);
const UPGRADE: Route =
    Route::new(Get, "/v1/upgrade", Role::Viewer, "The cluster's format, and each node's version.");
const FINISH_UPGRADE: Route = Route::new(Post, "/v1/upgrade", Role::Admin, "Switches to the newest format.");
const ROTATE_SESSION_KEY: Route = Route::new(
    Post,
    "/v1/session-key",
    Role::Operator,
    "Rotates the key of sessions. `end_sessions=true` takes the role `admin`.",
)
.with_query(&["end_sessions"]);
const ENABLE_PROOFS: Route =
    Route::new(Put, "/v1/proof-key", Role::Admin, "Lets clients create rooms with proofs.");
const ROTATE_PROOF_KEY: Route = Route::new(
    Post,
    "/v1/proof-key",
    Role::Admin,
    "Adds a key for checkpoints, and retires the one before the present key.",
);

/// The routes for [`Gateway::serve_admin`](crate::Gateway::serve_admin). An app is tried in a `sandbox` of its own before it is deployed.
pub fn routes(node: Node, sandbox: Options) -> Routes {
    Routes::default()
        .route(EVENTS, events)
        .route(EVENTS_OF_ALL, events_of_all)
        .route(DRAIN, drain)
        .route(UNDRAIN, undrain)
        .route(REMOVE, remove)
        .route(LOST_SHARDS, lost_shards)
        .route(RECOVER, recover)
        .route(UPGRADE, upgrade)
        .route(FINISH_UPGRADE, finish_upgrade)
        .route(ROTATE_SESSION_KEY, rotate_session_key)
        .route(ENABLE_PROOFS, enable_proofs)
        .route(ROTATE_PROOF_KEY, rotate_proof_key)
        .merge(place::routes())
        .merge(sizes::routes())
        .merge(verification::routes())
        .merge(apps::routes(sandbox))
        .merge(revocations::routes())
        .with_state(node)
}

#[derive(Deserialize)]
struct After {
    /// Only events after this number; 0 or nothing: all that are kept.
    #[serde(default)]
    after: u64,
}

async fn events(State(node): State<Node>, Query(query): Query<After>) -> Json<Vec<Recorded>> {
    Json(node.events(query.after))
}

#[derive(Deserialize)]
struct AfterEach {
    /// `NODE:NUMBER,…`; of nodes that are not named: all that are kept.
    #[serde(default)]
    after: String,
}

async fn events_of_all(
    State(node): State<Node>,
    Query(AfterEach { after }): Query<AfterEach>,
) -> Result<Json<Vec<Told>>, Refused> {
    Ok(Json(node.events_of_all(&after_each(&after)?).await))
}

fn after_each(text: &str) -> Result<BTreeMap<NodeId, u64>, Refused> {
    let pair = |text: &str| {
        let (node, number) = text.split_once(':')?;
        Some((NodeId(node.parse().ok()?), number.parse().ok()?))
    };
    let after: Option<BTreeMap<NodeId, u64>> =
        text.split(',').filter(|text| !text.is_empty()).map(pair).collect();
    after.ok_or_else(|| Refused::bad_request("after: expected NODE:NUMBER,…, for example 1:17,2:4"))
}

/// The body of a response to a change: `{}`.
#[derive(Serialize)]
struct Outcome {}

/// A change that was carried out, or why it was not.
type Done = Result<Json<Outcome>, Refused>;

/// Reads a node's number: `3`, or `n3` as it is printed.
///
/// # Errors
/// What is expected, for people.
pub fn parse_node(text: &str) -> Result<NodeId, String> {
    let number = text.strip_prefix('n').unwrap_or(text);
    number.parse().map(NodeId).map_err(|_| "a node is a number, such as 3 or n3".to_owned())
}

/// A node in a path: `3`, or `n3` as it is printed.
#[derive(Deserialize)]
#[serde(try_from = "String")]
struct Named(NodeId);

impl TryFrom<String> for Named {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        parse_node(&text).map(Self)
    }
}

#[derive(Deserialize)]
struct Force {
    #[serde(default)]
    force: bool,
}

async fn drain(
    State(here): State<Node>,
    Path(Named(node)): Path<Named>,
    Query(Force { force }): Query<Force>,
) -> Done {
    operate(&here, Operation::Drain { node, force }).await
}

async fn undrain(State(here): State<Node>, Path(Named(node)): Path<Named>) -> Done {
    operate(&here, Operation::Undrain(node)).await
}

#[derive(Deserialize)]
struct Removal {
    #[serde(default)]
    force: bool,
    #[serde(default)]
    fewer_copies: bool,
}

async fn remove(
    State(here): State<Node>,
    Path(Named(node)): Path<Named>,
    Query(Removal { force, fewer_copies }): Query<Removal>,
) -> Done {
    operate(&here, Operation::Remove { node, force, fewer_copies }).await
}

async fn lost_shards(State(here): State<Node>) -> Result<Json<Vec<LostShard>>, Refused> {
    let unavailable = |error: OperateError| Refused::new(StatusCode::SERVICE_UNAVAILABLE, error);
    here.lost_shards().await.map(Json).map_err(unavailable)
}

async fn recover(
    State(here): State<Node>,
    Json(copies): Json<Vec<ReplicaId>>,
) -> Result<(Extension<Note>, Json<Outcome>), Refused> {
    let note = copies.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    Ok((Note::new(note), operate(&here, Operation::Recover(copies)).await?))
}

async fn upgrade(State(here): State<Node>) -> Result<Json<Upgrade>, Refused> {
    here.upgrade().await.map(Json).map_err(Refused::from)
}

async fn finish_upgrade(State(here): State<Node>) -> Done {
    here.finish_upgrade().await.map(|()| Json(Outcome {})).map_err(Refused::from)
}

#[derive(Deserialize)]
struct SessionKeyQuery {
    #[serde(default)]
    end_sessions: bool,
}

async fn rotate_session_key(
    State(here): State<Node>,
    Extension(role): Extension<Role>,
    Query(SessionKeyQuery { end_sessions }): Query<SessionKeyQuery>,
) -> Done {
    if end_sessions {
        require_role(role, Role::Admin)?;
    }
    operate(&here, Operation::RotateSessionKey { ends_sessions: end_sessions }).await
}

async fn enable_proofs(State(here): State<Node>) -> Done {
    here.enable_proofs().await.map(|()| Json(Outcome {})).map_err(Refused::from)
}

async fn rotate_proof_key(State(here): State<Node>) -> Done {
    operate(&here, Operation::NewProofKey { key: ProofKey(rand::random()), replaces: true }).await
}

async fn operate(here: &Node, operation: Operation) -> Done {
    here.operate(operation).await.map(|()| Json(Outcome {})).map_err(Refused::from)
}

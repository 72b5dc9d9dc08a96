//! The admin API: what only operators may see and do. `guard` checks each request before it reaches these routes.

mod apps;
mod guard;
mod revocations;
mod sizes;

use std::collections::BTreeMap;

use axum::extract::{Extension, Path, Query, State};
use axum::http::StatusCode;
use axum::routing::{delete, get, post};
use axum::{Json, Router};
use roomkeeper_auth::Role;
use roomkeeper_cluster::{LostShard, Node, OperateError, Operation, ProofKey, Recorded, Told, Upgrade};
use roomkeeper_sandbox::Options;
use roomkeeper_types::{NodeId, ReplicaId};
use serde::{Deserialize, Serialize};

pub(crate) use guard::{AdminPort, check_operator};
pub use guard::{Continuation, Note, Parameters};
pub use revocations::{Revoke, Revoked};

/// The routes for [`Gateway::serve_admin`](crate::Gateway::serve_admin). An app is tried in a `sandbox` of its own before it is deployed.
pub fn router(node: Node, sandbox: Options) -> Router {
    Router::new()
        .route("/v1/events", get(events))
        .route("/v1/cluster/events", get(events_of_all))
        .route("/v1/cluster/largest-rooms", get(sizes::largest_rooms))
        .route("/v1/nodes/{node}/drain", post(drain))
        .route("/v1/nodes/{node}/undrain", post(undrain))
        .route("/v1/nodes/{node}", delete(remove))
        .route("/v1/recovery", get(lost_shards).post(recover))
        .route("/v1/upgrade", get(upgrade).post(finish_upgrade))
        .route("/v1/session-key", post(rotate_session_key))
        .route("/v1/proof-key", post(rotate_proof_key).put(enable_proofs))
        .merge(apps::router().layer(Extension(sandbox)))
        .merge(revocations::router())
        .with_state(node)
}

/// The query parameters that a path takes.
#[must_use]
pub fn parameters(path: &str) -> &'static [&'static str] {
    match path {
        "/v1/events" | "/v1/cluster/events" => &["after"],
        "/v1/cluster/largest-rooms" => &["from", "limit"],
        "/v1/cluster/logs" => &["after", "app"],
        "/v1/apps/{app}/rollback" => &["version"],
        "/v1/nodes/{node}/drain" | "/v1/revocations" => &["force"],
        "/v1/session-key" => &["end_sessions"],
        "/v1/nodes/{node}" => &["force", "fewer_copies"],
        _ => &[],
    }
}

#[derive(Deserialize)]
struct After {
    /// Only events after this number; 0 or nothing: all that are kept.
    #[serde(default)]
    after: u64,
}

/// `GET /v1/events?after=N`: what happened to ownership and replicas, as this node saw it.
async fn events(State(node): State<Node>, Query(query): Query<After>) -> Json<Vec<Recorded>> {
    Json(node.events(query.after))
}

#[derive(Deserialize)]
struct AfterEach {
    /// `NODE:NUMBER,…`; of nodes that are not named: all that are kept.
    #[serde(default)]
    after: String,
}

/// `GET /v1/cluster/events?after=1:17,2:4`: the same of every node. They are asked on their peer ports, so that admin
/// listeners may stay on loopback.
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
    after.ok_or_else(|| {
        refused(StatusCode::BAD_REQUEST, "after: expected NODE:NUMBER,…, for example 1:17,2:4")
    })
}

/// What became of a request about a node.
#[derive(Serialize)]
struct Outcome {
    /// Why it was not carried out, if it was not.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

/// A change that was carried out, or why it was not.
type Done = Result<Json<Outcome>, Refused>;

/// With what is recorded of the request.
type Refused = (StatusCode, Extension<Note>, Json<Outcome>);

fn refused(status: StatusCode, error: impl ToString) -> Refused {
    let error = error.to_string();
    (status, Note::new(&error), Json(Outcome { error: Some(error) }))
}

/// 409: refused, with what to do instead; 503: the cluster did not answer.
fn not_operated(error: OperateError) -> Refused {
    let status = match error {
        OperateError::Refused(_) => StatusCode::CONFLICT,
        OperateError::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
    };
    refused(status, error)
}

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

/// `POST /v1/nodes/{node}/drain?force=true`: the node is to hold nothing. The cluster map shows how far it is.
async fn drain(
    State(here): State<Node>,
    Path(Named(node)): Path<Named>,
    Query(Force { force }): Query<Force>,
) -> Done {
    operate(&here, Operation::Drain { node, force }).await
}

/// `POST /v1/nodes/{node}/undrain`: it may hold shards again.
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

/// `DELETE /v1/nodes/{node}?force=true&fewer_copies=true`: it never comes back.
async fn remove(
    State(here): State<Node>,
    Extension(role): Extension<Role>,
    Path(Named(node)): Path<Named>,
    Query(Removal { force, fewer_copies }): Query<Removal>,
) -> Done {
    require_admin(role)?;
    operate(&here, Operation::Remove { node, force, fewer_copies }).await
}

/// What cannot be undone.
fn require_admin(role: Role) -> Result<(), Refused> {
    if role >= Role::Admin {
        return Ok(());
    }
    let error = format!("this takes the role {}, and you have {role}", Role::Admin);
    Err(refused(StatusCode::FORBIDDEN, error))
}

/// `GET /v1/recovery`: shards that have lost the majority of their voters, and the copies that are left.
async fn lost_shards(State(here): State<Node>) -> Result<Json<Vec<LostShard>>, Refused> {
    let unavailable = |error: OperateError| refused(StatusCode::SERVICE_UNAVAILABLE, error);
    here.lost_shards().await.map(Json).map_err(unavailable)
}

/// `POST /v1/recovery` with `[17, 23]`: shards go on from the copies of these replicas. What only the lost voters had is
/// gone.
async fn recover(
    State(here): State<Node>,
    Extension(role): Extension<Role>,
    Json(copies): Json<Vec<ReplicaId>>,
) -> Result<(Extension<Note>, Json<Outcome>), Refused> {
    require_admin(role)?;
    let note = copies.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    Ok((Note::new(note), operate(&here, Operation::Recover(copies)).await?))
}

/// `GET /v1/upgrade`: the cluster's format, and what each node runs.
async fn upgrade(State(here): State<Node>) -> Result<Json<Upgrade>, Refused> {
    here.upgrade().await.map(Json).map_err(not_operated)
}

/// `POST /v1/upgrade`: the cluster switches to this node's newest format.
async fn finish_upgrade(State(here): State<Node>, Extension(role): Extension<Role>) -> Done {
    require_admin(role)?;
    here.finish_upgrade().await.map(|()| Json(Outcome { error: None })).map_err(not_operated)
}

#[derive(Deserialize)]
struct SessionKeyQuery {
    #[serde(default)]
    end_sessions: bool,
}

/// `POST /v1/session-key?end_sessions=true`: the tokens of sessions get another key.
async fn rotate_session_key(
    State(here): State<Node>,
    Extension(role): Extension<Role>,
    Query(SessionKeyQuery { end_sessions }): Query<SessionKeyQuery>,
) -> Done {
    if end_sessions {
        require_admin(role)?;
    }
    operate(&here, Operation::RotateSessionKey { ends_sessions: end_sessions }).await
}

/// `PUT /v1/proof-key`: clients may create rooms with proofs.
async fn enable_proofs(State(here): State<Node>, Extension(role): Extension<Role>) -> Done {
    require_admin(role)?;
    here.enable_proofs().await.map(|()| Json(Outcome { error: None })).map_err(not_operated)
}

/// `POST /v1/proof-key`: checkpoints of rooms with proofs get another key beside the present one.
async fn rotate_proof_key(State(here): State<Node>, Extension(role): Extension<Role>) -> Done {
    // The second time the key that everybody has signs no more.
    require_admin(role)?;
    operate(&here, Operation::NewProofKey { key: ProofKey(rand::random()), replaces: true }).await
}

/// 200: carried out; otherwise as [`not_operated`].
async fn operate(here: &Node, operation: Operation) -> Done {
    here.operate(operation).await.map(|()| Json(Outcome { error: None })).map_err(not_operated)
}

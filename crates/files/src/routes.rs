//! The admin routes. An adoption takes the role admin, because it leads to the deletion of objects.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use futures::future::join_all;
use roomkeeper_auth::Role;
use roomkeeper_cluster::{Node, NodeEntry, file_place};
use roomkeeper_gateway::admin::Method::{Delete, Get, Put};
use roomkeeper_gateway::admin::{Refused, Route, Routes};
use roomkeeper_owner::Rooms;
use roomkeeper_types::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};

use crate::adoption::{self, Candidate};
use crate::place::write_heartbeat;
use crate::usage::Usage;

/// The admin route that answers with a [`Status`].
pub const PATH: &str = "/v1/files";
const ADOPTION_PATH: &str = "/v1/files/adopted/{cluster}";

const STATUS: Route = Route::new(
    Get,
    PATH,
    Role::Viewer,
    "The cluster's `place`, its `former` and `adopted` clusters, and for each of the `nodes` its `usage` of files, with its settings and its `shards`, or an `error`.",
);
const ADOPT: Route = Route::new(
    Put,
    ADOPTION_PATH,
    Role::Admin,
    "Adopts the files of a former cluster: sweeps then delete its objects in S3 that no file of this cluster needs. Refuses a cluster that still runs, or is unknown in S3.",
);
const DISOWN: Route = Route::new(Delete, ADOPTION_PATH, Role::Admin, "Ends an adoption.");

/// The admin route that adopts this cluster's files, or ends that.
#[must_use]
pub fn adoption_path(cluster: ClusterId) -> String {
    ADOPTION_PATH.replace("{cluster}", &cluster.to_string())
}

/// The response to `GET /v1/files`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The cluster, whose id begins the names of its objects.
    pub cluster: ClusterId,
    /// The place that it has recorded.
    pub place: Option<String>,
    /// The clusters that it was restored from, newest first.
    #[serde(default)]
    pub former: Vec<ClusterId>,
    /// The other clusters whose objects it sweeps.
    pub adopted: Vec<ClusterId>,
    /// Its number of shards.
    pub shards: u32,
    /// In the order of their ids.
    pub nodes: Vec<NodeUsage>,
}

/// One node's usage, or the reason why it is unknown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeUsage {
    /// The node.
    pub node: NodeId,
    /// Its usage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usage: Option<Usage>,
    /// Why there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

#[derive(Clone)]
struct Adopter {
    node: Node,
    rooms: Arc<Rooms>,
}

pub(crate) fn routes(node: Node, rooms: Arc<Rooms>) -> Routes {
    let reading = Routes::default().route(STATUS, status).with_state(node.clone());
    reading.merge(
        Routes::default().route(ADOPT, adopt).route(DISOWN, disown).with_state(Adopter { node, rooms }),
    )
}

async fn status(State(node): State<Node>) -> Result<Json<Status>, Refused> {
    let questions: Vec<_> = node.map().nodes.into_iter().map(|entry| ask(&node, entry)).collect();
    let nodes = join_all(questions).await;
    let cluster = node.identity().cluster;
    let adopted = adoption::adopted(&node).iter().map(|adoption| adoption.cluster).collect();
    let records = node.records().borrow().clone();
    let place = file_place::read(&records).map_err(unavailable)?;
    let former = file_place::former_clusters(&records).map_err(unavailable)?;
    Ok(Json(Status { cluster, place, former, adopted, shards: node.shards().get(), nodes }))
}

async fn ask(node: &Node, other: NodeEntry) -> NodeUsage {
    let json = match other.alive {
        true => node.progress_of(other.node, adoption::TABLE).await,
        false => Err("it is silent".to_owned()),
    };
    match json.and_then(|json| serde_json::from_slice::<Usage>(&json).map_err(|error| error.to_string())) {
        Ok(usage) => NodeUsage { node: other.node, usage: Some(usage), error: None },
        Err(error) => NodeUsage { node: other.node, usage: None, error: Some(error) },
    }
}

/// A cluster without a place can check nothing, and deletes nothing. If it gets one later, each sweep checks the heartbeat.
async fn adopt(
    State(Adopter { node, rooms }): State<Adopter>,
    Path(id): Path<String>,
) -> Result<StatusCode, Refused> {
    let cluster = other_cluster(&node, &id)?;
    let records = node.records().borrow().clone();
    if let Some(store) = rooms.file_store() {
        let former = file_place::former_clusters(&records).map_err(unavailable)?;
        let candidate = Candidate { cluster, former };
        let now = write_heartbeat(&node, &rooms, &store).await.map_err(unavailable)?;
        if let Some(why) = candidate.refusal(&store, now).await.map_err(unavailable)? {
            return Err(Refused::conflict(why));
        }
    } else if let Some(place) = file_place::read(&records).map_err(unavailable)? {
        return Err(unavailable(format!("this node cannot open {place}: `roomkeeper doctor` says why")));
    }
    changed(adoption::add(&node, cluster).await?)
}

/// Succeeds while S3 is down too.
async fn disown(
    State(Adopter { node, .. }): State<Adopter>,
    Path(id): Path<String>,
) -> Result<StatusCode, Refused> {
    let cluster = other_cluster(&node, &id)?;
    changed(adoption::remove(&node, cluster).await?)
}

fn unavailable(reason: impl ToString) -> Refused {
    Refused::new(StatusCode::SERVICE_UNAVAILABLE, reason)
}

fn other_cluster(node: &Node, id: &str) -> Result<ClusterId, Refused> {
    let cluster: ClusterId = id.parse().map_err(Refused::bad_request)?;
    if cluster == node.identity().cluster {
        return Err(Refused::conflict(format!(
            "{cluster} is this cluster, which always sweeps its own files: `roomkeeper backup list` shows the ids of former ones"
        )));
    }
    Ok(cluster)
}

fn changed(is_changed: bool) -> Result<StatusCode, Refused> {
    is_changed
        .then_some(StatusCode::NO_CONTENT)
        .ok_or_else(|| Refused::conflict("that adoption has just been changed: try again"))
}

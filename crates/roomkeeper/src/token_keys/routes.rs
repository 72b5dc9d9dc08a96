//! The admin routes of the token keys.
//!
//! A node derives each new key itself. If a route took a public key, a stolen admin token could add one that outlasts its revocation.

use std::path::Path as FilePath;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use futures::future::join_all;
use roomkeeper_auth::{KeyId, KeyRing, RingError, RingKey, Role};
use roomkeeper_cluster::RecordTable;
use roomkeeper_gateway::admin::Method::{Delete, Get, Put};
use roomkeeper_gateway::admin::{Refused, Route, Routes};
use roomkeeper_tls::Issuer;
use roomkeeper_types::NodeId;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::{Follower, Generation};

/// The list of keys. Each key is below it, by id.
pub(crate) const PATH: &str = "/v1/token-keys";
const KEY_PATH: &str = "/v1/token-keys/{id}";
/// Longest wait for the other nodes to apply a change, and the pause between two questions.
const CONFIRM_MAX: Duration = Duration::from_secs(3);
const CONFIRM_PAUSE: Duration = Duration::from_millis(50);

const LIST: Route = Route::new(
    Get,
    PATH,
    Role::Viewer,
    "The token `keys` of the answering node and its cluster, each with `id`, `fingerprint`, `is_accepted` and `is_retired`.",
);
const ADD: Route = Route::new(
    Put,
    KEY_PATH,
    Role::Admin,
    "Adds the key `main-2`, `main-3` and so on, derived from the authority's key. Returns the `keys`, and the nodes that are `unconfirmed`.",
);
const RETIRE: Route = Route::new(
    Delete,
    KEY_PATH,
    Role::Admin,
    "Retires a key for good. Returns the `keys`, and the nodes that are `unconfirmed`.",
);

/// The response of all routes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Listing {
    pub(crate) keys: Vec<Listed>,
    /// The nodes that have not confirmed a change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unconfirmed: Vec<NodeId>,
}

/// One key, as the answering node sees it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Listed {
    #[serde(flatten)]
    pub(crate) key: RingKey,
    pub(crate) is_accepted: bool,
    /// On a node from `init` or `join`: it has the id of a derived key, but the current authority yields another one.
    pub(crate) is_of_other_authority: bool,
}

impl Listing {
    pub(crate) fn ring_keys(&self) -> Vec<RingKey> {
        self.keys.iter().map(|listed| listed.key.clone()).collect()
    }
}

/// The routes for the admin port.
pub(crate) fn routes(follower: Arc<Follower>) -> Routes {
    Routes::default().route(LIST, list).route(ADD, add).route(RETIRE, retire).with_state(follower)
}

async fn list(State(follower): State<Arc<Follower>>) -> Json<Listing> {
    Json(follower.listing(Vec::new()))
}

async fn add(
    State(follower): State<Arc<Follower>>,
    Path(id): Path<String>,
) -> Result<Json<Listing>, Refused> {
    let generation: Generation = id.parse().map_err(Refused::bad_request)?;
    let id: KeyId = id.parse().map_err(Refused::bad_request)?;
    let issuer = follower.issuer().ok_or_else(|| {
        Refused::conflict(
            "this node does not have the authority's key (cluster.authority_key): ask one that does",
        )
    })?;
    let public_pem = generation.derive(&issuer.authority).map_err(Refused::conflict)?.public_pem;
    follower.change(|ring, configured| ring.add(id, public_pem, configured)).await.map(Json)
}

async fn retire(
    State(follower): State<Arc<Follower>>,
    Path(id): Path<String>,
) -> Result<Json<Listing>, Refused> {
    let id: KeyId = id.parse().map_err(Refused::bad_request)?;
    follower.change(|ring, configured| ring.retire(&id, configured)).await.map(Json)
}

impl Follower {
    pub(super) fn issuer(&self) -> Option<Arc<Issuer>> {
        self.node.connections().credentials().certificate.as_ref()?.issuer()
    }

    fn listing(&self, unconfirmed: Vec<NodeId>) -> Listing {
        let state = self.state.borrow();
        let configured = state.configured_keys();
        let mut ring = state.ring.clone();
        ring.merge(&configured);
        let setup = state.configured.config.cluster.authority_key.as_deref().and_then(FilePath::parent);
        let is_from_init = setup.is_some_and(|dir| dir.join(Generation::FIRST.private_file()).exists());
        let issuer = self.issuer().filter(|_| is_from_init);
        let derived = |id: &KeyId| Generation::of(id)?.fingerprint(&issuer.as_ref()?.authority).ok();
        let describe = |key: &RingKey| Listed {
            key: key.clone(),
            is_accepted: key.is_accepted(&configured),
            is_of_other_authority: derived(&key.id).is_some_and(|derived| derived != key.fingerprint),
        };
        Listing { keys: ring.keys().iter().map(describe).collect(), unconfirmed }
    }

    pub(super) async fn change(
        &self,
        change: impl FnOnce(&mut KeyRing, &[RingKey]) -> Result<(), RingError>,
    ) -> Result<Listing, Refused> {
        self.node.catch_up_records().await?;
        let record = self.record();
        let stored = record.as_deref().map(KeyRing::decode).transpose().map_err(Refused::conflict)?;
        let mut ring = stored.unwrap_or_default();
        let configured = {
            let state = self.state.borrow();
            if state.configured.verifier.is_none() {
                return Err(Refused::conflict("this node checks no tokens: set auth.keys first"));
            }
            ring.merge(state.ring.keys());
            state.configured_keys()
        };
        change(&mut ring, &configured).map_err(Refused::conflict)?;
        let value = Some(ring.encode().into());
        if !self.node.set_record(RecordTable::TokenKeys, KeyRing::RECORD.to_owned(), record, value).await? {
            return Err(Refused::conflict("the token keys have just been changed: try again"));
        }
        self.learn(&ring);
        let Some(nodes) = self.node.members() else {
            return Ok(self.listing(vec![self.node.identity().node]));
        };
        let answers = join_all(nodes.iter().map(|node| self.is_confirmed_by(*node, &ring))).await;
        let unconfirmed = nodes.into_iter().zip(answers).filter(|(_, is_confirmed)| !is_confirmed);
        Ok(self.listing(unconfirmed.map(|(node, _)| node).collect()))
    }

    /// Waits until a node has applied this ring, unless it is silent.
    async fn is_confirmed_by(&self, node: NodeId, ring: &KeyRing) -> bool {
        let confirmed = async {
            while self.ring_of(node).await.is_none_or(|mut theirs| theirs.merge(ring.keys())) {
                if !self.node.hears(node) {
                    return false;
                }
                sleep(CONFIRM_PAUSE).await;
            }
            true
        };
        timeout(CONFIRM_MAX, confirmed).await.unwrap_or(false)
    }
}

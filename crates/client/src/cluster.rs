//! What nodes report about the cluster, and about their copies of a room.

use reqwest::StatusCode;
use roomkeeper_protocol::ErrorCode;
use roomkeeper_types::{NodeId, RoomName};

use crate::dial::parse_base;
use crate::rest::{at, json};
use crate::{Client, ClusterMap, Error, LocalCopy, NodeEntry, NodeReport};

impl Client {
    /// Nodes and shards, as the first seed that answers sees them.
    ///
    /// # Errors
    /// [`Error::Deadline`].
    pub async fn cluster_map(&self) -> Result<ClusterMap, Error> {
        self.get_json("/v1/cluster", &[]).await
    }

    /// What the node at this URL says of itself and the cluster. With `relay_to`, it asks that node instead.
    ///
    /// # Errors
    /// [`Error::Unreachable`] and the like: nothing is retried.
    pub async fn report_of(&self, node: &str, relay_to: Option<NodeId>) -> Result<NodeReport, Error> {
        let query = relay_to.map(|other| ("node", other.0.to_string()));
        let url = at(&parse_base(node)?, "/v1/cluster", query.as_slice());
        json(&url, &self.get(&url).await?)
    }

    /// Whether that node says it is ready, and what it says otherwise.
    ///
    /// # Errors
    /// [`Error::Refused`] with the node's words, [`Error::Unreachable`].
    pub async fn ready(&self, node: &str) -> Result<(), Error> {
        self.get(&at(&parse_base(node)?, "/readyz", &[])).await.map(drop)
    }

    /// A node's own copy of a room; `None` if the node has no replica of it.
    ///
    /// # Errors
    /// [`Error::Unreachable`] and the like: nothing is retried.
    pub async fn local_copy(&self, node: &str, room: &RoomName) -> Result<Option<LocalCopy>, Error> {
        let query = [("replica", "local".to_owned())];
        let url = at(&parse_base(node)?, &format!("/v1/rooms/{}", room.in_path()), &query);
        match self.get(&url).await {
            Ok(body) => json(&url, &body).map(Some),
            Err(error) if is_not_found(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// A node's own copy of a room, for a node whose URL may be unreachable from here. A seed then relays the request.
    ///
    /// # Errors
    /// As [`Client::local_copy`].
    pub async fn copy_at(&self, node: &NodeEntry, room: &RoomName) -> Result<Option<LocalCopy>, Error> {
        let direct = self.local_copy(&node.url, room).await;
        if matches!(&direct, Ok(Some(copy)) if copy.node == node.node) {
            return direct;
        }
        let query = [("replica", "local".to_owned()), ("node", node.node.0.to_string())];
        for seed in self.seeds.iter() {
            let url = at(seed, &format!("/v1/rooms/{}", room.in_path()), &query);
            match self.get(&url).await {
                Ok(body) => return json(&url, &body).map(Some),
                Err(error) if is_not_found(&error) => return Ok(None),
                Err(error) => tracing::debug!(%error, node = %node.node, "a seed did not relay to a node"),
            }
        }
        direct
    }
}

fn is_not_found(error: &Error) -> bool {
    match error {
        Error::Server(error) => error.code == ErrorCode::NotFound,
        Error::Refused { status, .. } => *status == StatusCode::NOT_FOUND.as_u16(),
        _ => false,
    }
}

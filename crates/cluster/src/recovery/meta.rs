//! Restarts meta from the copy of one stopped node, after it has lost the majority of its voters for good. Without meta
//! no node can join, no shard can move, and no operator's command is carried out.

use std::path::Path;
use std::time::Duration;

use roomkeeper_consensus::commands_behind_rows;
use roomkeeper_datadir::DataDir;
use roomkeeper_meta::{MetaState, StoredIdentity, Surviving, read_state};
use roomkeeper_net::{Credentials, FileBudget};
use roomkeeper_types::{ClusterId, NodeId, ReplicaId};

use crate::error::StartError;
use crate::recovery::liveness::{NodeAddresses, probe_liveness};

/// Longest wait for one node's sign of life.
const TIMEOUT: Duration = Duration::from_secs(3);

/// What a stopped node knows of its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetaCopy {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node whose copy it is.
    pub node: NodeId,
    /// All nodes.
    pub nodes: Vec<NodeAddresses>,
}

impl MetaCopy {
    /// Why meta must not continue from this copy without the `lost` nodes, as far as this machine can ask the others: a lost
    /// node is unknown, is this node itself or still runs, or meta has a majority. `credentials` are a node's.
    pub async fn objection(&self, lost: &[NodeId], credentials: &Credentials) -> Option<String> {
        let is_known = |node: &NodeId| self.nodes.iter().any(|at| at.node == *node);
        if lost.contains(&self.node) {
            return Some(format!(
                "{} is the node whose copy meta goes on from: name only other nodes as lost, or use the copy of another one",
                self.node
            ));
        }
        if let Some(node) = lost.iter().find(|node| !is_known(node)) {
            return Some(format!("{node} is not a node of this cluster: name only nodes that are listed"));
        }
        let others: Vec<NodeAddresses> =
            self.nodes.iter().filter(|at| at.node != self.node).cloned().collect();
        let signs = probe_liveness(self.cluster, &others, credentials, TIMEOUT).await;
        if let Some((node, sign)) = signs.running.iter().find(|(node, _)| lost.contains(node)) {
            return Some(format!(
                "{node} is not lost: {sign}. If meta has no majority, start the nodes that are missing. Give up only nodes \
                 that never come back, and switch them off first"
            ));
        }
        if let Some((witness, leader)) = signs.meta {
            return Some(format!(
                "meta has a majority without {}: {leader} leads it, says {witness}. Start {} again",
                self.node, self.node
            ));
        }
        let peer = signs.secretive.first()?;
        Some(format!(
            "a node answers at {peer}, but tells only nodes of its cluster which one it is: name the configuration that {} \
             is started with (--config), or set what it has in the environment (ROOMKEEPER_CLUSTER_CA, …_SECRET)",
            self.node
        ))
    }
}

/// Meta was not recovered.
#[derive(Debug, thiserror::Error)]
pub enum RescueError {
    /// The data directory is not a stopped node's.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The node's copy of meta cannot be read.
    #[error("this node's copy of meta cannot be read: {0}; try that of another node")]
    Unreadable(String),
    /// Nodes that the copy does not know, or the node itself.
    #[error("{0} is not one of the other nodes of this cluster")]
    NotAnother(NodeId),
}

/// Reads what the stopped node in this data directory knows of its cluster. Blocks.
///
/// # Errors
/// [`RescueError`].
pub fn read_meta(path: &Path) -> Result<MetaCopy, RescueError> {
    let (_dir, identity, state) = open(path)?;
    Ok(MetaCopy { cluster: identity.cluster, node: identity.node, nodes: NodeAddresses::all(&state) })
}

/// From its next start on, the stopped node in this data directory leads a new meta group that begins with its copy.
/// The `lost` nodes are removed from the cluster: they must never run again. Blocks.
///
/// # Errors
/// [`RescueError`]; nothing is changed then.
pub fn recover_meta(path: &Path, lost: &[NodeId]) -> Result<(), RescueError> {
    let (dir, mut identity, state) = open(path)?;
    let is_another = |node: &&NodeId| **node != identity.node && state.nodes.contains_key(node);
    if let Some(node) = lost.iter().find(|node| !is_another(node)) {
        return Err(RescueError::NotAnother(*node));
    }
    // The former group's replica, also when this is done twice before a start.
    let from = identity.surviving.take().map_or(identity.meta_replica, |earlier| earlier.from);
    identity.surviving = Some(Surviving { from, lost: lost.to_vec() });
    identity.meta_replica = state.replica_beyond();
    identity.peers.retain(|(node, _)| !lost.contains(node));
    Ok(identity.save(dir.path()).map_err(StartError::from)?)
}

/// A node that was told to lead a new meta group, and has not begun it, takes the order back if a node that was said to be
/// lost runs, or meta has a majority.
///
/// # Errors
/// The disk failed.
pub(crate) async fn reconsider(
    dir: &DataDir,
    mut identity: StoredIdentity,
    credentials: &Credentials,
) -> Result<StoredIdentity, StartError> {
    let Some(surviving) = identity.surviving.clone() else { return Ok(identity) };
    if dir.data.replicas().contains(&identity.meta_replica) {
        return Ok(identity);
    }
    // Who opens an unreadable copy says what is wrong with it.
    let Ok(state) = read_copy(dir, surviving.from) else { return Ok(identity) };
    let copy = MetaCopy { cluster: identity.cluster, node: identity.node, nodes: NodeAddresses::all(&state) };
    if let Some(why) = copy.objection(&surviving.lost, credentials).await {
        tracing::error!(why, "meta is not recovered from this node's copy, which starts as before");
        (identity.surviving, identity.meta_replica, identity.peers) = (None, surviving.from, state.peers());
        identity.save(dir.path()).map_err(StartError::from)?;
    }
    Ok(identity)
}

fn open(path: &Path) -> Result<(DataDir, StoredIdentity, MetaState), RescueError> {
    let none = || StartError::NoIdentity { path: path.to_owned() };
    let identity = StoredIdentity::load(path).map_err(StartError::from)?.ok_or_else(none)?;
    let dir = DataDir::open(path, &FileBudget::default()).map_err(StartError::from)?;
    let replica = identity.surviving.as_ref().map_or(identity.meta_replica, |surviving| surviving.from);
    let state = read_copy(&dir, replica)?;
    Ok((dir, identity, state))
}

/// The state of meta by this replica's rows and log. Blocks.
fn read_copy(dir: &DataDir, replica: ReplicaId) -> Result<MetaState, RescueError> {
    let unreadable = |error: &dyn std::fmt::Display| RescueError::Unreadable(error.to_string());
    let store = dir.data.replica(replica).map_err(|error| unreadable(&error))?;
    let mut state = read_state(&store).map_err(|error| unreadable(&error))?;
    for command in commands_behind_rows(&dir.log, &dir.data, replica).map_err(|error| unreadable(&error))? {
        // An entry that is refused changes nothing.
        if let Ok(command) = state.read_entry(&command).map_err(|error| unreadable(&error))? {
            state.apply(command);
        }
    }
    if state.nodes.is_empty() {
        return Err(unreadable(&"it is empty"));
    }
    Ok(state)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn lost_node_must_be_one_of_the_others() {
        let at = |node| NodeAddresses { node, peer: String::new(), client_url: String::new() };
        let nodes = vec![at(NodeId(1)), at(NodeId(2))];
        let copy = MetaCopy { cluster: ClusterId([7; 16]), node: NodeId(1), nodes };
        let own = copy.objection(&[NodeId(2), NodeId(1)], &Credentials::default()).await.unwrap();
        assert!(own.starts_with("n1 is the node whose copy"), "{own}");
        let unknown = copy.objection(&[NodeId(2), NodeId(9)], &Credentials::default()).await.unwrap();
        assert!(unknown.starts_with("n9 is not a node of this cluster"), "{unknown}");
    }
}

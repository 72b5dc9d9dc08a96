//! Two ways to found a cluster that, unlike `cluster.bootstrap`, are still safe after the founder loses its disk.

use std::io::ErrorKind;
use std::path::Path;

use roomkeeper_cluster::{BOOTSTRAP_FILE, Node, NodeConfig, Start, StartError, has_identity};
use roomkeeper_gateway::admin::limits;
use roomkeeper_owner::trash;

use super::ServeError;
use crate::config::Config;

/// Makes the node a founder if `roomkeeper init` has left its file in the data directory, or if it is the first of
/// `cluster.initial_peers` and the others have no data either. Returns whether it did.
pub(super) async fn decide(config: &Config, node: &mut NodeConfig) -> Result<bool, ServeError> {
    if has_identity(&node.data_dir) {
        return Ok(false);
    }
    let founds = match node.start {
        Start::Existing => node.data_dir.join(BOOTSTRAP_FILE).exists(),
        _ => is_founding_peer(config, node).await?,
    };
    if founds {
        node.start = config.bootstrap()?;
    }
    Ok(founds)
}

/// Whether the node is the first of `cluster.initial_peers`, and the others have no data.
pub(super) async fn is_founding_peer(config: &Config, node: &NodeConfig) -> Result<bool, StartError> {
    let is_first = config.cluster.initial_peers.first() == Some(&node.advertise.peer);
    let uses_peers = !config.cluster.bootstrap && config.cluster.join.is_empty();
    Ok(is_first && uses_peers && node.are_all_seeds_empty().await?)
}

/// Once the node has an identity: sets a new cluster's first limit, has it keep deleted rooms, and deletes the file of `roomkeeper init`.
pub(super) async fn finish(node: &Node, data_dir: &Path, founds: bool) {
    let path = data_dir.join(BOOTSTRAP_FILE);
    // The file is still there if the founder's first start ended early.
    if founds || path.exists() {
        if let Err(error) = limits::set_initial(node).await {
            tracing::warn!(%error, "users' own rooms have no limit: run `roomkeeper limit set --own-rooms`");
        }
        if let Err(error) = trash::set_keeping(node, true).await {
            tracing::warn!(%error, "deleted rooms cannot be brought back: run `roomkeeper room keep-deleted on`");
        }
    }
    if let Err(error) = std::fs::remove_file(&path)
        && error.kind() != ErrorKind::NotFound
    {
        tracing::warn!(path = %path.display(), %error, "cannot delete the permission to found a cluster");
    }
}

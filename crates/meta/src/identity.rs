//! Who this node is: drawn or granted once, kept in a small synced file of its own, so that it outlives the loss of a
//! database. A directory without it is no node's.

use std::fmt;
use std::path::Path;

use roomkeeper_consensus::versioned;
use roomkeeper_storage::{Error as StorageError, read_checked, write_checked};
use roomkeeper_types::{ClusterId, NodeId, ReplicaId, ShardCount};
use serde::{Deserialize, Serialize};

use crate::format::{Format, TooOld};
use crate::released;

/// The founder of a cluster is always this node, with this replica of meta.
pub const FOUNDER: NodeId = NodeId(1);
/// The founder's replica of meta.
pub const FOUNDER_META: ReplicaId = ReplicaId(1);

/// Files in the data directory.
pub const IDENTITY_FILE: &str = "identity";
/// Holds the [`JoinNonce`].
pub const NONCE_FILE: &str = "join-nonce";
const IDENTITY_VERSION: u8 = 1;

/// The identity or the join nonce cannot be loaded or saved.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The file is damaged.
    #[error("the identity in the data directory is unreadable: {0}")]
    Unreadable(String),
    /// A newer release wrote the file.
    #[error(transparent)]
    TooOld(#[from] TooOld),
    /// The disk failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// Who this node is, as the gateway shows it.
#[derive(Debug, Clone)]
pub struct Identity {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// What clients reach this node by: `http://host:port`, no trailing slash.
    pub client_url: String,
}

/// What a data directory says of its node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredIdentity {
    /// The cluster's id.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// The cluster's format when this node founded or joined it.
    pub format: Format,
    /// The number of shards, which never changes.
    pub shards: ShardCount,
    /// Signs relayed requests.
    pub relay_key: RelayKey,
    /// This node's replica of the meta group; another one after it was lost.
    pub meta_replica: ReplicaId,
    /// Set until the cluster's first entry is applied. Only until then may this node initialise the meta group:
    /// afterwards an empty log has lost its entries.
    pub founding: Option<Founding>,
    /// Set until meta, which had lost its majority, goes on with this node's replica.
    pub surviving: Option<Surviving>,
    /// Peer addresses as they were at the join or when this node last ran: a way back to the cluster before meta is
    /// filled.
    pub peers: Vec<(NodeId, String)>,
}

/// An operator's word that meta has lost its majority for good.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Surviving {
    /// This node's replica in the former group, whose copy the new one begins with.
    pub from: ReplicaId,
    /// The nodes that never come back.
    pub lost: Vec<NodeId>,
}

/// The key that nodes sign relayed requests with, so that no client passes for a node. The founder draws it, and every
/// node gets it when it joins. Only the peer port and the nodes' disks have it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayKey(pub [u8; 32]);

impl RelayKey {
    /// A random key.
    pub fn draw() -> Self {
        Self(rand::random())
    }
}

impl AsRef<[u8]> for RelayKey {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for RelayKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RelayKey(..)")
    }
}

/// What a new cluster is to be like.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Founding {
    /// Copies of each shard.
    pub replicas: u32,
    /// Shards are first placed when this many nodes have joined.
    pub initial_nodes: u32,
}

impl StoredIdentity {
    /// The identity in this directory, if it has one. Blocks.
    pub fn load(dir: &Path) -> Result<Option<Self>, IdentityError> {
        let unreadable = |error: &dyn std::fmt::Display| IdentityError::Unreadable(error.to_string());
        let bytes = match read_checked(&dir.join(IDENTITY_FILE)) {
            Ok(Some(bytes)) => bytes,
            Ok(None) => return Ok(None),
            Err(error @ StorageError::Corrupt { .. }) => return Err(unreadable(&error)),
            Err(error) => return Err(error.into()),
        };
        let identity: Self = versioned::decode(IDENTITY_VERSION, &bytes)
            .or_else(|error| released::decode_identity(&bytes).map_err(|_| unreadable(&error)))?;
        identity.format.check(dir.display())?;
        Ok(Some(identity))
    }

    /// Puts it on disk. Blocks.
    pub fn save(&self, dir: &Path) -> Result<(), IdentityError> {
        Ok(write_checked(&dir.join(IDENTITY_FILE), &versioned::encode(IDENTITY_VERSION, self))?)
    }
}

/// Whether the data directory is a node's already.
#[must_use]
pub fn has_identity(dir: &Path) -> bool {
    dir.join(IDENTITY_FILE).exists()
}

/// Names one intention to join. Kept on disk before anyone is asked, so that a node that dies between being
/// taken in and storing its identity is given the same one when it asks again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct JoinNonce(pub [u8; 16]);

impl JoinNonce {
    /// The directory's; a founder has none. Blocks.
    pub fn load(dir: &Path) -> Result<Option<Self>, IdentityError> {
        let Some(bytes) = read_checked(&dir.join(NONCE_FILE))? else { return Ok(None) };
        let nonce = bytes.try_into().map(Self);
        nonce.map(Some).map_err(|_| IdentityError::Unreadable("the join nonce is not 16 bytes".into()))
    }

    /// The directory's, drawn if it has none. Blocks.
    pub fn load_or_draw(dir: &Path) -> Result<Self, IdentityError> {
        if let Some(nonce) = Self::load(dir)? {
            return Ok(nonce);
        }
        let nonce = Self(rand::random());
        write_checked(&dir.join(NONCE_FILE), &nonce.0)?;
        Ok(nonce)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::FORMAT;

    fn identity() -> StoredIdentity {
        StoredIdentity {
            cluster: ClusterId([7; 16]),
            node: NodeId(3),
            format: FORMAT,
            shards: ShardCount::DEFAULT,
            relay_key: RelayKey([9; 32]),
            meta_replica: ReplicaId(3),
            founding: None,
            surviving: None,
            peers: vec![(NodeId(1), "a:1".to_owned())],
        }
    }

    #[test]
    fn identity_saved_is_loaded_again() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(StoredIdentity::load(dir.path()).unwrap(), None);
        identity().save(dir.path()).unwrap();
        assert_eq!(StoredIdentity::load(dir.path()).unwrap(), Some(identity()));
    }

    #[test]
    fn identity_that_is_unreadable_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        for row in [&b""[..], b"\x09", b"\x01\x01"] {
            write_checked(&dir.path().join(IDENTITY_FILE), row).unwrap();
            let error = StoredIdentity::load(dir.path()).err();
            assert!(matches!(error, Some(IdentityError::Unreadable(_))), "{row:?}");
        }
    }

    #[test]
    fn nonce_is_drawn_once_per_directory() {
        let dir = tempfile::tempdir().unwrap();
        let drawn = JoinNonce::load_or_draw(dir.path()).unwrap();
        assert_eq!(JoinNonce::load_or_draw(dir.path()).unwrap(), drawn);
        write_checked(&dir.path().join(NONCE_FILE), b"short").unwrap();
        assert!(JoinNonce::load_or_draw(dir.path()).is_err());
    }
}

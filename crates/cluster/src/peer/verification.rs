//! What a shard's owner and its replicas exchange in one step of a verification. From format 7 on.

use std::time::Duration;

use roomkeeper_types::{LogPosition, ReplicaId, ShardId};
use serde::{Deserialize, Serialize};

/// Asks a replica to hash its rows from a key on, as they were at a barrier.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HashRequest {
    pub(crate) shard: ShardId,
    pub(crate) replica: ReplicaId,
    pub(crate) barrier: LogPosition,
    pub(crate) from: Vec<u8>,
}

/// A replica's answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hashed {
    /// The digest of the rows, or why they are unreadable.
    pub(crate) digest: Result<Digest, String>,
    /// How long its node wants to rest before the next step.
    pub(crate) pause: Duration,
}

/// The hash of a range of rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Digest {
    pub(crate) hash: [u8; 32],
    /// Of the hashed keys and values.
    pub(crate) bytes: u64,
    /// The first key after the range. `None`: no row follows.
    pub(crate) next: Option<Vec<u8>>,
}

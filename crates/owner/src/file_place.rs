//! Decides where a new file keeps its bytes.

use roomkeeper_room::FileKey;
use roomkeeper_types::{ClusterId, ShardId};

/// The secret and the folder of a new file.
#[derive(Debug, Clone)]
pub struct FilePlace {
    /// Random.
    pub key: FileKey,
    /// The whole name of the folder for its objects. `None`: its bytes are embedded.
    pub folder: Option<String>,
}

impl FilePlace {
    /// `prefix` is the shard's [`folder_prefix`], if new files go to S3.
    pub(crate) fn new(prefix: Option<String>) -> Self {
        let folder = prefix.map(|prefix| format!("{prefix}/{:032x}", rand::random::<u128>()));
        Self { key: FileKey(rand::random()), folder }
    }
}

/// The parent of all folders that a cluster makes for a shard, without a slash at its end.
#[must_use]
pub fn folder_prefix(cluster: ClusterId, shard: ShardId) -> String {
    format!("{cluster}/{}", shard.0)
}

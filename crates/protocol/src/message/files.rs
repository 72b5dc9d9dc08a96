//! The command `links`, which `docs/files.md` describes.

use std::collections::BTreeMap;

use roomkeeper_types::{FileId, Timestamp};
use serde::{Deserialize, Serialize};

use super::RoomRef;

/// The feature in the reply to `hello` for uploads, `links` and messages with files.
pub const FILES_FEATURE: &str = "files";

/// Get links that download files without other credentials.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Links {
    /// The room.
    #[serde(flatten, skip_deserializing)]
    pub room: RoomRef,
    /// 1 to [`LINKS_MAX`](roomkeeper_types::LINKS_MAX) files or thumbnails. They may repeat.
    pub files: Vec<FileId>,
}

/// The links to the files that the client may read. The others are left out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinksOk {
    /// Each is a percent-encoded path with its query, relative to the cluster's base URL.
    pub links: BTreeMap<FileId, String>,
    /// When the links expire.
    pub expires: Timestamp,
}

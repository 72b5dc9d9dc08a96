//! The command `links`, and the withholding of files from clients that do not know them. `docs/files.md` describes both.

use std::collections::BTreeMap;

use roomkeeper_types::{FileId, Timestamp};
use serde::{Deserialize, Serialize};

use super::{Item, Push, Reply, RoomRef};

/// The feature in `hello`, and in its reply, for uploads, `links` and messages with files.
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

impl Item {
    fn has_files(&self) -> bool {
        !self.files().is_empty()
    }

    fn withhold_files(&mut self) {
        if let Some(files) = self.attributes.as_mut().and_then(|attributes| attributes.files.as_mut()) {
            files.clear();
        }
    }
}

impl Push {
    /// The push for a JSON client without [`Features::files`](crate::Features::files), with `"files": []` in place of each list.
    /// `None` if no item has files: the push itself serves that client, and nothing is copied.
    #[must_use]
    pub fn with_files_withheld(&self) -> Option<Self> {
        fn withheld(items: &[Item]) -> Option<Vec<Item>> {
            let mut items = items.iter().any(Item::has_files).then(|| items.to_vec())?;
            items.iter_mut().for_each(Item::withhold_files);
            Some(items)
        }
        match self {
            Self::Messages { room, items } => {
                withheld(items).map(|items| Self::Messages { room: room.clone(), items })
            }
            Self::Sync { room, items } => {
                withheld(items).map(|items| Self::Sync { room: room.clone(), items })
            }
            // Messages with files cannot be held, and a summary keeps the list.
            Self::Held { .. }
            | Self::View(_)
            | Self::Presence(_)
            | Self::Signal(_)
            | Self::RolledBack { .. }
            | Self::Deleted { .. }
            | Self::Resumed { .. }
            | Self::Moved(_)
            | Self::Redirect(_) => None,
        }
    }
}

impl Reply {
    /// Puts `"files": []` in place of each list of a reply to `history` or `page`, for a JSON client without
    /// [`Features::files`](crate::Features::files). Other replies stay as they are.
    pub fn withhold_files(&mut self) {
        if let Self::History(history) = self {
            history.items.iter_mut().for_each(Item::withhold_files);
        } else if let Self::Page(page) = self {
            page.items.iter_mut().for_each(|message| message.item.withhold_files());
        }
    }
}

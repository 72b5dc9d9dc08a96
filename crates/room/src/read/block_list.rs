//! The stored form of a block list: the last item of the room `~USER:blocks`, whose data is `{"users": […]}`.

use std::collections::BTreeMap;

use bytes::Bytes;
use roomkeeper_types::{LifeId, Offset, RoomName, UserId};
use serde_json::{Value, json};

use super::{block_changes, blocker_of, history};
use crate::entry::command::PayloadKind;
use crate::entry::command::blocks::BlockCopy;
use crate::{Rows, RowsError};

/// Most users of a list that count. A message of the default size holds fewer.
const USERS_MAX: usize = 16_384;
/// Most changes of one delivery. It also ends once its copies have this many bytes.
const DELIVERY_CHANGES: usize = 1_000;
const DELIVERY_BYTES: usize = 256 << 10;

/// A list as its room has it.
pub struct StoredList {
    /// The life of that room.
    pub life: LifeId,
    /// The offset that the next list gets.
    pub next: Offset,
    /// The oldest block first.
    pub users: Vec<UserId>,
}

impl StoredList {
    /// `None`: the room is missing. Users can write anything there, so whatever is not a user's name is left out.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn read(rows: &impl Rows, room: &RoomName) -> Result<Option<Self>, RowsError> {
        let Some(room) = super::room(rows, room)? else { return Ok(None) };
        let last = Offset(room.next.get() - 1);
        let content = history(rows, room.life, last, last, 1, 0)?.pop().map(|item| item.payload.split().1);
        let json = content.filter(|content| content.kind == PayloadKind::Json);
        let data: Value = json.and_then(|json| serde_json::from_slice(&json.bytes).ok()).unwrap_or_default();
        let names = data["users"].as_array().into_iter().flatten();
        let users = names.filter_map(|name| name.as_str()?.parse().ok()).take(USERS_MAX).collect();
        Ok(Some(Self { life: room.life, next: room.next, users }))
    }

    /// Whether a further user would not count.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.users.len() >= USERS_MAX
    }

    /// The data of the item that stores it.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        json!({ "users": self.users }).to_string().into()
    }
}

/// Some of a shard's pending changes, and the copies that bring them to the other shards.
pub struct BlockDelivery {
    /// The versions of the changes, ascending.
    pub versions: Vec<u64>,
    /// Each has the present list, which may be newer than its change.
    pub copies: Vec<BlockCopy>,
}

impl BlockDelivery {
    /// Reads the oldest changes above a version.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn read(rows: &impl Rows, after: u64) -> Result<Self, RowsError> {
        let mut versions = Vec::new();
        let mut copies = BTreeMap::<_, BlockCopy>::new();
        let mut bytes = 0;
        for change in block_changes(rows, after, DELIVERY_CHANGES)? {
            versions.push(change.version);
            if let Some(copy) = copies.get_mut(&change.room) {
                copy.version = change.version;
            } else if let Some(user) = blocker_of(&change.room) {
                let list =
                    StoredList::read(rows, &change.room)?.iter().flat_map(|list| &list.users).collect();
                let copy = BlockCopy { user, version: change.version, list };
                bytes += copy.encoded_len();
                copies.insert(change.room, copy);
            }
            if bytes >= DELIVERY_BYTES {
                break;
            }
        }
        Ok(Self { versions, copies: copies.into_values().collect() })
    }
}

//! The stored form of a block list: the last item of the room `~USER:blocks`, whose data is `{"users": […]}`.

use bytes::Bytes;
use roomkeeper_room::{PayloadKind, Rows, RowsError, read};
use roomkeeper_types::{LifeId, Offset, RoomName, UserId};
use serde_json::{Value, json};

/// Most users of a list that count. A message of the default size holds fewer.
const USERS_MAX: usize = 16_384;

/// A list as its room has it.
pub(crate) struct StoredList {
    pub(crate) life: LifeId,
    /// The offset that the next list gets.
    pub(crate) next: Offset,
    /// The oldest block first.
    pub(crate) users: Vec<UserId>,
}

impl StoredList {
    /// `None`: the room is missing. Users can write anything there, so whatever is not a user's name is left out.
    pub(crate) fn read(rows: &impl Rows, room: &RoomName) -> Result<Option<Self>, RowsError> {
        let Some(room) = read::room(rows, room)? else { return Ok(None) };
        let last = Offset(room.next.get() - 1);
        let content =
            read::history(rows, room.life, last, last, 1, 0)?.pop().map(|item| item.payload.split().1);
        let json = content.filter(|content| content.kind == PayloadKind::Json);
        let data: Value = json.and_then(|json| serde_json::from_slice(&json.bytes).ok()).unwrap_or_default();
        let names = data["users"].as_array().into_iter().flatten();
        let users = names.filter_map(|name| name.as_str()?.parse().ok()).take(USERS_MAX).collect();
        Ok(Some(Self { life: room.life, next: room.next, users }))
    }

    pub(crate) fn is_full(&self) -> bool {
        self.users.len() >= USERS_MAX
    }

    pub(crate) fn encode(&self) -> Bytes {
        json!({ "users": self.users }).to_string().into()
    }
}

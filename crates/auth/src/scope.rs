//! Scopes: the actions that a token allows on a pattern of rooms.

use roomkeeper_types::RoomName;
use serde::{Deserialize, Serialize};

use crate::{Actions, RoomPattern};

/// Some actions on some rooms: `{"rooms": "chat.*", "actions": ["publish", "subscribe"]}` in a token. Members that
/// are not known are ignored, except that they never grant anything.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scope {
    /// Which rooms.
    pub rooms: RoomPattern,
    /// What may be done with them.
    pub actions: Actions,
}

impl Scope {
    /// The scope of one room. `None`: no pattern names it, as it is a user's own room, which scopes do not govern.
    #[must_use]
    pub fn of_room(room: &RoomName, actions: Actions) -> Option<Self> {
        let rooms = room.as_str().parse().ok().filter(|_| room.user().is_none())?;
        Some(Self { rooms, actions })
    }
}

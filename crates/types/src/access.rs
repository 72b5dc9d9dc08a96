//! Who may use a room.

use serde::{Deserialize, Serialize};

/// What decides whether a user may use a room.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Access {
    /// The token alone.
    #[default]
    Token,
    /// Both the token and the user's grant in the room.
    Granted,
}

/// How much of a room's past a grant shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Since {
    /// All that the granting user sees.
    Beginning,
    /// Nothing before the user's grant. A user who has a grant already keeps its start.
    Now,
}

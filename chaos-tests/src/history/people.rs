//! Events of the users who block each other, and of the groups whose members leave.

use roomkeeper_types::{RoomName, UserId};
use serde::{Deserialize, Serialize};

use super::event::At;

/// What happened between a user and their partner. The user blocks the partner once, and unblocks them at most once, so a delayed
/// request can never lift a block before its [`Unblocking`](Self::Unblocking).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum BlockEvent {
    /// The block that was first sent at `began` is acked, perhaps with `pending`.
    Blocked { began: At, is_pending: bool },
    /// The unblock is about to be sent for the first time.
    Unblocking,
    /// The partner's publish in a pair, first sent at `began`, is acked or `forbidden`.
    Published { began: At, room: RoomName, is_stored: bool },
    /// After the load: whether the user's list has the partner, and whether each shard's pair stores the partner's publish.
    Settled { is_listed: bool, pairs: Vec<(RoomName, bool)> },
}

/// What happened in a group. Its first manager departs, and one of its members never does.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum GroupEvent {
    /// The group is created. Its `manager` will be erased, or else leave.
    Created { manager: UserId, is_erased: bool },
    /// A backend has read the grants. Both lists are empty if the room is gone.
    Grants { members: Vec<UserId>, managers: Vec<UserId> },
}

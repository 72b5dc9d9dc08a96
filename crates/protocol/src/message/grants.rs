//! The commands that change and list a room's grants, and their replies.

use roomkeeper_types::{Actions, Offset, Since, Timestamp, UserId};
use serde::{Deserialize, Serialize};

use super::RoomRef;
use crate::codec::fields;

/// Set a user's actions in a room. JSON refuses unknown fields, as a misspelt `actions` or `since` would grant too much.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self", deny_unknown_fields)]
pub struct Grant {
    /// The room.
    #[serde(flatten, skip_deserializing)]
    pub room: RoomRef,
    /// Who gets the grant.
    pub user: UserId,
    /// At least one; `None`: [`Actions::MEMBER`].
    #[serde(default, deserialize_with = "fields::known_actions", skip_serializing_if = "Option::is_none")]
    pub actions: Option<Actions>,
    /// `None`: the beginning for a new grant, and no change otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Since>,
    /// `false`: a new member starts with nothing unread.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unread: Option<bool>,
    /// The user who invites, if a backend acts for one. A new member must not have blocked that user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<UserId>,
}

/// Remove a user's grant. JSON refuses unknown fields, as a misspelt `user` would remove the sender's.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self", deny_unknown_fields)]
pub struct Revoke {
    /// The room.
    #[serde(flatten, skip_deserializing)]
    pub room: RoomRef,
    /// Whose grant; `None`: the client's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<UserId>,
}

/// List a room's grants in the order of their users.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Grants {
    /// The room.
    #[serde(flatten, skip_deserializing)]
    pub room: RoomRef,
    /// Only users after this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<UserId>,
    /// At most this many, up to 1,000; `None`: 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
}

/// A grant or a revocation is in effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantOk {
    /// The offset of its item, or the room's last offset if nothing changed.
    pub offset: Offset,
}

/// A page of a room's grants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantsOk {
    /// In the order of their users.
    pub grants: Vec<GrantEntry>,
    /// The value for [`Grants::after`]; `None` at the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<UserId>,
}

/// One user's grant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantEntry {
    /// The user.
    pub user: UserId,
    /// What the user may do.
    pub actions: Actions,
    /// First offset that the user may read.
    pub since: Offset,
    /// When the user's restriction ends, while it lasts. Only managers and the user see it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restricted_until: Option<Timestamp>,
}

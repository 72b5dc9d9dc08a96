//! The names under which the cluster itself acts.

use crate::{RoomName, UserId};

/// A name that no client can act under. The texts are stored, and `clients/app` repeats those that apps see: never change them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReservedName {
    /// The room of the audit log.
    Audit,
    /// The receiver of an app's calls, and the sender of their results.
    Calls,
    /// The sender of the event `erased`.
    Erasure,
    /// The sender of the events `joined` and `left`.
    Presence,
    /// The user who owns the cursors of all webhooks.
    Webhooks,
}

impl ReservedName {
    /// Every reserved name.
    pub const ALL: [Self; 5] = [Self::Audit, Self::Calls, Self::Erasure, Self::Presence, Self::Webhooks];

    /// The name as text.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Audit => "~cluster:audit",
            Self::Calls => "~cluster:calls",
            Self::Erasure => "~cluster:erasure",
            Self::Presence => "~cluster:presence",
            Self::Webhooks => "~cluster:webhooks",
        }
    }

    /// Whether a room's or user's name is reserved.
    #[must_use]
    pub fn includes(name: &str) -> bool {
        Self::ALL.iter().any(|reserved| reserved.as_str() == name)
    }

    /// The name as a room.
    #[must_use]
    pub fn room(self) -> RoomName {
        self.as_str().parse().expect("a reserved name is a valid room name")
    }

    /// The name as a user.
    #[must_use]
    pub fn user(self) -> UserId {
        UserId::from(&self.room())
    }
}

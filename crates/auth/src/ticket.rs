//! A token's stand-in for a URL, which opens the events of one room.

use roomkeeper_types::{RoomName, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{Identity, Sealed, TokenRef};

const LIFETIME_MS: u64 = 3_600_000;

/// The content of a ticket.
#[derive(Debug, Serialize, Deserialize)]
pub struct Ticket {
    room: RoomName,
    identity: Identity,
    /// Revoking this token revokes the ticket.
    token: Option<TokenRef>,
}

impl Sealed for Ticket {
    const PREFIX: &'static str = "rkt_";
}

impl Ticket {
    /// A ticket for an hour, or until the identity's token expires.
    #[must_use]
    pub fn new(identity: &Identity, room: RoomName, now: Timestamp) -> Self {
        let narrowed = identity.clone().narrowed_to(&room).until(Timestamp(now.millis() + LIFETIME_MS));
        Self { room, identity: narrowed, token: identity.token().cloned() }
    }

    /// When it expires.
    #[must_use]
    pub fn expires(&self) -> Option<Timestamp> {
        self.identity.expires()
    }

    /// Its holder, who may have expired. `None`: it is for another room.
    #[must_use]
    pub fn holder(self, room: &RoomName) -> Option<Identity> {
        let identity = match self.token {
            Some(token) => self.identity.with_token(token),
            None => self.identity,
        };
        (self.room == *room).then_some(identity)
    }
}

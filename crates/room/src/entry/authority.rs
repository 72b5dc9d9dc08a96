//! The part of a sender's token that a command carries into the log.

use roomkeeper_types::{Access, Via};

use super::command::Publish;

/// What the token of a command's sender allows in the room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Authority {
    /// The token lacks `manage`.
    Member,
    /// The token has `manage`, but needs a grant in a room with grants. Every client of a cluster without tokens has this.
    Manager,
    /// The token has `manage`, and needs no grant.
    Exempt,
}

impl Authority {
    /// For the commands that store only whether their sender is exempt.
    #[must_use]
    pub fn exempt_if(is_exempt: bool) -> Self {
        if is_exempt { Self::Exempt } else { Self::Member }
    }

    /// Whether its holder needs a grant in a room with this access.
    #[must_use]
    pub fn needs_grant(self, access: Access) -> bool {
        access == Access::Granted && self != Self::Exempt
    }
}

impl Publish {
    /// Its sender's authority. Apps and timers are exempt.
    #[must_use]
    pub fn authority(&self) -> Authority {
        Authority::exempt_if(self.is_exempt || self.via != Via::Client)
    }
}

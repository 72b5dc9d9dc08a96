//! The command with which a user leaves a room, or returns to it. Needs format 8.

use roomkeeper_types::{ConsumerId, LifeId, MessageId, RoomName, UserId};

/// A successor is chosen among this many slots, because applying cannot scan. Replicas agree on it: never change it.
pub(crate) const CANDIDATES_MAX: u32 = 100;

/// The refusal of a [`Membership`] while the cluster has an earlier format.
pub const MEMBERSHIP_NEEDS_FORMAT_8: &str =
    "direct conversations and leaving need format 8: an operator has to run `roomkeeper upgrade finish`";

/// Change whether a user is a member. The owner has authorised it, and it may be repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Membership {
    /// The room.
    pub room: RoomName,
    /// The user.
    pub user: UserId,
    /// Random; the ids of its items follow from it.
    pub seed: MessageId,
    /// The change.
    pub change: MembershipChange,
}

impl Membership {
    /// As [`Command::user`](crate::Command::user). An erasure disbands rooms too, so that is nobody's command.
    pub(crate) fn sender(&self) -> Option<&UserId> {
        match self.change {
            MembershipChange::Leave { .. } | MembershipChange::Return { .. } => Some(&self.user),
            MembershipChange::Disband { .. } => None,
        }
    }
}

/// What a [`Membership`] does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipChange {
    /// Remove the user's grant, and give the last manager a successor. A manager without other members is refused.
    Leave {
        /// The [candidates](crate::read::candidates) who cannot sign in. They are the last choice for a successor.
        locked_out: Vec<UserId>,
    },
    /// Give a user without a grant one that starts now, unless somebody else removed the user.
    Return {
        /// The life that the owner has checked.
        life: LifeId,
        /// The sender of the `grant` item.
        by: UserId,
    },
    /// Delete the room, if the user manages it and is its only member.
    Disband {
        /// As in [`Command::DeleteAndReport`](crate::Command::DeleteAndReport).
        webhooks: Vec<ConsumerId>,
        /// As [`Trash::keep_ms`](crate::Trash::keep_ms). `None`: the rows are deleted at once.
        keep_ms: Option<u64>,
    },
}

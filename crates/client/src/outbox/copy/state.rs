//! All that a device knows of one room, and the part of it that views read.

use std::collections::{BTreeMap, HashSet};

use roomkeeper_types::{Attributes, LifeId, MessageId, NodeId, Offset, UserId};

use super::{Log, Restored, Retention, removals};
use crate::outbox::KnownLife;
use crate::{Error, LogItem, Room, Unsent};

/// How up to date a timeline is.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub enum TimelineStatus {
    /// Shows what was stored on this machine, if anything, until the room is joined.
    #[default]
    Stale,
    /// Up to date.
    Live,
    /// The room was deleted, and its messages have left this device. [`Timeline::rejoin`](crate::Timeline::rejoin) shows the one that has its name now.
    Deleted,
    /// The server refuses the join. [`Timeline::rejoin`](crate::Timeline::rejoin) tries again. If the [grant is missing](Error::is_missing_grant), the room's
    /// messages were deleted from this device.
    Failed(Error),
}

/// A room's copy and its unsent messages at one moment. An own message is in only one of `log`, `acked` and `unsent`.
pub(crate) struct RoomState<'a> {
    /// `Live` only while the room is joined.
    pub(crate) status: TimelineStatus,
    pub(crate) log: &'a Log,
    /// Own items that are stored, and not delivered yet.
    pub(crate) acked: &'a BTreeMap<Offset, LogItem>,
    pub(crate) unsent: Vec<(Unsent, Attributes)>,
    /// `None` while the outbox does not know who it is to the server.
    pub(crate) user: Option<&'a UserId>,
    /// Counts the changes of user.
    pub(crate) generation: u64,
    pub(crate) life: Option<LifeId>,
    /// Unlimited if the application keeps expired messages.
    pub(crate) retention: Retention,
    pub(crate) read: Offset,
    pub(crate) is_backfilling: bool,
    pub(crate) owner: Option<NodeId>,
    pub(crate) restored: Option<&'a Restored>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) status: TimelineStatus,
    pub(super) log: Log,
    /// Own messages that are stored, and not delivered to this subscription yet.
    pub(super) acked: BTreeMap<Offset, LogItem>,
    pub(super) life: Option<KnownLife>,
    pub(super) retention: Retention,
    pub(super) restored: Option<Restored>,
    pub(super) owner: Option<NodeId>,
    /// The last message that the user has read, and what the server knows of that.
    pub(super) read: Offset,
    pub(super) committed: Offset,
    /// The room's size at the last join.
    pub(super) members: u64,
    /// How many clients have the room open, by the last summary. Unlike `members`, it needs no presence.
    pub(super) readers: u64,
    /// The newest message when the room was joined: with that the copy is up to date.
    pub(super) head: Offset,
    /// Older items may still be loaded for this join.
    pub(super) is_backfilling: bool,
    /// The items from this offset on are shown by a window, and may have to be loaded for the cache.
    pub(super) wanted_from: Option<Offset>,
    /// The gap is so large that the next join starts with the newest messages.
    pub(super) is_far_behind: bool,
    /// The messages are from a copy that names no reader, and the room was not joined since.
    pub(super) is_of_unknown_reader: bool,
    /// The messages are from an earlier release's copy, which may have redactions that it did not apply.
    pub(super) may_hide_redactions: bool,
    /// The items before this offset may name a user who has been erased since, and must be read again.
    pub(super) renamed_before: Option<Offset>,
    /// The room or the grant is gone. After a restart, the copy joins the room that has the name then.
    pub(super) has_ended: bool,
    /// The application has called `rejoin` since the room last ended. A restart joins a successor without asking.
    pub(super) has_rejoined: bool,
    /// While there is one.
    pub(super) connection: Option<Room>,
}

impl State {
    pub(super) fn current_status(&self) -> TimelineStatus {
        match &self.status {
            TimelineStatus::Live if !self.connection.as_ref().is_some_and(Room::is_joined) => {
                TimelineStatus::Stale
            }
            status => status.clone(),
        }
    }

    /// Applies redactions and erasures, and returns the redacted messages.
    pub(super) fn remove_redacted(&mut self) -> HashSet<MessageId> {
        removals::remove_redacted(self.log.items_mut().chain(self.acked.values_mut()).collect())
    }
}

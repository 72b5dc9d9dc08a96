//! Scheduled tasks of a room ("dues"), stored as keys of the due table.

use std::fmt;

use roomkeeper_types::{ConsumerId, FileId, LifeId, MessageId, Offset, Timestamp, UserId};

use super::command::CursorId;

/// Identifies a publish and its copies: the first bytes of BLAKE3 of `room │ from │ via │ message id …`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublishId(pub [u8; 16]);

/// Names a tombstone within its shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TombstoneId(pub [u8; 16]);

/// The place of the entry that made a hold: unique within a shard, in the order of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HoldId {
    /// Index of the entry.
    pub index: u64,
    /// Which of the entry's commands it was, from 0.
    pub ordinal: u32,
}

impl fmt::Display for HoldId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "h{}-{}", self.index, self.ordinal)
    }
}

/// Which event a room's app told: unique within a life, in the order in which they were told.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TellId {
    /// The message that the app handled when it told this.
    pub at: Offset,
    /// Which of the events that it told then, from 0.
    pub place: u32,
}

impl TellId {
    /// The id of the notice about a change of a grant. No app tells that many events at once.
    pub(crate) const fn of_notice(at: Offset) -> Self {
        Self { at, place: u32::MAX }
    }

    /// Whether it is such a notice, and so no part of what the room's app keeps.
    #[must_use]
    pub const fn is_notice(self) -> bool {
        self.place == u32::MAX
    }
}

/// Something that is to be done to a life of a room from a time on. Ordered by time, then life, then what.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Due {
    /// From when on. Nothing happens by itself then: an entry that is stamped so or later carries it out.
    pub time: Timestamp,
    /// To which life. One that is over makes the due void.
    pub life: LifeId,
    /// What.
    pub what: DueKind,
}

/// What is to be done.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DueKind {
    /// Drop a hold: it ran out.
    Hold(HoldId),
    /// Forget a message id: its message was trimmed or dropped, and no retry of it is expected any more.
    Id(MessageId),
    /// Trim what the room's options do not keep. A room has at most one of these.
    Age,
    /// Does nothing. Left by cursors that were keyed by consumer name alone; no longer written.
    FormerCursor(ConsumerId),
    /// See whether a consumer's cursor is still used, and remove one that was given up. A cursor has one of these.
    Cursor(CursorId),
    /// Deliver an event that the room's app told. Unlike the others it is for the shard's owner to do, who then sweeps
    /// it; and it outlives its room. These have a table of their own.
    Tell(TellId),
    /// Discard a staged room if its import was abandoned.
    Import,
    /// Give the outbox the parked timers of an imported room, from this number on.
    Timers(u32),
    /// Index and announce the grants in the slots below this one, of a room that was imported or deleted. Unlike the others it is not
    /// void when its life is over.
    Grants(u32),
    /// Forget that an app or a check refused a publish. Its life names the command that refused, and no room.
    Refusal(PublishId),
    /// Delete a tombstone, whether or not its life is over.
    Tombstone(TombstoneId),
    /// Remove the content of the parts of this stream, which is trimmed. Needs format 5.
    Parts(MessageId),
    /// Remove this user's restriction, which has ended. A restriction has one of these. Needs format 5.
    Restriction(UserId),
    /// Remove this user's upload if it has expired. An unattached upload has one of these. Needs format 5.
    Upload(UserId, FileId),
    /// Forget that this webhook has to deliver the deletion of the life. It may be swept early. Needs format 6.
    Deleted(ConsumerId),
    /// Rewrite some [hidden parts](crate::hidden_parts) of this stream. Needs format 6.
    HiddenParts(MessageId),
    /// Delete the rows of a room in the [trash](crate::trash), which has one of these. A sweep may name any earlier time. Needs format 7.
    Purge,
}

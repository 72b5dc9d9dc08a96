//! The results of a command: an outcome for its sender, and effects for subscribers.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_types::{
    Action, AppLimitError, AppName, AppVersion, Epoch, LifeId, MessageId, NotifySetting, Offset, RoomName,
    SMALL_ROOM_GRANTS, ShardId, Timestamp, UserId,
};
use smallvec::SmallVec;

use super::access::grants::GRANTS_MAX;
use super::conversation::notify::SETTINGS_MAX;
use super::conversation::restrictions::RESTRICTIONS_MAX;
use super::messages::edits::EDITS_MAX;
use crate::entry::command::file::UploadError;
use crate::entry::command::{Erase, RoomOptions};
use crate::entry::quotas::QuotaError;
use crate::item::Item;
use crate::row::FileRow;

/// What became of one command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The room exists now; `existed`: it did before (only for a create that is not exclusive, or has `if_missing`).
    Created {
        /// Its life.
        life: LifeId,
        /// Whether it was there already.
        existed: bool,
    },
    /// The room is gone.
    Deleted {
        /// The life that ended.
        life: LifeId,
    },
    /// The room has these options now.
    OptionsSet(RoomOptions),
    /// The room has the description, since now or since before.
    Described,
    /// The user has this notification setting now.
    NotifySet(NotifySetting),
    /// The user has the restriction, or none, since now or since before.
    RestrictionSet,
    /// The upload exists, after a step that begins or continues it.
    Uploaded {
        /// The life it is in.
        life: LifeId,
        /// Its state now.
        file: Box<FileRow>,
        /// Whether the step changed nothing: the upload existed, or had bytes at the piece's position.
        duplicate: bool,
    },
    /// The sender has no such upload now.
    UploadDropped {
        /// Whether it had one before.
        existed: bool,
    },
    /// A step of trimming is done.
    Trimmed {
        /// The first offset that is still kept.
        first: Offset,
    },
    /// The step of an import is done, since now or since before.
    Staged {
        /// The life of the imported room.
        life: LifeId,
    },
    /// A record of an import is invalid. A staged room is gone, and a live one keeps the records before it.
    Discarded {
        /// The record's place in the step, from 0.
        index: usize,
        /// What is wrong with it.
        reason: String,
    },
    /// The messages stand in the log, since now or since an earlier publish of the same ids.
    Published {
        /// The life they are in.
        life: LifeId,
        /// Epoch of the entry that stored them (of the newest one, where several did).
        epoch: Epoch,
        /// One per message. Short lists are inline, because every replica makes this outcome and only the owner reads it.
        offsets: SmallVec<Offset, 2>,
        /// One per message: whether it was stored before.
        duplicates: SmallVec<bool, 8>,
        /// One per message: what the room's app answered its sender, when it was stored. Empty: it answered none.
        answers: Vec<Option<Bytes>>,
    },
    /// The messages are held, since now or since an earlier hold of the same ids.
    Held {
        /// The life they are in.
        life: LifeId,
        /// Epoch of the entry that holds them.
        epoch: Epoch,
        /// When the hold runs out.
        expires: Timestamp,
        /// Whether they were held before; `epoch` and `expires` are then those of the first time.
        duplicate: bool,
    },
    /// The messages of the hold stand in the log, since now or since an earlier confirmation.
    Confirmed {
        /// The life they are in.
        life: LifeId,
        /// Epoch of the entry that confirmed them.
        epoch: Epoch,
        /// One per id of the command, in its order.
        offsets: Vec<Offset>,
    },
    /// The messages of the hold are dropped, since now or since before.
    RolledBack {
        /// The life they were held in.
        life: LifeId,
    },
    /// The cursor stands, now or since before.
    Committed {
        /// The life it is in.
        life: LifeId,
        /// Where it stands: 0 if the consumer never committed.
        offset: Offset,
    },
    /// The user has the grant, or none, since now or since before.
    Granted {
        /// The offset of the change's item, or the room's last one if nothing changed.
        offset: Offset,
    },
    /// The user has left or returned, now or before.
    MembershipChanged,
    /// The step of an erasure is done.
    Erased {
        /// How many messages and edits lost their content in it.
        messages: u64,
    },
    /// The step of an erasure was too much work for one command.
    PartlyErased {
        /// How many messages and edits lost their content so far.
        messages: u64,
        /// The step that does the rest.
        rest: Box<Erase>,
    },
    /// The name is forwarded, since now or since before.
    Forwarded {
        /// The shard that it is forwarded to, whichever the command named.
        to: ShardId,
    },
    /// Of the dues, those that were there and due were carried out. Also the outcome of `Index`, `Refuse` and the fences.
    Swept,
    /// Nothing was done, because the entry has done enough [work](crate::work). The owner proposes the command again, so its sender never
    /// gets this.
    Deferred,
    /// Nothing was done.
    Refused(Refusal),
}

/// Why nothing was done. Deterministic: every replica refuses the same.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The room does not exist and the command does not create it.
    #[error("the room does not exist")]
    NotFound,
    /// A join, publish or create with `if_missing` would create an open room, or another user's, where one with grants was deleted.
    #[error(
        "the room was private and has been deleted: use `create` without `if_missing` to start another one with its name"
    )]
    WasPrivate,
    /// An exclusive create of a room that exists.
    #[error("the room exists already")]
    AlreadyExists,
    /// The life named is not the room's present one.
    #[error("the room was deleted and created again since; its life is now {now}")]
    Recreated {
        /// The present life.
        now: LifeId,
    },
    /// `expect` is not the next offset.
    #[error("expected {expected} to be the next offset, but it is {next}")]
    Expected {
        /// What the client expected.
        expected: Offset,
        /// The room's next offset.
        next: Offset,
    },
    /// Message ids are known with another sender or other data (conflict).
    #[error("message id {0} is already used by another message of this room")]
    IdReused(RefusedIds),
    /// Some ids of the batch are known, and these are not (conflict).
    #[error(
        "this batch mixes known message ids with new ones, such as {0}: retry the original batch unchanged"
    )]
    PartlyKnown(RefusedIds),
    /// The room's name belongs to another shard.
    #[error("the room belongs to {0}")]
    WrongShard(ShardId),
    /// An id of a hold that nobody made, or that was forgotten since (not found).
    #[error("message id {0} is not known in this room")]
    UnknownId(MessageId),
    /// The ids are not exactly those of one hold (conflict). Names one that is too much, or one that is missing.
    #[error("ids must list exactly the messages of one hold; {0} does not fit")]
    NotOneHold(MessageId),
    /// The messages belong to another sender (forbidden).
    #[error("only the sender of the held messages may confirm them or roll them back")]
    NotSender,
    /// A rollback of messages that stand in the log (too late).
    #[error("the messages are already in the log")]
    TooLate,
    /// Messages were held and dropped: rolled back, or their hold ran out (gone).
    #[error("message id {0} was held, and rolled back or not confirmed in time; use a new id")]
    Gone(RefusedIds),
    /// A plain publish of ids that are held (conflict).
    #[error("message id {0} is held: confirm it or roll it back")]
    Held(RefusedIds),
    /// The room's app ran upon what the room is not any more, or by a version older than the last one that ran there. The
    /// owner runs it again; no client hears of it.
    #[error("the room changed while its app was running: run it again")]
    Stale {
        /// The room as [`Ran::upon`](crate::Ran::upon) names it.
        now: Option<(LifeId, Offset)>,
        /// The version that ran there last: this one or a later one is to run.
        version: AppVersion,
    },
    /// Messages for a room whose app has not handled them, or another app has.
    #[error("the room accepts only messages that its app {0} has handled")]
    NeedsApp(AppName),
    /// The room's app refused a message, or failed at it (invalid). The owner that ran the app says so, and apply only of a copy.
    #[error("the room's app refused message {index}: {reason}")]
    Invalid {
        /// The message's place in the publish, from 0.
        index: u32,
        /// Its id.
        id: MessageId,
        /// Why, for its sender.
        reason: String,
        /// Why, for nodes.
        cause: roomkeeper_types::RefusalCause,
    },
    /// Events of the room or of its app have failed for too long in all (rate limited). Apply never says so, but the owner that
    /// runs the app.
    #[error("the room's app has spent too much time on events that failed: try again in {0} ms")]
    AppRests(u32),
    /// The room's app did too much, or would keep too much (too large).
    #[error(transparent)]
    AppLimit(AppLimitError),
    /// A commit of an offset that the room has not reached (bad request).
    #[error("the offset is beyond the last one: the next one is {next}")]
    BeyondHead {
        /// The room's next offset.
        next: Offset,
    },
    /// The sender's grant lacks the action, or the sender has no grant (forbidden). SDKs know it by its first two words.
    #[error("no grant allows {0} in this room: one of its managers has to give you one")]
    NoGrant(Action),
    /// The change would leave the room without a manager (conflict).
    #[error("{0} is the room's last manager: grant manage to another user first, or delete the room")]
    LastManager(UserId),
    /// The room is not deleted, because it has other members or the user does not manage it (conflict).
    #[error("{0} is not the room's only member and manager any more: try again")]
    NotAlone(UserId),
    /// A user would return whom somebody else has removed (forbidden).
    #[error("{0} was removed from this room: only a new grant lets them in")]
    Removed(UserId),
    /// The room has as many grants as it may (too large).
    #[error("a room has at most {GRANTS_MAX} grants: revoke some first")]
    TooManyGrants,
    /// The sender's token lacks `manage`, and no grant can make up for it (forbidden).
    #[error("this needs a token that allows manage in the room")]
    NeedsManage,
    /// The command names a user who has no grant (not found).
    #[error("{0} has no grant in this room")]
    NotMember(UserId),
    /// A message mentions everyone in a large room, and its sender is no manager (forbidden).
    #[error("mentions: in a room with more than {SMALL_ROOM_GRANTS} grants, only a manager may mention all")]
    MentionOfAll,
    /// The room has as many notification settings as it may (too large).
    #[error("a room has at most {SETTINGS_MAX} notification settings: reset some to the default first")]
    TooManySettings,
    /// The sender is restricted (forbidden). SDKs read the time from its first three words.
    #[error("restricted until {} by a manager: until then you cannot write in this room, or manage it", .until.millis())]
    Restricted {
        /// When the restriction ends.
        until: Timestamp,
    },
    /// The command was still waiting when its sender was erased (forbidden). The owner decides that before it proposes.
    #[error("the user was erased while the command waited")]
    Erased,
    /// A manager by grant sets or lifts the restriction of a manager (forbidden).
    #[error("{0} is a manager of this room: this change of the restriction needs a token that allows manage")]
    ProtectedManager(UserId),
    /// The room has as many restrictions as it may (too large).
    #[error("a room has at most {RESTRICTIONS_MAX} restrictions: lift some first")]
    TooManyRestrictions,
    /// The edits or redactions of one command would hold up the shard (too large).
    #[error(
        "these messages are too large or too often edited to change at once: send at most {0} of them in one command"
    )]
    TooManyTargets(u32),
    /// An edit or redaction cannot change the message that it names.
    #[error("message {target} {error}")]
    Target {
        /// Its place in the publish, from 0.
        index: u32,
        /// Its id.
        id: MessageId,
        /// The id that it names.
        target: MessageId,
        /// Why.
        error: TargetError,
    },
    /// A step of an upload is not possible.
    #[error(transparent)]
    Upload(UploadError),
    /// A message cannot attach an upload.
    #[error("{error}")]
    Attachment {
        /// The message's place in the publish, from 0.
        index: u32,
        /// Its id.
        id: MessageId,
        /// Why.
        error: UploadError,
    },
    /// The user has as much as one user may (rate limited).
    #[error(transparent)]
    Quota(QuotaError),
    /// The command is malformed (no message or id, one that stands twice, a hold of no time, a forward to
    /// nowhere): a client's gateway should have refused it.
    #[error("{0}")]
    Malformed(&'static str),
}

/// Why a message cannot be edited, redacted or continued.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TargetError {
    /// The room has no message with this id (not found).
    #[error("is not known in this room")]
    Unknown,
    /// Retention has deleted it (trimmed).
    #[error("is no longer kept")]
    Trimmed {
        /// The first offset kept.
        first: Offset,
    },
    /// An edit of a redacted message (gone).
    #[error("was redacted, and cannot be edited")]
    Redacted,
    /// It has another sender (forbidden).
    #[error("belongs to another user")]
    NotAuthor,
    /// It is an item of another kind (bad request).
    #[error("is an edit or another change: ref must name a message")]
    NotMessage,
    /// It has [`EDITS_MAX`] edits (too large).
    #[error("was edited {EDITS_MAX} times, which is the most: send a new message")]
    TooManyEdits,
    /// It has an edit that was written after this one (conflict).
    #[error("was edited again after this edit was written")]
    Overtaken,
    /// It is unknown, trimmed, no stream or another sender's. One error for all, as a grant may hide it (not found).
    #[error("is not a stream that you have opened in this room")]
    NoStream,
    /// The stream takes no more parts (gone).
    #[error("is a stream that has ended, was redacted, or was abandoned: open a new one")]
    StreamOver,
    /// The part's index shows that the stream lacks an earlier part (gone).
    #[error("is a stream that lacks an earlier part, which was refused or lost in a restore: open a new one")]
    StreamGap,
    /// The stream has reached its bounds (too large).
    #[error("is a stream that would exceed 4,096 parts or 1 MiB: end it, and open a new one")]
    StreamFull,
}

impl Refusal {
    /// Which of the command's messages were the reason, where it was some of them, and what is wrong with each.
    #[must_use]
    pub fn items(&self) -> Option<(&RefusedIds, &'static str)> {
        match self {
            Self::IdReused(ids) => Some((ids, "the id is already used by another message")),
            Self::PartlyKnown(ids) => Some((ids, "the id is new, but others in the batch are known")),
            Self::Gone(ids) => Some((ids, "the message was held and dropped")),
            Self::Held(ids) => Some((ids, "the message is held")),
            _ => None,
        }
    }
}

/// Messages of a command that are refused: for each its place there, from 0, and its id. At least one, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedIds(pub Vec<(u32, MessageId)>);

impl RefusedIds {
    /// Those of `ids` whose place is asked for.
    pub(crate) fn of(ids: impl Iterator<Item = MessageId>, is_refused: impl Fn(usize) -> bool) -> Self {
        let places = (0..).zip(ids).enumerate().filter(|(place, _)| is_refused(*place));
        Self(places.map(|(_, refused)| refused).collect())
    }
}

impl fmt::Display for RefusedIds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.as_slice() {
            [] => Ok(()),
            [(_, id)] => write!(f, "{id}"),
            [(_, id), more @ ..] => write!(f, "{id} (and {} more)", more.len()),
        }
    }
}

/// What others want to know of an applied command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Messages were appended: neighbouring offsets, in order.
    Appended {
        /// The room.
        room: RoomName,
        /// Its life.
        life: LifeId,
        /// At least one.
        items: Arc<[Item]>,
    },
    /// Rows of the room's app were written or deleted, by events that were appended just before.
    Changed {
        /// The room.
        room: RoomName,
        /// Its life.
        life: LifeId,
        /// Their keys, sorted. Empty: all rows are new, because the room was imported.
        keys: Arc<[Bytes]>,
    },
    /// A user gained or lost the action `subscribe` or `presence`. The item that says so follows.
    AccessChanged {
        /// The room.
        room: RoomName,
        /// Its life.
        life: LifeId,
    },
    /// A commit has moved a cursor. Only from format 4 on.
    CursorMoved {
        /// The room.
        room: RoomName,
        /// The cursor's user.
        user: UserId,
    },
    /// The room's `meta` or receipts have changed.
    Described {
        /// The room.
        room: RoomName,
        /// Its life.
        life: LifeId,
    },
    /// A user's notification setting or restriction has changed.
    SettingChanged {
        /// The room.
        room: RoomName,
        /// The user.
        user: UserId,
    },
    /// The shard's copy of a user's block list has changed.
    BlocksChanged {
        /// Whose list it is.
        user: UserId,
    },
    /// The option `retain_ms` has changed.
    RetentionChanged {
        /// The room.
        room: RoomName,
        /// The room's life.
        life: LifeId,
    },
    /// A redaction or an erasure removed stored content.
    Redacted {
        /// The room.
        room: RoomName,
        /// Its life.
        life: LifeId,
    },
    /// A client's command took more [work](crate::work) than its size pays for, whether or not it was refused.
    Worked {
        /// Its sender.
        user: UserId,
        /// The extra work.
        units: u64,
    },
    /// The entry gave the outbox notices about grants.
    Noticed,
    /// An import or an undelete finished. The room's items appeared without being appended.
    Imported {
        /// The room.
        room: RoomName,
        /// Its life, which is new unless the room has left the trash.
        life: LifeId,
    },
    /// The room ended. If it went to the trash, its purge has this effect again.
    Deleted {
        /// The room.
        room: RoomName,
        /// The life that ended.
        life: LifeId,
    },
    /// Messages are held.
    Held {
        /// The room.
        room: RoomName,
        /// Its life.
        life: LifeId,
        /// At least one, in the order of the hold, stamped by its entry. They have the offset 0.
        items: Arc<[Item]>,
        /// When the hold runs out.
        expires: Timestamp,
    },
    /// The messages of a hold were dropped: it was rolled back, or ran out.
    RolledBack {
        /// The room.
        room: RoomName,
        /// Its life.
        life: LifeId,
        /// All of the hold's, in its order.
        ids: Vec<MessageId>,
    },
    /// Messages were trimmed.
    Trimmed {
        /// The room.
        room: RoomName,
        /// Its life.
        life: LifeId,
        /// The first offset that is kept now.
        first: Offset,
    },
}

//! The content of a log entry: a batch of commands and the owner's time stamp.

pub(crate) mod blocks;
pub(crate) mod conversation;
pub(crate) mod file;
pub(crate) mod membership;
pub(crate) mod undelete;

use bytes::Bytes;
use roomkeeper_types::{
    Access, Actions, AppName, ConsumerId, LifeId, MessageId, Offset, OptionsChange, RoomName, ShardId, Since,
    Timestamp, UserId, Via,
};

use crate::entry::app_fence::AppFence;
use crate::entry::due::{Due, HoldId, PublishId};
use crate::entry::quotas::Quotas;
use crate::entry::ran::Ran;
use crate::entry::read_only_fence::ReadOnlyFence;
use blocks::Blocks;
use conversation::{CreateConversation, Describe, Notify, Restrict};
use file::Upload;
use membership::Membership;
use undelete::Undelete;

/// The payload of one shard log entry: everything that had queued at the owner, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// max(owner's clock, last stamp of the shard): apply never reads a clock.
    pub time: Timestamp,
    /// What its commands may not exceed.
    pub quotas: Quotas,
    /// How it is applied.
    pub rules: Rules,
    /// Carried out in order, each seeing what those before it did.
    pub commands: Vec<Command>,
}

/// The cluster's format when an entry was proposed. Every release applies the entry by that format's rules, so replicas agree.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rules {
    /// Format 3 or earlier.
    #[default]
    Format3,
    /// Adds tombstones, the index of relations, and removals that reach trimmed messages.
    Format4,
    /// Retention removes all parts of a stream, a repeated redaction skips them, and the [work](crate::work) of an entry is bounded.
    Format5,
    /// A restriction also holds a manager, `if_missing` accepts only a room of a trusted creator, and read marks last as long as a grant.
    Format6,
    /// The entry carries its messages' digests, and a room's rolling hash covers those instead of the data.
    Format7,
    /// Rooms are private unless said otherwise, and blocks and leaving are rules of the cluster.
    Format8,
}

/// One operation: a client's, or the owner's own ([`Command::Forward`], [`Command::Sweep`]).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Create a room.
    Create(Create),
    /// Delete a room, its messages, cursors and holds.
    Delete(Delete),
    /// Delete a room, and keep a [`DeletedRoom`](crate::DeletedRoom) for the webhooks with these cursors. Needs format 6.
    DeleteAndReport(Delete, Vec<ConsumerId>),
    /// Delete a room, but keep its rows in the [trash](crate::trash). Needs format 7.
    Trash(Trash),
    /// Carry out a step of bringing a room back from the trash. Needs format 8.
    Undelete(Undelete),
    /// Tell later owners that an app exists. Needs format 6.
    FenceApp(AppFence),
    /// Tell later owners that the cluster is read-only. Needs format 7.
    FenceReadOnly(ReadOnlyFence),
    /// Carry out a step of copying block lists. Needs format 8.
    Blocks(Blocks),
    /// Change a room's limits.
    SetOptions(SetOptions),
    /// Trim a room's oldest messages, by one step. Needs format 5.
    Trim(Trim),
    /// Carry out a step of importing a room.
    Import(Import),
    /// Set or revoke a user's grant.
    Grant(Grant),
    /// Let a user leave or return. Needs format 8.
    Membership(Membership),
    /// Carry out a step of erasing a user from a room.
    Erase(Erase),
    /// Append messages, edits or redactions, all or none.
    Publish(Publish),
    /// Keep messages without offsets until they are confirmed, rolled back or run out, all or none.
    Hold(Hold),
    /// Append the messages of a hold.
    Confirm(HoldRef),
    /// Drop the messages of a hold.
    Rollback(HoldRef),
    /// Move a consumer's cursor.
    Commit(Commit),
    /// Give a room's name to another shard. This is permanent.
    Forward(Forward),
    /// Carry out what is due. What is not due, or no more, is passed over, so that it may be proposed twice.
    Sweep(Vec<Due>),
    /// Extend a room's index of replies and reactions to older items, by one step. Needs format 4.
    Index(LifeId),
    /// Create a room with a description or members, or only if it is missing. Needs format 5.
    CreateConversation(Box<CreateConversation>),
    /// Change a room's description. Needs format 5.
    Describe(Describe),
    /// Replace a user's notification setting. Needs format 5.
    Notify(Notify),
    /// Set or lift a user's restriction. Needs format 5.
    Restrict(Restrict),
    /// Remember the publishes that a room's checks have refused. Needs format 5.
    Refuse(Refuse),
    /// Begin, continue or drop an upload. Needs format 5.
    Upload(Box<Upload>),
}

impl Command {
    /// The user whose command it is. `None`: it is that of the shard's owner, an operator or an app.
    #[must_use]
    pub fn user(&self) -> Option<&UserId> {
        match self {
            Self::Publish(publish) => (publish.via == Via::Client).then_some(&publish.from),
            Self::Hold(hold) => Some(&hold.from),
            Self::Confirm(hold) | Self::Rollback(hold) => Some(&hold.from),
            Self::Create(create) => Some(&create.from),
            Self::Grant(grant) => Some(&grant.from),
            Self::Membership(membership) => membership.sender(),
            Self::CreateConversation(create) => Some(&create.from),
            Self::Describe(describe) => Some(&describe.from),
            Self::Notify(notify) => Some(&notify.from),
            Self::Restrict(restrict) => Some(&restrict.from),
            Self::Upload(upload) => Some(&upload.from),
            Self::Commit(commit) => Some(&commit.cursor.user),
            Self::Delete(_)
            | Self::FenceApp(_)
            | Self::FenceReadOnly(_)
            | Self::Blocks(_)
            | Self::DeleteAndReport(..)
            | Self::Trash(_)
            | Self::Undelete(_)
            | Self::SetOptions(_)
            | Self::Trim(_)
            | Self::Import(_)
            | Self::Erase(_)
            | Self::Refuse(_)
            | Self::Forward(_)
            | Self::Sweep(_)
            | Self::Index(_) => None,
        }
    }

    /// The room that it names.
    #[must_use]
    pub fn room(&self) -> Option<&RoomName> {
        match self {
            Self::Create(create) => Some(&create.room),
            Self::Delete(delete) | Self::DeleteAndReport(delete, _) => Some(&delete.room),
            Self::Trash(trash) => Some(&trash.delete.room),
            Self::Undelete(undelete) => Some(&undelete.room),
            Self::SetOptions(set) => Some(&set.room),
            Self::Trim(trim) => Some(&trim.room),
            Self::Import(import) => Some(&import.room),
            Self::Grant(grant) => Some(&grant.room),
            Self::Membership(membership) => Some(&membership.room),
            Self::Erase(erase) => Some(&erase.room),
            Self::Publish(publish) => Some(&publish.room),
            Self::Hold(hold) => Some(&hold.room),
            Self::Confirm(hold) | Self::Rollback(hold) => Some(&hold.room),
            Self::Commit(commit) => Some(&commit.room),
            Self::Forward(forward) => Some(&forward.room),
            Self::CreateConversation(create) => Some(&create.room),
            Self::Describe(describe) => Some(&describe.room),
            Self::Notify(notify) => Some(&notify.room),
            Self::Restrict(restrict) => Some(&restrict.room),
            Self::Refuse(refuse) => Some(&refuse.room),
            Self::Upload(upload) => Some(&upload.room),
            Self::Sweep(_)
            | Self::FenceApp(_)
            | Self::FenceReadOnly(_)
            | Self::Blocks(_)
            | Self::Index(_) => None,
        }
    }
}

/// A room's options. `presence`, `proofs` and `access` are fixed at its creation; [`SetOptions`] changes the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RoomOptions {
    /// Messages older than this many milliseconds are trimmed, the newest too; soon, not at once.
    pub retain_ms: Option<u64>,
    /// Maximum number of items kept; the newest is always kept.
    pub retain_messages: Option<u64>,
    /// Maximum payload bytes kept; the newest message is always kept.
    pub retain_bytes: Option<u64>,
    /// Whether the room has presence. Only kept here: presence is no part of the log.
    pub presence: bool,
    /// How many users may be members at a time. Only kept here, as `presence`.
    pub max_members: Option<u32>,
    /// Whether its messages can be proven: see [`Tree`](crate::Tree).
    pub proofs: bool,
    /// Whether users need a grant.
    pub access: Access,
}

impl RoomOptions {
    pub(crate) fn changed_by(self, change: &OptionsChange) -> Self {
        Self {
            retain_ms: change.retain_ms.unwrap_or(self.retain_ms),
            retain_messages: change.retain_messages.unwrap_or(self.retain_messages),
            retain_bytes: change.retain_bytes.unwrap_or(self.retain_bytes),
            max_members: change.max_members.unwrap_or(self.max_members),
            ..self
        }
    }

    /// Whether a message of this time is too old to keep.
    #[must_use]
    pub fn has_expired(&self, time: Timestamp, now: Timestamp) -> bool {
        self.retain_ms.is_some_and(|retain_ms| time.millis().saturating_add(retain_ms) <= now.millis())
    }

    /// Whether a room keeps too many items or bytes. The newest item is never too much.
    pub(crate) fn is_exceeded_by(&self, items: u64, bytes: u64) -> bool {
        let is_above = |kept: u64, limit: Option<u64>| limit.is_some_and(|limit| kept > limit);
        items > 1 && (is_above(items, self.retain_messages) || is_above(bytes, self.retain_bytes))
    }
}

impl Default for RoomOptions {
    /// Everything is kept, with presence, for any number of members, without proofs or grants.
    fn default() -> Self {
        Self {
            retain_ms: None,
            retain_messages: None,
            retain_bytes: None,
            presence: true,
            max_members: None,
            proofs: false,
            access: Access::Token,
        }
    }
}

/// Create a room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Create {
    /// Its name, which hashes to this shard or is forwarded to it.
    pub room: RoomName,
    /// Who creates it.
    pub from: UserId,
    /// Whether a room that exists is `AlreadyExists` (`create`) or simply returned (`join` with
    /// auto-create), with the options it has.
    pub exclusive: bool,
    /// What it will be like.
    pub options: RoomOptions,
    /// The name's hash shard holds a forward to this shard. The sender has seen it committed there;
    /// forwards stay, so that it is still true when this is applied.
    pub placed: bool,
    /// The app that is to handle all that is published there.
    pub app: Option<AppName>,
}

/// Delete a room. One that was placed is deleted in the shard that holds it; its name stays forwarded there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delete {
    /// Its name.
    pub room: RoomName,
    /// Only this life of it.
    pub life: Option<LifeId>,
}

/// Delete a room, and keep its rows for a time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trash {
    /// The room.
    pub delete: Delete,
    /// As in [`Command::DeleteAndReport`].
    pub webhooks: Vec<ConsumerId>,
    /// How long the rows are kept, from the stamp of the entry.
    pub keep_ms: u64,
}

/// Change a room's limits, and trim the messages beyond them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetOptions {
    /// The room.
    pub room: RoomName,
    /// Only this life of it.
    pub life: Option<LifeId>,
    /// The new limits.
    pub change: OptionsChange,
}

/// Trim a room's oldest messages, whatever its limits are. One command trims a bounded number, so repeat it until none is left.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trim {
    /// The room.
    pub room: RoomName,
    /// The life that the offset belongs to.
    pub life: LifeId,
    /// The first offset to keep.
    pub before: Offset,
}

/// Carry out a step of importing a room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Import {
    /// The name that the room will have.
    pub room: RoomName,
    /// As [`Create::placed`].
    pub placed: bool,
    /// An encoded [`Step`](crate::transfer::Step). Any other bytes are refused.
    pub step: Bytes,
}

/// Set or revoke a user's grant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// The room.
    pub room: RoomName,
    /// Only this life of it.
    pub life: Option<LifeId>,
    /// Who asks.
    pub from: UserId,
    /// As [`Publish::is_exempt`].
    pub is_exempt: bool,
    /// A random id for the item that records the change.
    pub id: MessageId,
    /// The change.
    pub change: GrantChange,
    /// Whether a new member starts with nothing unread. Needs format 6.
    pub starts_read: bool,
}

/// A user's new grant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrantChange {
    /// The user.
    pub user: UserId,
    /// All its actions from now on. None revokes the grant.
    pub actions: Actions,
    /// `None`: the beginning for a new grant, and no change for an existing one.
    pub since: Option<Since>,
}

/// A step of erasing a user from a room. Each step removes the user's grant, notification setting, restriction and unattached uploads, and may be repeated. Each list has at most 1,000 entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Erase {
    /// The room.
    pub room: RoomName,
    /// The life in which the offsets were found.
    pub life: LifeId,
    /// The user.
    pub user: UserId,
    /// Items to redact if they are the user's, and to rename if they name the user.
    pub offsets: Vec<Offset>,
    /// The user's cursors to remove.
    pub consumers: Vec<ConsumerId>,
    /// Holds to drop, if they are the user's.
    pub holds: Vec<HoldId>,
    /// Random; the ids of the step's items follow from it.
    pub seed: MessageId,
    /// Whether to append the item that tells readers to drop the user's content.
    pub is_last: bool,
    /// What replaces the user's name in the items, and as the room's creator. With it, a last manager gets a successor. Needs format 8.
    pub alias: Option<UserId>,
    /// The room's new `meta`. Needs format 8.
    pub meta: Option<Bytes>,
    /// As in [`MembershipChange::Leave`](crate::MembershipChange::Leave). Needs format 8.
    pub locked_out: Vec<UserId>,
}

/// Append messages with neighbouring offsets, all or none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Publish {
    /// The room.
    pub room: RoomName,
    /// Only this life of it.
    pub life: Option<LifeId>,
    /// The sender.
    pub from: UserId,
    /// At least one message.
    pub messages: Vec<NewMessage>,
    /// Only if this is the room's next offset.
    pub expect: Option<Offset>,
    /// What a room that does not exist is created with; `None`: it is not. Decided at the owner's gateway, since
    /// apply may not read local configuration.
    pub create: Option<RoomOptions>,
    /// As [`Create::placed`].
    pub placed: bool,
    /// How the messages came here.
    pub via: Via,
    /// Whether the sender needs no grant, and may redact any message.
    pub is_exempt: bool,
    /// What the room's app made of the messages. A room with an app takes none without.
    pub ran: Option<Box<Ran>>,
}

/// Keep messages without offsets, all or none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hold {
    /// The room.
    pub room: RoomName,
    /// Only this life of it.
    pub life: Option<LifeId>,
    /// The sender, who alone may confirm or roll back.
    pub from: UserId,
    /// At least one message.
    pub messages: Vec<NewMessage>,
    /// How long they are held, from the stamp of their entry; above 0.
    pub hold_ms: u64,
    /// As [`Publish::create`].
    pub create: Option<RoomOptions>,
    /// As [`Create::placed`].
    pub placed: bool,
}

/// The hold that was made of these messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HoldRef {
    /// The room.
    pub room: RoomName,
    /// Only this life of it.
    pub life: Option<LifeId>,
    /// Who asks: the hold's sender.
    pub from: UserId,
    /// The ids of all its messages, in any order.
    pub ids: Vec<MessageId>,
}

/// Names a cursor within a life of a room. Consumers of different users never meet, whatever they are called.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CursorId {
    /// Whose consumer it is.
    pub user: UserId,
    /// What the user calls it.
    pub consumer: ConsumerId,
}

/// Move a consumer's cursor up to `offset`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit {
    /// The room.
    pub room: RoomName,
    /// Only this life of it.
    pub life: Option<LifeId>,
    /// Which one. The owner's gateway sees to it that it is the client's, or that the client may manage the room.
    pub cursor: CursorId,
    /// The last offset that was processed, below the room's next one; 0 only reads the cursor.
    pub offset: Offset,
    /// Whether the cursor is set to `offset` wherever it stands; 0 removes it.
    pub reset: bool,
}

/// Give a name that hashes to this shard away: its room will be in shard `to`. No room of that name may exist
/// here. Never taken back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forward {
    /// The name.
    pub room: RoomName,
    /// The shard that is to hold its room: another one than this.
    pub to: ShardId,
}

/// Remember the publishes that a room's checks have refused. The room need not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refuse {
    /// The room, whose earlier commands are applied first.
    pub room: RoomName,
    /// Each publish, with the index of its first refused message. May be empty.
    pub publishes: Vec<(PublishId, u32)>,
}

/// One message to append.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewMessage {
    /// The sender's UUID for it.
    pub id: MessageId,
    /// When the sender says it was written.
    pub sent: Option<Timestamp>,
    /// Its content.
    pub payload: Payload,
}

/// A message's content, opaque to the room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Payload {
    /// What the bytes are.
    pub kind: PayloadKind,
    /// The bytes as the sender wrote them.
    pub bytes: Bytes,
}

impl Payload {
    /// What is kept of a message whose data nobody but the room's app may see.
    #[must_use]
    pub const fn withheld() -> Self {
        Self { kind: PayloadKind::Withheld, bytes: Bytes::from_static(b"null") }
    }
}

/// What a payload's bytes are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PayloadKind {
    /// One JSON value as text.
    Json,
    /// Anything.
    Binary,
    /// JSON `null` instead of what the sender wrote, which only the room's app has seen.
    Withheld,
    /// Attributes, and content of one of the other kinds: see [`Payload::split`].
    Extended,
}

impl PayloadKind {
    /// Its number in entries, rows and hashes. Part of the stored format: never change one.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Json => 0,
            Self::Binary => 1,
            Self::Withheld => 2,
            Self::Extended => 3,
        }
    }

    /// The kind of this number.
    #[must_use]
    pub const fn from_code(code: u8) -> Option<Self> {
        match code {
            0 => Some(Self::Json),
            1 => Some(Self::Binary),
            2 => Some(Self::Withheld),
            3 => Some(Self::Extended),
            _ => None,
        }
    }
}

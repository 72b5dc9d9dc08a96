//! Pages of messages and summaries: a room as people see it. `docs/reading.md` describes both.

use std::collections::BTreeMap;

use bytes::Bytes;
use roomkeeper_types::{
    Actions, ConsumerId, LifeId, MessageId, NotifyLevel, NotifySetting, Offset, ReadMark, Timestamp,
    UnreadThread, UserId,
};
pub use roomkeeper_types::{Direction, Only, Progress, Start};
use serde::{Deserialize, Serialize};

use super::{Item, RoomRef};
use crate::codec::fields;

/// The view that every room has. It takes [`SummaryArgs`], and its value is a [`Summary`].
pub const SUMMARY_VIEW: &str = "~cluster:summary";
/// Stands for the summary that [`SummaryArgs::known`] names.
pub const SUMMARY_UNCHANGED: &str = r#"{"unchanged":true}"#;

/// Read messages in their latest state. JSON also spells it as `history` with `"current": true`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Page {
    /// The room.
    #[serde(flatten)]
    pub room: RoomRef,
    /// Where to start, inclusive.
    pub from: Start,
    /// `None`: backward from the latest message, and forward from any other start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub direction: Option<Direction>,
    /// At most this many messages, up to 1,000; `None`: 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// Read the thread of this message.
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none")]
    pub thread: Option<MessageId>,
    /// Narrows or changes the selection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only: Option<Only>,
    /// Count each message's [`Relations::unread_replies`].
    #[serde(skip_serializing_if = "fields::is_default")]
    pub threads: bool,
}

impl Page {
    /// The limit of a page of the last `count` messages.
    #[must_use]
    pub fn limit_of_last(count: u64, limit: Option<u32>) -> u32 {
        u32::try_from(count).unwrap_or(u32::MAX).min(limit.unwrap_or(1_000))
    }
}

/// A page of messages. It may be short or empty although more messages follow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageOk {
    /// Oldest first.
    pub items: Vec<CurrentMessage>,
    /// Where to read backward from; `None` at the beginning.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<Offset>,
    /// Where to read forward from; `head` at the end.
    pub next: Offset,
    /// The page reflects all items below this offset.
    pub head: Offset,
    /// The room's life.
    pub life: LifeId,
}

/// A message in its latest state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct CurrentMessage {
    /// The message, with the data of its latest edit.
    #[serde(flatten)]
    pub item: Item,
    /// What later items have added.
    #[serde(flatten)]
    pub relations: Relations,
}

/// What later items have added to a message.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Relations {
    /// The time of the latest edit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edited: Option<Timestamp>,
    /// The number of replies.
    #[serde(skip_serializing_if = "fields::is_default")]
    pub replies: u64,
    /// The number of reactions.
    #[serde(skip_serializing_if = "fields::is_default")]
    pub reactions: u64,
    /// The newest reactions, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub latest_reactions: Vec<Item>,
    /// The parts of a stream, each the text of a JSON value.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "fields::texts")]
    pub parts: Vec<Bytes>,
    /// How far a stream has come.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
    /// The reactions by kind, most used first. At most 50.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reaction_totals: Vec<ReactionTotal>,
    /// With [`Page::threads`]: the replies after the reader's cursor in this thread, at most 100.
    #[serde(skip_serializing_if = "fields::is_default")]
    pub unread_replies: u64,
}

/// The reactions of one kind to a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReactionTotal {
    /// The kind: the text of a JSON value.
    #[serde(deserialize_with = "fields::value")]
    pub data: Bytes,
    /// The number of distinct users who reacted so.
    pub users: u64,
    /// The ids of the reader's own reactions, at most 10.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub own: Vec<MessageId>,
}

/// The arguments of [`SUMMARY_VIEW`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SummaryArgs {
    /// Whose cursor marks messages as read; `None`: `read`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer: Option<ConsumerId>,
    /// The client receives the room's items, so it needs neither `last` nor a push for new items.
    #[serde(deserialize_with = "fields::or_default", skip_serializing_if = "fields::is_default")]
    pub joined: bool,
    /// With `joined`: push every trim, also of messages that the user has read.
    #[serde(deserialize_with = "fields::or_default", skip_serializing_if = "fields::is_default")]
    pub trims: bool,
    /// The [`Summary::tag`] of the value that the client has, or empty. A value with that tag is sent as [`SUMMARY_UNCHANGED`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known: Option<String>,
    /// Include [`Summary::seen`], and push when a member's cursor moves.
    #[serde(deserialize_with = "fields::or_default", skip_serializing_if = "fields::is_default")]
    pub seen: bool,
    /// Whose summary; `None`: the client's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<UserId>,
}

impl SummaryArgs {
    /// The consumer whose cursor is meant.
    #[must_use]
    pub fn consumer(&self) -> ConsumerId {
        self.consumer.clone().unwrap_or_else(|| ReadMark::Room.consumer())
    }
}

/// A room's line in one user's inbox. Write it with [`encode_summary_json`](crate::encode_summary_json): other
/// serializers write `meta` and the data of `last` as arrays of bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The room's life.
    pub life: LifeId,
    /// The first offset that the user may read.
    pub first: Offset,
    /// The summary reflects all items below this offset.
    pub head: Offset,
    /// The user's cursor, or 0.
    pub committed: Offset,
    /// The unread messages outside threads.
    pub unread: u64,
    /// The newest message that would be unread for another user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last: Option<CurrentMessage>,
    /// The user's grant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actions: Option<Actions>,
    /// When that grant was given or last changed, unless a message has followed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub granted_at: Option<Timestamp>,
    /// The room's option.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retain_ms: Option<u64>,
    /// With [`SummaryArgs::joined`]: how many joined clients watch their read position, rounded down to hundreds.
    #[serde(default, skip_serializing_if = "fields::is_default")]
    pub readers: u64,
    /// Other users' unread messages that mention the user or everyone.
    #[serde(default, skip_serializing_if = "fields::is_default")]
    pub mentions: u64,
    /// The messages of `unread` that reply to the user without a mention.
    #[serde(default, skip_serializing_if = "fields::is_default")]
    pub replies: u64,
    /// The unread replies in threads that concern the user.
    #[serde(default, skip_serializing_if = "fields::is_default")]
    pub thread_unread: u64,
    /// The mentions among those.
    #[serde(default, skip_serializing_if = "fields::is_default")]
    pub thread_mentions: u64,
    /// The 20 threads with the newest of those replies, the newest first.
    #[serde(default, skip_serializing_if = "fields::is_default")]
    pub threads: Vec<UnreadThread>,
    /// How far the room is read, if an answer or the grant has marked more than the cursor.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read: Option<Offset>,
    /// The room's description: the text of a JSON object.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "fields::text")]
    pub meta: Option<Bytes>,
    /// The first five users by name who have a grant, if the room has `meta` or at most 100 grants.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<UserId>,
    /// The number of grants, under the same condition.
    #[serde(default, skip_serializing_if = "fields::is_default")]
    pub member_count: u32,
    /// Whether members see how far the others have read.
    #[serde(default, skip_serializing_if = "fields::is_default")]
    pub receipts: bool,
    /// What the level `default` means in this room, unless that is `all`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_level: Option<NotifyLevel>,
    /// The user's notification setting.
    #[serde(default, skip_serializing_if = "fields::is_default")]
    pub notify: NotifySetting,
    /// When the user's restriction ends. It may lie in the past.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restricted_until: Option<Timestamp>,
    /// With [`SummaryArgs::seen`]: the members' `read` cursors, if the room has `receipts` and at most 100 grants.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seen: Option<BTreeMap<UserId, Offset>>,
    /// Identifies the other fields, if the arguments have `known`. Opaque.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tag: Option<String>,
}

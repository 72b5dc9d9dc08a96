//! Commands that a client sends.

use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_types::{
    Access, AppName, Attachment, Attributes, ConsumerId, ItemKind, LifeId, Member, Mentions, MessageId,
    Offset, RoomName, StreamStep, Timestamp, Token, UserId,
};
use serde::{Deserialize, Serialize};

use super::{
    Conversation, Data, Describe, Grant, Grants, Links, Notify, Page, Restrict, Revoke, Search, Summaries,
    Unread, content_size,
};
use crate::codec::{self, fields};

/// All commands. On a room socket `room` may be left out of each (`None`).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self", rename_all = "snake_case")]
pub enum Command {
    /// Say who the client is.
    Hello(Hello),
    /// Receive a room's messages.
    Join(Join),
    /// Stop receiving them.
    Leave(RoomRef),
    /// Append messages, all or none. Also `edit` and `redact`: see [`Publish::kind`].
    Publish(Publish),
    /// Send to the present subscribers without storing.
    Signal(Signal),
    /// Read a range of a room's log.
    History(History),
    /// Store a consumer's cursor.
    Commit(Commit),
    /// Raise the limit of messages that the server may send.
    Credit(Credit),
    /// Say that the client is alive, and which messages have arrived.
    Heartbeat(Heartbeat),
    /// List a room's members.
    Presence(Presence),
    /// List rooms.
    Rooms(Rooms),
    /// Create a room.
    Create(Create),
    /// Delete a room and all its messages.
    Delete(RoomRef),
    /// Append held messages.
    Confirm(HoldRef),
    /// Drop held messages.
    Rollback(HoldRef),
    /// Receive a view of the room's app, now and after each change.
    Watch(Watch),
    /// Receive it no more.
    Unwatch(Watch),
    /// Set a user's actions in a room.
    Grant(Grant),
    /// Remove a user's grant.
    Revoke(Revoke),
    /// List a room's grants.
    Grants(Grants),
    /// Describe the life that has a room's name now.
    Life(RoomRef),
    /// Read messages in their latest state.
    Page(Page),
    /// Watch the summaries of many rooms.
    Summaries(Summaries),
    /// Change a room's description.
    Describe(Describe),
    /// Replace a user's notification setting.
    Notify(Notify),
    /// Keep a user from writing for a time.
    Restrict(Restrict),
    /// Count what users have not read.
    Unread(Unread),
    /// Find messages by their text. Boxed to keep the other commands small.
    Search(Box<Search>),
    /// Get links that download files.
    Links(Links),
}

/// Names a room, and which life of it the sender means.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomRef {
    /// The room; on a room socket it may be left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub room: Option<RoomName>,
    /// Only this life. If it is over and the name is used again, the answer is `recreated`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub life: Option<LifeId>,
}

/// The first command of a connection.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The token, where the cluster asks for one.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "fields::secret")]
    pub token: Option<Token>,
    /// The user, in a cluster without tokens.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<UserId>,
    /// The user's device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// An earlier session to resume.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<String>,
    /// Name and version of the client software, for the operator.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// Asks for slower heartbeats and pings, until a `hello` without it.
    #[serde(default, deserialize_with = "fields::or_default", skip_serializing_if = "fields::is_default")]
    pub background: bool,
    /// What the client understands.
    #[serde(default, deserialize_with = "fields::or_default", skip_serializing_if = "fields::is_default")]
    pub features: Features,
    /// Names of unknown fields that the server found: at most eight, and only in JSON. Never sent. Behind a pointer to keep
    /// [`Command`] small.
    #[serde(flatten, skip_serializing, deserialize_with = "fields::unknown_names")]
    pub unknown: Option<Arc<Vec<String>>>,
}

/// The name of [`Features::compact`], which servers list too.
pub const COMPACT_FEATURE: &str = "compact";

/// What a client understands beyond the first version of the protocol. On the wire it is a list of names, and unknown ones are ignored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<String>", into = "Vec<String>")]
pub struct Features {
    /// It leaves unchanged rooms out of heartbeats, reads [`ViewPush::changes`](crate::ViewPush::changes), and needs no echo of its
    /// user's signals or its own read marks. It gets [`HelloOk::nodes`](crate::HelloOk::nodes).
    pub compact: bool,
}

// `From` is a type of this module, so the trait is written with its path.
impl std::convert::From<Vec<String>> for Features {
    fn from(names: Vec<String>) -> Self {
        Self { compact: names.iter().any(|name| name == COMPACT_FEATURE) }
    }
}

impl std::convert::From<Features> for Vec<String> {
    fn from(Features { compact }: Features) -> Self {
        Vec::from_iter(compact.then(|| COMPACT_FEATURE.to_owned()))
    }
}

/// Where a subscriber starts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self", rename_all = "snake_case")]
pub enum From {
    /// With the next message.
    #[default]
    Latest,
    /// With the first message kept.
    Beginning,
    /// After the consumer's committed offset.
    Committed,
    /// With this offset.
    Offset(Offset),
    /// These offsets, both inclusive, and no more.
    Range(Offset, Offset),
    /// With the last `n` messages kept, or all of them if there are fewer; `n` is at least 1.
    Last(u64),
}

/// Which messages a reader sees.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    /// Only what has an offset.
    #[default]
    Committed,
    /// Open holds too.
    Uncommitted,
}

/// Receive a room's messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Join {
    /// The room.
    #[serde(flatten, skip_deserializing)]
    pub room: RoomRef,
    /// Where to start.
    #[serde(default, deserialize_with = "fields::or_default")]
    pub from: From,
    /// Whose cursor [`From::Committed`] starts after, and whose commits raise the credit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer: Option<ConsumerId>,
    /// How many offsets beyond the start may be sent before more credit is given; `None`: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credit: Option<u64>,
    /// Which messages.
    #[serde(default, deserialize_with = "fields::or_default", skip_serializing_if = "fields::is_default")]
    pub isolation: Isolation,
    /// Whether to be counted and told of others; `None`: as the room says.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub presence: Option<bool>,
    /// Send presence and signals, but no stored items. Only with [`From::Latest`].
    #[serde(default, deserialize_with = "fields::or_default", skip_serializing_if = "fields::is_default")]
    pub skip_items: bool,
}

/// One message, edit or redaction to append.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(remote = "Self")]
pub struct NewMessage {
    /// The client's UUID for it.
    pub id: MessageId,
    /// Its content; [`Data::Withheld`] for a redaction.
    #[serde(skip)]
    pub data: Data,
    /// When the client says it was written, in its own clock.
    pub sent: Option<Timestamp>,
    /// Its kind, `ref`, `unread`, `stream`, `part_index`, `mentions`, `thread` and `files`; `None` for a plain message. Only servers
    /// set the other attributes.
    #[serde(skip)]
    pub attributes: Option<Box<Attributes>>,
}

impl NewMessage {
    /// What the item will do.
    #[must_use]
    pub fn kind(&self) -> ItemKind {
        self.attributes.as_ref().map_or(ItemKind::Message, |attributes| attributes.kind)
    }

    /// The message that it replies to, edits or redacts.
    #[must_use]
    pub fn reference(&self) -> Option<MessageId> {
        self.attributes.as_ref()?.reference
    }

    /// Its place in a stream.
    #[must_use]
    pub fn stream(&self) -> Option<StreamStep> {
        self.attributes.as_ref()?.stream
    }

    /// Whom it mentions.
    #[must_use]
    pub fn mentions(&self) -> Option<&Mentions> {
        self.attributes.as_ref()?.mentions.as_ref()
    }

    /// The files that it attaches.
    #[must_use]
    pub fn files(&self) -> &[Attachment] {
        self.attributes.as_deref().map(Attributes::files).unwrap_or_default()
    }

    /// Approximate bytes of its data, its mentions and the descriptions of its files.
    #[must_use]
    pub fn content_size(&self) -> usize {
        content_size(&self.data, self.attributes.as_deref())
    }

    /// Whether it says `"thread": true`.
    #[must_use]
    pub fn in_thread(&self) -> bool {
        self.attributes.as_ref().is_some_and(|attributes| attributes.in_thread)
    }

    /// How many parts its stream must have before it.
    pub(crate) fn part_index(&self) -> Option<u32> {
        self.attributes.as_ref()?.part_index
    }

    /// Whether it says `"unread": false`.
    pub(crate) fn is_quiet(&self) -> bool {
        self.attributes.as_ref().is_some_and(|attributes| attributes.is_quiet)
    }
}

/// Append messages, all or none, with neighbouring offsets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Publish {
    /// The room.
    #[serde(flatten, skip_deserializing)]
    pub room: RoomRef,
    /// 1 to `max_batch` messages with distinct ids.
    #[serde(deserialize_with = "fields::new_messages")]
    pub messages: Vec<NewMessage>,
    /// Only if this is the room's next offset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expect: Option<Offset>,
    /// Hold the messages back for this long, until confirmed; not with `expect`, as a hold has no offset yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold_ms: Option<u64>,
    /// Answer `timeout` after this long; `None`: the server's default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

impl Publish {
    /// The kind of its messages, which must all have the same. It decides the command's name on the wire.
    #[must_use]
    pub fn kind(&self) -> ItemKind {
        self.messages.first().map_or(ItemKind::Message, NewMessage::kind)
    }

    /// Whether one of its messages has files.
    #[must_use]
    pub fn has_files(&self) -> bool {
        self.messages.iter().any(|message| !message.files().is_empty())
    }
}

/// Send to the present subscribers: not stored, without an offset, delivered at most once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Signal {
    /// The room.
    #[serde(flatten, skip_deserializing)]
    pub room: RoomRef,
    /// Its content, at most `max_message` bytes.
    #[serde(flatten, skip_deserializing)]
    pub data: Data,
}

/// Read a part of a room's log. `from` is neither `Latest` nor `Committed`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct History {
    /// The room.
    #[serde(flatten, skip_deserializing)]
    pub room: RoomRef,
    /// Where to start.
    pub from: From,
    /// At most this many items, up to 1,000; `None`: 100, or as many as `From::Last` asks for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// Which messages; the open holds come last, without offsets.
    #[serde(default, deserialize_with = "fields::or_default", skip_serializing_if = "fields::is_default")]
    pub isolation: Isolation,
}

/// Store a consumer's cursor. Each user has consumers of its own, whatever they are called.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Commit {
    /// The room.
    #[serde(flatten, skip_deserializing)]
    pub room: RoomRef,
    /// Which consumer's cursor.
    pub consumer: ConsumerId,
    /// Everything up to here was processed. 0 changes nothing and reads the cursor.
    pub offset: Offset,
    /// Set the cursor to `offset` wherever it stands; 0 removes it. Else it only goes forward.
    #[serde(default, deserialize_with = "fields::or_default", skip_serializing_if = "fields::is_default")]
    pub reset: bool,
    /// Whose consumer; `None`: the client's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<UserId>,
    /// It may wait briefly to share a log entry, and later reads may overtake it. For read marks.
    #[serde(default, deserialize_with = "fields::or_default", skip_serializing_if = "fields::is_default")]
    pub lazy: bool,
}

/// List a room's members.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Presence {
    /// The room.
    #[serde(flatten, skip_deserializing)]
    pub room: RoomRef,
    /// `next` of the reply before; `None`: from the beginning.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
}

/// Raise the limit of messages that the server may send.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Credit {
    /// The room.
    #[serde(flatten, skip_deserializing)]
    pub room: RoomRef,
    /// How many more offsets may be sent, at least 1.
    pub more: u64,
}

/// Say that the client is alive, and which messages have arrived.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// Each room once, in no particular order; `None` is the room of a room socket (`""` on the wire).
    #[serde(with = "fields::seen_by_room")]
    pub rooms: Vec<(Option<RoomName>, Seen)>,
}

/// Which of a room's messages a client has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen {
    /// Whether its user is here.
    #[serde(default = "fields::yes", deserialize_with = "fields::or_yes")]
    pub here: bool,
    /// Messages of the last minute that arrived, at most 1,000; those above `upto` if that is given.
    #[serde(default, deserialize_with = "fields::or_default")]
    pub seen: Vec<MessageId>,
    /// Highest offset held without gaps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upto: Option<Offset>,
}

/// Names a hold by the messages of its publish.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct HoldRef {
    /// The room.
    #[serde(flatten, skip_deserializing)]
    pub room: RoomRef,
    /// All of them: 1 to `max_batch` distinct ids.
    #[serde(deserialize_with = "fields::ids")]
    pub ids: Vec<MessageId>,
}

/// Names a view of the room's app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Watch {
    /// The room.
    #[serde(flatten, skip_deserializing)]
    pub room: RoomRef,
    /// Which view: 1 to 128 bytes.
    pub view: String,
    /// What the view is computed for: the text of a JSON value of at most 4,096 bytes. `None`: `{}`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "fields::text")]
    pub args: Option<Bytes>,
}

/// List rooms in the order of their names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rooms {
    /// Only names with this prefix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// Only names after this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// At most this many; `None`: 100. Up to 1,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// How many of each room's first messages to include, 0 to 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<u32>,
    /// Only rooms where the user has a grant.
    #[serde(default, deserialize_with = "fields::or_default", skip_serializing_if = "fields::is_default")]
    pub granted: bool,
    /// Count each room's unread messages above this consumer's cursor.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer: Option<ConsumerId>,
    /// Include each room's newest message that counts as unread.
    #[serde(default, deserialize_with = "fields::or_default", skip_serializing_if = "fields::is_default")]
    pub last: bool,
    /// Leave out the shards that have no owner, instead of failing.
    #[serde(default, deserialize_with = "fields::or_default", skip_serializing_if = "fields::is_default")]
    pub partial: bool,
}

/// Create a room.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "CreateFields")]
pub struct Create {
    /// The room.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub room: Option<RoomName>,
    /// What it is created with.
    #[serde(skip_serializing_if = "fields::is_default")]
    pub options: RoomOptions,
    /// Where to put it; `None`: by its name's hash.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub placement: Option<Placement>,
    /// The app that handles what is published there; `None`: the one that its name begins with, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app: Option<AppName>,
    /// Its `meta`, `receipts` and `members`. Boxed to keep [`Command`] small.
    #[serde(flatten)]
    pub conversation: Box<Conversation>,
    /// If the room exists, change nothing and succeed.
    #[serde(skip_serializing_if = "fields::is_default")]
    pub if_missing: bool,
    /// The user who invites, if a backend acts for one. A new member must not have blocked that user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<UserId>,
}

impl Create {
    /// The access that it asks for, by its options or by naming members.
    #[must_use]
    pub fn access(&self) -> Option<Access> {
        if self.conversation.members.is_some() { Some(Access::Granted) } else { self.options.access }
    }
}

/// A `create` as it is read. Ignoring a misplaced `access`, like other unknown fields, would make a private room public.
#[derive(Deserialize)]
struct CreateFields {
    room: Option<RoomName>,
    #[serde(default, deserialize_with = "fields::options")]
    options: RoomOptions,
    placement: Option<Placement>,
    app: Option<AppName>,
    access: Option<serde_json::Value>,
    #[serde(default, deserialize_with = "fields::text")]
    meta: Option<Bytes>,
    receipts: Option<bool>,
    #[serde(default, deserialize_with = "codec::members")]
    members: Option<Vec<Member>>,
    if_missing: Option<bool>,
    by: Option<UserId>,
}

impl TryFrom<CreateFields> for Create {
    type Error = &'static str;

    fn try_from(sent: CreateFields) -> Result<Self, Self::Error> {
        let CreateFields { room, options, placement, app, access, meta, receipts, members, if_missing, by } =
            sent;
        let conversation = Box::new(Conversation { meta, receipts: receipts.unwrap_or_default(), members });
        let if_missing = if_missing.unwrap_or_default();
        let create = Self { room, options, placement, app, conversation, if_missing, by };
        match access.is_some_and(|access| access == "granted") && create.access() != Some(Access::Granted) {
            true => Err("access belongs inside options"),
            false => Ok(create),
        }
    }
}

/// A room's options. Those left out get the cluster's default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RoomOptions {
    /// Messages older than this are trimmed. At least 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retain_ms: Option<u64>,
    /// Most items to keep, at least 1: edits, reactions and grants count too. The oldest are trimmed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retain_messages: Option<u64>,
    /// Most bytes of data to keep, at least 1. The oldest messages are trimmed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retain_bytes: Option<u64>,
    /// Whether members are counted and told of each other.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub presence: Option<bool>,
    /// Most users who are members at a time, at least 1. Further ones are refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_members: Option<u32>,
    /// Whether its messages can be proven.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proofs: Option<bool>,
    /// Whether users need a grant. Fixed for the room's life.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access: Option<Access>,
}

/// How a room's shard is chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Placement {
    /// By the hash of its name.
    Hash,
    /// A shard of the node with the least load.
    LeastLoaded,
}

impl Placement {
    /// Every placement.
    pub const ALL: [Self; 2] = [Self::Hash, Self::LeastLoaded];

    /// The name on the wire.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Hash => "hash",
            Self::LeastLoaded => "least_loaded",
        }
    }

    /// The placement of that wire name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|placement| placement.name() == name)
    }
}

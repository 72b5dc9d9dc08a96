//! What a node and an owner tell each other about the summaries of one shard. Between two nodes, each request or report is one frame
//! of JSON, in which unknown fields are ignored.
//!
//! Both directions keep their order. So an answer reflects every change that an earlier report has named.

#![allow(missing_docs, reason = "most fields have the names and the meaning that they have in the protocol")]

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::num::NonZeroU32;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use roomkeeper_identity::node_identity;
use roomkeeper_limits::Payer;
use roomkeeper_protocol::{Error, SummaryArgs};
use roomkeeper_types::{
    Actions, ConsumerId, LifeId, NodeId, NotifyLevel, NotifySetting, Offset, RoomName, ShardId, Timestamp,
    UnreadThread, UserId,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::mirror_wire;
use crate::visibility::Reader;

/// What a node wants of one room.
#[derive(Debug, Serialize, Deserialize)]
pub struct Request {
    pub room: RoomName,
    /// `None`: the node has no lines in the room any more.
    pub interest: Option<Interest>,
    pub asks: Vec<Ask>,
}

/// Any room would do, and a missing one costs least.
const PING_ROOM: &str = "~cluster:ping";

impl Request {
    /// A request whose answer follows all reports so far. It asks for a missing room, because owners know no other ping.
    pub fn ping(node: NodeId) -> Self {
        let room: RoomName = PING_ROOM.parse().expect("the name is valid");
        let reader = Reader::new(&node_identity(node), &room);
        let ask = Ask { number: 0, reader, consumer: SummaryArgs::default().consumer(), first: None };
        let interest = Interest { has_inboxes: false, wants_seen: false, takes_marks: true, readers: 0 };
        Self { room, interest: Some(interest), asks: vec![ask] }
    }
}

impl Report {
    /// Whether it answers [`Request::ping`]. Lines are numbered from 1.
    pub fn is_pong(&self) -> bool {
        self.answers.iter().any(|answer| answer.number == 0)
    }
}

/// All that the owner knows of a node's lines in one room.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interest {
    /// Whether a line is not joined, and so depends on every new item.
    pub has_inboxes: bool,
    /// Whether a line has the argument `seen`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wants_seen: bool,
    /// Always true. Only owners of release 0.7 read it, and send no [`Report::marks`] without it.
    #[serde(default)]
    pub takes_marks: bool,
    /// How many lines are joined, and watch the read position.
    pub readers: u64,
}

/// Asks for one line's position.
#[derive(Debug, Serialize, Deserialize)]
pub struct Ask {
    pub number: u64,
    pub reader: Reader,
    pub consumer: ConsumerId,
    /// Set for the reply to a `watch`, which reflects everything acked before, and which its sender pays for.
    pub first: Option<FirstAsk>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FirstAsk {
    /// Who has sent the `watch`, which may be for another user's summary.
    pub user: UserId,
    /// Tells the connections of visitors apart.
    pub visit: Option<NonZeroU32>,
    /// Whether the answer may wait for the shard's next heartbeat.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_lazy: bool,
}

impl Ask {
    pub fn is_lazy(&self) -> bool {
        self.first.as_ref().is_some_and(|first| first.is_lazy)
    }

    pub fn payer(&self) -> Option<Payer> {
        self.first.as_ref().map(|first| Payer { user: first.user.clone(), visit: first.visit })
    }

    pub fn answer(self, position: Result<Position, Error>) -> Answer {
        Answer { user: self.reader.user, number: self.number, position }
    }
}

/// One room in one snapshot.
#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    pub room: RoomName,
    /// `None`: the last update still holds. Or all asks were refused, so the room was not read.
    pub update: Option<Update>,
    /// They apply after the update.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub marks: Vec<Mark>,
    pub answers: Vec<Answer>,
}

/// Says that a cursor of a user has moved, and answers the ask that most of the user's lines would send.
#[derive(Debug, Serialize, Deserialize)]
pub struct Mark {
    pub user: UserId,
    /// For the consumer `read`, and a token that needs a grant.
    pub position: Position,
}

/// The room, and how it differs from the last report.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Update {
    /// `None`: it is missing or unreadable, as each answer says.
    pub state: Option<RoomState>,
    /// The shard that holds it instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forward: Option<ShardId>,
    /// `None`: earlier answers cannot be continued.
    pub counts: Option<Counts>,
    /// Whether stored items, its options or its life have changed, which concerns every line.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_rewritten: bool,
    /// The users whose grant, settings, blocks or unread replies have changed, those for whom new items are hidden, and those whose cursor has moved without a [`Mark`].
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub users: BTreeSet<UserId>,
    /// Whether the last report's preview still holds, and is left out.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keeps_preview: bool,
    /// Only for a node with inboxes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preview: Option<Preview>,
    /// The sum of [`Interest::readers`] over all nodes.
    pub readers: u64,
    /// `None`: the room has nothing of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversation: Option<Box<ConversationUpdate>>,
}

/// A [`Conversation`] without the long parts that the follower has already.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ConversationUpdate {
    pub news: Conversation,
    /// Whether the last report's `meta` still holds, and is left out.
    pub keeps_meta: bool,
    /// Whether the last report's `seen` still holds, and is left out.
    pub keeps_seen: bool,
}

impl ConversationUpdate {
    /// The whole conversation, at a follower that had `former`.
    pub fn apply(self, former: Option<&Conversation>) -> Conversation {
        let mut whole = self.news;
        if self.keeps_meta {
            whole.meta = former.and_then(|former| former.meta.clone());
        }
        if self.keeps_seen {
            whole.seen = former.and_then(|former| former.seen.clone());
        }
        whole
    }
}

/// The part of a summary that a room with `meta` or grants adds for all users.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Conversation {
    pub meta: Option<Meta>,
    /// The first ones by name. Empty in a large room without `meta`.
    pub members: Vec<UserId>,
    /// 0 without `members`.
    pub member_count: u32,
    pub receipts: bool,
    /// `None`: the level `default` means `all`.
    pub default_level: Option<NotifyLevel>,
    /// Only if a line wants it, and the room shows it.
    pub seen: Option<Arc<Seen>>,
}

impl Conversation {
    /// Whether the two look the same to a line without the argument `seen`.
    pub fn is_described_as(&self, other: &Self) -> bool {
        let Self { meta, members, member_count, receipts, default_level, seen: _ } = self;
        *meta == other.meta
            && *members == other.members
            && *member_count == other.member_count
            && *receipts == other.receipts
            && *default_level == other.default_level
    }
}

/// The cursor `read` of each member who has one.
pub type Seen = BTreeMap<UserId, Offset>;

/// A room's `meta`, byte for byte.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Meta(pub Arc<RawValue>);

impl PartialEq for Meta {
    fn eq(&self, other: &Self) -> bool {
        self.0.get() == other.0.get()
    }
}

/// The part of a summary that all users share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomState {
    pub life: LifeId,
    pub first: Offset,
    pub head: Offset,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retain_ms: Option<u64>,
}

/// The new messages that count as unread.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Counts {
    pub messages: u64,
    /// How many of them each user has sent.
    pub authors: BTreeMap<UserId, u64>,
    /// The users whom new messages name, or who have answered. Only the owner counts that, so their lines have to ask.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub mentioned: BTreeSet<UserId>,
}

/// A summary's `last`, encoded once for all lines.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Preview {
    pub offset: Offset,
    pub json: Arc<RawValue>,
}

impl PartialEq for Preview {
    fn eq(&self, other: &Self) -> bool {
        self.json.get() == other.json.get()
    }
}

impl Eq for Preview {}

#[derive(Debug, Serialize, Deserialize)]
pub struct Answer {
    pub user: UserId,
    pub number: u64,
    pub position: Result<Position, Error>,
}

/// The part of a summary that belongs to one user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The first offset that the user may read.
    pub first: Offset,
    pub committed: Offset,
    pub unread: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actions: Option<Actions>,
    pub mentions: u32,
    /// Boxed, because each line keeps a position and few users have settings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settings: Option<Box<Settings>>,
    /// Counts only if it is above `committed`.
    pub read: Offset,
    /// `None`: the user has no unread replies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replies: Option<Box<Replies>>,
    /// `None`: the user has no grant, or a message has followed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub granted: Option<Box<Granted>>,
    /// `None`: the user has blocked nobody.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hidden: Option<Box<Hidden>>,
}

/// What a user's blocks take out of the parts that all users share.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hidden {
    /// The offset of the room's preview, if a blocked user has sent that message.
    pub last: Option<Offset>,
    /// What takes its place, for as long as it is the room's preview.
    pub preview: Option<Preview>,
    /// The blocked users among those whose cursors `seen` may show.
    pub readers: Vec<UserId>,
}

/// Where and when a user's grant was given or last changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Granted {
    pub offset: Offset,
    pub time: Timestamp,
}

/// A user's unread replies.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replies {
    pub in_room: u64,
    pub in_threads: u64,
    pub thread_mentions: u64,
    pub threads: Vec<UnreadThread>,
}

/// A user's notification setting and restriction in one room.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    pub notify: NotifySetting,
    pub restricted_until: Option<Timestamp>,
}

pub fn encode<T: Serialize + 'static>(values: BoxStream<'static, T>) -> BoxStream<'static, Bytes> {
    values.map(|value| serde_json::to_vec(&value).expect("its maps have names as keys").into()).boxed()
}

pub fn decode<T: DeserializeOwned + Send + 'static>(
    frames: BoxStream<'static, io::Result<Bytes>>,
) -> BoxStream<'static, T> {
    mirror_wire::decode(frames, |frame| Ok(serde_json::from_slice(frame)?))
}

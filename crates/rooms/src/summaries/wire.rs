//! What a node and an owner tell each other about the summaries of one shard. Between two nodes, each request or report is one frame
//! of JSON, in which unknown fields are ignored.
//!
//! Both directions keep their order. So an answer reflects every change that an earlier report has named.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::num::NonZeroU32;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use roomkeeper_identity::node_identity;
use roomkeeper_protocol::{Error, SummaryArgs};
use roomkeeper_types::{
    Actions, ConsumerId, LifeId, NodeId, NotifyLevel, NotifySetting, Offset, RoomName, ShardId, Timestamp,
    UnreadThread, UserId,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::limits::Payer;
use crate::mirrors;
use crate::visibility::Reader;

/// What a node wants of one room.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) room: RoomName,
    /// `None`: the node has no lines in the room any more.
    pub(super) interest: Option<Interest>,
    pub(super) asks: Vec<Ask>,
}

/// Any room would do, and a missing one costs least.
const PING_ROOM: &str = "~cluster:ping";

impl Request {
    /// A request whose answer follows all reports so far. It asks for a missing room, because owners of ef52f7c know no other ping.
    pub(super) fn ping(node: NodeId) -> Self {
        let room: RoomName = PING_ROOM.parse().expect("the name is valid");
        let reader = Reader::new(&node_identity(node), &room);
        let ask = Ask { number: 0, reader, consumer: SummaryArgs::default().consumer(), first: None };
        let interest = Interest { has_inboxes: false, wants_seen: false, readers: 0 };
        Self { room, interest: Some(interest), asks: vec![ask] }
    }
}

impl Report {
    /// Whether it answers [`Request::ping`]. Lines are numbered from 1.
    pub(super) fn is_pong(&self) -> bool {
        self.answers.iter().any(|answer| answer.number == 0)
    }
}

/// All that the owner knows of a node's lines in one room.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Interest {
    /// Whether a line is not joined, and so depends on every new item.
    pub(super) has_inboxes: bool,
    /// Whether a line has the argument `seen`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) wants_seen: bool,
    /// How many lines are joined, and watch the read position.
    pub(super) readers: u64,
}

/// Asks for one line's position.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Ask {
    pub(super) number: u64,
    pub(super) reader: Reader,
    pub(super) consumer: ConsumerId,
    /// Set for the reply to a `watch`, which reflects everything acked before, and which its sender pays for.
    pub(super) first: Option<FirstAsk>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct FirstAsk {
    /// Who has sent the `watch`, which may be for another user's summary.
    pub(super) user: UserId,
    /// Tells the connections of visitors apart.
    pub(super) visit: Option<NonZeroU32>,
}

impl Ask {
    pub(super) fn payer(&self) -> Option<Payer> {
        self.first.as_ref().map(|first| Payer { user: first.user.clone(), visit: first.visit })
    }

    pub(super) fn answer(self, position: Result<Position, Error>) -> Answer {
        Answer { user: self.reader.user, number: self.number, position }
    }
}

/// One room in one snapshot.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) room: RoomName,
    /// `None`: all asks were refused, so the room was not read.
    pub(super) update: Option<Update>,
    pub(super) answers: Vec<Answer>,
}

/// The room, and how it differs from the last report.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Update {
    /// `None`: it is missing or unreadable, as each answer says.
    pub(super) state: Option<RoomState>,
    /// The shard that holds it instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) forward: Option<ShardId>,
    /// `None`: earlier answers cannot be continued.
    pub(super) counts: Option<Counts>,
    /// Whether stored items, its options or its life have changed, which concerns every line.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_rewritten: bool,
    /// The users whose cursor, grant, settings or unread replies have changed.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) users: BTreeSet<UserId>,
    /// Whether the last report's preview still holds, and is left out.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) keeps_preview: bool,
    /// Only for a node with inboxes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) preview: Option<Preview>,
    /// The sum of [`Interest::readers`] over all nodes.
    pub(super) readers: u64,
    /// `None`: the room has nothing of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) conversation: Option<Box<ConversationUpdate>>,
}

/// A [`Conversation`] without the long parts that the follower has already.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct ConversationUpdate {
    pub(super) news: Conversation,
    /// Whether the last report's `meta` still holds, and is left out.
    pub(super) keeps_meta: bool,
    /// The same for `seen`.
    pub(super) keeps_seen: bool,
}

/// The part of a summary that a room with `meta` or grants adds for all users.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Conversation {
    pub(super) meta: Option<Meta>,
    /// The first ones by name. Empty in a large room without `meta`.
    pub(super) members: Vec<UserId>,
    /// 0 without `members`.
    pub(super) member_count: u32,
    pub(super) receipts: bool,
    /// `None`: the level `default` means `all`.
    pub(super) default_level: Option<NotifyLevel>,
    /// Only if a line wants it, and the room shows it.
    pub(super) seen: Option<Arc<Seen>>,
}

/// The cursor `read` of each member who has one.
pub(super) type Seen = BTreeMap<UserId, Offset>;

/// A room's `meta`, byte for byte.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Meta(pub(super) Arc<RawValue>);

impl PartialEq for Meta {
    fn eq(&self, other: &Self) -> bool {
        self.0.get() == other.0.get()
    }
}

/// The part of a summary that all users share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RoomState {
    pub(super) life: LifeId,
    pub(super) first: Offset,
    pub(super) head: Offset,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) retain_ms: Option<u64>,
}

/// The new messages that count as unread.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Counts {
    pub(super) messages: u64,
    /// How many of them each user has sent.
    pub(super) authors: BTreeMap<UserId, u64>,
    /// The users whom new messages name, or who have answered. Only the owner counts that, so their lines have to ask.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) mentioned: BTreeSet<UserId>,
}

/// A summary's `last`, encoded once for all lines.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Preview {
    pub(super) offset: Offset,
    pub(super) json: Arc<RawValue>,
}

impl PartialEq for Preview {
    fn eq(&self, other: &Self) -> bool {
        self.json.get() == other.json.get()
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Answer {
    pub(super) user: UserId,
    pub(super) number: u64,
    pub(super) position: Result<Position, Error>,
}

/// The part of a summary that belongs to one user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    /// The first offset that the user may read.
    pub(super) first: Offset,
    pub(super) committed: Offset,
    pub(super) unread: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) actions: Option<Actions>,
    pub(super) mentions: u32,
    /// Boxed, because each line keeps a position and few users have settings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) settings: Option<Box<Settings>>,
    /// Counts only if it is above `committed`. Owners of ef52f7c send none.
    #[serde(default)]
    pub(super) read: Offset,
    /// `None`: the user has no unread replies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) replies: Option<Box<Replies>>,
}

/// A user's unread replies.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Replies {
    pub(super) in_room: u64,
    pub(super) in_threads: u64,
    pub(super) thread_mentions: u64,
    pub(super) threads: Vec<UnreadThread>,
}

/// A user's notification setting and restriction in one room.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Settings {
    pub(super) notify: NotifySetting,
    pub(super) restricted_until: Option<Timestamp>,
}

pub(super) fn encode<T: Serialize + 'static>(values: BoxStream<'static, T>) -> BoxStream<'static, Bytes> {
    values.map(|value| serde_json::to_vec(&value).expect("its maps have names as keys").into()).boxed()
}

pub(super) fn decode<T: DeserializeOwned + Send + 'static>(
    frames: BoxStream<'static, io::Result<Bytes>>,
) -> BoxStream<'static, T> {
    mirrors::wire::decode(frames, |frame| Ok(serde_json::from_slice(frame)?))
}

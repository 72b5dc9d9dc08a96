//! Pushes: frames that the server sends without a request.

use bytes::Bytes;
use roomkeeper_types::{Epoch, LifeId, MessageId, NodeId, RoomName, ShardId, Timestamp, UserId};
use serde::{Deserialize, Serialize};

use super::{Data, Item, Member};
use crate::Error;
use crate::codec::fields;

/// What a server sends unasked.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Push {
    /// Messages in offset order, without gaps.
    Messages {
        /// Their room.
        room: RoomName,
        /// At least one.
        #[serde(deserialize_with = "fields::stored_items")]
        items: Vec<Item>,
    },
    /// Messages that a heartbeat showed to be missing.
    Sync {
        /// Their room.
        room: RoomName,
        /// At least one, in offset order.
        #[serde(deserialize_with = "fields::stored_items")]
        items: Vec<Item>,
    },
    /// Who came and went.
    Presence(PresencePush),
    /// A signal of another client.
    Signal(SignalPush),
    /// An open hold.
    Held {
        /// Its room.
        room: RoomName,
        /// Its messages in the sender's order, with offset 0: they have none yet.
        #[serde(deserialize_with = "fields::items")]
        items: Vec<Item>,
        /// When it runs out.
        expires: Timestamp,
    },
    /// A hold was dropped.
    RolledBack {
        /// Its room.
        room: RoomName,
        /// Its messages.
        ids: Vec<MessageId>,
    },
    /// A room that the client was joined to was deleted: no message of that life comes any more. Another room may have its
    /// name by now.
    Deleted {
        /// Its name.
        room: RoomName,
        /// The life that is over.
        life: LifeId,
    },
    /// A view that the client watches has changed.
    View(ViewPush),
    /// The subscription continues under this owner. The client need not act.
    Resumed {
        /// Its room.
        room: RoomName,
        /// The room's owner.
        owner: NodeId,
        /// The owner's epoch.
        epoch: Epoch,
    },
    /// The subscription and the views of a room have ended, and a room socket closes.
    Moved(OwnerHint),
    /// The first push of a socket on a node that does not own the room; the socket closes.
    Redirect(OwnerHint),
}

impl Push {
    /// The room that it is about.
    #[must_use]
    pub fn room(&self) -> &RoomName {
        match self {
            Self::Messages { room, .. }
            | Self::Sync { room, .. }
            | Self::Held { room, .. }
            | Self::RolledBack { room, .. }
            | Self::Deleted { room, .. }
            | Self::Resumed { room, .. }
            | Self::Presence(PresencePush { room, .. })
            | Self::Signal(SignalPush { room, .. })
            | Self::View(ViewPush { room, .. })
            | Self::Moved(OwnerHint { room, .. })
            | Self::Redirect(OwnerHint { room, .. }) => room,
        }
    }
}

/// A signal of another client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct SignalPush {
    /// Its room.
    pub room: RoomName,
    /// Its sender.
    pub from: UserId,
    /// Its content.
    #[serde(flatten, skip_deserializing)]
    pub data: Data,
}

/// Who came and went.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PresencePush {
    /// The room.
    pub room: RoomName,
    /// Who came.
    #[serde(default)]
    pub joined: Vec<Member>,
    /// Who went.
    #[serde(default)]
    pub left: Vec<Member>,
    /// Members now.
    pub count: u64,
    /// `false` while the picture is still being gathered after a failover.
    #[serde(
        default = "fields::yes",
        deserialize_with = "fields::or_yes",
        skip_serializing_if = "bool::clone"
    )]
    pub settled: bool,
    /// The one full picture that settles it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<Vec<Member>>,
}

/// A view that the client watches has changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewPush {
    /// Its room.
    pub room: RoomName,
    /// Its name. Empty with `changes`, which only a summary has.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub view: String,
    /// As in the [`Watch`](crate::Watch).
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "fields::text")]
    pub args: Option<Bytes>,
    /// The text of a JSON value.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "fields::present_text")]
    pub value: Option<Bytes>,
    /// In place of `value`: the text of a JSON object with the fields that differ from the watch's previous push. A field that has
    /// disappeared is `null`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "fields::text")]
    pub changes: Option<Bytes>,
    /// Why it has no value now; `None` where it has one.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "fields::error")]
    pub error: Option<Error>,
}

/// Where a room's owner is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnerHint {
    /// The room.
    pub room: RoomName,
    /// Its owner; `None` while one is being elected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// The owner's client URL, `http://…`; `None` while one is being elected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The owner's epoch, or the last known.
    pub epoch: Epoch,
    /// The shard that holds the room; `None`: the one its name hashes to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard: Option<ShardId>,
    /// Wait this long before connecting again.
    #[serde(default)]
    pub retry_after_ms: u32,
}

impl OwnerHint {
    /// Nobody in particular: who uses the room again finds out.
    pub fn unknown(room: RoomName) -> Self {
        Self { room, node: None, url: None, epoch: Epoch(0), shard: None, retry_after_ms: 0 }
    }
}

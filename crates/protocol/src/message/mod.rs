//! The vocabulary of the protocol: commands, replies, pushes. One schema (`proto/`), two codecs.

mod command;
mod conversations;
mod files;
mod grants;
mod page;
mod push;
mod reply;
mod search;
mod summaries;

use bytes::Bytes;
use roomkeeper_types::{Attachment, Attributes, Epoch, ItemKind, MessageId, Offset, Timestamp, UserId, Via};
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::codec::fields;

pub use command::*;
pub use conversations::*;
pub use files::*;
pub use grants::*;
pub use page::*;
pub use push::*;
pub use reply::*;
pub use search::*;
pub use summaries::*;

/// A command's number, chosen by the client: 1 to 2^32 - 1. 0 marks the error reply to an unreadable frame.
pub type CommandId = u32;

/// What a client sends: one command and its number.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Request {
    /// The command's number, which its reply repeats. 0 stands for none: a signal is then not answered, and a heartbeat in the
    /// short form (`amhere`, `msgSeen`) only if it fails.
    pub id: CommandId,
    /// What to do.
    #[serde(flatten)]
    pub command: Command,
}

/// What a server sends.
#[derive(Debug, Clone, PartialEq)]
pub enum ServerFrame {
    /// The one reply to the command of that number.
    Reply(CommandId, Result<Reply, Error>),
    /// Something that happened.
    Push(Push),
}

/// A message's content, carried byte for byte.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub enum Data {
    /// The text of one JSON value, exactly as the sender wrote it (validated, never re-serialised).
    #[serde(rename = "data")]
    Json(Bytes),
    /// Bytes that need not be JSON: `data_b64` to JSON clients.
    #[serde(rename = "data_b64", serialize_with = "fields::base64")]
    Binary(Bytes),
    /// No content, and no field on the wire: it was redacted, only the room's app has seen it, or the item's kind has none.
    #[serde(skip)]
    Withheld,
}

impl Data {
    /// The content's bytes.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        static NONE: Bytes = Bytes::new();
        match self {
            Self::Json(bytes) | Self::Binary(bytes) => bytes,
            Self::Withheld => &NONE,
        }
    }
}

/// One entry of a room's log: a message, unless [`Item::kind`] says otherwise.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(remote = "Self")]
pub struct Item {
    /// Its position in the room; 0 while it is held.
    #[serde(default)]
    pub offset: Offset,
    /// Epoch of the entry that stored it.
    pub epoch: Epoch,
    /// The id that its sender gave it.
    pub id: MessageId,
    /// Its sender.
    pub from: UserId,
    /// When the owner ordered it.
    pub time: Timestamp,
    /// When its sender says it was written.
    pub sent: Option<Timestamp>,
    /// How it came to the room.
    #[serde(default, deserialize_with = "fields::via")]
    pub via: Via,
    /// Its content. That of an edit is `content` on the wire, so that older clients skip it.
    #[serde(skip)]
    pub data: Data,
    /// Its optional fields; `None` for a plain message.
    #[serde(skip)]
    pub attributes: Option<Box<Attributes>>,
}

impl Item {
    /// What the item does.
    #[must_use]
    pub fn kind(&self) -> ItemKind {
        self.attributes.as_ref().map_or(ItemKind::Message, |attributes| attributes.kind)
    }

    /// See [`Attributes::content_of`].
    #[must_use]
    pub fn content_of(&self) -> Option<MessageId> {
        self.attributes.as_ref()?.content_of()
    }

    /// Its files. Empty if it has none, or if they were withheld.
    #[must_use]
    pub fn files(&self) -> &[Attachment] {
        self.attributes.as_deref().map(Attributes::files).unwrap_or_default()
    }

    /// Approximate bytes of its data, its mentions and the descriptions of its files.
    #[must_use]
    pub fn content_size(&self) -> usize {
        content_size(&self.data, self.attributes.as_deref())
    }
}

fn content_size(data: &Data, attributes: Option<&Attributes>) -> usize {
    let beside_data = attributes.map_or(0, |attributes| {
        let mentions = attributes.mentions.as_ref().map_or(0, roomkeeper_types::Mentions::size);
        mentions + attributes.files().iter().map(Attachment::description_bytes).sum::<usize>()
    });
    data.bytes().len() + beside_data
}

/// One member of a room: a user on a device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The user.
    pub user: UserId,
    /// The user's device, if it gave one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// Since when.
    pub since: Timestamp,
}

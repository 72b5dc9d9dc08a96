//! `edit` and `redact`: commands on the wire, and publishes of such items in the vocabulary.

use bytes::Bytes;
use roomkeeper_types::{
    Attachment, Attributes, ItemKind, LifeId, Mentions, MessageId, Offset, RoomName, Timestamp,
};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::conversations::NewMentions;
use super::fields;
use super::files::Files;
use super::inline::{BOTH_DATA, Base64, Object};
use crate::{Command, CommandKind, Data, NewMessage, Publish, RoomRef};

/// The fields of an `edit` or a `redact`. Validation decides whether `data` is allowed, and refuses `hold_ms`, `mentions`, `thread`
/// and `files`.
#[derive(Deserialize)]
pub(crate) struct Changes {
    room: Option<RoomName>,
    life: Option<LifeId>,
    #[serde(deserialize_with = "fields::changes")]
    messages: Vec<Change>,
    expect: Option<Offset>,
    hold_ms: Option<u64>,
    timeout_ms: Option<u64>,
}

impl Changes {
    pub(crate) fn into_publish(self, kind: ItemKind) -> Publish {
        let Self { room, life, messages, expect, hold_ms, timeout_ms } = self;
        let message = |Change { id, target, data, sent, mentions, in_thread, files }| NewMessage {
            id,
            data,
            sent,
            attributes: Attributes::of_target(kind, target)
                .mentioning(mentions)
                .staying_in_thread(in_thread)
                .with_files(files)
                .boxed(),
        };
        let messages = messages.into_iter().map(message).collect();
        Publish { room: RoomRef { room, life }, messages, expect, hold_ms, timeout_ms }
    }
}

struct Change {
    id: MessageId,
    target: MessageId,
    data: Data,
    sent: Option<Timestamp>,
    mentions: Option<Mentions>,
    in_thread: bool,
    files: Vec<Attachment>,
}

impl<'de> Deserialize<'de> for Change {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Fields {
            id: MessageId,
            #[serde(rename = "ref")]
            target: MessageId,
            #[serde(default, deserialize_with = "fields::present_text")]
            data: Option<Bytes>,
            data_b64: Option<Base64>,
            sent: Option<Timestamp>,
            mentions: Option<NewMentions>,
            thread: Option<bool>,
            files: Option<Files>,
        }
        let Object(Fields { id, target, data, data_b64, sent, mentions, thread, files }) =
            Object::deserialize(deserializer)?;
        let data = match (data, data_b64) {
            (Some(text), None) => Data::Json(text),
            (None, Some(Base64(bytes))) => Data::Binary(bytes),
            (None, None) => Data::Withheld,
            (Some(_), Some(_)) => return Err(D::Error::custom(BOTH_DATA)),
        };
        let mentions = mentions.map(|mentions| mentions.0);
        let files = files.map(|files| files.0).unwrap_or_default();
        Ok(Self { id, target, data, sent, mentions, in_thread: thread.unwrap_or_default(), files })
    }
}

impl Serialize for Command {
    /// Writes a publish under the name of its items' kind, so that a server without edits refuses them.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Publish(publish) => serializer.serialize_newtype_variant(
                "Command",
                CommandKind::Publish as u32,
                self.name(),
                publish,
            ),
            _ => Command::serialize(self, serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Command {
    /// Reads the variants. A frame's reader handles `edit` and `redact` before it gets here.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Command::deserialize(deserializer)
    }
}

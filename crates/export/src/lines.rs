//! The lines of an export, and their conversion to and from records.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use roomkeeper_room::hash::Digest;
use roomkeeper_room::message_log::{IdState, KnownId};
use roomkeeper_room::row::HoldRow;
use roomkeeper_room::transfer::{FileRecord, Header, Record};
use roomkeeper_room::{
    FileKey, Item, NewMessage, Payload, PayloadKind, Piece, PieceContent, RoomOptions, RowsError, Sender,
};
use roomkeeper_types::{
    Access, Ancestor, AppName, AppVersion, ConsumerId, Epoch, FileId, GrantStart, LINEAGE_MAX, MessageId,
    NotifyLevel, NotifySetting, Offset, Origin, RoomName, Timestamp, UserId, Via,
};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use crate::attributes::{AttributeFields, actions, names};
use crate::removals::AsOf;

/// A new field or kind of line takes the next version, since readers refuse what they do not know.
pub(crate) const VERSION: u64 = 3;

type Json = Box<RawValue>;

/// An object with one field, which names the kind of the line.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Line {
    Export(HeaderLine),
    Description {
        #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
        meta: Option<Json>,
        #[serde(skip_serializing_if = "Option::is_none")]
        meta_text: Option<String>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        receipts: bool,
    },
    Leaf(String),
    Message {
        offset: Offset,
        epoch: Epoch,
        id: MessageId,
        from: UserId,
        time: Timestamp,
        #[serde(skip_serializing_if = "Option::is_none")]
        sent: Option<Timestamp>,
        #[serde(skip_serializing_if = "Option::is_none")]
        via: Option<Via>,
        #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
        data: Option<Json>,
        #[serde(skip_serializing_if = "Option::is_none")]
        data_text: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        data_b64: Option<String>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        withheld: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        attributes: Option<AttributeFields>,
    },
    File {
        id: FileId,
        offset: Offset,
        size: u64,
    },
    Piece {
        file: FileId,
        position: u64,
        data_b64: String,
    },
    Hold {
        from: UserId,
        epoch: Epoch,
        time: Timestamp,
        expires: Timestamp,
        messages: Vec<Held>,
    },
    Id {
        id: MessageId,
        /// `None`: the message was held and dropped.
        #[serde(skip_serializing_if = "Option::is_none")]
        offset: Option<Offset>,
        #[serde(skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
        digest: String,
        #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
        answer: Option<Json>,
    },
    Cursor {
        #[serde(skip_serializing_if = "Option::is_none")]
        user: Option<UserId>,
        consumer: String,
        offset: Offset,
    },
    Grant {
        user: UserId,
        actions: Vec<String>,
        since: Offset,
        #[serde(skip_serializing_if = "Option::is_none")]
        origin: Option<Origin>,
    },
    Row {
        key: String,
        value: Json,
    },
    Timer {
        id: MessageId,
        at: Timestamp,
        event: Json,
    },
    Author(Option<UserId>),
    Sender {
        offset: Offset,
        from: UserId,
        #[serde(default, skip_serializing_if = "is_default")]
        via: Via,
    },
    Notify {
        user: UserId,
        level: NotifyLevel,
        #[serde(skip_serializing_if = "Option::is_none")]
        muted_until: Option<Timestamp>,
    },
    Restriction {
        user: UserId,
        until: Timestamp,
    },
    End {
        /// Lines between the header and this one.
        records: u64,
    },
    /// Why the export ends without its trailer.
    Error(String),
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct HeaderLine {
    pub(crate) version: u64,
    pub(crate) room: String,
    created: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    creator: Option<UserId>,
    pub(crate) first: Offset,
    pub(crate) next: Offset,
    #[serde(with = "Options")]
    options: RoomOptions,
    #[serde(skip_serializing_if = "Option::is_none")]
    app: Option<App>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) as_of: Option<AsOf>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lineage: Vec<Ancestor>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "RoomOptions", deny_unknown_fields)]
struct Options {
    #[serde(skip_serializing_if = "Option::is_none")]
    retain_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retain_messages: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retain_bytes: Option<u64>,
    presence: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_members: Option<u32>,
    proofs: bool,
    /// Releases before 0.8 left out `token`.
    #[serde(default)]
    access: Access,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct App {
    name: AppName,
    version: AppVersion,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Held {
    id: MessageId,
    #[serde(skip_serializing_if = "Option::is_none")]
    sent: Option<Timestamp>,
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    data: Option<Json>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data_text: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data_b64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    attributes: Option<AttributeFields>,
}

/// Reads `null` as a value, and not as a missing field.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Json>, D::Error> {
    Json::deserialize(deserializer).map(Some)
}

impl HeaderLine {
    pub(crate) fn new(room: &RoomName, header: Header, next: Offset, lineage: Vec<Ancestor>) -> Self {
        let Header { created, creator, first, options, app } = header;
        let app = app.map(|(name, version)| App { name, version });
        Self {
            version: VERSION,
            room: room.to_string(),
            as_of: None,
            created,
            creator,
            first,
            next,
            options,
            app,
            lineage,
        }
    }

    /// The lineage, which never reaches beyond the file's messages.
    pub(crate) fn lineage(&self) -> Result<Vec<Ancestor>, String> {
        if self.lineage.len() > LINEAGE_MAX
            || self.lineage.iter().any(|ancestor| ancestor.next < Offset::FIRST)
        {
            return Err(format!(
                "lineage: expected at most {LINEAGE_MAX} lives, each with a next of 1 or more"
            ));
        }
        Ok(self
            .lineage
            .iter()
            .map(|ancestor| Ancestor { next: ancestor.next.min(self.next), ..*ancestor })
            .collect())
    }

    pub(crate) fn into_header(self) -> Header {
        let Self { created, creator, first, options, app, .. } = self;
        Header { created, creator, first, options, app: app.map(|app| (app.name, app.version)) }
    }
}

impl Line {
    pub(crate) fn piece(file: FileId, position: u64, bytes: &[u8]) -> Self {
        Self::Piece { file, position, data_b64: STANDARD.encode(bytes) }
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) -> Result<(), RowsError> {
        serde_json::to_writer(&mut *out, self).map_err(|error| RowsError::Io(error.into()))?;
        out.push(b'\n');
        Ok(())
    }

    /// The line of a record. The error says which stored value is not what it should be.
    pub(crate) fn of(record: Record) -> Result<Self, String> {
        Ok(match record {
            Record::Leaf(hash) => Self::Leaf(STANDARD.encode(hash)),
            Record::Message(Item { offset, epoch, id, from, time, sent, payload, via }) => {
                let (attributes, payload) = AttributeFields::split(&payload);
                let (data, data_text, data_b64) = split(&payload)?;
                let (via, withheld) =
                    ((via != Via::Client).then_some(via), payload.kind == PayloadKind::Withheld);
                Self::Message {
                    offset,
                    epoch,
                    id,
                    from,
                    time,
                    sent,
                    via,
                    data,
                    data_text,
                    data_b64,
                    withheld,
                    attributes,
                }
            }
            Record::Hold(HoldRow { from, epoch, time, expires, messages }) => {
                let held = |NewMessage { id, sent, payload }| {
                    let (attributes, payload) = AttributeFields::split(&payload);
                    split(&payload).map(|(data, data_text, data_b64)| Held {
                        id,
                        sent,
                        data,
                        data_text,
                        data_b64,
                        attributes,
                    })
                };
                let messages = messages.into_iter().map(held).collect::<Result<_, _>>()?;
                Self::Hold { from, epoch, time, expires, messages }
            }
            Record::Id(id, KnownId { digest, state, answer }) => {
                let (offset, epoch) = match state {
                    IdState::Stored { offset, epoch } => (Some(offset), Some(epoch)),
                    IdState::Held(_) | IdState::Dropped => (None, None),
                };
                let answer = answer.as_deref().map(json).transpose()?;
                Self::Id { id, offset, epoch, digest: STANDARD.encode(digest.0), answer }
            }
            Record::Cursor { user, consumer, offset } => {
                Self::Cursor { user, consumer: consumer.as_str().to_owned(), offset }
            }
            Record::Grant { user, actions, since } => {
                Self::Grant { user, actions: names(actions), since: since.offset(), origin: since.origin() }
            }
            Record::Lineage(_) => return Err("a lineage belongs in the header".to_owned()),
            Record::Author(user) => Self::Author(user),
            Record::Sender(offset, Sender { from, via }) => Self::Sender { offset, from, via },
            Record::Row { key, value } => Self::Row { key: text(&key)?.to_owned(), value: json(&value)? },
            Record::Timer { id, at, event } => Self::Timer { id, at, event: json(&event)? },
            Record::Description { meta, receipts } => {
                let content =
                    meta.map(|bytes| split(&Payload { kind: PayloadKind::Json, bytes })).transpose()?;
                let (meta, meta_text, _) = content.unwrap_or_default();
                Self::Description { meta, meta_text, receipts }
            }
            Record::Notify(user, NotifySetting { level, muted_until }) => {
                Self::Notify { user, level, muted_until }
            }
            Record::Restriction(user, until) => Self::Restriction { user, until },
            Record::File(FileRecord { id, offset, size, .. }) => Self::File { id, offset, size },
            Record::Piece(file, Piece { position, content }) => match content {
                PieceContent::Embedded(bytes) => Self::piece(file, position, &bytes),
                PieceContent::Object { .. } => return Err("an object must be read first".to_owned()),
            },
        })
    }

    /// The record of a line. The error names the field.
    pub(crate) fn into_record(self) -> Result<Record, String> {
        Ok(match self {
            Self::Export(_) | Self::End { .. } => {
                return Err("a second export begins before the first one ends".to_owned());
            }
            Self::Error(reason) => return Err(format!("the export failed here: {reason:.500}")),
            Self::Leaf(hash) => Record::Leaf(array("leaf", &hash)?),
            // An import replaces the key, and chooses the folder.
            Self::File { id, offset, size } => {
                Record::File(FileRecord { id, offset, size, key: FileKey([0; 32]), folder: None })
            }
            Self::Piece { file, position, data_b64 } => {
                let decoded =
                    STANDARD.decode(data_b64).map_err(|error| format!("data_b64 is not base64: {error}"))?;
                Record::Piece(file, Piece { position, content: PieceContent::Embedded(decoded.into()) })
            }
            Self::Message {
                offset,
                epoch,
                id,
                from,
                time,
                sent,
                via,
                data,
                data_text,
                data_b64,
                withheld,
                attributes,
            } => {
                let payload = match (data, data_text, data_b64) {
                    (None, None, None) if withheld => Payload::withheld(),
                    _ if withheld => return Err("a withheld message has no data".to_owned()),
                    content => join(content)?,
                };
                Record::Message(Item {
                    offset,
                    epoch,
                    id,
                    from,
                    time,
                    sent,
                    payload: AttributeFields::join(attributes, payload)?,
                    via: via.unwrap_or_default(),
                })
            }
            Self::Hold { messages, .. } if messages.is_empty() => {
                return Err("messages: expected at least one".to_owned());
            }
            Self::Hold { from, epoch, time, expires, messages } => {
                let new = |Held { id, sent, data, data_text, data_b64, attributes }| {
                    AttributeFields::join(attributes, join((data, data_text, data_b64))?)
                        .map(|payload| NewMessage { id, sent, payload })
                };
                let messages = messages.into_iter().map(new).collect::<Result<_, _>>()?;
                Record::Hold(HoldRow { from, epoch, time, expires, messages })
            }
            Self::Id { id, offset, epoch, digest, answer } => {
                let state = match (offset, epoch, &answer) {
                    (Some(offset), Some(epoch), _) => IdState::Stored { offset, epoch },
                    (None, None, None) => IdState::Dropped,
                    _ => return Err("the id of a stored message needs offset and epoch".to_owned()),
                };
                let digest = Digest(array("digest", &digest)?);
                Record::Id(id, KnownId { digest, state, answer: answer.map(bytes) })
            }
            Self::Cursor { user, consumer, offset } => {
                let consumer =
                    ConsumerId::from_stored(&consumer).map_err(|error| format!("consumer: {error}"))?;
                Record::Cursor { user, consumer, offset }
            }
            Self::Grant { user, actions: names, since, origin } => {
                Record::Grant { user, actions: actions(&names)?, since: GrantStart::new(since, origin) }
            }
            Self::Author(user) => Record::Author(user),
            Self::Sender { offset, from, via } => Record::Sender(offset, Sender { from, via }),
            Self::Row { key, value } => Record::Row { key: key.into(), value: bytes(value) },
            Self::Timer { id, at, event } => Record::Timer { id, at, event: bytes(event) },
            Self::Description { meta, meta_text, receipts } => {
                let meta = match (meta, meta_text) {
                    (meta, None) => meta,
                    (None, Some(text)) => Some(
                        RawValue::from_string(text)
                            .map_err(|error| format!("meta_text is not JSON: {error}"))?,
                    ),
                    (Some(_), Some(_)) => return Err("expected at most one of meta and meta_text".to_owned()),
                };
                Record::Description { meta: meta.map(bytes), receipts }
            }
            Self::Notify { user, level, muted_until } => {
                Record::Notify(user, NotifySetting { level, muted_until })
            }
            Self::Restriction { user, until } => Record::Restriction(user, until),
        })
    }
}

/// The fields `data`, `data_text` and `data_b64`.
type Content = (Option<Json>, Option<String>, Option<String>);

/// JSON with line breaks becomes a string, so that it keeps its bytes and still fits on a line.
fn split(Payload { kind, bytes }: &Payload) -> Result<Content, String> {
    Ok(match kind {
        PayloadKind::Json if bytes.contains(&b'\n') || bytes.contains(&b'\r') => {
            (None, Some(text(bytes)?.to_owned()), None)
        }
        PayloadKind::Json => (Some(json(bytes)?), None, None),
        PayloadKind::Binary => (None, None, Some(STANDARD.encode(bytes))),
        PayloadKind::Withheld | PayloadKind::Extended => (None, None, None),
    })
}

fn join(content: Content) -> Result<Payload, String> {
    let (kind, bytes) = match content {
        (Some(data), None, None) => (PayloadKind::Json, bytes(data)),
        (None, Some(text), None) => {
            let data =
                RawValue::from_string(text).map_err(|error| format!("data_text is not JSON: {error}"))?;
            (PayloadKind::Json, bytes(data))
        }
        (None, None, Some(encoded)) => {
            let decoded =
                STANDARD.decode(encoded).map_err(|error| format!("data_b64 is not base64: {error}"))?;
            (PayloadKind::Binary, decoded.into())
        }
        _ => return Err("expected exactly one of data, data_text and data_b64".to_owned()),
    };
    Ok(Payload { kind, bytes })
}

fn text(bytes: &[u8]) -> Result<&str, String> {
    str::from_utf8(bytes).map_err(|error| format!("a stored text is not UTF-8: {error}"))
}

fn json(bytes: &[u8]) -> Result<Json, String> {
    let line = text(bytes)?.replace(['\n', '\r'], " ");
    RawValue::from_string(line).map_err(|error| format!("a stored value is not JSON: {error}"))
}

fn bytes(json: Json) -> Bytes {
    String::from(Box::<str>::from(json)).into()
}

fn array<const N: usize>(field: &str, encoded: &str) -> Result<[u8; N], String> {
    let decoded = STANDARD.decode(encoded).ok().and_then(|bytes| bytes.try_into().ok());
    decoded.ok_or_else(|| format!("{field}: expected {N} bytes in base64"))
}

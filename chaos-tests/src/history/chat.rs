//! Events of the chat load. Its rooms are not in [`History::rooms`](super::History::rooms): their logs hold grants and edits, and their
//! content changes, which the invariants of plain rooms would report.

use roomkeeper_client::LogItem;
use roomkeeper_client::protocol::Data;
use roomkeeper_types::{Epoch, FileId, ItemKind, MessageId, Offset, ShardId, Since, UserId};
use serde::{Deserialize, Serialize};

use super::event::{At, Id};
use super::readers::{ReaderEvent, Transport};

/// What happened in a chat room. Acks are stamped when the client knew.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum ChatEvent {
    /// `user` is granted and revoked in turns, always with this `since`.
    Member { user: UserId, since: Since },
    /// A message or edit that was first sent at `began` is acked.
    Stored { began: At, id: MessageId, offset: Offset },
    /// The redaction of `target` is acked.
    Redacted { target: MessageId },
    /// A revocation is acked: `user` has no grant right after `offset`.
    Revoked { user: UserId, offset: Offset },
    /// A publish was refused, because its sender has no grant.
    Refused,
    /// A request failed otherwise. No checker reads this.
    Failed { user: UserId, why: String },
    /// `user` received items, from a read or subscription that was requested at `began`.
    Received { user: UserId, began: At, path: Path, items: Vec<Item> },
    /// `user`, who joined when the room's next offset was `joined`, received a signal. It was sent when `revoked` had no grant right
    /// after `offset`.
    Signalled { user: UserId, joined: Offset, revoked: UserId, offset: Offset },
    /// `user` has downloaded a file that was attached before the start of the user's grant.
    DownloadedEarlierFile { user: UserId, file: FileId },
    /// The room's only message is acked, in this `epoch` of its `shard`.
    Quiet { shard: ShardId, epoch: Epoch },
    /// The webhook's receiver accepted a request with these items.
    Posted(Vec<(Offset, MessageId)>),
    /// The whole log after the load has ended.
    Final(Vec<Item>),
    /// The room's app calls a service.
    Call(CallEvent),
    /// One of the readers beside the load did or saw something.
    Reader(ReaderEvent),
}

/// Items that a user received, from a read or subscription that was requested at `began`.
#[derive(Debug)]
pub(crate) struct Receipt<'h> {
    pub(crate) user: &'h UserId,
    pub(crate) began: At,
    pub(crate) path: Path,
    pub(crate) items: &'h [Item],
}

impl ChatEvent {
    /// The items that it showed to a user, including the messages of pages and summaries.
    pub(crate) fn receipt(&self) -> Option<Receipt<'_>> {
        match self {
            Self::Received { user, began, path, items } => {
                Some(Receipt { user, began: *began, path: *path, items })
            }
            Self::Reader(ReaderEvent::Page { user, began, page, .. }) => {
                Some(Receipt { user, began: *began, path: Path::Page, items: &page.items })
            }
            Self::Reader(ReaderEvent::Summary { user, began, summary, .. }) => {
                Some(Receipt { user, began: *began, path: Path::Summary, items: summary.last.as_slice() })
            }
            _ => None,
        }
    }
}

/// What happened to calls. `ask` is the id of the event that started one.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum CallEvent {
    /// The event is acked.
    Acked { ask: MessageId },
    /// The service received a request with this idempotency key.
    Requested { ask: MessageId, key: Option<String> },
    /// The service begins to send this answer.
    Answered { ask: MessageId, status: u16, text: String },
    /// The whole log after the load has ended, and how many results the app has counted for each event.
    Settled { log: Vec<(MessageId, CallItem)>, counts: Vec<(MessageId, u32)> },
}

/// A message of a room whose app makes calls.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum CallItem {
    /// Starts a call.
    Ask,
    /// The next text of this call's stream.
    Delta { call: String, text: String },
    /// Ends a call.
    Answered(CallResult),
}

/// A call's result, with the fields of `docs/calls.md`. Its `context` is the id of the call's event, and only streams have a `text`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the manual describes the fields")]
pub struct CallResult {
    pub call: String,
    pub context: MessageId,
    pub ok: bool,
    pub status: Option<u16>,
    pub body: Option<String>,
    pub text: Option<String>,
    pub error: Option<String>,
}

/// How items reached a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Path {
    /// A read of the log.
    Read,
    /// A subscription that began at the owner.
    Direct,
    /// A subscription that began at another node.
    Relayed,
    /// A subscription of one of the [readers](super::readers).
    Over {
        /// How it is connected.
        transport: Transport,
        /// Which subscription.
        subscription: Id,
    },
    /// A page.
    Page,
    /// The last message of a summary.
    Summary,
}

/// An item as a client received it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Item {
    /// Its position.
    pub offset: Offset,
    /// Its id.
    pub id: MessageId,
    /// Its sender.
    pub from: UserId,
    /// What it does.
    pub kind: Kind,
    /// Whether it came with content.
    pub has_content: bool,
    /// That content. The text of each message and edit is its own id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<MessageId>,
}

/// What an item does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A message.
    Message,
    /// Edits this message.
    Edit(MessageId),
    /// Redacts this message.
    Redaction(MessageId),
    /// Grants this user.
    Grant(UserId),
    /// Revokes this user.
    Revocation(UserId),
    /// Anything else.
    Other,
}

impl Kind {
    /// The kind of an item with these attributes.
    pub(crate) fn new(kind: ItemKind, reference: Option<MessageId>, user: Option<UserId>) -> Self {
        match (kind, reference, user) {
            (ItemKind::Message, ..) => Self::Message,
            (ItemKind::Edit, Some(target), _) => Self::Edit(target),
            (ItemKind::Redaction, Some(target), _) => Self::Redaction(target),
            (ItemKind::Grant, _, Some(user)) => Self::Grant(user),
            (ItemKind::Revocation, _, Some(user)) => Self::Revocation(user),
            _ => Self::Other,
        }
    }
}

impl From<LogItem> for Item {
    fn from(LogItem { offset, id, from, data, attributes, .. }: LogItem) -> Self {
        let kind = Kind::new(attributes.kind, attributes.reference, attributes.user);
        let text = serde_json::from_slice(data.bytes()).ok();
        Self { offset, id, from, kind, has_content: data != Data::Withheld, text }
    }
}

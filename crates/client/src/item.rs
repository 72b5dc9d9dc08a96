//! Items with their attributes: replies, edits, redactions and changes of grants.

use roomkeeper_protocol::{Data, Item, NewMessage};
use roomkeeper_types::{Attributes, Epoch, ItemKind, MessageId, Offset, Timestamp, UserId, Via};

/// An item of a room's log, of any kind.
///
/// A message keeps its first content; its edits follow in the log. A [`Timeline`](crate::Timeline) folds them.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogItem {
    /// Its position in the room.
    pub offset: Offset,
    /// Epoch of the entry that stored it.
    pub epoch: Epoch,
    /// Its id.
    pub id: MessageId,
    /// Its sender, or the user who made the change.
    pub from: UserId,
    /// When the owner ordered it.
    pub time: Timestamp,
    /// When its sender says it was written.
    pub sent: Option<Timestamp>,
    /// How it came to the room.
    pub via: Via,
    /// The content of a message or edit. [`Data::Withheld`] after a redaction, and for all other kinds.
    pub data: Data,
    /// Its kind, and what it refers to. Skip kinds that you do not know.
    pub attributes: Attributes,
}

impl From<Item> for LogItem {
    fn from(Item { offset, epoch, id, from, time, sent, via, data, attributes }: Item) -> Self {
        let attributes = attributes.map(|boxed| *boxed).unwrap_or_default();
        Self { offset, epoch, id, from, time, sent, via, data, attributes }
    }
}

impl From<crate::protocol::Item> for LogItem {
    /// A plain message.
    fn from(item: crate::protocol::Item) -> Self {
        Item::from(item).into()
    }
}

impl From<LogItem> for Item {
    fn from(LogItem { offset, epoch, id, from, time, sent, via, data, attributes }: LogItem) -> Self {
        Self { offset, epoch, id, from, time, sent, via, data, attributes: attributes.boxed() }
    }
}

/// A range of a room's log.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogPage {
    /// In offset order, without gaps.
    pub items: Vec<LogItem>,
    /// Offset to read on from.
    pub next: Offset,
}

/// A message, edit or redaction for [`Room::submit`](crate::Room::submit) or [`Outbox::submit`](crate::Outbox::submit).
///
/// ```
/// # use roomkeeper_client::{Draft, protocol::Data, types::MessageId};
/// # let question = MessageId::generate();
/// let reaction = Draft::message(Data::json_string("👍")).referring_to(question).quiet();
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct Draft {
    pub(crate) data: Data,
    pub(crate) attributes: Attributes,
}

impl Draft {
    /// A message.
    pub fn message(data: Data) -> Self {
        Self { data, attributes: Attributes::default() }
    }

    /// New content for the message `target`.
    pub fn edit(target: MessageId, data: Data) -> Self {
        Self { data, attributes: Attributes::of_target(ItemKind::Edit, target) }
    }

    /// Removes the content of the message `target`, and of its edits.
    pub fn redaction(target: MessageId) -> Self {
        Self { data: Data::Withheld, attributes: Attributes::of_target(ItemKind::Redaction, target) }
    }

    /// Sets `ref`, for example to the message that this one replies to. For an edit or redaction, it replaces the target.
    pub fn referring_to(mut self, id: MessageId) -> Self {
        self.attributes.reference = Some(id);
        self
    }

    /// The message does not count as unread. Edits and redactions never do.
    pub fn quiet(mut self) -> Self {
        self.attributes.is_quiet = self.attributes.kind == ItemKind::Message;
        self
    }

    pub(crate) fn into_message(self, id: MessageId, sent: Option<Timestamp>) -> NewMessage {
        NewMessage { id, data: self.data, sent, attributes: self.attributes.boxed() }
    }

    pub(crate) fn of(message: &NewMessage) -> Self {
        let attributes = message.attributes.as_deref().cloned().unwrap_or_default();
        Self { data: message.data.clone(), attributes }
    }
}

//! A message as readers see it.

use roomkeeper_types::{Epoch, ItemKind, MessageId, Offset, Timestamp, UserId, Via};

use crate::Payload;

/// A stored or held message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Item {
    /// Its position in the room; 0 while it is held.
    pub offset: Offset,
    /// Epoch of the entry that stored or holds it.
    pub epoch: Epoch,
    /// The id that its sender chose.
    pub id: MessageId,
    /// Its sender.
    pub from: UserId,
    /// When the owner ordered it, or held it.
    pub time: Timestamp,
    /// When it was written, according to its sender.
    pub sent: Option<Timestamp>,
    /// Its content.
    pub payload: Payload,
    /// Whether a client, a room or a timer sent it.
    pub via: Via,
}

/// Approximate bytes of an item in memory and in a reply, without its data and its sender's name.
pub const ITEM_OVERHEAD: usize = 160;

impl Item {
    /// Whether it is a message or an edit, and not redacted.
    #[must_use]
    pub fn has_content(&self) -> bool {
        self.payload
            .attributes()
            .is_none_or(|it| !it.is_redacted && matches!(it.kind, ItemKind::Message | ItemKind::Edit))
    }

    /// Approximate bytes of the item in memory and in a reply.
    #[must_use]
    pub fn size(&self) -> usize {
        ITEM_OVERHEAD + self.from.as_str().len() + self.payload.bytes.len()
    }
}

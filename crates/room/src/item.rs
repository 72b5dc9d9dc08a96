//! A message as readers see it.

use roomkeeper_types::{
    Attributes, DirectAnswer, Epoch, ItemKind, ItemRole, MessageId, Offset, Progress, StreamStep, Timestamp,
    UserId, Via,
};

use crate::entry::command::blocks::BlockList;
use crate::entry::command::{Payload, PayloadKind};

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

/// A stream that gets no part for this long is abandoned. Replicas agree on it: never change it.
const STREAM_SILENCE_MS: u64 = 15 * 60 * 1000;

impl Item {
    /// Whether it is a message or an edit, and not redacted.
    #[must_use]
    pub fn has_content(&self) -> bool {
        self.payload
            .attributes()
            .is_none_or(|it| !it.is_redacted && matches!(it.kind, ItemKind::Message | ItemKind::Edit))
    }

    /// Its attributes, which are the default ones for a plain message.
    #[must_use]
    pub fn attributes(&self) -> Attributes {
        self.payload.attributes().map(|boxed| *boxed).unwrap_or_default()
    }

    /// The message that it answers, if it opens a stream and is not redacted. Erasing that message's author removes the stream too.
    #[must_use]
    pub fn question(&self) -> Option<MessageId> {
        let attributes = self.payload.attributes()?;
        attributes
            .reference
            .filter(|_| attributes.stream == Some(StreamStep::Open) && !attributes.is_redacted)
    }

    /// How people see it.
    #[must_use]
    pub fn role(&self) -> ItemRole {
        self.attributes().role(self.via, self.has_data())
    }

    /// Whether summaries count it as unread for users other than its sender.
    #[must_use]
    pub fn is_unread(&self) -> bool {
        self.attributes().is_unread(self.via, self.has_data())
    }

    /// Whether it can notify users: it is [unread](Self::is_unread), or a reply that stays in its thread.
    #[must_use]
    pub fn can_notify(&self) -> bool {
        self.attributes().can_notify(self.via, self.has_data())
    }

    /// The user who has [written](Attributes::is_authored) it, if it is such a message.
    #[must_use]
    pub fn author(&self) -> Option<&UserId> {
        self.attributes().is_authored(self.via, self.has_data()).then_some(&self.from)
    }

    /// Whether one of these users has sent it. A room may have the name of a user.
    #[must_use]
    pub fn is_from(&self, blocked: &BlockList) -> bool {
        self.via == Via::Client && blocked.contains(&self.from)
    }

    /// What it marks as read for its author.
    #[must_use]
    pub fn direct_answer(&self) -> Option<DirectAnswer> {
        self.author().and_then(|_| DirectAnswer::of(self.offset, self.id, self.time, self.sent))
    }

    /// The progress of a stream whose newest item this is.
    pub(crate) fn progress(&self, now: Timestamp) -> Progress {
        if self.attributes().stream == Some(StreamStep::End) {
            Progress::Ended
        } else if now.millis().saturating_sub(self.time.millis()) >= STREAM_SILENCE_MS {
            Progress::Abandoned
        } else {
            Progress::Streaming
        }
    }

    fn has_data(&self) -> bool {
        self.payload.split().1.kind != PayloadKind::Withheld
    }

    /// Approximate bytes of the item in memory and in a reply.
    #[must_use]
    pub fn size(&self) -> usize {
        ITEM_OVERHEAD + self.from.as_str().len() + self.payload.bytes.len()
    }
}

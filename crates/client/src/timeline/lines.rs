//! The lines of a timeline: its messages, with their edits and the outbox's changes applied.

use std::collections::{HashMap, HashSet};

use roomkeeper_protocol::Data;
use roomkeeper_types::{Attributes, ItemKind, MessageId, NodeId, Timestamp, UserId};

use super::{Entry, Message, TimelineView};
use crate::outbox::copy::Part;
use crate::{Delivery, Gap, LogItem, Restored, TimelineStatus, Unsent};

/// A room at one moment, with all that is known of each line.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct TimelineSnapshot {
    /// How up to date it is.
    pub status: TimelineStatus,
    /// Oldest first; unsent messages are last, in the order in which they were written.
    pub lines: Vec<Line>,
    /// Messages of others behind the read position, which all devices of a user share.
    pub unread: u64,
    /// Messages of others after the read position that mention the user, also in threads.
    pub mentions: u64,
    /// Whether [`Timeline::load_older`](super::Timeline::load_older) finds more.
    pub has_older: bool,
    /// The room's owner, once it was joined.
    pub owner: Option<NodeId>,
    /// The last restore that this timeline has followed.
    pub restored: Option<Restored>,
}

/// A line of a [`TimelineSnapshot`].
#[derive(Debug, Clone)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "nearly all lines are messages")]
pub enum Line {
    /// A message.
    Message(MessageLine),
    /// Messages that are missing.
    Gap(Gap),
    /// A grant, revocation or erasure, to show as "Ann added Bob".
    Event(LogItem),
}

/// A message, and what has happened to it.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct MessageLine {
    /// The message, with the content of its latest edit, or [`Data::Withheld`] if it is redacted.
    pub message: Message,
    /// Its `ref`, mentions and files, whether it counts as unread, and whether it is redacted. Each step of a stream has its own line; a
    /// [`Window`](crate::Window) joins them.
    pub attributes: Attributes,
    /// When it was last edited.
    pub edited: Option<Timestamp>,
    /// The newest edit or redaction of it in the outbox. The line shows its effect unless it is refused or uncertain.
    pub pending: Option<Unsent>,
}

impl From<TimelineSnapshot> for TimelineView {
    fn from(TimelineSnapshot { status, lines, unread, has_older, owner, .. }: TimelineSnapshot) -> Self {
        let entry = |line| match line {
            Line::Message(line) => Some(Entry::Message(line.message)),
            Line::Gap(gap) => Some(Entry::Gap(gap)),
            Line::Event(_) => None,
        };
        Self { status, entries: lines.into_iter().filter_map(entry).collect(), unread, has_older, owner }
    }
}

/// The lines for the stored items, followed by the outbox's entries.
pub(super) fn fold<'a>(
    stored: impl Iterator<Item = Part<'a>>,
    unsent: Vec<(Unsent, Attributes)>,
    user: Option<&UserId>,
) -> Vec<Line> {
    let mut lines = Lines::default();
    for part in stored {
        match part {
            Part::Gap(gap) => lines.all.push(Line::Gap(gap)),
            Part::Item(item) => lines.add_stored(item, user),
        }
    }
    for (unsent, attributes) in unsent {
        lines.add_unsent(unsent, attributes, user);
    }
    lines.hide_parts_of_redacted();
    lines.all
}

#[derive(Default)]
struct Lines {
    all: Vec<Line>,
    /// The index of each message.
    places: HashMap<MessageId, usize>,
}

impl Lines {
    fn add_stored(&mut self, item: &LogItem, user: Option<&UserId>) {
        match item.attributes.kind {
            ItemKind::Message => {
                let (id, time, data) = (item.id, item.time, item.data.clone());
                let (from, is_own) = (Some(item.from.clone()), Some(&item.from) == user);
                let message =
                    Message { id, delivery: Delivery::Stored(item.offset), from, is_own, time, data };
                self.add_message(message, item.attributes.clone());
            }
            ItemKind::Edit => {
                if let Some(line) = self.target(&item.attributes) {
                    line.edit(&item.data, item.time);
                }
            }
            ItemKind::Grant | ItemKind::Revocation | ItemKind::Erasure => {
                self.all.push(Line::Event(item.clone()))
            }
            // The copy has applied the redactions.
            _ => {}
        }
    }

    fn add_unsent(&mut self, unsent: Unsent, attributes: Attributes, user: Option<&UserId>) {
        if attributes.kind == ItemKind::Message {
            let Unsent { id, data, written: time, state: delivery, .. } = unsent;
            let message = Message { id, delivery, from: user.cloned(), is_own: true, time, data };
            return self.add_message(message, attributes);
        }
        let Some(line) = self.target(&attributes) else { return };
        match attributes.kind {
            _ if unsent.state.has_failed() => {}
            ItemKind::Edit => line.edit(&unsent.data, unsent.written),
            _ => line.redact(),
        }
        line.pending = Some(unsent);
    }

    /// A redaction that is still in the outbox hides the whole stream too.
    fn hide_parts_of_redacted(&mut self) {
        let mut redacted = HashSet::new();
        for line in &mut self.all {
            let Line::Message(line) = line else { continue };
            if line.attributes.is_redacted {
                redacted.insert(line.message.id);
            } else if line.attributes.content_of().is_some_and(|stream| redacted.contains(&stream)) {
                line.redact();
            }
        }
    }

    fn add_message(&mut self, message: Message, attributes: Attributes) {
        self.places.insert(message.id, self.all.len());
        self.all.push(Line::Message(MessageLine { message, attributes, edited: None, pending: None }));
    }

    fn target(&mut self, change: &Attributes) -> Option<&mut MessageLine> {
        match &mut self.all[*self.places.get(&change.reference?)?] {
            Line::Message(line) => Some(line),
            Line::Gap(_) | Line::Event(_) => None,
        }
    }
}

impl MessageLine {
    fn redact(&mut self) {
        (self.message.data, self.attributes.is_redacted, self.edited) = (Data::Withheld, true, None);
        self.attributes.mentions = None;
        self.attributes.files = None;
    }

    /// An edit has no content if it was erased, or if only the room's app may see it.
    fn edit(&mut self, data: &Data, time: Timestamp) {
        if !self.attributes.is_redacted && *data != Data::Withheld {
            (self.message.data, self.edited) = (data.clone(), Some(time));
        }
    }
}

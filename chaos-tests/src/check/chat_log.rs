//! What a chat room held at any offset, computed from its final log by the rules of `docs/reading.md`.

use std::collections::HashMap;

use roomkeeper_types::{MessageId, Offset, Since, UserId};

use crate::history::At;
use crate::history::chat::{ChatEvent, Item, Kind};

/// A `head` is exclusive: the state at `head` reflects the items below it.
pub(super) struct ChatLog<'h> {
    pub(super) items: &'h [Item],
    messages: Vec<&'h Item>,
    /// The edits and redactions of each message, in order.
    changes: HashMap<MessageId, Vec<&'h Item>>,
    /// The grants and revocations of each user, in order.
    access: HashMap<&'h UserId, Vec<&'h Item>>,
    since: HashMap<&'h UserId, Since>,
    /// When each write was acked, and the highest offset that was acked by then.
    acks: Vec<(At, Offset)>,
}

impl<'h> ChatLog<'h> {
    /// `None`: the room was not read in the end.
    pub(super) fn of(events: &'h [(At, ChatEvent)]) -> Option<Self> {
        let items = events.iter().find_map(|(_, event)| match event {
            ChatEvent::Final(items) => Some(items),
            _ => None,
        })?;
        let mut log = Self {
            items,
            messages: Vec::new(),
            changes: HashMap::new(),
            access: HashMap::new(),
            since: HashMap::new(),
            acks: Vec::new(),
        };
        for item in items {
            match &item.kind {
                Kind::Message => log.messages.push(item),
                Kind::Edit(id) | Kind::Redaction(id) => log.changes.entry(*id).or_default().push(item),
                Kind::Grant(user) | Kind::Revocation(user) => log.access.entry(user).or_default().push(item),
                Kind::Other => {}
            }
        }
        let mut highest = Offset(0);
        for (at, event) in events {
            match event {
                ChatEvent::Member { user, since } => drop(log.since.insert(user, *since)),
                ChatEvent::Stored { offset, .. } | ChatEvent::Revoked { offset, .. } => {
                    highest = highest.max(*offset);
                    log.acks.push((*at, highest));
                }
                _ => {}
            }
        }
        Some(log)
    }

    pub(super) fn item(&self, offset: Offset) -> Option<&'h Item> {
        self.items.binary_search_by_key(&offset, |item| item.offset).ok().map(|index| &self.items[index])
    }

    /// The first offset that the user sees in a reply that reflects the log up to `head`, and that was requested at `began`.
    ///
    /// # Errors
    /// Why the user must not get such a reply.
    pub(super) fn first_visible(&self, user: &UserId, began: At, head: Offset) -> Result<Offset, String> {
        let acked = self.acks[..self.acks.partition_point(|(at, _)| *at < began)].last();
        if let Some((_, acked)) = acked.filter(|(_, acked)| *acked >= head) {
            return Err(format!("it lacks {acked}, which was acked before the request"));
        }
        if head > self.items.last().map_or(Offset::FIRST, |item| item.offset.next()) {
            return Err("the log ends before that".to_owned());
        }
        let change = self.access.get(user).and_then(|changes| below(changes, head).last());
        match change.filter(|item| matches!(item.kind, Kind::Grant(_))) {
            Some(grant) if self.since.get(user) == Some(&Since::Now) => Ok(grant.offset),
            Some(_) => Ok(Offset::FIRST),
            None => Err("the user had no grant there".to_owned()),
        }
    }

    /// The messages from `first` up to `head`, including redacted ones.
    pub(super) fn messages(&self, first: Offset, head: Offset) -> &[&'h Item] {
        let messages = below(&self.messages, head);
        &messages[below(messages, first).len()..]
    }

    /// A message as people saw it at `head`: with the text of its latest edit, or without text after a redaction.
    pub(super) fn current(&self, message: &Item, head: Offset) -> Item {
        let changes = self.changes.get(&message.id).map_or(&[][..], |changes| below(changes, head));
        let is_redacted = changes.iter().any(|change| matches!(change.kind, Kind::Redaction(_)));
        let text = (!is_redacted).then(|| changes.last().map_or(message.id, |edit| edit.id));
        Item { has_content: !is_redacted, text, ..message.clone() }
    }
}

/// The items below an offset, of items in order.
pub(super) fn below<'s, 'h>(items: &'s [&'h Item], end: Offset) -> &'s [&'h Item] {
    &items[..items.partition_point(|item| item.offset < end)]
}

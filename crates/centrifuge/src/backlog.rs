//! The items that a subscriber has missed, collected for the reply to its `subscribe` or `connect`.

use std::collections::HashMap;

use roomkeeper_protocol::{Data, Item};
use roomkeeper_types::{ItemKind, Offset};

use crate::Encoding;
use crate::publication::{self, Content};
use crate::wire::{OVERHEAD_BYTES, Publication};

/// Most bytes of recovered publications in a reply. The SDKs wait 5 s for it, which suffices for this much at 350 kbit/s.
pub const BYTES_MAX: usize = 192 << 10;

/// The items from a subscriber's position on.
#[derive(Debug)]
pub struct Backlog {
    items: Vec<Item>,
    bytes: usize,
    /// The room's next offset at the join.
    end: Offset,
}

/// A backlog as publications.
#[derive(Debug)]
pub struct Recovered {
    /// The oldest ones, up to [`BYTES_MAX`].
    pub in_reply: Vec<Publication>,
    /// The others, which follow as pushes.
    pub later: Vec<Publication>,
}

impl Backlog {
    /// An empty one, which is complete with the item before `end`.
    #[must_use]
    pub fn until(end: Offset) -> Self {
        Self { items: Vec::new(), bytes: 0, end }
    }

    /// Adds the next items.
    pub fn extend(&mut self, items: &[Item]) {
        self.bytes += items.iter().map(|item| item.data.bytes().len() + OVERHEAD_BYTES).sum::<usize>();
        self.items.extend_from_slice(items);
    }

    /// About how much memory it takes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether it has every item that was stored before the join.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.items.last().is_some_and(|last| last.offset.next() >= self.end)
    }

    /// Its publications. A subscriber that gets no edits gets the edited data instead.
    #[must_use]
    pub fn finish(mut self, content: Content, encoding: Encoding) -> Recovered {
        if content == Content::Data {
            self.apply_changes();
        }
        let mut in_reply: Vec<_> =
            self.items.iter().filter_map(|item| publication::of(item, content, encoding)).collect();
        let mut bytes = 0;
        let beyond = in_reply.iter().position(|publication| {
            bytes += publication.size();
            bytes > BYTES_MAX
        });
        let later = in_reply.split_off(beyond.unwrap_or(in_reply.len()));
        Recovered { in_reply, later }
    }

    fn apply_changes(&mut self) {
        let mut places = HashMap::new();
        for place in 0..self.items.len() {
            let item = &self.items[place];
            let reference = item.attributes.as_ref().and_then(|attributes| attributes.reference);
            let target: Option<usize> = reference.and_then(|id| places.get(&id).copied());
            places.insert(item.id, place);
            match (item.kind(), target) {
                (ItemKind::Edit, Some(target)) => self.items[target].data = self.items[place].data.clone(),
                (ItemKind::Redaction, Some(target)) => self.items[target].data = Data::Withheld,
                _ => {}
            }
        }
    }
}

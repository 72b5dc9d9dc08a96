//! Finds the latest data of messages that were read from the log, where each has its original data.

use std::collections::BTreeMap;

use roomkeeper_protocol::{Command, Data, Direction, Error, Item, Only, Page, Reply, RoomRef, Start};
use roomkeeper_types::{ItemRole, MessageId, Offset};

use crate::Runner;

/// Most pages that are read side by side. A thousand reactions may need a page each.
const PAGES_MAX: usize = 32;

/// The pages on which a message appears.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    Messages,
    ReactionsTo(MessageId),
}

impl Source {
    /// `None`: a part has no edits, and no page has an app's hidden events.
    fn of(message: &Item) -> Option<Self> {
        let attributes = message.attributes.as_deref().cloned().unwrap_or_default();
        match attributes.role(message.via, true) {
            ItemRole::Message => Some(Self::Messages),
            ItemRole::Reaction => attributes.reference.map(Self::ReactionsTo),
            ItemRole::Part | ItemRole::Hidden => None,
        }
    }
}

/// One page to read.
#[derive(Debug, PartialEq, Eq)]
struct Lookup {
    source: Source,
    from: Offset,
    limit: usize,
}

/// Looks messages up in the order of a history.
pub(crate) struct Edits<'r, R> {
    runner: &'r R,
    room: RoomRef,
    direction: Direction,
    /// The messages that no page has had yet.
    wanted: BTreeMap<Offset, Source>,
    /// The latest data of the others. `None`: the page that begins at the message lacks it.
    found: BTreeMap<Offset, Option<Data>>,
    /// The pages read so far.
    reads: usize,
}

impl<'r, R: Runner> Edits<'r, R> {
    /// For at most 1,000 messages.
    pub(crate) fn new(runner: &'r R, room: RoomRef, direction: Direction, messages: &[Item]) -> Self {
        let wanted = messages.iter().filter_map(|message| Some((message.offset, Source::of(message)?)));
        Self { runner, room, direction, wanted: wanted.collect(), found: BTreeMap::new(), reads: 0 }
    }

    /// Whether the next message needs another page, after so many were read.
    pub(crate) fn would_exceed(&self, reads: usize, message: &Item) -> bool {
        self.reads >= reads && self.wanted.contains_key(&message.offset)
    }

    /// The data of the next message after its edits. `None`: no page has the message any more.
    pub(crate) async fn latest(&mut self, message: &Item) -> Result<Option<Data>, Error> {
        if self.wanted.contains_key(&message.offset) {
            self.read().await?;
        }
        Ok(self.found.remove(&message.offset).unwrap_or_else(|| Some(message.data.clone())))
    }

    /// Reads the pages that begin at the next wanted messages.
    async fn read(&mut self) -> Result<(), Error> {
        let lookups = match self.direction {
            Direction::Backward => next_lookups(self.wanted.iter().rev()),
            Direction::Forward | Direction::Around => next_lookups(self.wanted.iter()),
        };
        self.reads += lookups.len();
        let commands = lookups.iter().map(|lookup| Command::Page(self.page(lookup))).collect();
        for reply in self.runner.run_all(commands).await? {
            let Reply::Page(page) = reply else { unreachable!("page is answered by {:?}", reply.kind()) };
            for message in page.items {
                for item in message.relations.latest_reactions.into_iter().chain([message.item]) {
                    self.settle(item.offset, Some(item.data));
                }
            }
        }
        for lookup in lookups {
            self.settle(lookup.from, None);
        }
        Ok(())
    }

    fn settle(&mut self, offset: Offset, data: Option<Data>) {
        if self.wanted.remove(&offset).is_some() {
            self.found.insert(offset, data);
        }
    }

    fn page(&self, lookup: &Lookup) -> Page {
        let thread = match lookup.source {
            Source::Messages => None,
            Source::ReactionsTo(id) => Some(id),
        };
        Page {
            room: self.room.clone(),
            from: Start::Offset(lookup.from),
            direction: Some(self.direction),
            limit: lookup.limit.try_into().ok(),
            thread,
            only: thread.map(|_| Only::Reactions),
            threads: false,
        }
    }
}

/// One lookup for each of the first sources. A page of messages is read alone, because it also has their newest reactions.
fn next_lookups<'w>(wanted: impl Iterator<Item = (&'w Offset, &'w Source)>) -> Vec<Lookup> {
    let mut lookups: Vec<Lookup> = Vec::new();
    for (&from, &source) in wanted {
        if let Some(lookup) = lookups.iter_mut().find(|lookup| lookup.source == source) {
            lookup.limit += 1;
            continue;
        }
        let joins = |first: &Lookup| first.source != Source::Messages && source != Source::Messages;
        if lookups.len() < PAGES_MAX && lookups.first().is_none_or(joins) {
            lookups.push(Lookup { source, from, limit: 1 });
        }
    }
    lookups
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reactions_to(message: u8) -> Source {
        Source::ReactionsTo(MessageId([message; 16]))
    }

    fn lookups_for(sources: impl IntoIterator<Item = Source>) -> Vec<Lookup> {
        let wanted: BTreeMap<Offset, Source> = (1..).map(Offset).zip(sources).collect();
        next_lookups(wanted.iter())
    }

    #[test]
    fn reactions_to_many_messages_are_looked_up_side_by_side() {
        let lookups = lookups_for((0..100).chain([0]).map(reactions_to));
        assert_eq!(lookups.len(), PAGES_MAX);
        assert_eq!(lookups[0], Lookup { source: reactions_to(0), from: Offset(1), limit: 2 });
        assert_eq!(lookups[1], Lookup { source: reactions_to(1), from: Offset(2), limit: 1 });
    }

    #[test]
    fn page_of_messages_is_read_alone() {
        let messages = Lookup { source: Source::Messages, from: Offset(1), limit: 2 };
        assert_eq!(lookups_for([Source::Messages, reactions_to(0), Source::Messages]), [messages]);
        let reactions = Lookup { source: reactions_to(0), from: Offset(1), limit: 1 };
        assert_eq!(lookups_for([reactions_to(0), Source::Messages]), [reactions]);
    }
}

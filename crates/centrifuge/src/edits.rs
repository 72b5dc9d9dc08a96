//! Finds the latest data of messages that were read from the log, where each has its original data.

use std::collections::BTreeMap;

use roomkeeper_protocol::{Command, Data, Direction, Error, Item, Only, Page, Reply, RoomRef, Start};
use roomkeeper_types::{ItemRole, Offset};

use crate::Runner;

/// Looks messages up in the order of a history, a page at a time.
pub(crate) struct Edits<'r, R> {
    runner: &'r R,
    room: RoomRef,
    direction: Direction,
    /// The messages that are still to be asked for, each with its latest data once a page has had it.
    wanted: BTreeMap<Offset, Option<Data>>,
}

impl<'r, R: Runner> Edits<'r, R> {
    /// For at most 1,000 messages.
    pub(crate) fn new(runner: &'r R, room: RoomRef, direction: Direction, messages: &[Item]) -> Self {
        let wanted = messages.iter().map(|message| (message.offset, None)).collect();
        Self { runner, room, direction, wanted }
    }

    /// The data of the next message after its edits. `None`: no page has the message any more.
    pub(crate) async fn latest(&mut self, message: &Item) -> Result<Option<Data>, Error> {
        let attributes = message.attributes.as_deref().cloned().unwrap_or_default();
        let thread = match attributes.role(message.via, true) {
            ItemRole::Message => None,
            ItemRole::Reaction => attributes.reference,
            // A part has no edits, and no page has an app's hidden events.
            ItemRole::Part | ItemRole::Hidden => return Ok(Some(message.data.clone())),
        };
        if self.wanted.get(&message.offset).is_some_and(Option::is_none) {
            self.read(Page {
                room: self.room.clone(),
                from: Start::Offset(message.offset),
                direction: Some(self.direction),
                limit: self.wanted.len().try_into().ok(),
                thread,
                only: thread.map(|_| Only::Reactions),
            })
            .await?;
        }
        Ok(self.wanted.remove(&message.offset).flatten())
    }

    async fn read(&mut self, page: Page) -> Result<(), Error> {
        let messages = match self.runner.run(Command::Page(page)).await? {
            Reply::Page(page) => page.items,
            other => unreachable!("page is answered by {:?}", other.kind()),
        };
        for message in messages {
            for item in message.relations.latest_reactions.into_iter().chain([message.item]) {
                if let Some(data) = self.wanted.get_mut(&item.offset) {
                    *data = Some(item.data);
                }
            }
        }
        Ok(())
    }
}

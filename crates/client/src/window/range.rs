//! What a window shows: the server's pages or else the cached messages, with the user's undelivered items on top.

use std::collections::HashMap;

use roomkeeper_types::{
    Attributes, Direction, Epoch, ItemKind, LifeId, MessageId, Offset, Start, UserId, Via,
};

use super::WindowSnapshot;
use super::content::Content;
use crate::outbox::copy::{Log, RoomState};
use crate::{Error, LogItem, MessagePage, PageQuery, TimelineStatus, Unsent, ViewStatus};

#[derive(Debug, Clone)]
pub(super) struct Range {
    pub(super) query: PageQuery,
    /// `None` until the server has sent the first page.
    pub(super) pages: Option<Content>,
    /// The pages that the application has added from the cache. The server's pages begin with as many.
    pub(super) cached_loads: Vec<Direction>,
    /// The generation of the user whom the pages belong to.
    generation: u64,
    /// The copy's first readable offset at the last look.
    first: Offset,
}

impl Range {
    pub(super) fn new(query: PageQuery, pages: Option<Content>, generation: u64) -> Self {
        Self { query, pages, cached_loads: Vec::new(), generation, first: Offset::FIRST }
    }

    /// Applies the changes of the room, and returns what to show.
    pub(super) fn follow(&mut self, room: RoomState<'_>) -> WindowSnapshot {
        match room.status {
            TimelineStatus::Deleted => return WindowSnapshot::failed(Error::Deleted),
            TimelineStatus::Failed(error) => return WindowSnapshot::failed(error),
            TimelineStatus::Stale | TimelineStatus::Live => {}
        }
        if room.generation != self.generation {
            *self = Self::new(self.query, None, room.generation);
        }
        let reader = reader_of(&room);
        self.catch_up(&room, &reader);
        let mut snapshot = WindowSnapshot { unsent: by_message(&room.unsent), ..WindowSnapshot::default() };
        let is_current = self.pages.as_ref().is_some_and(|pages| !pages.is_behind);
        if is_current && matches!(room.status, TimelineStatus::Live) {
            snapshot.status = ViewStatus::Live;
        }
        if let Some(mut content) = self.pages.clone().or_else(|| self.cached(&room)) {
            add_undelivered(&mut content, &room, &reader);
            content.write_to(&mut snapshot);
        }
        snapshot
    }

    /// Adds a page of cached messages. Returns false if only the server has more.
    pub(super) fn widen(&mut self, room: RoomState<'_>, direction: Direction) -> bool {
        if self.pages.is_some() {
            return false;
        }
        let count = |range: &Self| range.cached(&room).map(|content| content.len());
        let before = count(self);
        self.cached_loads.push(direction);
        let is_wider = count(self) > before;
        if !is_wider {
            self.cached_loads.pop();
        }
        is_wider
    }

    fn catch_up(&mut self, room: &RoomState<'_>, reader: &UserId) {
        let (former, first) = (std::mem::replace(&mut self.first, room.log.first), room.log.first);
        let Some(pages) = &mut self.pages else { return };
        self.cached_loads.clear();
        if room.life.is_some_and(|life| life != pages.life) {
            return pages.fall_behind();
        }
        for item in room.log.items_from(pages.applied) {
            if item.offset != pages.applied {
                pages.fall_behind();
                break;
            }
            pages.apply(item.clone(), reader);
        }
        let has_cut_thread = pages.trim(first);
        // A wider grant shows older messages.
        pages.is_outdated |= first < former || (has_cut_thread && first > former);
        if !matches!(room.status, TimelineStatus::Live) {
            pages.expire(room.retention);
        }
    }

    /// The cached messages that the query and the loads select; `None` if the query starts before them.
    ///
    /// All items that concern a message follow it, so the end of a log tells the whole state of its messages.
    fn cached(&self, room: &RoomState<'_>) -> Option<Content> {
        let previous = room.log.missing().map(|(_, last)| last);
        let mut items = room.log.items_from(previous.map_or(room.log.first, Offset::next)).peekable();
        let next = items.peek().map_or(room.log.first, |item| item.offset);
        let life = room.life.unwrap_or(LifeId::NONE);
        // Only the server knows the read positions of threads.
        let query = PageQuery { threads: false, ..self.query };
        let empty = MessagePage { messages: Vec::new(), previous, next, head: next, life };
        let (mut content, reader) = (Content::new(query, empty), reader_of(room));
        items.for_each(|item| content.apply(item.clone(), &reader));

        let page = query.limit as usize;
        let loaded = |direction| page * self.cached_loads.iter().filter(|it| **it == direction).count();
        let start = offset_of(query.from, room.log)?;
        let (start, older, newer) = match query.direction {
            Direction::Forward => (start, 0, page),
            Direction::Backward => (Offset(start.get().saturating_add(1)), page, 0),
            Direction::Around => (start, page / 2, page - page / 2),
        };
        content.around(start, older + loaded(Direction::Backward), newer + loaded(Direction::Forward))
    }
}

impl WindowSnapshot {
    pub(super) fn failed(error: Error) -> Self {
        Self { status: ViewStatus::Failed(error), ..Self::default() }
    }

    pub(super) fn has_more(&self, direction: Direction) -> bool {
        if direction == Direction::Backward { self.has_older } else { self.has_newer }
    }
}

fn reader_of(room: &RoomState<'_>) -> UserId {
    room.user.cloned().unwrap_or_else(UserId::anonymous)
}

/// `None`: the log lacks that message.
fn offset_of(start: Start, log: &Log) -> Option<Offset> {
    let mut items = log.items_from(Offset::FIRST);
    match start {
        Start::Beginning => Some(Offset::FIRST),
        Start::Latest => Some(Offset::MAX),
        Start::Offset(offset) => Some(offset),
        Start::Id(id) => items.find(|item| item.id == id).map(|item| item.offset),
        Start::Time(time) => {
            Some(items.rfind(|item| item.time < time).map_or(Offset::FIRST, |item| item.offset.next()))
        }
    }
}

fn add_undelivered(content: &mut Content, room: &RoomState<'_>, reader: &UserId) {
    for item in room.acked.values() {
        content.add_own(item, reader);
    }
    for (unsent, attributes) in &room.unsent {
        let item = LogItem {
            offset: Offset(0),
            epoch: Epoch(0),
            id: unsent.id,
            from: reader.clone(),
            time: unsent.written,
            sent: None,
            via: Via::Client,
            data: unsent.data.clone(),
            attributes: attributes.clone(),
        };
        if unsent.state.has_failed() { content.list_own(&item) } else { content.add_own(&item, reader) }
    }
}

/// See [`WindowSnapshot::unsent`].
fn by_message(unsent: &[(Unsent, Attributes)]) -> HashMap<MessageId, Unsent> {
    let (messages, changes): (Vec<_>, Vec<_>) =
        unsent.iter().partition(|(_, attributes)| attributes.kind == ItemKind::Message);
    let changes =
        changes.into_iter().filter_map(|(it, attributes)| Some((attributes.reference?, it.clone())));
    changes.chain(messages.into_iter().map(|(it, _)| (it.id, it.clone()))).collect()
}

//! Remembers how far a search has read in each room, from one page to the next.
//!
//! A page ends at the newest unread item of any room, so it has read beyond its end in the others. Without a bookmark, the next page
//! reads that again, and finds the same hits.

use std::collections::HashMap;
use std::num::NonZeroUsize;

use lru::LruCache;
use roomkeeper_fair::Mutex;
use roomkeeper_search::Position;
use roomkeeper_types::{Epoch, LifeId, Offset, UserId};

use super::{Plan, Searched};

const SEARCHES_MAX: NonZeroUsize = NonZeroUsize::new(64).expect("it is not zero");

/// What a page has learned about one room.
pub(super) struct Bookmark {
    epoch: Epoch,
    first: Offset,
    next: Offset,
    /// All hits between the page's start and `unread`, newest first.
    pub(super) hits: Vec<Position>,
    /// `None`: the room is read to its beginning.
    pub(super) unread: Option<Position>,
}

/// Where a page starts in one room.
pub(super) enum Resume {
    At(Position),
    Exhausted,
    Unknown,
}

impl Bookmark {
    pub(super) fn new(room: &Searched, unread: Option<Position>) -> Self {
        Self { epoch: room.epoch, first: room.first, next: room.info.next, hits: Vec::new(), unread }
    }

    pub(super) fn resume(self, room: &Searched, plan: &Plan) -> Resume {
        if (self.epoch, self.first, self.next) != (room.epoch, room.first, room.info.next) {
            return Resume::Unknown;
        }
        let otherwise = if self.unread.is_some() { Resume::Unknown } else { Resume::Exhausted };
        let is_due = |it: &Position| plan.compare_with_start(&room.info, it.time, it.offset).is_le();
        self.hits.into_iter().chain(self.unread).find(is_due).map_or(otherwise, Resume::At)
    }
}

struct LastPage {
    start: Option<Position>,
    rooms: HashMap<LifeId, Bookmark>,
}

/// The last page of each recent search, by its user and [`Plan::fingerprint`].
pub(super) struct Bookmarks(Mutex<LruCache<(UserId, u64), LastPage>>);

impl Bookmarks {
    pub(super) fn new() -> Self {
        Self(Mutex::new(LruCache::new(SEARCHES_MAX)))
    }

    /// Empty unless this page continues the search's last one.
    pub(super) fn take(&self, user: &UserId, plan: &Plan) -> HashMap<LifeId, Bookmark> {
        let last = self.0.lock().pop(&(user.clone(), plan.fingerprint));
        let is_continued =
            |last: &LastPage| plan.start.is_some() && (last.start.is_none() || plan.start <= last.start);
        last.filter(is_continued).map(|last| last.rooms).unwrap_or_default()
    }

    pub(super) fn put(&self, user: &UserId, plan: &Plan, rooms: HashMap<LifeId, Bookmark>) {
        self.0.lock().put((user.clone(), plan.fingerprint), LastPage { start: plan.start.clone(), rooms });
    }
}

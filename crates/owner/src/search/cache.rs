//! The filters that a node has in memory, and which further ones it has in files.

use std::time::Duration;

use lru::LruCache;
use roomkeeper_fair::Mutex;
use roomkeeper_room::read::RoomInfo;
use roomkeeper_search::{
    Coverage, Manifest, SEGMENT_ITEMS, SPAN_ITEMS, Segment, Segments, Span, Spans, segment_start, span_start,
};
use roomkeeper_types::{Epoch, LifeId, Offset};
use tokio::time::Instant;

use super::span::Changes;
use super::store::covered_items;

/// Approximate memory of a span without its filter's bits, of a listed segment, and of a room without either.
const SPAN_OVERHEAD: u64 = 96;
const SEGMENT_OVERHEAD: u64 = 80;
const ROOM_OVERHEAD: u64 = 768;
/// Spans leave this part of the memory to manifests, so that a node with a full cache still uses its files.
const MANIFESTS_PART: u64 = 16;
/// A room is not evicted for this long after a search. Otherwise a search that exceeds the cache would evict each filter before it
/// returns to it.
const PROTECTED_FOR: Duration = Duration::from_secs(600);

pub(super) struct FilterCache(Mutex<State>);

struct State {
    rooms: LruCache<LifeId, Entry>,
    bytes: u64,
}

/// The filters of one room.
pub(super) struct Entry {
    /// An entry does not outlast an ownership, because a forced recovery may have replaced the log since.
    epoch: Epoch,
    pub(super) spans: Spans,
    span_bytes: u64,
    pub(super) segments: Segments,
    /// No filter has text from below this offset.
    first: Offset,
    /// The filters reflect the items below this offset.
    pub(super) checked: Offset,
    /// No item from here to `checked` outdates any filter.
    unchanged_since: Offset,
    /// When all of the room was last checked.
    checked_at: Instant,
    searched_at: Instant,
}

fn bytes_of(span: &Span) -> u64 {
    SPAN_OVERHEAD + span.filter.bytes() as u64
}

impl Entry {
    fn bytes(&self) -> u64 {
        ROOM_OVERHEAD + self.span_bytes + self.segments.len() as u64 * SEGMENT_OVERHEAD
    }

    fn insert(&mut self, span: Span) {
        self.span_bytes += bytes_of(&span);
        let replaced = self.spans.insert(span_start(span.coverage.newest), span);
        self.span_bytes -= replaced.as_ref().map_or(0, bytes_of);
    }

    fn drop_outdated(&mut self, is_outdated: impl Fn(&Coverage) -> bool) {
        self.segments.retain(|_, segment| !is_outdated(&segment.coverage));
        self.spans.retain(|_, span| {
            let stays = !is_outdated(&span.coverage);
            if !stays {
                self.span_bytes -= bytes_of(span);
            }
            stays
        });
    }

    /// Whether the room has grown by more than half. Checking that many items would delay its first hits.
    fn is_far_behind(&self, room: &RoomInfo) -> bool {
        let covered = covered_items(&self.segments, room).max(self.spans.len() as u64 * SPAN_ITEMS);
        room.next.get().saturating_sub(self.checked.get()) > covered / 2
    }
}

impl State {
    fn remove(&mut self, life: LifeId) -> Option<Entry> {
        let entry = self.rooms.pop(&life)?;
        self.bytes -= entry.bytes();
        Some(entry)
    }

    fn insert_if_absent(&mut self, life: LifeId, entry: Entry) {
        if !self.rooms.contains(&life) {
            self.bytes += entry.bytes();
            self.rooms.put(life, entry);
        }
    }

    fn change(&mut self, life: LifeId, epoch: Epoch, change: impl FnOnce(&mut Entry)) {
        let Some(entry) = self.rooms.peek_mut(&life).filter(|entry| entry.epoch == epoch) else { return };
        self.bytes -= entry.bytes();
        change(entry);
        self.bytes += entry.bytes();
    }

    /// Evicts idle rooms until `bytes` more fit into `memory`. Returns whether they do.
    fn make_space(&mut self, bytes: u64, memory: u64, now: Instant) -> bool {
        while self.bytes + bytes > memory {
            let idle = self.rooms.peek_lru().filter(|(_, entry)| now >= entry.searched_at + PROTECTED_FOR);
            let Some(life) = idle.map(|(life, _)| *life) else { return false };
            self.remove(life);
        }
        true
    }
}

impl FilterCache {
    pub(super) fn new() -> Self {
        Self(Mutex::new(State { rooms: LruCache::unbounded(), bytes: 0 }))
    }

    /// The entry of a room, for one page. `memory` bounds the whole cache.
    pub(super) fn open<'a>(
        &'a self,
        room: &'a RoomInfo,
        epoch: Epoch,
        memory: u64,
        now: Instant,
    ) -> CachedRoom<'a> {
        let mut state = self.0.lock();
        if state.rooms.get(&room.life).is_some_and(|entry| entry.epoch != epoch || entry.is_far_behind(room))
        {
            state.remove(room.life);
        }
        state.change(room.life, epoch, |entry| {
            entry.searched_at = now;
            if entry.checked >= room.next {
                entry.checked_at = now;
            }
            if entry.first < room.first {
                entry.first = room.first;
                entry.drop_outdated(|coverage| coverage.oldest < room.first);
            }
        });
        CachedRoom { cache: self, room, epoch, memory, now }
    }

    /// A copy of a full span, if it reflects exactly the items of this view of the room.
    pub(super) fn full_span(&self, room: &RoomInfo, epoch: Epoch, start: Offset) -> Option<Span> {
        let state = self.0.lock();
        let entry = state.rooms.peek(&room.life).filter(|it| it.epoch == epoch && it.checked == room.next)?;
        let span = entry.spans.get(&start)?;
        let is_full = span.coverage.newest.next().get() == start.get() + SPAN_ITEMS;
        (is_full && span.coverage.oldest >= room.first).then(|| span.clone())
    }

    /// Takes over the segments that the indexer has stored, unless a search has met later changes.
    pub(super) fn adopt(&self, life: LifeId, epoch: Epoch, manifest: &Manifest) {
        let checked = manifest.anchor.offset.next();
        let mut state = self.0.lock();
        // Loading the files is then quicker than checking the items in between.
        if state.rooms.peek(&life).is_some_and(|entry| entry.checked.get() + SEGMENT_ITEMS < checked.get()) {
            state.remove(life);
        }
        state.change(life, epoch, |entry| {
            if checked >= entry.unchanged_since {
                entry.segments.clone_from(&manifest.segments);
                entry.segments.retain(|_, segment| segment.coverage.oldest >= entry.first);
            }
        });
    }

    /// The memory that counts against the cache's bound.
    pub(super) fn bytes(&self) -> u64 {
        self.0.lock().bytes
    }

    pub(super) fn forget(&self, life: LifeId) {
        let removed = self.0.lock().remove(life);
        // Outside the lock.
        drop(removed);
    }

    /// Drops the rooms that no search has checked for `age_max`. Blocks while it frees their filters, but without the lock.
    pub(super) fn sweep(&self, now: Instant, age_max: Duration) {
        let mut state = self.0.lock();
        let old = state.rooms.iter().filter(|(_, entry)| now.duration_since(entry.checked_at) >= age_max);
        let old: Vec<LifeId> = old.map(|(life, _)| *life).collect();
        let removed: Vec<Entry> = old.into_iter().filter_map(|life| state.remove(life)).collect();
        drop(state);
        drop(removed);
    }
}

/// One page's access to the entry of a room. Other searches may change or remove that entry between any two calls.
pub(super) struct CachedRoom<'a> {
    cache: &'a FilterCache,
    room: &'a RoomInfo,
    epoch: Epoch,
    memory: u64,
    now: Instant,
}

impl CachedRoom<'_> {
    pub(super) fn read<T>(&self, read: impl FnOnce(&Entry) -> Option<T>) -> Option<T> {
        let state = self.cache.0.lock();
        state.rooms.peek(&self.room.life).filter(|entry| entry.epoch == self.epoch).and_then(read)
    }

    pub(super) fn apply(&self, changes: &Changes) {
        self.cache.0.lock().change(self.room.life, self.epoch, |entry| {
            if !changes.items.contains(&entry.checked) {
                return;
            }
            entry.checked = changes.items.end;
            if entry.checked == self.room.next {
                entry.checked_at = self.now;
            }
            if !changes.is_empty() {
                entry.unchanged_since = entry.checked;
                entry.drop_outdated(|coverage| changes.outdates(coverage));
            }
        });
    }

    pub(super) fn insert_manifest(&self, manifest: Manifest) {
        let entry = self.new_entry(manifest.anchor.offset.next(), manifest.segments);
        let mut state = self.cache.0.lock();
        if !entry.is_far_behind(self.room) && state.make_space(entry.bytes(), self.memory, self.now) {
            state.insert_if_absent(self.room.life, entry);
        }
    }

    /// Keeps a span that this page has built, if there is memory for it and the room's other filters reflect the same items.
    pub(super) fn insert_built(&self, span: Span) {
        let RoomInfo { life, next, .. } = *self.room;
        let mut state = self.cache.0.lock();
        if !state.make_space(ROOM_OVERHEAD + bytes_of(&span), self.span_memory(), self.now) {
            return;
        }
        state.insert_if_absent(life, self.new_entry(next, Segments::new()));
        state.change(life, self.epoch, |entry| {
            if entry.checked == next && entry.first <= span.coverage.oldest {
                entry.insert(span);
            }
        });
    }

    /// Keeps a segment's spans, if there is memory for them and it is still valid.
    pub(super) fn insert_loaded(&self, segment: &Segment, spans: Spans) {
        let mut state = self.cache.0.lock();
        if !state.make_space(spans.values().map(bytes_of).sum(), self.span_memory(), self.now) {
            return;
        }
        state.change(self.room.life, self.epoch, |entry| {
            if entry.segments.get(&segment_start(segment.coverage.newest)) == Some(segment) {
                spans.into_values().for_each(|span| entry.insert(span));
            }
        });
    }

    pub(super) fn forget_segment(&self, segment: &Segment) {
        let mut state = self.cache.0.lock();
        state.change(self.room.life, self.epoch, |entry| {
            entry.segments.retain(|_, listed| *listed != *segment)
        });
    }

    fn span_memory(&self) -> u64 {
        self.memory - self.memory / MANIFESTS_PART
    }

    fn new_entry(&self, checked: Offset, segments: Segments) -> Entry {
        Entry {
            epoch: self.epoch,
            spans: Spans::new(),
            span_bytes: 0,
            segments,
            first: self.room.first,
            checked,
            unchanged_since: checked,
            checked_at: self.now,
            searched_at: self.now,
        }
    }
}

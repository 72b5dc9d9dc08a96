//! The Bloom filters of the rooms that this node has searched: one for each **span** of [`SPAN_ITEMS`] offsets.
//!
//! A filter decides how far a page gets, and how long it takes. So a reader must not use a filter with text that is hidden from it:
//!
//! - A span knows the oldest message that it has text of. A reader who may not see that message reads the span instead.
//! - Before a search uses a room's filters, it checks the items that were appended since the last one. It drops the filters of the
//!   messages that those redact or continue.
//!
//! An edit outdates no filter, because its text belongs to its own span.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use lru::LruCache;
use parking_lot::Mutex;
use roomkeeper_room::read::RoomInfo;
use roomkeeper_search::{Filter, Probe, SPAN_ITEMS};
use roomkeeper_types::{Epoch, LifeId, Offset, Timestamp};
use tokio::time::Instant;

/// Approximate memory of a span without its filter's bits, and of a room without its spans.
const SPAN_OVERHEAD: u64 = 96;
const ROOM_OVERHEAD: u64 = 768;
/// A room is not evicted for this long after a search. Otherwise a search that exceeds the cache would evict each filter before it
/// returns to it.
const PROTECTED_FOR: Duration = Duration::from_secs(600);
/// Most filters that are probed under one lock.
const PROBES_MAX: usize = 4_096;
/// A room that has grown by more items for each of its filters starts anew, since checking them would delay its first hits.
const UNCHECKED_PER_SPAN_MAX: u64 = 32;

/// The first offset of the span that contains this one.
pub(super) fn span_start(offset: Offset) -> Offset {
    Offset(offset.get() - offset.get() % SPAN_ITEMS)
}

/// The filter of a span's retained items.
pub(super) struct Span {
    pub(super) filter: Filter,
    /// Its first item, or an earlier message that one of its items edits.
    pub(super) oldest: Offset,
    /// Its last item. The room's last span may not be full.
    pub(super) newest: Offset,
    /// The time of that item, which saves a read for most positions.
    pub(super) time: Timestamp,
}

impl Span {
    fn bytes(&self) -> u64 {
        SPAN_OVERHEAD + self.filter.bytes() as u64
    }
}

pub(super) struct FilterCache(Mutex<State>);

struct State {
    rooms: LruCache<LifeId, Entry>,
    bytes: u64,
}

/// The stored times of some items. They do not change within an epoch, and say nothing about any text.
pub(super) type Times = Box<[(Offset, Timestamp)]>;

/// The filters of one room.
struct Entry {
    /// Filters do not outlast an ownership, because a forced recovery may have replaced the log since.
    epoch: Epoch,
    /// By [`span_start`].
    spans: BTreeMap<Offset, Span>,
    /// What the next page needs to find its start.
    times: Times,
    /// No span has text from below this offset.
    first: Offset,
    /// The spans reflect the items below this offset.
    checked: Offset,
    /// When that was last all of the room.
    checked_at: Instant,
    searched_at: Instant,
}

impl State {
    fn remove(&mut self, life: LifeId) -> Option<Entry> {
        let entry = self.rooms.pop(&life)?;
        self.bytes -= ROOM_OVERHEAD + entry.spans.values().map(Span::bytes).sum::<u64>();
        self.bytes -= size_of_val(&*entry.times) as u64;
        Some(entry)
    }

    fn remove_spans(&mut self, life: LifeId, is_outdated: impl Fn(&Span) -> bool) {
        let Some(entry) = self.rooms.peek_mut(&life) else { return };
        entry.spans.retain(|_, span| {
            let stays = !is_outdated(span);
            if !stays {
                self.bytes -= span.bytes();
            }
            stays
        });
    }

    /// Evicts idle rooms until the cache holds at most `bytes`. Returns whether it does.
    fn shrink_to(&mut self, bytes: u64, now: Instant) -> bool {
        while self.bytes > bytes {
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

    /// The filters of a room, for one page. `memory` bounds the whole cache.
    pub(super) fn open<'a>(
        &'a self,
        room: &'a RoomInfo,
        epoch: Epoch,
        memory: u64,
        now: Instant,
    ) -> RoomFilters<'a> {
        let mut state = self.0.lock();
        if let Some(entry) = state.rooms.get_mut(&room.life) {
            let unchecked = room.next.get().saturating_sub(entry.checked.get());
            let is_trimmed = entry.first < room.first;
            entry.first = entry.first.max(room.first);
            entry.searched_at = now;
            if unchecked == 0 {
                entry.checked_at = now;
            }
            if entry.epoch != epoch || unchecked > entry.spans.len() as u64 * UNCHECKED_PER_SPAN_MAX {
                state.remove(room.life);
            } else if is_trimmed {
                state.remove_spans(room.life, |span| span.oldest < room.first);
            }
        }
        RoomFilters { cache: self, room, epoch, memory, now }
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

/// The filters of one room, as one view of its rows may use them. Other searches may have older or newer views.
pub(super) struct RoomFilters<'a> {
    cache: &'a FilterCache,
    room: &'a RoomInfo,
    epoch: Epoch,
    memory: u64,
    now: Instant,
}

impl RoomFilters<'_> {
    fn read<T>(&self, read: impl FnOnce(&Entry) -> Option<T>) -> Option<T> {
        let state = self.cache.0.lock();
        state.rooms.peek(&self.room.life).filter(|entry| entry.epoch == self.epoch).and_then(read)
    }

    /// The first item that the filters do not reflect. While there is one, they skip nothing.
    pub(super) fn first_unchecked(&self) -> Option<Offset> {
        self.read(|entry| (entry.checked < self.room.next).then_some(entry.checked))
    }

    /// These items have changed the messages at the offsets `changed`. `None`: they may have changed any.
    pub(super) fn note_checked(&self, items: Range<Offset>, changed: Option<&BTreeSet<Offset>>) {
        let life = self.room.life;
        let mut state = self.cache.0.lock();
        let Some(entry) = state.rooms.peek_mut(&life) else { return };
        // Another search may have replaced the entry, or checked these items too.
        if entry.epoch != self.epoch || !items.contains(&entry.checked) {
            return;
        }
        entry.checked = items.end;
        if items.end == self.room.next {
            entry.checked_at = self.now;
        }
        match changed {
            None => drop(state.remove(life)),
            Some(changed) if changed.is_empty() => {}
            Some(changed) => {
                state.remove_spans(life, |span| changed.range(span.oldest..=span.newest).next().is_some());
            }
        }
    }

    /// Skips the spans at the end of a range in which nothing can match, and returns the new end. The reader sees the range's start.
    pub(super) fn skip(&self, offsets: Range<Offset>, probe: &Probe) -> Offset {
        let skipped = self.read(|entry| {
            if entry.checked < self.room.next {
                return None;
            }
            let mut end = offsets.end;
            for (start, span) in entry.spans.range(..offsets.end).rev().take(PROBES_MAX) {
                let reaches_end = span.newest.next() >= end;
                if !reaches_end || span.oldest < offsets.start || !span.filter.rules_out(probe) {
                    break;
                }
                end = offsets.start.max(*start);
            }
            Some(end)
        });
        skipped.unwrap_or(offsets.end)
    }

    /// The time of an item, if it is the last one of a filter.
    pub(super) fn time(&self, offset: Offset) -> Option<Timestamp> {
        self.read(|entry| {
            entry.spans.get(&span_start(offset)).filter(|span| span.newest == offset).map(|span| span.time)
        })
    }

    /// Replaces the times that the room keeps between pages, and returns the former ones. It keeps none without filters or memory.
    pub(super) fn swap_times(&self, times: Times) -> Times {
        let mut guard = self.cache.0.lock();
        let state = &mut *guard;
        let entry = state.rooms.peek_mut(&self.room.life).filter(|entry| entry.epoch == self.epoch);
        let Some(entry) = entry else { return Times::default() };
        let former = std::mem::take(&mut entry.times);
        state.bytes -= size_of_val(&*former) as u64;
        let bytes = state.bytes + size_of_val(&*times) as u64;
        if bytes <= self.memory {
            state.bytes = bytes;
            entry.times = times;
        }
        former
    }

    /// Whether no filter covers this item.
    pub(super) fn lacks(&self, offset: Offset) -> bool {
        let newest = self.read(|entry| entry.spans.get(&span_start(offset)).map(|span| span.newest));
        newest.is_none_or(|newest| newest < offset)
    }

    /// Keeps a filter, if there is memory for it and the room's other filters reflect the same items.
    pub(super) fn insert(&self, span: Span) {
        let RoomInfo { life, first, next, .. } = *self.room;
        let mut guard = self.cache.0.lock();
        let state = &mut *guard;
        let bytes_max = self.memory.checked_sub(ROOM_OVERHEAD + span.bytes());
        if !bytes_max.is_some_and(|bytes| state.shrink_to(bytes, self.now)) {
            return;
        }
        let entry = state.rooms.get_or_insert_mut(life, || {
            state.bytes += ROOM_OVERHEAD;
            Entry {
                epoch: self.epoch,
                spans: BTreeMap::new(),
                times: Times::default(),
                first,
                checked: next,
                checked_at: self.now,
                searched_at: self.now,
            }
        });
        if entry.epoch == self.epoch && entry.checked == next && entry.first <= span.oldest {
            state.bytes += span.bytes();
            let replaced = entry.spans.insert(span_start(span.newest), span);
            state.bytes -= replaced.map_or(0, |span| span.bytes());
        }
    }
}

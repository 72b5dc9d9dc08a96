//! The filters of one room, as one page may use them. Other searches may have older or newer views of its rows.
//!
//! A filter decides how far a page gets, and how long it takes. So a reader must not use a filter with text that is hidden from it:
//!
//! - A span knows the oldest message that it has text of. A reader who may not see that message reads the span instead.
//! - Filters skip nothing until all later items were checked for [`Changes`].

use std::ops::Range;

use roomkeeper_room::RowsError;
use roomkeeper_search::{Probe, SPAN_ITEMS, Segment, Span, Spans, segment_start, span_start};
use roomkeeper_types::{Offset, Timestamp};

use super::cache::{CachedRoom, Entry};
use super::indexer::Indexer;
use super::span::{Changes, Reader, spend_bytes};
use super::store::{FilterStore, STORED_ITEMS_MIN, covered_items};

/// Most filters that are probed under one lock.
const PROBES_MAX: usize = 2_048;

pub(super) struct RoomFilters<'a> {
    cached: CachedRoom<'a>,
    reader: Reader<'a>,
    store: Option<&'a FilterStore>,
}

impl<'a> RoomFilters<'a> {
    /// Loads the room's manifest, and asks the indexer for what it lacks.
    pub(super) fn open(
        cached: CachedRoom<'a>,
        reader: Reader<'a>,
        indexer: Option<&'a Indexer>,
    ) -> Result<Self, RowsError> {
        let room = reader.room;
        let items = room.next.get() - room.first.get();
        if let Some(indexer) = indexer.filter(|_| items >= STORED_ITEMS_MIN) {
            let mut covered = cached.read(|entry| Some(covered_items(&entry.segments, room)));
            if covered.is_none()
                && let Some(manifest) = indexer.store.valid_manifest(&reader)?
            {
                covered = Some(covered_items(&manifest.segments, room));
                cached.insert_manifest(manifest);
            }
            if items >= covered.unwrap_or(0) + STORED_ITEMS_MIN {
                indexer.schedule(room.life);
            }
        }
        Ok(Self { cached, reader, store: indexer.map(|indexer| &indexer.store) })
    }

    /// Checks some of the room's new items, and drops the filters that they outdate. Returns the bytes that it has read.
    pub(super) fn catch_up(&self) -> Result<usize, RowsError> {
        let unchecked = self.cached.read(|entry| (!self.is_checked(entry)).then_some(entry.checked));
        let Some(from) = unchecked else { return Ok(0) };
        let changes = Changes::read(&self.reader, from)?;
        self.cached.apply(&changes);
        Ok(changes.bytes)
    }

    /// Skips the spans at the end of a range in which nothing can match, and returns the new end. The reader sees the range's start.
    pub(super) fn skip(&self, offsets: Range<Offset>, probe: &Probe) -> Offset {
        if probe.is_empty() {
            return offsets.end;
        }
        let skipped = self.with_spans(Offset(offsets.end.get() - 1), |spans| {
            let mut end = offsets.end;
            for (start, Span { coverage, filter }) in spans.range(..offsets.end).rev().take(PROBES_MAX) {
                let reaches_end = coverage.newest.next() >= end;
                if !reaches_end || coverage.oldest < offsets.start || !filter.rules_out(probe) {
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
        let cached = self.cached.read(|entry| {
            let of_span = entry.spans.get(&span_start(offset)).map(|span| span.coverage);
            let of_segment = entry.segments.get(&segment_start(offset)).map(|segment| segment.coverage);
            of_span.into_iter().chain(of_segment).find(|coverage| coverage.newest == offset)
        });
        if cached.is_some() || !offset.next().get().is_multiple_of(SPAN_ITEMS) {
            return cached.map(|coverage| coverage.time);
        }
        self.with_spans(offset, |spans| span_of(spans, offset).map(|span| span.coverage.time))
    }

    /// Whether no filter in memory covers this item.
    pub(super) fn lacks(&self, offset: Offset) -> bool {
        self.cached.read(|entry| span_of(&entry.spans, offset).map(|_| ())).is_none()
    }

    pub(super) fn insert(&self, span: Span) {
        self.cached.insert_built(span);
    }

    fn is_checked(&self, entry: &Entry) -> bool {
        entry.checked >= self.reader.room.next
    }

    /// Reads the valid spans around an item: from memory, or else from their file, even if the cache is too full to keep them.
    fn with_spans<T>(&self, offset: Offset, read: impl FnOnce(&Spans) -> Option<T>) -> Option<T> {
        let Some(segment) = self.segment_to_load(offset) else {
            return self.cached.read(|entry| if self.is_checked(entry) { read(&entry.spans) } else { None });
        };
        let Some(spans) = self.store?.spans(self.reader.room.life, &segment) else {
            self.cached.forget_segment(&segment);
            return None;
        };
        spend_bytes(spans.len() * SPAN_ITEMS as usize);
        let result = read(&spans);
        self.cached.insert_loaded(&segment, spans);
        result
    }

    fn segment_to_load(&self, offset: Offset) -> Option<Segment> {
        self.cached.read(|entry| {
            let segment =
                entry.segments.get(&segment_start(offset)).filter(|it| it.coverage.newest >= offset)?;
            (self.is_checked(entry) && span_of(&entry.spans, offset).is_none()).then_some(*segment)
        })
    }
}

fn span_of(spans: &Spans, offset: Offset) -> Option<&Span> {
    spans.get(&span_start(offset)).filter(|span| span.coverage.newest >= offset)
}

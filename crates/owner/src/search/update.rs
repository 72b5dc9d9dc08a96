//! Brings the stored filters of one room up to date with this node's replica, in bounded parts.

use std::io;
use std::ops::Range;

use roomkeeper_room::RowsError;
use roomkeeper_room::read::RoomInfo;
use roomkeeper_search::{
    Coverage, Manifest, SEGMENT_ITEMS, SPAN_ITEMS, Segment, Segments, Spans, segment_start, span_start,
};
use roomkeeper_types::{Epoch, Offset};

use super::cache::FilterCache;
use super::span::{Changes, Reader, read_span, spend_bytes};
use super::store::{FilterStore, anchor_at, covered_items};

/// An update begins no further segment after reading and writing this much.
const BUILD_BYTES: usize = 1 << 20;
/// Most bytes of new items that an update checks. That is much quicker than building their filters.
const CHECK_BYTES: usize = 16 << 20;
/// Larger filters are not stored, which bounds a segment's file. Only random text has that many grams.
const FILTER_BYTES_MAX: usize = 32 << 10;

#[derive(Debug, thiserror::Error)]
pub(super) enum UpdateError {
    #[error(transparent)]
    Rows(#[from] RowsError),
    #[error(transparent)]
    Files(#[from] io::Error),
}

/// The state of a room's files after an update.
pub(super) enum Updated {
    Done,
    Unfinished,
    /// The room needs no files at this node.
    Obsolete,
}

pub(super) struct Update<'a> {
    pub(super) store: &'a FilterStore,
    pub(super) cache: &'a FilterCache,
    pub(super) reader: Reader<'a>,
    /// Of the last entry that the replica has applied.
    pub(super) epoch: Epoch,
    /// Without it, the update only deletes.
    pub(super) has_space: bool,
}

impl Update<'_> {
    /// Blocks.
    pub(super) fn run(&self) -> Result<Updated, UpdateError> {
        let room = self.reader.room;
        let stored = self.store.valid_manifest(&self.reader)?;
        if stored.is_none() && self.is_replaying() {
            return Ok(Updated::Done);
        }
        let (mut segments, checked) = match stored.clone() {
            Some(manifest) => self.drop_outdated(manifest)?,
            None => (Segments::new(), room.next),
        };
        let Some(anchor) = anchor_at(&self.reader, Offset(checked.get() - 1))? else {
            return Ok(Updated::Obsolete);
        };
        self.store.reconcile(room.life, &mut segments)?;
        let updated = if checked < room.next {
            Updated::Unfinished
        } else if self.has_space {
            self.build_missing(&mut segments)?
        } else {
            Updated::Done
        };

        let mut manifest = Manifest { anchor, segments };
        self.cache.adopt(room.life, self.epoch, &manifest);
        if stored.as_ref() != Some(&manifest) {
            self.store.write_manifest(room.life, &manifest)?;
            self.store.reconcile(room.life, &mut manifest.segments)?;
        }
        Ok(updated)
    }

    /// Whether the rows have yet to reach the manifest again, after a crash.
    fn is_replaying(&self) -> bool {
        let room = self.reader.room;
        let manifest = self.store.manifest(room.life);
        manifest.is_some_and(|it| it.anchor.offset >= room.next && it.anchor.epoch >= self.epoch)
    }

    /// Returns the remaining segments, and the first item that is still unchecked.
    fn drop_outdated(&self, manifest: Manifest) -> Result<(Segments, Offset), RowsError> {
        let room = self.reader.room;
        let mut segments = manifest.segments;
        let mut checked = manifest.anchor.offset.next();
        if room.next.get() - checked.get() > covered_items(&segments, room) {
            return Ok((Segments::new(), room.next));
        }
        let mut bytes = 0;
        while checked < room.next && bytes < CHECK_BYTES {
            let changes = Changes::read(&self.reader, checked)?;
            segments.retain(|_, segment| !changes.outdates(&segment.coverage));
            checked = changes.items.end;
            bytes += changes.bytes;
            spend_bytes(changes.bytes);
        }
        Ok((segments, checked))
    }

    /// Covers the full spans, oldest first, because a running search builds the newest ones.
    fn build_missing(&self, segments: &mut Segments) -> Result<Updated, UpdateError> {
        let RoomInfo { first, next, .. } = *self.reader.room;
        let mut bytes = 0;
        for start in (segment_start(first).get()..next.get()).step_by(SEGMENT_ITEMS as usize).map(Offset) {
            let offsets = start.max(first)..span_start(next).min(Offset(start.get() + SEGMENT_ITEMS));
            let former = segments.get(&start);
            if offsets.is_empty() || former.is_some_and(|it| it.coverage.newest.next() == offsets.end) {
                continue;
            }
            if bytes >= BUILD_BYTES {
                return Ok(Updated::Unfinished);
            }
            let segment = self.build(offsets, former, &mut bytes)?;
            segments.insert(start, segment);
        }
        Ok(Updated::Done)
    }

    /// Writes a segment, and adds its cost to `bytes`. Reads only the spans that neither its former file nor the cache has.
    fn build(
        &self,
        offsets: Range<Offset>,
        former: Option<&Segment>,
        bytes: &mut usize,
    ) -> Result<Segment, UpdateError> {
        let room = self.reader.room;
        let mut known = former.and_then(|former| self.store.spans(room.life, former)).unwrap_or_default();
        let mut spans = Spans::new();
        for start in
            (span_start(offsets.start).get()..offsets.end.get()).step_by(SPAN_ITEMS as usize).map(Offset)
        {
            let mut span = known.remove(&start).or_else(|| self.cache.full_span(room, self.epoch, start));
            if span.is_none() {
                let items = start.max(room.first)..Offset(start.get() + SPAN_ITEMS);
                let read = read_span(&self.reader, items, true, |_, _| false)?;
                *bytes += read.bytes;
                span = read.span;
            }
            spans.extend(
                span.filter(|span| span.filter.bytes() <= FILTER_BYTES_MAX).map(|span| (start, span)),
            );
        }

        let oldest = spans.values().map(|span| span.coverage.oldest).fold(offsets.start, Ord::min);
        let newest = Offset(offsets.end.get() - 1);
        let (segment, file) =
            Segment::encode(Coverage { oldest, newest, time: self.reader.time(newest)? }, &spans);
        self.store.write_segment(room.life, &segment, &file)?;
        *bytes += file.len();
        Ok(segment)
    }
}

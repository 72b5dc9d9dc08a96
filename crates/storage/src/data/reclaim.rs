//! Frees the space of a shard's deleted rows. RocksDB does that only when later writes cause compactions, and a full disk takes none.
//! Values in the heap have [their own collector](super::collect).
//!
//! A **survey** divides the keys into one **segment** per table of the last level, and measures each segment's garbage: the bytes
//! in ranges where the rooms have no rows. It needs no stored state, so it also finds garbage from before a restart or an upgrade.
//!
//! A compaction writes only the live rows of its tables, and then deletes the tables. Segments with few live rows therefore go
//! first, and make space for the others. A compaction that is not expected to fit is left out, because it would stop all writes.

use std::ops::RangeInclusive;
use std::sync::Arc;

use rocksdb::{BottommostLevelCompaction, BoundColumnFamily};
use roomkeeper_rows::Garbage;
use roomkeeper_rows::keys::KeyRange;

use super::View;
use super::options::DataOptions;
use super::store::Database;
use crate::Error;
use crate::rocks::Db;
use crate::tables::{self, LAST_LEVEL, Table};

/// Beyond all keys of a shard.
const END: &[u8] = &[0xff];
/// Lies between the applied position and the rooms. Every flushed table spans this range and no compacted one does, so compacting it
/// only empties level 0.
const LEVEL_ZERO_ONLY: (&[u8], &[u8]) = (&[0x00, 0xff], &[0x01]);
/// What a tombstone is assumed to free, if it lies among live rows. Most belong to expired ids.
const TOMBSTONE_GAIN_BYTES: u64 = 64;

/// How much work free space is worth.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Urgency {
    /// The disk has space.
    Routine,
    /// The node refuses writes.
    DiskFull,
}

impl Urgency {
    /// A replica with less garbage is left alone.
    #[must_use]
    pub fn garbage_bytes_min(self) -> u64 {
        match self {
            Self::Routine => 1 << 20,
            Self::DiskFull => 64 << 10,
        }
    }

    pub(super) fn is_worthwhile(self, freed: u64, rewritten: u64) -> bool {
        match self {
            Self::Routine => freed * 3 > rewritten,
            Self::DiskFull => freed * 50 > rewritten,
        }
    }
}

/// The result of [`ReplicaStore::reclaim`](super::ReplicaStore::reclaim).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reclaimed {
    /// No garbage is left that is worth a compaction.
    Done,
    /// Some is left.
    NeedsSpace {
        /// The free bytes that the next compaction needs.
        bytes: u64,
    },
}

/// The bytes of all levels in a range of keys, at the time of the survey.
struct Segment {
    keys: KeyRange,
    bytes: u64,
    /// Measured in ranges without rows.
    dead_bytes: u64,
    /// Guessed from the number of tombstones, so it never counts when space is checked.
    shadowed_bytes: u64,
}

impl Segment {
    fn live_bytes(&self) -> u64 {
        self.bytes.saturating_sub(self.dead_bytes)
    }

    fn garbage_bytes(&self) -> u64 {
        self.dead_bytes.max(self.shadowed_bytes).min(self.bytes)
    }

    /// Whether a compaction pays while the segment has `bytes`.
    fn is_worthwhile(&self, bytes: u64, urgency: Urgency) -> bool {
        let kept = self.bytes - self.garbage_bytes();
        urgency.is_worthwhile(bytes.saturating_sub(kept), kept)
    }
}

pub(super) struct Survey<'db> {
    db: &'db Db,
    options: &'db DataOptions,
    family: Arc<BoundColumnFamily<'db>>,
    name: &'db str,
    urgency: Urgency,
    /// In key order, without gaps.
    segments: Vec<Segment>,
}

impl<'db> Survey<'db> {
    /// Consumes the view, which would keep the garbage alive. Blocks.
    pub(super) fn take(
        database: &'db Database,
        family: Arc<BoundColumnFamily<'db>>,
        name: &'db str,
        rows: View,
        garbage: &impl Garbage,
        urgency: Urgency,
    ) -> Result<Self, Error> {
        let Database { db, options, .. } = database;
        let mut survey = Self { db, options, family, name, urgency, segments: Vec::new() };
        let tables = survey.tables()?;
        let mut start: &[u8] = &[];
        for end in tables::last_level(&tables).iter().skip(1).map(|table| &table.first_key[..]).chain([END]) {
            let keys = start.to_vec()..end.to_vec();
            survey.segments.push(Segment {
                keys,
                bytes: survey.measure(start, end),
                dead_bytes: 0,
                shadowed_bytes: 0,
            });
            start = end;
        }
        for table in tables.iter().filter(|table| table.level < LAST_LEVEL) {
            survey.count_tombstones(table);
        }
        let family = survey.family.clone();
        let is_large =
            |keys: &KeyRange| measure(db, &family, &keys.start, &keys.end) >= urgency.garbage_bytes_min();
        garbage
            .visit_dead_ranges(&rows, is_large, |range| {
                survey.count_dead(&range);
                !db.scrubber.is_cancelled()
            })
            .map_err(|error| Error::Io { action: "looking for deleted rows", reason: error.to_string() })?;
        Ok(survey)
    }

    fn count_dead(&mut self, range: &KeyRange) {
        for place in self.span(&range.start, &range.end) {
            let keys = &self.segments[place].keys;
            let bytes = self.measure((&range.start).max(&keys.start), (&range.end).min(&keys.end));
            self.segments[place].dead_bytes += bytes;
        }
    }

    /// Spreads a table's tombstones evenly over the bytes that it overlaps.
    fn count_tombstones(&mut self, table: &Table) {
        let span = self.span(&table.first_key, &table.last_key);
        let segments = &mut self.segments[span];
        let overlapped: u64 = segments.iter().map(|segment| segment.bytes).sum();
        let share = (table.tombstones * TOMBSTONE_GAIN_BYTES) as f64 / overlapped.max(1) as f64;
        for segment in segments {
            segment.shadowed_bytes += (segment.bytes as f64 * share) as u64;
        }
    }

    /// Whether the garbage is also worth emptying level 0, which comes first.
    pub(super) fn is_worthwhile(&self) -> Result<bool, Error> {
        let garbage = self.chosen().map(Segment::garbage_bytes).sum();
        Ok(garbage >= self.urgency.garbage_bytes_min()
            && self.urgency.is_worthwhile(garbage, self.level_zero_output()?))
    }

    /// Compacts the segments that are worth it, as far as `free_bytes` allows. The deletions must be flushed. Blocks.
    pub(super) fn compact(&self, free_bytes: impl Fn() -> Result<u64, Error>) -> Result<Reclaimed, Error> {
        let compact = |range: (&[u8], &[u8])| {
            self.db.scrubber.compact(self.db, &self.family, Some(range), BottommostLevelCompaction::Skip)
        };
        let bytes = self.level_zero_output()?;
        if bytes > free_bytes()? {
            return Ok(Reclaimed::NeedsSpace { bytes });
        }
        compact(LEVEL_ZERO_ONLY)?;
        let mut chosen: Vec<&Segment> = self.chosen().collect();
        chosen.sort_by_key(|segment| segment.live_bytes());
        let mut left_out = Vec::new();
        for segment in chosen {
            let KeyRange { start, end } = &segment.keys;
            // An earlier compaction may have covered this segment too.
            if !segment.is_worthwhile(self.measure(start, end), self.urgency) {
                continue;
            }
            let bytes = self.output_of(segment)?.min(self.options.compaction_output_bytes_max());
            match bytes <= free_bytes()? {
                true => compact((start, end))?,
                false => left_out.push(bytes),
            }
        }
        Ok(left_out.into_iter().min().map_or(Reclaimed::Done, |bytes| Reclaimed::NeedsSpace { bytes }))
    }

    fn chosen(&self) -> impl Iterator<Item = &Segment> {
        self.segments.iter().filter(|segment| segment.is_worthwhile(segment.bytes, self.urgency))
    }

    /// The most that merging level 0 into the base level writes: both levels, less the dead bytes that cannot be in deeper ones.
    fn level_zero_output(&self) -> Result<u64, Error> {
        let tables = self.tables()?;
        let bytes_of = |tables: &[Table]| tables.iter().map(|table| table.bytes).sum::<u64>();
        let mut levels = tables.chunk_by(|a, b| a.level == b.level).peekable();
        let Some(zero) = levels.next_if(|level| level[0].level == 0) else { return Ok(0) };
        // Above a larger level, RocksDB keeps an empty one as the base.
        let base = levels
            .next_if(|level| bytes_of(level) <= 2 * self.options.base_level_bytes())
            .unwrap_or_default();
        let mut dead: Vec<u64> = self.segments.iter().map(|segment| segment.dead_bytes).collect();
        for table in levels.flatten() {
            for bytes in &mut dead[self.span(&table.first_key, &table.last_key)] {
                *bytes = bytes.saturating_sub(table.bytes);
            }
        }
        let live = self.segments.iter().map(Segment::live_bytes).sum();
        Ok((bytes_of(zero) + bytes_of(base)).saturating_sub(dead.iter().sum()).min(live))
    }

    /// The most that compacting a segment writes: the live bytes below all tables that move down with it.
    fn output_of(&self, segment: &Segment) -> Result<u64, Error> {
        let tables = self.tables()?;
        let mut first = &segment.keys.start;
        let mut last = &segment.keys.start;
        for table in tables.iter().filter(|table| (1..LAST_LEVEL).contains(&table.level)) {
            if table.overlaps(first, last.max(&segment.keys.end)) {
                first = first.min(&table.first_key);
                last = last.max(&table.last_key);
            }
        }
        Ok(self.segments[self.span(first, last)].iter().map(Segment::live_bytes).sum())
    }

    /// The places of the segments with the keys from `first` to `last`, both inclusive.
    fn span(&self, first: &[u8], last: &[u8]) -> RangeInclusive<usize> {
        let place = |key: &[u8]| self.segments.partition_point(|segment| *segment.keys.start <= *key) - 1;
        place(first)..=place(last)
    }

    fn measure(&self, start: &[u8], end: &[u8]) -> u64 {
        measure(self.db, &self.family, start, end)
    }

    fn tables(&self) -> Result<Vec<Table>, Error> {
        tables::list(self.db, Some(self.name))
    }
}

/// The bytes that the tables have in a range, according to their indexes.
pub(super) fn measure(db: &Db, family: &Arc<BoundColumnFamily<'_>>, start: &[u8], end: &[u8]) -> u64 {
    db.get_approximate_sizes_cf(family, &[rocksdb::Range::new(start, end)]).iter().sum()
}

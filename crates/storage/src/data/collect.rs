//! Removes dead values from a [heap](super::heap), and merges its small tables.
//!
//! A crash between any two steps loses nothing, and the next collection continues:
//!
//! 1. The referrers in deleted ranges become dead values. The counter after that is the **horizon**.
//! 2. Older views end, and the rows are flushed. No reader, and no restart, can now find a value that died up to the horizon.
//! 3. Tables are rewritten without those values, one at a time.
//! 4. The ledger forgets each value that a read no longer finds. A number is stored once, so no live table has it then.

use std::ops::{ControlFlow, Range};

use parking_lot::MutexGuard;
use rocksdb::{BottommostLevelCompaction, ReadOptions, ReadTier};
use roomkeeper_rows::keys::single;

use super::cell::Cell;
use super::families::{Families, HeapFamily};
use super::heap::{self, DELETED_RANGES, REFERRERS};
use super::reclaim::{Reclaimed, Urgency, measure};
use super::store::Database;
use super::stored::Visitor;
use crate::{Error, rocks, scrub, tables};

/// Rows of the ledger that are read at once, and changed in one batch.
const PAGE_ROWS: usize = 1_024;
/// This many neighbours are merged if they fit into one table. A quiet replica flushes a small table every minute.
const MERGED_TABLES: usize = 16;

struct LedgerRow {
    key: Vec<u8>,
    value: Vec<u8>,
}

/// Neighbouring tables that one compaction rewrites.
struct Segment {
    /// Includes the gap before the first table, whose values a crash may have left in the ledger.
    numbers: Range<u64>,
    tables: usize,
    bytes: u64,
    dead_values: usize,
    dead_bytes: u64,
}

impl Segment {
    fn live_bytes(&self) -> u64 {
        self.bytes.saturating_sub(self.dead_bytes)
    }

    fn join(neighbours: &[Self]) -> Self {
        Self {
            numbers: neighbours[0].numbers.start..neighbours[neighbours.len() - 1].numbers.end,
            tables: neighbours.iter().map(|segment| segment.tables).sum(),
            bytes: neighbours.iter().map(|segment| segment.bytes).sum(),
            dead_values: neighbours.iter().map(|segment| segment.dead_values).sum(),
            dead_bytes: neighbours.iter().map(|segment| segment.dead_bytes).sum(),
        }
    }
}

/// A merge begins only at a small table, so that its result is not merged with the next flushes again and again.
fn join_small(mut segments: &[Segment], table_bytes: u64) -> Vec<Segment> {
    let is_merged = |neighbours: &[Segment]| {
        neighbours[0].bytes < table_bytes / MERGED_TABLES as u64
            && Segment::join(neighbours).bytes <= table_bytes
    };
    let mut joined = Vec::new();
    while !segments.is_empty() {
        let count = if segments.get(..MERGED_TABLES).is_some_and(is_merged) { MERGED_TABLES } else { 1 };
        joined.push(Segment::join(&segments[..count]));
        segments = &segments[count..];
    }
    joined
}

/// One collection. All its calls block.
pub(super) struct Collector<'f> {
    database: &'f Database,
    cell: &'f Cell,
    families: &'f Families<'f>,
    heap: &'f HeapFamily<'f>,
    horizon: u64,
    _alone: MutexGuard<'f, ()>,
}

impl<'f> Collector<'f> {
    /// Covers all changes before the call. `None`: there is no heap.
    pub(super) fn begin(
        database: &'f Database,
        cell: &'f Cell,
        families: &'f Families<'f>,
    ) -> Result<Option<Self>, Error> {
        let Some(heap) = &families.heap else { return Ok(None) };
        let alone = heap.state.collecting.lock();
        database.despite_stalls(|| cell.write_back(database))?;
        let horizon = families.counter(ReadTier::All)?;
        let collector = Self { database, cell, families, heap, horizon, _alone: alone };
        let ranges = DELETED_RANGES.to_vec()..heap::deleted_range_key(horizon + 1, &[]);
        collector.for_each_page(ranges, |page| page.iter().try_for_each(|row| collector.resolve(row)))?;
        Ok(Some(Self { horizon: families.counter(ReadTier::All)?, ..collector }))
    }

    /// Rewrites all tables with dead values, and returns the former ones.
    pub(super) fn scrub(&self) -> Result<scrub::Files, Error> {
        let db = self.families.db;
        self.cell.expose_garbage(self.database)?;
        let old = scrub::live_tables(db, Some(&self.heap.state.name))?;
        for segment in self.survey()?.iter().filter(|segment| segment.dead_values > 0) {
            self.rewrite(segment)?;
        }
        Ok(&old - &scrub::live_tables(db, Some(&self.heap.state.name))?)
    }

    /// Rewrites the tables that are worth it, as far as `free_bytes` allows. Those with few live bytes go first, and make space.
    pub(super) fn reclaim(
        &self,
        urgency: Urgency,
        free_bytes: impl Fn() -> Result<u64, Error>,
    ) -> Result<Reclaimed, Error> {
        let mut chosen = match urgency {
            Urgency::Routine => join_small(&self.survey()?, self.database.options.table_bytes),
            Urgency::DiskFull => self.survey()?,
        };
        chosen.retain(|segment| {
            segment.tables > 1 || urgency.is_worthwhile(segment.dead_bytes, segment.live_bytes())
        });
        if chosen.iter().map(|segment| segment.dead_bytes).sum::<u64>() < urgency.garbage_bytes_min() {
            chosen.retain(|segment| segment.tables > 1);
        }
        if chosen.is_empty() {
            return Ok(Reclaimed::Done);
        }
        self.cell.expose_garbage(self.database)?;
        chosen.sort_by_key(Segment::live_bytes);
        for segment in &chosen {
            if segment.live_bytes() > free_bytes()? {
                return Ok(Reclaimed::NeedsSpace { bytes: segment.live_bytes() });
            }
            self.rewrite(segment)?;
        }
        Ok(Reclaimed::Done)
    }

    /// Marks the values of a deleted range as dead. Rows that were stored there afterwards have higher numbers.
    fn resolve(&self, range: &LedgerRow) -> Result<(), Error> {
        let (stamp, start) = rocks::leading_u64("a deleted range", &range.key[DELETED_RANGES.len()..])?;
        self.for_each_page([REFERRERS, start].concat()..[REFERRERS, &range.value].concat(), |page| {
            self.cell.write_ledger(self.database, self.families, |batch| {
                for referrer in page {
                    let number = heap::last_number(&referrer.key)?;
                    if number < stamp {
                        batch.mark_dead(&referrer.key, number);
                    }
                }
                Ok(())
            })
        })?;
        self.cell.write_ledger(self.database, self.families, |batch| {
            batch.delete(&range.key);
            Ok(())
        })
    }

    /// One segment for each table, in order.
    fn survey(&self) -> Result<Vec<Segment>, Error> {
        let db = self.families.db;
        let mut tables = tables::list(db, Some(&self.heap.state.name))?;
        tables.sort_unstable_by(|a, b| a.last_key.cmp(&b.last_key));
        let measure_run = |run: &[u64]| {
            measure(db, &self.heap.family, &run[0].to_be_bytes(), &(run[run.len() - 1] + 1).to_be_bytes())
        };
        let mut segments: Vec<Segment> = Vec::new();
        for table in tables {
            let start = segments.last().map_or(0, |previous| previous.numbers.end);
            let numbers = start..heap::last_number(&table.last_key)? + 1;
            let dead = self.dead_among(&numbers)?;
            segments.push(Segment {
                numbers,
                tables: 1,
                bytes: table.bytes,
                dead_values: dead.len(),
                dead_bytes: dead.chunk_by(|a, b| a + 1 == *b).map(measure_run).sum(),
            });
        }
        Ok(segments)
    }

    fn rewrite(&self, segment: &Segment) -> Result<(), Error> {
        let db = self.families.db;
        let HeapFamily { family, state } = self.heap;
        let dead = self.dead_among(&segment.numbers)?;
        let first = segment.numbers.start.to_be_bytes();
        let last = (segment.numbers.end - 1).to_be_bytes();
        state.filter.set(dead.clone());
        let bounds = Some((&first[..], &last[..]));
        // `ForceOptimized` would skip the old tables that follow a new one.
        db.scrubber.compact(db, family, bounds, BottommostLevelCompaction::Force)?;
        for number in &dead {
            if rocks::get(db, family, uncached(), number.to_be_bytes())?.is_some() {
                return Err(scrub::failure(format!("{} still has value {number}", state.name)));
            }
        }
        dead.chunks(PAGE_ROWS).try_for_each(|page| {
            self.cell.write_ledger(self.database, self.families, |batch| {
                page.iter().for_each(|number| batch.delete(&heap::dead_value_key(*number)));
                Ok(())
            })
        })
    }

    /// The values that died up to the horizon, in order.
    fn dead_among(&self, numbers: &Range<u64>) -> Result<Vec<u64>, Error> {
        let mut dead = Vec::new();
        let keys = heap::dead_value_key(numbers.start)..heap::dead_value_key(numbers.end);
        self.scan(&keys, &mut |key, stamp| {
            if heap::last_number(stamp)? <= self.horizon {
                dead.push(heap::last_number(key)?);
            }
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(dead)
    }

    fn for_each_page(
        &self,
        mut keys: Range<Vec<u8>>,
        visit: impl Fn(&[LedgerRow]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        loop {
            let mut page = Vec::new();
            self.scan(&keys, &mut |key, value| {
                page.push(LedgerRow { key: key.to_vec(), value: value.to_vec() });
                Ok(if page.len() < PAGE_ROWS { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
            })?;
            let Some(last) = page.last() else { return Ok(()) };
            keys.start = single(&last.key).end;
            visit(&page)?;
        }
    }

    fn scan(&self, keys: &Range<Vec<u8>>, visit: Visitor<'_>) -> Result<(), Error> {
        let Families { db, rows, .. } = self.families;
        db.scrubber.check_not_cancelled()?;
        rocks::scan(db, rows, ReadOptions::default(), &keys.start, Some(&keys.end), visit)
    }
}

fn uncached() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.fill_cache(false);
    options
}

//! One replica's rows.

use std::fmt;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use rocksdb::{IngestExternalFileOptions, ReadOptions};
use roomkeeper_rows::{Garbage, Rows, RowsError, Visitor, Write};
use tokio::sync::watch;

use super::cell::Cell;
use super::collect::Collector;
use super::families::Families;
use super::reclaim::{Reclaimed, Survey, Urgency};
use super::store::Database;
use super::view::View;
use super::{SnapshotFiles, keys};
use crate::scrub::Files;
use crate::{Error, Extent, rocks};

/// One replica's rows. Cheap to clone. Reads see all writes made before. All calls may block.
///
/// All clones see an [`install`](Self::install) at once. When the store was removed, all calls are
/// [`Error::NoReplica`].
#[derive(Clone)]
pub struct ReplicaStore {
    database: Arc<Database>,
    cell: Arc<Cell>,
}

impl fmt::Debug for ReplicaStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReplicaStore").field("replica", &self.cell.replica()).finish_non_exhaustive()
    }
}

impl ReplicaStore {
    pub(super) fn new(database: Arc<Database>, cell: Arc<Cell>) -> Self {
        Self { database, cell }
    }

    /// Makes all writes in one atomic step, in order. Not on disk until [`ReplicaStore::flush`]; after a crash
    /// the rows are those after some earlier write (a prefix), never a mixture.
    ///
    /// # Errors
    /// [`Error::Stalled`] and [`Error::NoSpace`]: to be tried again. It blocks while the cache is written back, or another replica
    /// is made, replaced or removed; in [`from_memory`](crate::from_memory), a wait for the disk is [`Error::NotInMemory`], and so
    /// is rewriting many blocks.
    ///
    /// # Panics
    /// If a deleted range has only some of a life's messages.
    pub fn write(&self, writes: &[Write]) -> Result<(), Error> {
        self.cell.write(&self.database, writes).map_err(|error| self.noted(error))?;
        if writes.iter().any(|write| matches!(write, Write::Delete(_) | Write::DeleteRange(..))) {
            self.cell.garbage_version.fetch_add(1, Ordering::Release);
        }
        Ok(())
    }

    /// Rises whenever [`ReplicaStore::reclaim`] may have new work: when rows are deleted, and when a heap is flushed.
    #[must_use]
    pub fn garbage_version(&self) -> u64 {
        self.cell.garbage_version.load(Ordering::Acquire)
    }

    /// Becomes a description when any reader finds a part of the rows unreadable. Such a replica is not
    /// opened again: its group needs another one.
    #[must_use]
    pub fn damage(&self) -> watch::Receiver<Option<String>> {
        self.cell.damage()
    }

    /// Reports [damage](Self::damage) that [`View::inspect`] has found. Blocks.
    pub fn report_damage(&self, reason: &str) {
        self.noted(Error::corrupt("a replica", reason));
    }

    fn noted(&self, error: Error) -> Error {
        self.database.noted(&self.cell, error)
    }

    /// Puts on disk everything written before. Blocks.
    ///
    /// # Errors
    /// As of [`ReplicaStore::write`].
    pub fn flush(&self) -> Result<(), Error> {
        self.cell.flush(&self.database).map_err(|error| self.noted(error))?;
        if self.families()?.heap.is_some() {
            self.cell.garbage_version.fetch_add(1, Ordering::Release);
        }
        Ok(())
    }

    /// Removes from the files all values in `extent` that were overwritten or deleted before the call. Blocks while it waits for older
    /// [views](View), of any replica, and rewrites the tables with those keys. The heap loses all its dead values.
    ///
    /// # Errors
    /// Old values may remain: try again later. The rows are unharmed.
    pub fn scrub(&self, extent: Extent) -> Result<(), Error> {
        let db = &self.database.db;
        let generation = self.cell.settled_generation()?;
        let former = self.scrub_rows(extent).and_then(|of_rows| Ok(&of_rows | &self.scrub_heap()?));
        // No family is held while waiting: that would keep the tables of a dropped one on disk.
        if self.cell.settled_generation()? == generation {
            db.scrubber.wait_until_deleted(&self.after_compacting(former)?)
        } else {
            // A snapshot has interrupted the compactions. It has no old values, so only the dropped families matter.
            self.after_compacting(db.scrubber.delete_dropped_tables(db))
        }
    }

    fn scrub_rows(&self, mut extent: Extent) -> Result<Files, Error> {
        self.cell.expose_garbage(&self.database)?;
        if let Extent::Ranges(ranges) = &mut extent {
            let view = self.view().uncached();
            for range in ranges {
                range.end = view.stored()?.end_of_blocks(&range.end)?;
            }
        }
        let Families { db, generation, rows, .. } = self.families()?;
        db.scrubber.rewrite(db, &rows, &keys::family(self.cell.replica(), generation), extent)
    }

    fn scrub_heap(&self) -> Result<Files, Error> {
        let families = self.families()?;
        Collector::begin(&self.database, &self.cell, &families)?
            .map_or(Ok(Files::new()), |collector| collector.scrub())
    }

    /// A compaction that failed shows its error to writers.
    fn after_compacting<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        self.database.takes_writes().and(result).map_err(|error| self.noted(error))
    }

    /// Frees the space of a shard's deleted rows, where that is worth a compaction. Asks `free_bytes` how much each one may write. Blocks,
    /// also while it waits for older [views](View).
    ///
    /// # Errors
    /// The disk failed, or these are not the rows of a shard. The rows are unharmed.
    pub fn reclaim(
        &self,
        garbage: &impl Garbage,
        urgency: Urgency,
        free_bytes: impl Fn() -> std::io::Result<u64>,
    ) -> Result<Reclaimed, Error> {
        let generation = self.cell.settled_generation()?;
        let free_bytes = || free_bytes().map_err(Error::io("measuring the free space"));
        let reclaimed = self.compact_garbage(garbage, urgency, free_bytes);
        // A snapshot interrupts the compactions, and has no garbage.
        if self.cell.settled_generation()? == generation { reclaimed } else { Ok(Reclaimed::Done) }
    }

    fn compact_garbage(
        &self,
        garbage: &impl Garbage,
        urgency: Urgency,
        free_bytes: impl Fn() -> Result<u64, Error> + Copy,
    ) -> Result<Reclaimed, Error> {
        let families = self.families()?;
        let collector =
            Collector::begin(&self.database, &self.cell, &families).map_err(|error| self.noted(error))?;
        let in_heap = match collector {
            Some(collector) => self.after_compacting(collector.reclaim(urgency, free_bytes))?,
            None => Reclaimed::Done,
        };
        let name = keys::family(self.cell.replica(), families.generation);
        let survey = Survey::take(
            &self.database,
            families.rows.clone(),
            &name,
            self.view().uncached(),
            garbage,
            urgency,
        )?;
        if !survey.is_worthwhile()? {
            return Ok(in_heap);
        }
        let in_rows = self.cell.expose_garbage(&self.database).and_then(|()| survey.compact(free_bytes));
        let in_rows = self.after_compacting(in_rows)?;
        Ok(if in_rows == Reclaimed::Done { in_heap } else { in_rows })
    }

    /// The bytes of the replica's tables, and so the most free space that [`ReplicaStore::scrub`] needs.
    ///
    /// # Errors
    /// The store was removed.
    pub fn table_bytes(&self) -> Result<u64, Error> {
        self.families()?.total("rocksdb.live-sst-files-size")
    }

    /// The number of flushed files that wait to be compacted.
    pub(super) fn level_zero_files(&self) -> Result<u64, Error> {
        self.families()?.level_zero_files()
    }

    /// Bytes of memory that hold rows not yet on disk, about; 0 if and only if all are on disk, or the store
    /// was removed.
    pub fn unflushed_bytes(&self) -> u64 {
        let Ok(families) = self.families() else { return 0 };
        // First: these changes may move to a memtable meanwhile.
        let cached = self.cell.cached_bytes() as u64;
        let property = |name: &str| match families.total(name) {
            Ok(value) => value,
            Err(error) => {
                tracing::warn!(%error, name, "unknown RocksDB property");
                0
            }
        };
        // An empty memtable has a size too.
        let changes =
            property("rocksdb.num-entries-active-mem-table") + property("rocksdb.num-entries-imm-mem-tables");
        cached + if changes == 0 { 0 } else { property("rocksdb.cur-size-all-mem-tables") }
    }

    /// A view that later writes do not change, nor an install or a removal. Of a removed store, reads of the
    /// view fail.
    pub fn view(&self) -> View {
        View::new(&self.database, &self.cell)
    }

    /// Writes a consistent copy of all rows into files below `dir` (emptied first), fsynced. Blocks.
    ///
    /// What must agree with these rows is to be read from the same [`View`]: see [`View::export`].
    pub fn export(&self, dir: &Path) -> Result<SnapshotFiles, Error> {
        self.view().export(dir)
    }

    /// Replaces all rows by those of exported files: ingested into a new column family, one synced pointer
    /// row switches, then the old family goes. A crash leaves either the old or the new rows. Blocks.
    ///
    /// The files are moved into the database and must be on its file system. Writes of others wait, and then
    /// change the new rows.
    pub fn install(&self, files: &SnapshotFiles) -> Result<(), Error> {
        self.cell.replace(&self.database, |family| self.ingest(family, files))
    }

    fn ingest(&self, family: &str, files: &SnapshotFiles) -> Result<(), Error> {
        if files.files.is_empty() {
            return Ok(());
        }
        let mut options = IngestExternalFileOptions::default();
        options.set_move_files(true);
        let family = self.database.family(family)?;
        let db = &self.database.db;
        self.database.hold_up(|| {
            db.ingest_external_file_cf_opts(&family, &options, files.files.iter().collect())
                .map_err(Error::rocks("ingesting a snapshot"))
        })?;
        // Ingesting looks at a file's ends only. Read it all before anything relies on it.
        let mut read = ReadOptions::default();
        read.fill_cache(false);
        rocks::scan(db, &family, read, &[], None, &mut |_, _| Ok(ControlFlow::Continue(())))
    }

    fn families(&self) -> Result<Families<'_>, Error> {
        self.cell.families(&self.database)
    }
}

impl Rows for ReplicaStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        Ok(self.cell.get(&self.database, key).map_err(|error| self.noted(error))?)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.view().scan(from, to, visit)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.view().scan_back(from, to, visit)
    }
}

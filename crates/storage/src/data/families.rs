//! The column families of one replica, which reach the disk together.
//!
//! With `atomic_flush`, RocksDB switches the memtables of a flush between two writes, and commits their tables as one group in its
//! manifest. The flushes that it begins itself include all families. Ours include only those that we name, so all of them are here.

use std::sync::Arc;
use std::time::Duration;

use rocksdb::{BoundColumnFamily, FlushOptions, ReadOptions, ReadTier};
use roomkeeper_sabotage::{self as sabotage, Bug};

use super::heap::{self, COUNTER, Heap};
use super::options::{DataOptions, LEVEL_ZERO_FILES_MAX, MEMTABLES_MAX};
use crate::Error;
use crate::rocks::{self, Db};

const ACTION: &str = "flushing rows";
/// Between two checks whether a flush has ended.
const POLL: Duration = Duration::from_millis(5);
/// Checks before a flush is requested again, because RocksDB drops requests after some errors.
const POLLS_PER_REQUEST: u32 = 2_000;

/// A family that is dropped stays readable until its last handle goes.
pub(super) type Family<'db> = Arc<BoundColumnFamily<'db>>;

pub(super) struct HeapFamily<'db> {
    pub family: Family<'db>,
    pub state: Arc<Heap>,
}

/// A replica's families at one moment.
pub(super) struct Families<'db> {
    pub db: &'db Db,
    pub generation: u64,
    pub rows: Family<'db>,
    pub heap: Option<HeapFamily<'db>>,
}

impl<'db> Families<'db> {
    fn all(&self) -> impl Iterator<Item = &Family<'db>> {
        std::iter::once(&self.rows).chain(self.heap.as_ref().map(|heap| &heap.family))
    }

    fn property(&self, family: &Family<'db>, name: &str) -> Result<u64, Error> {
        let value = self.db.property_int_value_cf(family, name).map_err(Error::rocks("measuring rows"))?;
        Ok(value.expect("RocksDB knows this property"))
    }

    /// The sum of a RocksDB property over the families.
    pub(super) fn total(&self, name: &str) -> Result<u64, Error> {
        self.all().map(|family| self.property(family, name)).sum()
    }

    /// The number of flushed files of rows that wait to be compacted.
    pub(super) fn level_zero_files(&self) -> Result<u64, Error> {
        self.property(&self.rows, "rocksdb.num-files-at-level0")
    }

    /// The heap's counter; 0 before it is first written.
    pub(super) fn counter(&self, tier: ReadTier) -> Result<u64, Error> {
        let mut options = ReadOptions::default();
        options.set_read_tier(tier);
        rocks::get(self.db, &self.rows, options, COUNTER)?.map_or(Ok(0), |value| heap::last_number(&value))
    }

    /// Whether to begin a flush before writing `bytes` more. A full memtable would make RocksDB flush all replicas, and give the quiet
    /// ones many small tables. It is left to do that if our request would block.
    pub(super) fn is_flush_due(&self, bytes: usize, options: &DataOptions) -> Result<bool, Error> {
        let mut is_nearly_full = false;
        for (family, size) in self.all().zip([options.write_buffer_bytes, options.heap_buffer_bytes()]) {
            let used = self.property(family, "rocksdb.cur-size-active-mem-table")? as usize;
            is_nearly_full |= used > size / 4 && used + bytes > size - size / 8;
        }
        Ok(is_nearly_full
            && self.property(&self.rows, "rocksdb.num-immutable-mem-table")? + 1 < MEMTABLES_MAX as u64
            && self.level_zero_files()? + 1 < LEVEL_ZERO_FILES_MAX as u64)
    }

    /// Requests a flush. The replica must not have got its heap since these families were looked up.
    pub(super) fn begin_flush(&self) -> Result<(), Error> {
        let mut families: Vec<&Family<'db>> = self.all().collect();
        if sabotage::is(Bug::HeapNotFlushed) {
            families.truncate(1);
        }
        let mut options = FlushOptions::default();
        options.set_wait(false);
        self.db.flush_cfs_opt(&families, &options).map_err(Error::rocks(ACTION))
    }

    /// As [`Self::begin_flush`], and blocks until all earlier batches are on disk, or `keeps_waiting` says otherwise.
    ///
    /// RocksDB 11.8 cannot be asked to wait for two families. `AtomicFlushMemTables` pairs them with their memtables' ids in the
    /// order of a hash map, so it may return when only an earlier flush has ended. This waits until the tables have the counter.
    pub(super) fn flush(&self, keeps_waiting: impl Fn() -> Result<bool, Error>) -> Result<(), Error> {
        if self.heap.is_none() {
            return self.db.flush_cf(&self.rows).map_err(Error::rocks(ACTION));
        }
        let written = self.counter(ReadTier::All)?;
        let mut polls: u32 = 0;
        while self.counter(ReadTier::Persisted)? < written && keeps_waiting()? {
            if polls.is_multiple_of(POLLS_PER_REQUEST) {
                self.begin_flush()?;
            }
            polls += 1;
            std::thread::sleep(POLL);
        }
        Ok(())
    }
}

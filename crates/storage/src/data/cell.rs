//! What all handles of a replica share: its column families and its write-back cache, and the order of their changes.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use rocksdb::{ReadTier, WriteBatch};
use roomkeeper_rows::Write;
use roomkeeper_rows::keys::{PIECE_KEY_LEN, PIECE_TABLE, end_of_messages};
use roomkeeper_types::ReplicaId;
use tokio::sync::watch;

use super::batch::Batch;
use super::cache::{Cache, Changes, cached_bytes};
use super::families::{Families, HeapFamily};
use super::heap::{self, Heap};
use super::store::Database;
use super::stored::Stored;
use super::{keys, write_back};
use crate::Error;
use crate::reads::is_memory_only;

pub(super) struct Cell {
    replica: ReplicaId,
    /// `None`: the store was removed. Never held while the disk is waited for: readers may be on a runtime's threads.
    current: RwLock<Option<Current>>,
    /// One write, write-back, install or removal at a time.
    changing: Mutex<()>,
    /// Shared by flushes, and held alone while the heap is added: a flush that began without it would leave it out.
    flushing: RwLock<()>,
    /// Creating the heap has failed. Large values stay in their rows until the next start.
    has_heap_failed: AtomicBool,
    damage: watch::Sender<Option<String>>,
    /// See [`ReplicaStore::garbage_version`](super::ReplicaStore::garbage_version).
    pub garbage_version: AtomicU64,
}

/// Where a replica's rows are now.
pub(super) struct Current {
    generation: u64,
    family: String,
    /// Added for the first large value, because each family makes creating the next one slower.
    heap: Option<Arc<Heap>>,
    /// Replaced only after the family has its changes, so that a reader finds them in at least one place.
    pub cache: Arc<Cache>,
}

impl Current {
    fn new(replica: ReplicaId, generation: u64, heap: Option<Heap>) -> Self {
        let family = keys::family(replica, generation);
        Self { generation, family, heap: heap.map(Arc::new), cache: Arc::default() }
    }

    pub(super) fn families<'db>(&self, database: &'db Database) -> Result<Families<'db>, Error> {
        let heap = match &self.heap {
            Some(state) => Some(HeapFamily { family: database.family(&state.name)?, state: state.clone() }),
            None => None,
        };
        Ok(Families {
            db: &database.db,
            generation: self.generation,
            rows: database.family(&self.family)?,
            heap,
        })
    }

    fn family_names(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.family).chain(self.heap.as_ref().map(|heap| &heap.name))
    }

    fn drop_families(self, database: &Database) -> Result<(), Error> {
        self.family_names().try_for_each(|name| database.drop_family(name))
    }
}

impl Cell {
    pub(super) fn new(replica: ReplicaId, generation: u64, heap: Option<Heap>) -> Self {
        let current = RwLock::new(Some(Current::new(replica, generation, heap)));
        Self {
            replica,
            current,
            changing: Mutex::default(),
            flushing: RwLock::default(),
            has_heap_failed: AtomicBool::new(false),
            damage: watch::Sender::default(),
            garbage_version: AtomicU64::new(0),
        }
    }

    pub(super) fn replica(&self) -> ReplicaId {
        self.replica
    }

    /// While the guard lives, no family is added or dropped, and the cache is not replaced.
    pub(super) fn current(&self) -> RwLockReadGuard<'_, Option<Current>> {
        self.current.read()
    }

    fn with_current<T>(&self, read: impl FnOnce(&Current) -> T) -> Result<T, Error> {
        self.current().as_ref().map(read).ok_or(Error::NoReplica(self.replica))
    }

    fn cache(&self) -> Result<Arc<Cache>, Error> {
        self.with_current(|current| current.cache.clone())
    }

    pub(super) fn families<'db>(&self, database: &'db Database) -> Result<Families<'db>, Error> {
        self.with_current(|current| current.families(database))?
    }

    /// Rises with each snapshot. Blocks while one is installed.
    pub(super) fn settled_generation(&self) -> Result<u64, Error> {
        let _one_at_a_time = self.changing.lock();
        self.with_current(|current| current.generation)
    }

    /// Whether no snapshot has replaced these families.
    fn still_has(&self, families: &Families<'_>) -> Result<bool, Error> {
        self.with_current(|current| current.generation == families.generation)
    }

    /// Whether its rows are in that column family.
    pub(super) fn is_in(&self, family: &str) -> bool {
        self.current().as_ref().is_some_and(|current| current.family_names().any(|name| name == family))
    }

    pub(super) fn cached_bytes(&self) -> usize {
        self.current().as_ref().map_or(0, |current| current.cache.changes.read().bytes())
    }

    pub(super) fn damage(&self) -> watch::Receiver<Option<String>> {
        self.damage.subscribe()
    }

    /// The first reason stays.
    pub(super) fn tell_damage(&self, reason: &str) {
        self.damage.send_if_modified(|known| {
            let first = known.is_none();
            known.get_or_insert_with(|| reason.to_owned());
            first
        });
    }

    /// The latest value of a row.
    pub(super) fn get(&self, database: &Database, key: &[u8]) -> Result<Option<Bytes>, Error> {
        // If the stored row changes meanwhile, this cache is replaced too.
        let cache = self.cache()?;
        if let Some(change) = cache.get(key) {
            return Ok(change.value);
        }
        let (families, snapshot) = self.with_current(|current| {
            (current.families(database), heap::may_refer(key).then(|| database.db.snapshot()))
        })?;
        let families = families?;
        let stored = Stored {
            families: &families,
            snapshot: snapshot.as_ref(),
            fills_cache: true,
            shows_ledger: false,
        };
        let Some((value, block)) = stored.get(key)? else {
            return Ok(None);
        };
        cache.note_read(key, &value, block);
        Ok(Some(value))
    }

    /// Makes all writes, or none. If they do not fit, the cache is written back first. They bypass it if they are larger, or delete a range.
    pub(super) fn write(&self, database: &Database, writes: &[Write]) -> Result<(), Error> {
        let _one_at_a_time = match is_memory_only() {
            true => self.changing.try_lock().ok_or(Error::NotInMemory)?,
            false => self.changing.lock(),
        };
        let (ranges, bytes) = (deleted_ranges(writes), writes.iter().map(cached_bytes).sum::<usize>());
        let bytes_max = database.write_cache_bytes();
        let is_cached = ranges.is_empty() && bytes <= bytes_max;
        if !is_cached || self.cached_bytes() + bytes > bytes_max {
            self.empty_cache(database)?;
        }
        let add_to = |changes: &mut Changes| writes.iter().for_each(|write| changes.add(write));
        if is_cached {
            add_to(&mut self.cache()?.changes.write());
            return Ok(());
        }
        let mut changes = Changes::default();
        add_to(&mut changes);
        self.store(database, (&ranges, &changes))
    }

    /// Moves the cache's changes into RocksDB, in one atomic step. Blocks.
    pub(super) fn write_back(&self, database: &Database) -> Result<(), Error> {
        let _one_at_a_time = self.changing.lock();
        self.empty_cache(database)
    }

    fn empty_cache(&self, database: &Database) -> Result<(), Error> {
        let cache = self.cache()?;
        let changes = cache.changes.read();
        if changes.bytes() > 0 { self.store(database, (&[], &changes)) } else { Ok(()) }
    }

    /// Writes to RocksDB, and begins a new cache: the rows that the old one has read may be outdated.
    fn store(&self, database: &Database, changes: (&[Range<&[u8]>], &Changes)) -> Result<(), Error> {
        let families = self.families(database)?;
        let bytes = changes.1.bytes();
        if families.is_flush_due(bytes, &database.options)? {
            check_may_block()?;
            // As `takes_writes`, without waiting for the end of a stall.
            database.write_rows(WriteBatch::default())?;
            families.begin_flush()?;
        }
        let batch = write_back::batch(&families, changes, database.layout(bytes))?;
        if batch.wants_heap && self.add_heap(database, &families)? {
            return self.store(database, changes);
        }
        database.write_rows(batch.finish())?;
        if let Some(current) = &mut *self.current.write() {
            current.cache = Arc::default();
        }
        Ok(())
    }

    /// Returns whether the replica has a heap now. The caller holds `changing`.
    fn add_heap(&self, database: &Database, families: &Families<'_>) -> Result<bool, Error> {
        if self.has_heap_failed.load(Ordering::Relaxed) {
            return Ok(false);
        }
        let Some(permit) = database.try_heap_permit() else { return Ok(false) };
        check_may_block()?;
        let Some(_no_flush) = self.flushing.try_write() else { return Ok(false) };
        // A manual compaction of any replica flushes all families, but lists them before it waits for its turn.
        let Some(_no_compaction) = database.db.scrubber.try_pause() else { return Ok(false) };
        // From now on a flush waits for the counter, which must therefore be newer than all rows.
        let mut batch = Batch::new(families, 0)?;
        batch.put(heap::COUNTER, &(families.counter(ReadTier::All)? + 1).to_be_bytes());
        database.write_rows(batch.finish())?;
        let heap = Heap::new(keys::heap_family(self.replica, families.generation));
        if let Err(error) = database.create_heap(&heap, permit) {
            // RocksDB may have kept the family without giving us its handle, and would refuse every retry.
            tracing::warn!(replica = %self.replica, %error, "large values stay in their rows until the next start");
            self.has_heap_failed.store(true, Ordering::Relaxed);
            return Ok(false);
        }
        self.current.write().as_mut().ok_or(Error::NoReplica(self.replica))?.heap = Some(Arc::new(heap));
        Ok(true)
    }

    /// Changes the ledger of a heap in one atomic step, unless a snapshot has replaced it. Blocks.
    pub(super) fn write_ledger(
        &self,
        database: &Database,
        families: &Families<'_>,
        fill: impl Fn(&mut Batch<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        database.despite_stalls(|| {
            let _one_at_a_time = self.changing.lock();
            if !self.still_has(families)? {
                return Ok(());
            }
            let mut batch = Batch::new(families, 0)?;
            fill(&mut batch)?;
            database.write_rows(batch.finish())
        })
    }

    /// Puts on disk everything written before. Blocks.
    pub(super) fn flush(&self, database: &Database) -> Result<(), Error> {
        database.despite_stalls(|| self.write_back(database))?;
        let _no_new_heap = self.flushing.read();
        let families = self.families(database)?;
        let keeps_waiting = || {
            database.db.scrubber.check_not_cancelled()?;
            // A flush that failed shows its error to writers.
            database.takes_writes()?;
            // An installed snapshot is on disk.
            self.still_has(&families)
        };
        database.despite_stalls(|| families.flush(keeps_waiting))
    }

    /// Returns when a compaction may drop all values that were overwritten or deleted before the call. Blocks.
    pub(super) fn expose_garbage(&self, database: &Database) -> Result<(), Error> {
        database.despite_stalls(|| self.write_back(database))?;
        database.db.scrubber.wait_for_readers(&database.db)?;
        self.flush(database)
    }

    /// Replaces all rows by a new column family, which `fill` gets the name of. One synced pointer row switches, then the old family goes.
    pub(super) fn replace(
        &self,
        database: &Database,
        fill: impl FnOnce(&str) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let _one_at_a_time = self.changing.lock();
        let next = Current::new(self.replica, self.with_current(|current| current.generation + 1)?, None);
        database.create_family(&next.family)?;
        if let Err(error) = fill(&next.family) {
            // Without a pointer to it the family means nothing, but its space is wanted.
            database.drop_family(&next.family)?;
            return Err(error);
        }
        database.point(self.replica, next.generation)?;
        let old = self.current.write().replace(next);
        old.map_or(Ok(()), |old| old.drop_families(database))
    }

    /// Makes `removal`, the synced end of this store, then drops its rows.
    pub(super) fn remove(&self, database: &Database, removal: WriteBatch) -> Result<(), Error> {
        let _one_at_a_time = self.changing.lock();
        database.write_default(removal)?;
        let old = self.current.write().take();
        old.map_or(Ok(()), |old| old.drop_families(database))
    }
}

fn check_may_block() -> Result<(), Error> {
    if is_memory_only() { Err(Error::NotInMemory) } else { Ok(()) }
}

/// Sorted, and without empty ranges: RocksDB refuses one that ends before it begins, and with it the whole batch.
fn deleted_ranges(writes: &[Write]) -> Vec<Range<&[u8]>> {
    let mut ranges = Vec::new();
    for write in writes {
        if let Write::DeleteRange(from, to) = write
            && from < to
        {
            assert!(
                end_of_messages(from).or(end_of_messages(to)).is_none(),
                "a deleted range divides a block"
            );
            // A piece and its referrer, whose key is longer, must lie on the same side of each bound.
            let is_too_long = |bound: &[u8]| bound.len() > PIECE_KEY_LEN && bound[0] == PIECE_TABLE;
            assert!(!is_too_long(from) && !is_too_long(to), "a deleted range divides a piece");
            ranges.push(&from[..]..&to[..]);
        }
    }
    ranges.sort_unstable_by_key(|range| (range.start, range.end));
    ranges
}

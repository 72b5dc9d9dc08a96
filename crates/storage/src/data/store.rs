//! The data database of a node and the replicas that have a store in it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use std::{fmt, fs};

use parking_lot::{Mutex, MutexGuard, RwLock};
use rocksdb::{
    BoundColumnFamily, Cache, ColumnFamilyDescriptor, DEFAULT_COLUMN_FAMILY_NAME, Options, ReadOptions,
    WriteBatch, WriteOptions,
};
use roomkeeper_platform::check_direct_io;
use roomkeeper_types::ReplicaId;
use tokio::time::Instant;

use super::cell::Cell;
use super::damage::{Damage, table_in};
use super::handles::DbWithHandles;
use super::heap::Heap;
use super::write_back::Layout;
use super::{DataOptions, ReplicaStore, keys};
use crate::reads::is_memory_only;
use crate::rocks::VALUE_VERSION;
use crate::{Error, StoredFile, integrity, rocks};

/// A batch uses the heap only if it has at least this part of a full cache. So a quiet replica has neither a heap nor its small tables.
const HEAP_BATCH_PART: usize = 8;

/// The data database of a node. Cheap to clone. All calls block.
#[derive(Clone)]
pub struct DataStore {
    database: Arc<Database>,
}

/// What all handles share.
pub(super) struct Database {
    pub db: DbWithHandles,
    pub options: DataOptions,
    cache: Cache,
    damage: Damage,
    /// The stores there are. Locked while one is made or removed, so that both see the rows they decide on.
    replicas: Mutex<BTreeMap<ReplicaId, Arc<Cell>>>,
    /// Their number, for threads that must not wait for that lock.
    replica_count: AtomicUsize,
    makes_blocks: AtomicBool,
    uses_heaps: AtomicBool,
    /// The earliest time for another heap. Locked while one is created.
    next_heap: Mutex<Instant>,
    /// Held alone by what makes RocksDB hold up all writes while it waits for the disk, shared by writes from memory.
    held_up: RwLock<()>,
}

/// The right to create one heap.
pub(super) struct HeapPermit<'db>(MutexGuard<'db, Instant>);

impl fmt::Debug for DataStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DataStore").field("path", &self.database.db.path()).finish_non_exhaustive()
    }
}

impl DataStore {
    /// Opens or creates the database in `path`.
    ///
    /// # Errors
    /// [`Error::Open`], also when another process has it open; [`Error::Corrupt`].
    pub fn open(path: &Path) -> Result<Self, Error> {
        Self::open_with(path, DataOptions::default())
    }

    /// [`DataStore::open`] with other sizes.
    pub fn open_with(path: &Path, options: DataOptions) -> Result<Self, Error> {
        let cache = Cache::new_lru_cache(options.block_cache_bytes);
        let names = rocks::families(path)?;
        let damage = Damage::open(path)?;
        let heaps = names.iter().filter(|name| keys::is_heap_family(name));
        let mut heaps: BTreeMap<String, Heap> =
            heaps.map(|name| (name.clone(), Heap::new(name.clone()))).collect();
        let families = names.iter().map(|name| {
            let mut options = match heaps.get(name) {
                Some(heap) => options.heap_family(&cache, heap),
                None if name == DEFAULT_COLUMN_FAMILY_NAME => rocks::default_family_options(),
                None => options.family(&cache),
            };
            // A compaction that meets damage stops all writes, including the removal of the damaged replica.
            options
                .set_disable_auto_compactions(keys::replica_of_family(name).is_some_and(|it| damage.has(it)));
            ColumnFamilyDescriptor::new(name, options)
        });
        let db = rocks::open(path, &options.database(has_direct_io(path)), families.collect())?;
        let database = Database {
            db: DbWithHandles::new(db, &names),
            options,
            cache,
            damage,
            replicas: Mutex::default(),
            replica_count: AtomicUsize::new(0),
            makes_blocks: AtomicBool::new(false),
            uses_heaps: AtomicBool::new(false),
            next_heap: Mutex::new(Instant::now()),
            held_up: RwLock::default(),
        };

        let pointers = database.pointers()?;
        let mut leftovers: BTreeSet<String> = names.into_iter().collect();
        leftovers.remove(DEFAULT_COLUMN_FAMILY_NAME);
        for (&replica, &generation) in &pointers {
            leftovers.remove(&keys::heap_family(replica, generation));
            if !leftovers.remove(&keys::family(replica, generation)) {
                let reason = format!("its column family, generation {generation}, is missing");
                return Err(Error::corrupt(format!("the store of {replica}"), reason));
            }
        }
        for name in leftovers {
            tracing::info!(family = name, "dropping an unreferenced column family");
            database.drop_family(&name)?;
        }
        database.replica_count.store(pointers.len(), Ordering::Relaxed);
        *database.replicas.lock() = pointers
            .into_iter()
            .map(|(replica, generation)| {
                let heap = heaps.remove(&keys::heap_family(replica, generation));
                (replica, Arc::new(Cell::new(replica, generation, heap)))
            })
            .collect();
        Ok(Self { database: Arc::new(database) })
    }

    /// Stores new messages in blocks until the database is closed. Releases before format 3 cannot read those.
    pub fn enable_blocks(&self) {
        self.database.makes_blocks.store(true, Ordering::Relaxed);
    }

    /// Whether [blocks are enabled](Self::enable_blocks).
    #[must_use]
    pub fn makes_blocks(&self) -> bool {
        self.database.makes_blocks()
    }

    /// Enables blocks, and stores large new blocks and pieces in heaps until the database is closed. Releases before format 6 would
    /// delete those.
    pub fn enable_heaps(&self) {
        self.enable_blocks();
        self.database.uses_heaps.store(true, Ordering::Relaxed);
    }

    /// Whether [heaps are enabled](Self::enable_heaps).
    #[must_use]
    pub fn uses_heaps(&self) -> bool {
        self.database.uses_heaps.load(Ordering::Relaxed)
    }

    /// The age of the oldest disk read in flight; zero if there is none.
    #[must_use]
    pub fn read_stalled_for(&self) -> Duration {
        self.database.db.read_stalled_for()
    }

    /// The database's folder.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.database.db.path()
    }

    /// The files that the database uses now. Blocks.
    ///
    /// # Errors
    /// The disk failed.
    pub fn files(&self) -> Result<Vec<StoredFile>, Error> {
        let mut files = integrity::list(&self.database.db, keys::replica_of_family)?;
        files.extend(self.database.damage.file()?);
        Ok(files)
    }

    /// Returns when no file holds rows that a removal or a snapshot's installation dropped before the call. Blocks.
    ///
    /// # Errors
    /// A view still reads such rows, or the disk failed: try again later.
    pub fn scrub_dropped(&self) -> Result<(), Error> {
        self.database.db.scrubber.delete_dropped_tables(&self.database.db)
    }

    /// Interrupts that, [`ReplicaStore::scrub`] and [`ReplicaStore::reclaim`], now and later. Call it only after the last write. Blocks.
    pub fn cancel_scrubs(&self) {
        self.database.write_back_all();
        self.database.db.scrubber.cancel(&self.database.db);
    }

    /// Replicas that have a store here, in order.
    pub fn replicas(&self) -> Vec<ReplicaId> {
        self.database.replicas.lock().keys().copied().collect()
    }

    /// Replicas that were removed from this node, in order. Whatever else there is of them can go.
    pub fn tombstones(&self) -> Result<Vec<ReplicaId>, Error> {
        let (from, to) = keys::TOMBSTONES;
        let mut found = Vec::new();
        self.database.scan_default(&from, &to, &mut |key, _| {
            found.push(keys::replica_of(key)?);
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(found)
    }

    /// The store of a replica, created empty (synced) if there is none.
    ///
    /// # Errors
    /// [`Error::Tombstoned`] when it was removed before, [`Error::Corrupt`] when a part of it was found unreadable
    /// before.
    pub fn replica(&self, replica: ReplicaId) -> Result<ReplicaStore, Error> {
        if self.database.damage.has(replica) {
            return Err(Error::corrupt(
                format!("a part of the rows of {replica}"),
                "the damage was detected earlier",
            ));
        }
        let mut replicas = self.database.replicas.lock();
        let cell = if let Some(cell) = replicas.get(&replica) {
            Arc::clone(cell)
        } else {
            if self.database.get_default(&keys::tombstone(replica))?.is_some() {
                return Err(Error::Tombstoned(replica));
            }
            let first = 1;
            self.database.create_family(&keys::family(replica, first))?;
            self.database.point(replica, first)?;
            let cell = Arc::new(Cell::new(replica, first, None));
            replicas.insert(replica, Arc::clone(&cell));
            self.database.replica_count.store(replicas.len(), Ordering::Relaxed);
            cell
        };
        Ok(ReplicaStore::new(Arc::clone(&self.database), cell))
    }

    /// Removes a replica's store for good: a synced tombstone first, then the column family. Its handles are
    /// [`Error::NoReplica`] from then on; views that are open stay readable. A replica that has no store here
    /// gets its tombstone all the same.
    pub fn remove(&self, replica: ReplicaId) -> Result<(), Error> {
        let mut replicas = self.database.replicas.lock();
        let mut batch = WriteBatch::default();
        batch.put(keys::tombstone(replica), [VALUE_VERSION]);
        batch.delete(keys::pointer(replica));
        match replicas.get(&replica) {
            Some(cell) => cell.remove(&self.database, batch)?,
            None => self.database.write_default(batch)?,
        }
        replicas.remove(&replica);
        self.database.replica_count.store(replicas.len(), Ordering::Relaxed);
        self.database.damage.forget(replica)
    }

    #[cfg(test)]
    pub(super) fn database(&self) -> &Database {
        &self.database
    }
}

/// A full disk fails this check too, and its database must still open.
fn has_direct_io(folder: &Path) -> bool {
    let checked = fs::create_dir_all(folder).and_then(|()| check_direct_io(&folder.join("direct-io-probe")));
    checked.inspect_err(|error| tracing::debug!(%error, "tables are written through the page cache")).is_ok()
}

impl Drop for Database {
    fn drop(&mut self) {
        self.write_back_all();
    }
}

impl Database {
    /// RocksDB flushes its memtables as it closes. If a cache does not get there, the next start applies its entries again.
    fn write_back_all(&self) {
        let cells: Vec<_> = self.replicas.lock().values().cloned().collect();
        for cell in cells {
            if let Err(error) = cell.write_back(self) {
                tracing::warn!(replica = %cell.replica(), %error, "the newest rows stay only in the log");
            }
        }
    }

    /// The layout for a batch of this size.
    pub(super) fn layout(&self, bytes: usize) -> Layout {
        if self.uses_heaps.load(Ordering::Relaxed) && bytes >= self.write_cache_bytes() / HEAP_BATCH_PART {
            Layout::Heap
        } else if self.makes_blocks() {
            Layout::Blocks
        } else {
            Layout::Rows
        }
    }

    fn makes_blocks(&self) -> bool {
        self.makes_blocks.load(Ordering::Relaxed)
    }

    /// The size of each replica's write-back cache.
    pub(super) fn write_cache_bytes(&self) -> usize {
        self.options.write_cache_bytes_of(self.replica_count.load(Ordering::Relaxed))
    }

    /// The generation of each replica's column family.
    fn pointers(&self) -> Result<BTreeMap<ReplicaId, u64>, Error> {
        let (from, to) = keys::POINTERS;
        let mut found = BTreeMap::new();
        self.scan_default(&from, &to, &mut |key, value| {
            let replica = keys::replica_of(key)?;
            found.insert(replica, keys::generation_of(replica, value)?);
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(found)
    }

    /// Makes a family the one of its replica, synced.
    pub(super) fn point(&self, replica: ReplicaId, generation: u64) -> Result<(), Error> {
        let mut batch = WriteBatch::default();
        batch.put(keys::pointer(replica), [&[VALUE_VERSION][..], &generation.to_be_bytes()].concat());
        self.write_default(batch)
    }

    /// Writes rows of the default family, synced.
    pub(super) fn write_default(&self, batch: WriteBatch) -> Result<(), Error> {
        let mut options = WriteOptions::default();
        options.set_sync(true);
        let action = "writing a row of the node";
        match self.hold_up(|| self.db.write_opt(batch, &options).map_err(Error::rocks(action))) {
            // After a compaction has met damage, RocksDB refuses all writes until a restart. No new replica would fare better.
            Err(Error::Corrupt { reason, .. }) => Err(Error::Io { action, reason }),
            written => written,
        }
    }

    /// Writes a replica's rows, or fails at once if RocksDB has stalled.
    pub(super) fn write_rows(&self, batch: WriteBatch) -> Result<(), Error> {
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        options.set_no_slowdown(true);
        let free = self.held_up.try_read();
        if free.is_none() && is_memory_only() {
            return Err(Error::NotInMemory);
        }
        self.db.write_opt(batch, &options).map_err(Error::rocks("writing rows"))
    }

    /// Runs an operation that blocks all RocksDB writes while it waits for the disk.
    pub(super) fn hold_up<T>(&self, change: impl FnOnce() -> T) -> T {
        let _alone = self.held_up.write();
        change()
    }

    fn get_default(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.db.get(key).map_err(Error::rocks("reading a row of the node"))
    }

    fn scan_default(
        &self,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> rocks::Visited,
    ) -> Result<(), Error> {
        let family = self.family(DEFAULT_COLUMN_FAMILY_NAME)?;
        rocks::scan(&self.db, &family, ReadOptions::default(), from, Some(to), visit)
    }

    /// Whether the database takes writes at all, told by one of nothing. To be asked before a flush: each one that is
    /// asked for while the database recovers from a full disk is a job in the background, and the recovery waits
    /// until there are none.
    pub(super) fn takes_writes(&self) -> Result<(), Error> {
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        self.db.write_opt(WriteBatch::default(), &options).map_err(Error::rocks("flushing rows"))
    }

    /// Repeats `change` for as long as RocksDB stalls, and fails if the database takes no writes. Blocks.
    pub(super) fn despite_stalls(&self, change: impl Fn() -> Result<(), Error>) -> Result<(), Error> {
        loop {
            // The first call waits for the end of a stall, without holding up the replica's writer.
            match self.takes_writes().and_then(|()| change()) {
                Err(Error::Stalled { .. }) => {}
                changed => return changed,
            }
        }
    }

    /// An error of `cell`'s rows: if it is damage, whoever has these rows is not to be opened again, and whoever
    /// follows [`ReplicaStore::damage`] is told.
    pub(super) fn noted(&self, cell: &Cell, error: Error) -> Error {
        let Error::Corrupt { reason, .. } = &error else { return error };
        // A write that is refused because of damage tells what was damaged, mostly of another replica.
        let family = table_in(reason).and_then(|table| self.family_with(table));
        let replicas = self.replicas.lock();
        let named = family.and_then(|family| replicas.values().find(|cell| cell.is_in(&family)).cloned());
        drop(replicas);
        let damaged = named.as_deref().unwrap_or(cell);
        self.damage.add(damaged.replica());
        damaged.tell_damage(reason);
        error
    }

    /// The column family that a table file belongs to.
    fn family_with(&self, table: &str) -> Option<String> {
        let files =
            self.db.live_files().map_err(|error| tracing::warn!(%error, "the tables are not known")).ok()?;
        let file = files.into_iter().find(|file| file.name.trim_start_matches('/') == table)?;
        Some(file.column_family_name)
    }

    pub(super) fn family(&self, name: &str) -> Result<Arc<BoundColumnFamily<'_>>, Error> {
        self.db.handle(name).ok_or_else(|| {
            Error::corrupt("the data database", format!("its column family {name} is missing"))
        })
    }

    pub(super) fn family_options(&self) -> Options {
        self.options.family(&self.cache)
    }

    pub(super) fn create_family(&self, name: &str) -> Result<(), Error> {
        self.create(name, &self.family_options())
    }

    /// `None` during the creation of a heap and the pause after it. Replicas with equal load all want their heaps at once, and must
    /// not wait for each other.
    pub(super) fn try_heap_permit(&self) -> Option<HeapPermit<'_>> {
        self.next_heap.try_lock().filter(|next| **next <= Instant::now()).map(HeapPermit)
    }

    pub(super) fn create_heap(&self, heap: &Heap, mut permit: HeapPermit<'_>) -> Result<(), Error> {
        let began = Instant::now();
        let created = self.create(&heap.name, &self.options.heap_family(&self.cache, heap));
        *permit.0 = Instant::now() + began.elapsed() * self.options.heap_pause_factor;
        created
    }

    /// Creates an empty family. A leftover of that name goes first, from an attempt that failed.
    fn create(&self, name: &str, options: &Options) -> Result<(), Error> {
        if self.db.handle(name).is_some() {
            self.drop_family(name)?;
        }
        self.hold_up(|| self.db.create_family(name, options))
    }

    pub(super) fn drop_family(&self, name: &str) -> Result<(), Error> {
        self.hold_up(|| self.db.drop_family(name))
    }
}

//! What all handles of a replica share: its column family and its write-back cache, and the order of their changes.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::Bytes;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use rocksdb::{BoundColumnFamily, WriteBatch};
use roomkeeper_rows::Write;
use roomkeeper_rows::keys::end_of_messages;
use roomkeeper_types::ReplicaId;
use tokio::sync::watch;

use super::cache::{Cache, Changes, cached_bytes};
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
    damage: watch::Sender<Option<String>>,
    /// Writes that deleted rows, since the database was opened.
    pub deletions: AtomicU64,
}

/// Where a replica's rows are now.
pub(super) struct Current {
    generation: u64,
    pub family: String,
    /// Replaced only after the family has its changes, so that a reader finds them in at least one place.
    pub cache: Arc<Cache>,
}

impl Current {
    fn new(replica: ReplicaId, generation: u64) -> Self {
        Self { generation, family: keys::family(replica, generation), cache: Arc::default() }
    }
}

impl Cell {
    pub(super) fn new(replica: ReplicaId, generation: u64) -> Self {
        let current = RwLock::new(Some(Current::new(replica, generation)));
        Self {
            replica,
            current,
            changing: Mutex::default(),
            damage: watch::Sender::default(),
            deletions: AtomicU64::new(0),
        }
    }

    pub(super) fn replica(&self) -> ReplicaId {
        self.replica
    }

    /// While the guard lives, the family is not dropped and the cache is not replaced.
    pub(super) fn current(&self) -> RwLockReadGuard<'_, Option<Current>> {
        self.current.read()
    }

    fn with_current<T>(&self, read: impl FnOnce(&Current) -> T) -> Result<T, Error> {
        self.current().as_ref().map(read).ok_or(Error::NoReplica(self.replica))
    }

    fn cache(&self) -> Result<Arc<Cache>, Error> {
        self.with_current(|current| current.cache.clone())
    }

    pub(super) fn family_name(&self) -> Result<String, Error> {
        self.with_current(|current| current.family.clone())
    }

    /// A family that is dropped stays readable until its last handle goes.
    pub(super) fn family<'db>(&self, database: &'db Database) -> Result<Arc<BoundColumnFamily<'db>>, Error> {
        self.with_current(|current| database.family(&current.family))?
    }

    /// Whether its rows are in that column family.
    pub(super) fn is_in(&self, family: &str) -> bool {
        self.current().as_ref().is_some_and(|current| current.family == family)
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
        // If the block changes meanwhile, this cache is replaced too.
        let cache = self.cache()?;
        if let Some(change) = cache.get(key) {
            return Ok(change.value);
        }
        let Some((value, block)) = latest(database, &self.family(database)?).get(key)? else {
            return Ok(None);
        };
        if block.is_some() {
            *cache.last_block.lock() = block;
        }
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

    /// Writes to RocksDB, and begins a new cache: the old one's last block may be outdated.
    fn store(&self, database: &Database, changes: (&[Range<&[u8]>], &Changes)) -> Result<(), Error> {
        let family = self.family(database)?;
        let batch = write_back::batch(&latest(database, &family), changes, database.makes_blocks())?;
        database.write_rows(batch)?;
        if let Some(current) = &mut *self.current.write() {
            current.cache = Arc::default();
        }
        Ok(())
    }

    /// Replaces all rows by a new column family, which `fill` gets the name of. One synced pointer row switches, then the old family goes.
    pub(super) fn replace(
        &self,
        database: &Database,
        fill: impl FnOnce(&str) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let _one_at_a_time = self.changing.lock();
        let next = Current::new(self.replica, self.with_current(|current| current.generation + 1)?);
        database.create_family(&next.family)?;
        if let Err(error) = fill(&next.family) {
            // Without a pointer to it the family means nothing, but its space is wanted.
            database.drop_family(&next.family)?;
            return Err(error);
        }
        database.point(self.replica, next.generation)?;
        let old = self.current.write().replace(next);
        old.map_or(Ok(()), |old| database.drop_family(&old.family))
    }

    /// Makes `removal`, the synced end of this store, then drops its rows.
    pub(super) fn remove(&self, database: &Database, removal: WriteBatch) -> Result<(), Error> {
        let _one_at_a_time = self.changing.lock();
        database.write_default(removal)?;
        let old = self.current.write().take();
        old.map_or(Ok(()), |old| database.drop_family(&old.family))
    }
}

fn latest<'db>(database: &'db Database, family: &'db Arc<BoundColumnFamily<'db>>) -> Stored<'db> {
    Stored { db: &database.db, family, snapshot: None, fills_cache: true }
}

/// Without empty ranges: RocksDB refuses one that ends before it begins, and with it the whole batch.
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
            ranges.push(&from[..]..&to[..]);
        }
    }
    ranges
}

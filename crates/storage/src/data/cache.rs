//! A replica's write-back cache: its newest changes, which RocksDB does not have yet.
//!
//! The cache only grows, and is replaced by an empty one once its changes are written back. A reader of an earlier moment
//! therefore needs only the number of changes at that moment.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use roomkeeper_rows::Write;
use roomkeeper_rows::keys::{NAME_TABLE, read_message_key};

use super::block::{Block, Offers};
use super::key_map::{Key, KeyMap};

/// Further names are read from RocksDB each time, until the next write-back.
const NAMES_MAX: usize = 256;

/// What became of a row since the cache began.
#[derive(Clone)]
pub(super) struct Change {
    /// `None`: the row is deleted.
    pub value: Option<Bytes>,
    /// Whether RocksDB is known to have no such row.
    pub is_new: bool,
}

struct Version {
    change: Change,
    /// The place of the row's previous version.
    previous: Option<usize>,
}

/// The memory that a write takes in a cache, about.
pub(super) fn cached_bytes(write: &Write) -> usize {
    size_of::<Version>()
        + match write {
            Write::Delete(key) => key.len(),
            Write::OfferBlock(_, block) => block.value().len(),
            Write::Insert(first, second) | Write::Put(first, second) | Write::DeleteRange(first, second) => {
                first.len() + second.len()
            }
        }
}

/// Changes of rows, sorted by key.
#[derive(Default)]
pub(super) struct Changes {
    /// In the order of the writes.
    versions: Vec<Version>,
    /// The place of each row's latest version.
    latest: KeyMap,
    pub offers: Offers,
    bytes: usize,
}

impl Changes {
    /// Records a write. Of a range, only the cached rows are deleted.
    pub(super) fn add(&mut self, write: &Write) {
        self.bytes += cached_bytes(write);
        match write {
            Write::Insert(key, value) => self.change(key, Some(value), true),
            Write::Put(key, value) => self.change(key, Some(value), false),
            Write::Delete(key) => self.change(key, None, false),
            Write::DeleteRange(from, to) => self.latest.remove_range(from, to),
            Write::OfferBlock(key, block) => {
                self.offers.extend(read_message_key(key).map(|first| (first, (**block).clone())));
            }
        }
    }

    fn change(&mut self, key: &[u8], value: Option<&Bytes>, is_insert: bool) {
        let previous = self.latest.insert(key, self.versions.len());
        let is_new = previous.map_or(is_insert, |place| self.versions[place].change.is_new);
        self.versions.push(Version { change: Change { value: value.cloned(), is_new }, previous });
    }

    /// The memory that they take, about; 0 if there are none.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Each row's latest change, in key order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (Key, &Change)> {
        self.latest.range(&[], None).map(|(key, place)| (key, &self.versions[place].change))
    }

    /// A row's latest change.
    pub(super) fn get(&self, key: &[u8]) -> Option<&Change> {
        self.latest.get(key).map(|place| &self.versions[place].change)
    }

    /// The latest change among the first `count`, of the row whose latest version is at `place`.
    fn before(&self, count: usize, place: usize) -> Option<&Change> {
        let mut places = std::iter::successors(Some(place), |&place| self.versions[place].previous);
        places.find(|&place| place < count).map(|place| &self.versions[place].change)
    }
}

/// What a replica keeps in memory between two writes to RocksDB.
#[derive(Default)]
pub(super) struct Cache {
    /// They never get a [`Write::DeleteRange`], which readers would miss.
    pub changes: RwLock<Changes>,
    /// The stored block that was read last. Retention reads all its messages, one at a time.
    last_block: Mutex<Option<Block>>,
    /// Stored names that were read. Each entry looks up its rooms' names, and hardly ever changes one.
    names: Mutex<BTreeMap<Key, Bytes>>,
}

impl Cache {
    /// The latest state of a row, if the cache knows it.
    pub(super) fn get(&self, key: &[u8]) -> Option<Change> {
        let changed = self.changes.read().get(key).cloned();
        changed.or_else(|| {
            let stored = match key {
                [NAME_TABLE, ..] => self.names.lock().get(key)?.clone(),
                _ => self.last_block.lock().as_ref()?.get(key)?,
            };
            Some(Change { value: Some(stored), is_new: false })
        })
    }

    /// Keeps a row that was read from RocksDB since this cache began, or its block, if it is likely to be read again.
    pub(super) fn note_read(&self, key: &[u8], value: &Bytes, block: Option<Block>) {
        if block.is_some() {
            *self.last_block.lock() = block;
        } else if let [NAME_TABLE, ..] = key {
            let mut names = self.names.lock();
            if names.len() < NAMES_MAX {
                names.insert(Key::from(key), value.clone());
            }
        }
    }
}

/// A cache as it was at one moment.
#[derive(Default)]
pub(super) struct CacheView {
    cache: Arc<Cache>,
    count: usize,
}

impl CacheView {
    /// The cache as it is now, and the result of `meanwhile`, during which it does not change.
    pub(super) fn new<T>(cache: &Arc<Cache>, meanwhile: impl FnOnce() -> T) -> (Self, T) {
        let changes = cache.changes.read();
        (Self { cache: cache.clone(), count: changes.versions.len() }, meanwhile())
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Change> {
        let changes = self.cache.changes.read();
        changes.before(self.count, changes.latest.get(key)?).cloned()
    }

    /// Copies the changes of a range, so that a slow reader does not hold up the writer.
    pub(super) fn range(&self, from: &[u8], to: Option<&[u8]>) -> Vec<(Key, Change)> {
        let changes = self.cache.changes.read();
        let rows = changes.latest.range(from, to);
        rows.filter_map(|(key, place)| Some((key, changes.before(self.count, place)?.clone()))).collect()
    }
}

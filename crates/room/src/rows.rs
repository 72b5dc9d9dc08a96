//! The store as the room core sees it: ordered rows.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use bytes::{Bytes, BytesMut};

/// Reading rows failed. Never "nothing there": the caller must stop, not go on without them.
#[derive(Debug, thiserror::Error)]
pub enum RowsError {
    /// The store could not read.
    #[error("cannot read rows: {0}")]
    Io(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The store would have to wait for its disk, and the reader does not want that. Nothing is wrong: it reads again
    /// where it may wait.
    #[error("the rows are not in memory")]
    NotInMemory,
    /// A row's bytes make no sense.
    #[error("row {key:02x?} is unreadable: {reason}")]
    Corrupt {
        /// The row's key.
        key: Vec<u8>,
        /// What is wrong with it.
        reason: &'static str,
    },
}

impl RowsError {
    /// The row under `key` makes no sense.
    #[must_use]
    pub fn corrupt(key: &[u8], reason: &'static str) -> Self {
        Self::Corrupt { key: key.to_vec(), reason }
    }

    /// A row that must exist does not.
    pub(crate) fn missing(key: &[u8]) -> Self {
        Self::corrupt(key, "it is missing")
    }
}

/// Is shown a row's key and value, and says whether it wants the next one.
pub type Visitor<'v> = &'v mut (dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'v);

/// A consistent view of one shard's rows, sorted by key.
pub trait Rows {
    /// The row under this key.
    ///
    /// # Errors
    /// The read failed: the row may be there or not.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError>;

    /// Visits the rows from `from` (inclusive) to `to` (exclusive) in key order until the visitor breaks.
    ///
    /// # Errors
    /// A failed read anywhere in the range, also after rows were visited: what was visited is then a part.
    fn scan(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError>;

    /// As [`Rows::scan`], in the opposite order: the row before `to` comes first.
    ///
    /// # Errors
    /// As [`Rows::scan`].
    fn scan_back(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError>;
}

/// One change of the rows. The writes of one applied run are made in one atomic step, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Write {
    /// Store a row.
    Put(Bytes, Bytes),
    /// Store a shard's row under a key that has none. The store packs such messages into blocks, so meta must not use this: some of
    /// its keys look like those of messages.
    Insert(Bytes, Bytes),
    /// Remove a row.
    Delete(Bytes),
    /// Remove the rows from the first key (inclusive) to the second (exclusive). The range has all messages of a life or none.
    DeleteRange(Bytes, Bytes),
}

/// Bytes that are allocated at a time for the keys of a [`WriteBuffer`].
const KEYS_BYTES: usize = 4 << 10;

/// Collects the writes of a run. They are grouped by table, since the store inserts neighbouring rows faster, and keep
/// their order within a table.
pub(crate) struct WriteBuffer {
    by_table: BTreeMap<u8, Vec<Write>>,
    /// Free memory for keys.
    keys: BytesMut,
}

impl WriteBuffer {
    pub(crate) fn new() -> Self {
        Self { by_table: BTreeMap::new(), keys: BytesMut::with_capacity(KEYS_BYTES) }
    }

    pub(crate) fn put(&mut self, key: impl AsRef<[u8]>, value: Bytes) {
        let key = self.copy_key(key.as_ref());
        self.push(key[0], Write::Put(key, value));
    }

    /// Puts a row under a key that has none.
    pub(crate) fn insert(&mut self, key: impl AsRef<[u8]>, value: Bytes) {
        let key = self.copy_key(key.as_ref());
        self.push(key[0], Write::Insert(key, value));
    }

    pub(crate) fn delete(&mut self, key: impl AsRef<[u8]>) {
        let key = self.copy_key(key.as_ref());
        self.push(key[0], Write::Delete(key));
    }

    /// Deletes a range within one table, including rows that this buffer has put there.
    pub(crate) fn delete_range(&mut self, (from, to): (Vec<u8>, Vec<u8>)) {
        self.push(from[0], Write::DeleteRange(from.into(), to.into()));
    }

    pub(crate) fn into_writes(self) -> Vec<Write> {
        self.by_table.into_values().flatten().collect()
    }

    fn push(&mut self, table: u8, write: Write) {
        self.by_table.entry(table).or_default().push(write);
    }

    /// Copies a key without a separate allocation.
    fn copy_key(&mut self, key: &[u8]) -> Bytes {
        self.keys.extend_from_slice(key);
        self.keys.split().freeze()
    }
}

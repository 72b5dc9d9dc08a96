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
    /// The store would have to wait for its disk, or there is much to read, and the reader does not want that. Nothing is wrong: it
    /// reads again where it may wait.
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

/// A [`WriteBuffer`] allocates chunks, which double from the first size to the second. A cached row keeps its whole chunk in memory.
const CHUNK_BYTES_MIN: usize = 1 << 10;
const CHUNK_BYTES_MAX: usize = 8 << 10;
/// The caller adds its time and its applied position.
const CALLERS_WRITES: usize = 2;

/// Collects the writes of a run. They are grouped by table, since the store inserts neighbouring rows faster, and keep
/// their order within a table.
pub(crate) struct WriteBuffer {
    by_table: BTreeMap<u8, Vec<Write>>,
    /// Free memory for keys and values.
    chunk: BytesMut,
    next_chunk_bytes: usize,
}

impl WriteBuffer {
    pub(crate) fn new() -> Self {
        Self { by_table: BTreeMap::new(), chunk: BytesMut::new(), next_chunk_bytes: CHUNK_BYTES_MIN }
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
        let mut all =
            Vec::with_capacity(self.by_table.values().map(Vec::len).sum::<usize>() + CALLERS_WRITES);
        self.by_table.into_values().for_each(|writes| all.extend(writes));
        all
    }

    fn push(&mut self, table: u8, write: Write) {
        self.by_table.entry(table).or_default().push(write);
    }

    fn copy_key(&mut self, key: &[u8]) -> Bytes {
        self.encode(key.len(), |out| out.extend_from_slice(key))
    }

    /// The bytes that `put` writes, mostly without an allocation of their own. More than `len_hint` cost one.
    pub(crate) fn encode(&mut self, len_hint: usize, put: impl FnOnce(&mut BytesMut)) -> Bytes {
        if len_hint > CHUNK_BYTES_MAX / 4 {
            let mut own = BytesMut::with_capacity(len_hint);
            put(&mut own);
            return own.freeze();
        }
        if self.chunk.capacity() < len_hint {
            self.chunk = BytesMut::with_capacity(len_hint.max(self.next_chunk_bytes));
            self.next_chunk_bytes = CHUNK_BYTES_MAX.min(2 * self.next_chunk_bytes);
        }
        put(&mut self.chunk);
        self.chunk.split().freeze()
    }
}

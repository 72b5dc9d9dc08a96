//! Reads and writes of ordered rows.

use std::ops::ControlFlow;

use bytes::Bytes;

use crate::block::CompressedBlock;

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
    #[must_use]
    pub fn missing(key: &[u8]) -> Self {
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
///
/// The store reserves the keys that begin with `00 fe`, and `ff` as the first byte of messages and pieces.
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
    /// Changes no row, but offers a block that begins with the message under this key. The store keeps the block as it is if it is about to
    /// write exactly these messages.
    OfferBlock(Bytes, Box<CompressedBlock>),
}

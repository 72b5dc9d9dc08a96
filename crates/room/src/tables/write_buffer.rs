//! Collects the writes of a run.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};

use crate::Write;
use crate::entry::codec::CarriedRow;
use crate::item::Item;

/// A [`WriteBuffer`] allocates chunks, which double from the first size to the second. A cached row keeps its whole chunk in memory.
const CHUNK_BYTES_MIN: usize = 1 << 10;
const CHUNK_BYTES_MAX: usize = 8 << 10;
/// Enough for a few publishes, and for what the caller adds.
const WRITES_MIN: usize = 16;

/// Collects the writes of a run, in their order.
pub(crate) struct WriteBuffer {
    writes: Vec<Write>,
    /// Free memory for keys and values.
    chunk: BytesMut,
    next_chunk_bytes: usize,
    /// The rows that the entry carries for this command and later ones.
    carried: VecDeque<CarriedRow>,
}

impl WriteBuffer {
    pub(crate) fn new() -> Self {
        Self {
            writes: Vec::with_capacity(WRITES_MIN),
            chunk: BytesMut::new(),
            next_chunk_bytes: CHUNK_BYTES_MIN,
            carried: VecDeque::new(),
        }
    }

    pub(crate) fn begin_entry(&mut self, carried: VecDeque<CarriedRow>) {
        self.carried = carried;
    }

    /// Drops the carried rows that earlier commands have not stored.
    pub(crate) fn begin_command(&mut self, place: u32) {
        while self.carried.pop_front_if(|row| row.command < place).is_some() {}
    }

    pub(crate) fn put(&mut self, key: impl AsRef<[u8]>, value: Bytes) {
        let key = self.copy_key(key.as_ref());
        self.writes.push(Write::Put(key, value));
    }

    /// Puts a message under a key that has no row. It uses the row that the entry carries if that is the right one.
    ///
    /// The item's payload becomes a slice of the row, so that a subscriber's copy does not keep a whole log entry in memory.
    pub(crate) fn insert_message(&mut self, key: impl AsRef<[u8]>, item: &mut Item) {
        let key = self.copy_key(key.as_ref());
        let value = match self.carried.pop_front_if(|row| item.is_encoded_as(&row.value)) {
            Some(CarriedRow { value, block, .. }) => {
                if let Some(block) = block {
                    self.writes.push(Write::OfferBlock(key.clone(), block));
                }
                value
            }
            None => self.encode(Item::encoded_len_max(&item.from, &item.payload), |out| item.put(out)),
        };
        item.payload.bytes = value.slice(value.len() - item.payload.bytes.len()..);
        self.writes.push(Write::Insert(key, value));
    }

    pub(crate) fn delete(&mut self, key: impl AsRef<[u8]>) {
        let key = self.copy_key(key.as_ref());
        self.writes.push(Write::Delete(key));
    }

    /// Deletes a range, including rows that this buffer has put there.
    pub(crate) fn delete_range(&mut self, (from, to): (Vec<u8>, Vec<u8>)) {
        self.writes.push(Write::DeleteRange(from.into(), to.into()));
    }

    pub(crate) fn into_writes(self) -> Vec<Write> {
        self.writes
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

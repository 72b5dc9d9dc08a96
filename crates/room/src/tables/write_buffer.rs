//! Collects the writes of a run.

use std::collections::{BTreeMap, VecDeque};

use bytes::{Bytes, BytesMut};

use crate::Write;
use crate::entry::codec::CarriedRow;
use crate::item::Item;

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
    /// The rows that the entry carries for this command and later ones.
    carried: VecDeque<CarriedRow>,
}

impl WriteBuffer {
    pub(crate) fn new() -> Self {
        Self {
            by_table: BTreeMap::new(),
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
        self.push(key[0], Write::Put(key, value));
    }

    /// Puts a message under a key that has no row. It uses the row that the entry carries if that is the right one.
    ///
    /// The item's payload becomes a slice of the row, so that a subscriber's copy does not keep a whole log entry in memory.
    pub(crate) fn insert_message(&mut self, key: impl AsRef<[u8]>, item: &mut Item) {
        let key = self.copy_key(key.as_ref());
        let value = match self.carried.pop_front_if(|row| item.is_encoded_as(&row.value)) {
            Some(CarriedRow { value, block, .. }) => {
                if let Some(block) = block {
                    self.push(key[0], Write::OfferBlock(key.clone(), block));
                }
                value
            }
            None => self.encode(Item::encoded_len_max(&item.from, &item.payload), |out| item.put(out)),
        };
        item.payload.bytes = value.slice(value.len() - item.payload.bytes.len()..);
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

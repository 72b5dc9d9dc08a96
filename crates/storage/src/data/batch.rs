//! One atomic write to a replica's families, which keeps the ledger of its [heap](super::heap) in step with the rows.

use std::ops::Range;

use rocksdb::{ReadOptions, ReadTier, WriteBatch};
use roomkeeper_rows::keys::{MESSAGE_TABLE, PIECE_TABLE};

use super::families::Families;
use super::heap::{self, COUNTER};
use crate::{Error, rocks};

/// A replica has one at a time: it reads the counter when it begins, and writes it when it ends.
pub(super) struct Batch<'f> {
    families: &'f Families<'f>,
    writes: WriteBatch,
    stamp: u64,
    next_number: u64,
    /// Whether a value stayed in its row only because the replica has no heap.
    pub wants_heap: bool,
}

impl<'f> Batch<'f> {
    pub(super) fn new(families: &'f Families<'f>, bytes: usize) -> Result<Self, Error> {
        let stamp = if families.heap.is_some() { families.counter(ReadTier::All)? + 1 } else { 0 };
        let writes = WriteBatch::with_capacity_bytes(bytes);
        Ok(Self { families, writes, stamp, next_number: stamp, wants_heap: false })
    }

    pub(super) fn bytes(&self) -> usize {
        self.writes.size_in_bytes()
    }

    pub(super) fn put(&mut self, key: &[u8], value: &[u8]) {
        assert!(heap::read_reference(key, value).is_none(), "a value looks like a reference");
        self.writes.put_cf(&self.families.rows, key, value);
    }

    /// Stores a block, message or piece: in the heap, if it is large before compression.
    pub(super) fn put_in_heap(&mut self, key: &[u8], value: &[u8], plain_bytes: usize) {
        let Families { rows, heap, .. } = self.families;
        let is_large = plain_bytes >= heap::VALUE_BYTES_MIN;
        let Some(heap) = heap.as_ref().filter(|_| is_large) else {
            self.wants_heap |= is_large;
            self.put(key, value);
            return;
        };
        let number = self.next_number;
        self.next_number += 1;
        self.writes.put_cf(&heap.family, number.to_be_bytes(), value);
        self.writes.put_cf(rows, key, heap::reference(number));
        self.writes.put_cf(rows, heap::referrer_key(key, number), b"");
    }

    pub(super) fn delete(&mut self, key: &[u8]) {
        self.writes.delete_cf(&self.families.rows, key);
    }

    /// Ranges with the same start must come in the order of their ends, because the ledger keeps the last one.
    pub(super) fn delete_range(&mut self, range: &Range<&[u8]>) {
        let Families { rows, heap, .. } = self.families;
        self.writes.delete_range_cf(rows, range.start, range.end);
        if heap.is_none() {
            return;
        }
        assert!(range.start.first() > Some(&0), "a deleted range may include the ledger");
        let overlaps = |table: u8| range.start < &[table + 1][..] && &[table][..] < range.end;
        if overlaps(MESSAGE_TABLE) || overlaps(PIECE_TABLE) {
            self.writes.put_cf(rows, heap::deleted_range_key(self.stamp, range.start), range.end);
        }
    }

    /// Marks as dead the value that a stored row refers to, if any. The batch must also overwrite or delete that row.
    pub(super) fn release(&mut self, key: &[u8]) -> Result<(), Error> {
        let Families { db, rows, heap, .. } = self.families;
        if heap.is_some()
            && heap::may_refer(key)
            && let Some(value) = rocks::get(db, rows, ReadOptions::default(), key)?
            && let Some(number) = heap::read_reference(key, &value)
        {
            self.mark_dead(&heap::referrer_key(key, number), number);
        }
        Ok(())
    }

    pub(super) fn mark_dead(&mut self, referrer_key: &[u8], number: u64) {
        self.delete(referrer_key);
        self.put(&heap::dead_value_key(number), &self.stamp.to_be_bytes());
    }

    pub(super) fn finish(mut self) -> WriteBatch {
        if self.families.heap.is_some() {
            self.put(COUNTER, &self.stamp.max(self.next_number - 1).to_be_bytes());
        }
        self.writes
    }
}

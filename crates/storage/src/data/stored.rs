//! Reads the rows that RocksDB has of a replica. Each message of a [block](super::block) appears as its own row, and a
//! reference to the [heap](super::heap) as its value.

use std::ops::ControlFlow;

use bytes::Bytes;
use rocksdb::{DBPinnableSlice, ReadOptions, Snapshot};
use roomkeeper_rows::block::BYTES_MAX;
use roomkeeper_rows::keys::{self, end_of_messages, successor};

use super::block::{self, Block};
use super::families::Families;
use super::heap;
use crate::Error;
use crate::rocks::{self, Visited};

/// Is shown a row's key and value.
pub(super) type Visitor<'v> = &'v mut dyn FnMut(&[u8], &[u8]) -> Visited;

/// The direction of a scan.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Forward,
    Backward,
}

/// A replica's column families.
pub(super) struct Stored<'db> {
    pub families: &'db Families<'db>,
    /// `None`: the latest rows. Only the replica's writer may follow their references: for others, the value may be collected meanwhile.
    pub snapshot: Option<&'db Snapshot<'db>>,
    pub fills_cache: bool,
    /// Whether scans visit the rows of the heap's ledger.
    pub shows_ledger: bool,
}

impl Stored<'_> {
    /// A row's value, and the block that holds it, if one does.
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<(Bytes, Option<Block>)>, Error> {
        if let Some(value) = rocks::get(self.families.db, &self.families.rows, self.options(), key)? {
            let value = self.follow(key, &value)?.unwrap_or(value);
            return Ok(Some((Bytes::copy_from_slice(&value), None)));
        }
        self.next_of_life(key, |found, value| {
            if !block::is_key(found) {
                return Ok(None);
            }
            let block = Block::read(found, self.follow(found, value)?.as_deref().unwrap_or(value))?;
            Ok(block.and_then(|block| Some((block.get(key)?, Some(block)))))
        })
    }

    /// The value in the heap, if a RocksDB row holds a reference.
    fn follow(&self, key: &[u8], value: &[u8]) -> Result<Option<DBPinnableSlice<'_>>, Error> {
        let Some(number) = heap::read_reference(key, value) else { return Ok(None) };
        let missing = || Error::corrupt(format!("row {key:02x?}"), format!("the heap lacks value {number}"));
        let heap = self.families.heap.as_ref().ok_or_else(missing)?;
        let found = rocks::get(self.families.db, &heap.family, self.options(), number.to_be_bytes())?;
        found.ok_or_else(missing).map(Some)
    }

    /// Visits the rows from `from` (inclusive) to `to` (exclusive; `None`: the end, when going forward).
    pub(super) fn scan(
        &self,
        (from, to): (&[u8], Option<&[u8]>),
        order: Order,
        visit: Visitor<'_>,
    ) -> Result<(), Error> {
        let mut visit = |key: &[u8], value: &[u8]| match (order, key < from, to.is_some_and(|to| key >= to)) {
            (_, false, false) => visit(key, value),
            (Order::Forward, _, true) | (Order::Backward, true, _) => Ok(ControlFlow::Break(())),
            _ => Ok(ControlFlow::Continue(())),
        };
        let mut visit = |key: &[u8], value: &[u8]| {
            if !self.shows_ledger && key.starts_with(heap::LEDGER) {
                return Ok(ControlFlow::Continue(()));
            }
            let may_be_in_range = to.is_none_or(|to| key < to) || block::is_key(key);
            let in_heap = if may_be_in_range { self.follow(key, value)? } else { None };
            let value = in_heap.as_deref().unwrap_or(value);
            let Some(block) = Block::read(key, value)? else { return visit(key, value) };
            let mut messages = block.messages();
            while let Some(((life, offset), value)) = match order {
                Order::Forward => messages.next(),
                Order::Backward => messages.next_back(),
            } {
                if visit(&keys::message(life, offset), value)?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
            Ok(ControlFlow::Continue(()))
        };
        // The range may end within a block, whose key is then beyond it.
        match (order, to) {
            (Order::Backward, Some(to)) => {
                let next = self.next_of_life(to, |key, _| Ok(Some(successor(key.to_vec()))))?;
                let range = (from, next.as_deref().unwrap_or(to));
                rocks::scan_back(self.families.db, &self.families.rows, self.options(), range, &mut visit)
            }
            _ => {
                let end = to.and_then(end_of_messages);
                rocks::scan(
                    self.families.db,
                    &self.families.rows,
                    self.options(),
                    from,
                    end.as_deref().or(to),
                    &mut visit,
                )
            }
        }
    }

    /// Extends the exclusive `end` of a range beyond the key of every block that has ever held one of its messages.
    ///
    /// Such a key belongs to a later message. Blocks split but never merge, and a redaction adds only a few bytes to a message.
    pub(super) fn end_of_blocks(&self, end: &[u8]) -> Result<Vec<u8>, Error> {
        let Some(end_of_life) = end_of_messages(end) else { return Ok(end.to_vec()) };
        let mut found = None;
        let mut passed = 0;
        self.scan((end, Some(&end_of_life)), Order::Forward, &mut |key, value| {
            passed += value.len();
            found = (passed > 4 * BYTES_MAX).then(|| key.to_vec());
            Ok(if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        Ok(found.unwrap_or(end_of_life))
    }

    /// If `key` lies among the messages of a life, reads the first RocksDB row of that life at or after it.
    fn next_of_life<T>(
        &self,
        key: &[u8],
        read: impl Fn(&[u8], &[u8]) -> Result<Option<T>, Error>,
    ) -> Result<Option<T>, Error> {
        let (Some(end), mut found) = (end_of_messages(key), None) else { return Ok(None) };
        rocks::scan(
            self.families.db,
            &self.families.rows,
            self.options(),
            key,
            Some(&end),
            &mut |key, value| {
                found = read(key, value)?;
                Ok(ControlFlow::Break(()))
            },
        )?;
        Ok(found)
    }

    fn options(&self) -> ReadOptions {
        let mut options = ReadOptions::default();
        if let Some(snapshot) = self.snapshot {
            options.set_snapshot(snapshot);
        }
        options.fill_cache(self.fills_cache);
        options
    }
}

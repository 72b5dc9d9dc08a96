//! Counts what owners read of their rows, also while they apply commands.

use std::borrow::Borrow;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use roomkeeper_room::{MemRows, Rows, RowsError, Visitor};

/// What was read since the counts were last taken.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Counts {
    pub(crate) rows: usize,
    pub(crate) bytes: usize,
    /// The most bytes of looked-up rows that were in memory at once. A scan only lends its rows.
    pub(crate) held_max: usize,
}

#[derive(Default)]
pub(super) struct Counter {
    counts: Counts,
    held: usize,
    /// What was held when the counts were last taken.
    held_before: usize,
    /// Forward scans, which are never reset.
    pub(super) scans: u64,
}

impl Counter {
    pub(super) fn take(&mut self) -> Counts {
        self.held_before = self.held;
        std::mem::take(&mut self.counts)
    }

    fn count(&mut self, bytes: usize) {
        self.counts.rows += 1;
        self.counts.bytes += bytes;
    }
}

pub(super) struct CountedRows<R> {
    pub(super) rows: R,
    pub(super) counter: Arc<Mutex<Counter>>,
}

/// A row's value, which counts as held until its last slice is dropped.
struct Held {
    value: Bytes,
    counter: Arc<Mutex<Counter>>,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.value
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.counter.lock().held -= self.value.len();
    }
}

impl<R: Borrow<MemRows>> Rows for CountedRows<R> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        let value = self.rows.borrow().get(key)?;
        let len = value.as_ref().map_or(0, Bytes::len);
        let mut counter = self.counter.lock();
        counter.count(len);
        counter.held += len;
        counter.counts.held_max =
            counter.counts.held_max.max(counter.held.saturating_sub(counter.held_before));
        drop(counter);
        Ok(value.map(|value| Bytes::from_owner(Held { value, counter: self.counter.clone() })))
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.counter.lock().scans += 1;
        self.rows.borrow().scan(from, to, &mut |key, value| {
            self.counter.lock().count(value.len());
            visit(key, value)
        })
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.rows.borrow().scan_back(from, to, &mut |key, value| {
            self.counter.lock().count(value.len());
            visit(key, value)
        })
    }
}

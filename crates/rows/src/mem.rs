//! Rows in memory: for tests and models, here and in other crates.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use crate::{Rows, RowsError, Visitor, Write};

/// One shard's rows in memory. Two are equal when their rows are, byte for byte.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemRows {
    rows: BTreeMap<Bytes, Bytes>,
}

impl MemRows {
    /// Makes the writes in order.
    ///
    /// # Panics
    /// If a row is inserted under a key that has one.
    pub fn apply_writes(&mut self, writes: &[Write]) {
        for write in writes {
            match write {
                Write::Put(key, value) => {
                    self.rows.insert(key.clone(), value.clone());
                }
                Write::Insert(key, value) => {
                    let former = self.rows.insert(key.clone(), value.clone());
                    assert!(former.is_none(), "row {key:02x?} is inserted twice");
                }
                Write::Delete(key) => {
                    self.rows.remove(key);
                }
                Write::DeleteRange(from, to) => {
                    self.rows.retain(|key, _| key < from || key >= to);
                }
                Write::OfferBlock(..) => {}
            }
        }
    }

    fn range(&self, from: &[u8], to: &[u8]) -> impl DoubleEndedIterator<Item = (&Bytes, &Bytes)> {
        // A map has no range that ends before it begins.
        let range = (Bound::Included(from), Bound::Excluded(to.max(from)));
        self.rows.range::<[u8], _>(range)
    }

    /// All rows in key order.
    pub fn iter(&self) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        self.rows.iter()
    }
}

impl Rows for MemRows {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        Ok(self.rows.get(key).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        show(self.range(from, to), visit);
        Ok(())
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        show(self.range(from, to).rev(), visit);
        Ok(())
    }
}

fn show<'r>(rows: impl Iterator<Item = (&'r Bytes, &'r Bytes)>, visit: Visitor<'_>) {
    for (key, value) in rows {
        if visit(key, value).is_break() {
            break;
        }
    }
}

//! How a search reads a range of the log. The gateway's tests check its hits.

use std::cell::Cell;

use bytes::Bytes;
use roomkeeper_room::read::SearchReader;
use roomkeeper_room::{Rows, RowsError, Visitor};

use super::*;

/// Notes whether any scan went backward.
struct Directions<'r> {
    rows: &'r MemRows,
    went_back: Cell<bool>,
}

impl Rows for Directions<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        self.rows.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.rows.scan(from, to, visit)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.went_back.set(true);
        self.rows.scan_back(from, to, visit)
    }
}

#[test]
fn newest_items_are_read_forward_if_they_are_small_whatever_the_size_of_the_room() {
    let mut shard = Shard::with(RoomOptions::default());
    shard.ok(together((1..=8).map(|number| say("ann", number, "short"))));
    let newest: Vec<_> = shard.items().into_iter().rev().collect();
    let size = newest[0].size();
    // A room's bytes include its files.
    let room = RoomInfo { bytes: 1 << 30, ..shard.info() };

    for (max_bytes, count, goes_back) in
        [(1 << 20, 8, false), (8 * size, 8, true), (3 * size, 3, true), (0, 1, true)]
    {
        let rows = Directions { rows: &shard.rows, went_back: Cell::new(false) };
        let reader = SearchReader { rows: &rows, room: &room };
        assert_eq!(reader.newest_items(room.first..room.next, max_bytes).unwrap(), newest[..count]);
        assert_eq!(rows.went_back.get(), goes_back, "{max_bytes}");
    }
}

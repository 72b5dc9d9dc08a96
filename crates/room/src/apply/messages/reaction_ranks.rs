//! Keeps the kinds of a message's reactions sorted by their users, so that a page reads the most used ones in one short scan.
//!
//! The kinds form an array with one row per place. A count changes by one, so its kind only swaps places with the first or the last kind
//! of the same count, which bisection finds. Keys that contained the count would leave a deleted row for every reaction in the scan's way.

use std::ops::Range;

use bytes::Bytes;

use crate::apply::run::overlay::Run;
use crate::row::{CountRow, RankRow, ReactionKind};
use crate::tables::reaction_keys::TotalsKeys;
use crate::{Rows, RowsError};

/// The kinds of one message, the most used first.
pub(crate) struct Ranks<'a, 'r, R> {
    pub(crate) run: &'a mut Run<'r, R>,
    pub(crate) keys: TotalsKeys,
}

impl<R: Rows> Ranks<'_, '_, R> {
    /// Counts one more user of a kind. A new kind keeps `data`.
    pub(crate) fn add_user(&mut self, kind: ReactionKind, data: Bytes) -> Result<(), RowsError> {
        let place = self.run.counter(&self.keys.place(kind))?;
        if place == 0 {
            let last = self.run.counter(&self.keys.kinds())? + 1;
            self.run.put_counter(self.keys.kinds(), last);
            self.move_to(last, &RankRow { users: 1, kind, data });
            return Ok(());
        }
        let mut rank = self.read(place)?;
        rank.users += 1;
        let first = self.first_below(rank.users, 1..place)?;
        self.swap(place, first, &rank)
    }

    /// Counts one user less. A kind without users leaves no rows.
    pub(crate) fn remove_user(&mut self, kind: ReactionKind) -> Result<(), RowsError> {
        let place = self.run.counter(&self.keys.place(kind))?;
        let kinds = self.run.counter(&self.keys.kinds())?;
        let mut rank = self.read(place)?;
        if rank.users > 1 {
            let last = self.first_below(rank.users, place + 1..kinds + 1)? - 1;
            rank.users -= 1;
            return self.swap(place, last, &rank);
        }
        // All later kinds have one user too.
        let last = self.read(kinds)?;
        self.move_to(place, &last);
        self.run.delete(self.keys.rank(kinds));
        self.run.delete(self.keys.place(kind));
        self.run.put_counter(self.keys.kinds(), kinds - 1);
        Ok(())
    }

    /// The first of these places whose kind has fewer users, or else their end.
    fn first_below(&mut self, users: u64, mut places: Range<u32>) -> Result<u32, RowsError> {
        while !places.is_empty() {
            let middle = places.start.midpoint(places.end);
            match self.read(middle)?.users < users {
                true => places.end = middle,
                false => places.start = middle + 1,
            }
        }
        Ok(places.start)
    }

    /// Stores the changed kind of the place `from` at `to`, whose kind moves the other way.
    fn swap(&mut self, from: u32, to: u32, rank: &RankRow) -> Result<(), RowsError> {
        if from == to {
            self.run.put(self.keys.rank(to), rank.encode());
        } else {
            let displaced = self.read(to)?;
            self.move_to(from, &displaced);
            self.move_to(to, rank);
        }
        Ok(())
    }

    fn move_to(&mut self, place: u32, rank: &RankRow) {
        self.run.put(self.keys.rank(place), rank.encode());
        self.run.put_counter(self.keys.place(rank.kind), place);
    }

    /// Counts as work.
    fn read(&mut self, place: u32) -> Result<RankRow, RowsError> {
        self.run.meter.count(1, 0)?;
        let key = self.keys.rank(place);
        RankRow::decode(&key, &self.run.get(&key)?.ok_or_else(|| RowsError::missing(&key))?)
    }
}

impl<R: Rows> Run<'_, R> {
    /// The number in a [`CountRow`], or 0 without one.
    pub(crate) fn counter(&mut self, key: &[u8]) -> Result<u32, RowsError> {
        self.get(key)?.map_or(Ok(0), |value| CountRow::decode(key, &value).map(|row| row.0))
    }

    pub(crate) fn put_counter(&mut self, key: Vec<u8>, count: u32) {
        match count {
            0 => self.delete(key),
            _ => self.put(key, CountRow(count).encode()),
        }
    }
}

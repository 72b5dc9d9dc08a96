//! Which message ids the rows of a busy room cannot have. A publish asks for each of its ids whether it is known, and nearly
//! always it is not: this saves the search in the store.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::ops::ControlFlow;

use bytes::Bytes;
use lru::LruCache;
use roomkeeper_room::{Rows, RowsError, Visitor, Write, keys};
use roomkeeper_types::{LifeId, MessageId};

/// Rooms of a shard that are watched. The one that got no message for the longest time goes first.
const ROOMS_MAX: NonZeroUsize = NonZeroUsize::new(8).unwrap();
/// Ids kept of a room: about as many as busy clients have in progress.
const IDS_MAX: usize = 4_096;
/// Ids that are read at first. With some of clients whose clocks are ahead among them, others are still found to be new.
const IDS_READ: usize = 1_024;
/// A room is worth it from so many searches on.
const SEARCHES_MIN: u32 = 64;

/// The greatest message ids of a shard's busy rooms. Ids begin with the time at which they were made, so a new one is
/// among the greatest, and is compared with those alone.
pub(crate) struct NewIds {
    rooms: RefCell<LruCache<LifeId, Room>>,
}

enum Room {
    /// How often the store was searched.
    Searched(u32),
    Known(Greatest),
}

/// Every id of the room's rows that is greater than `floor` is in `above`. An id in there may have gone from the rows.
struct Greatest {
    floor: Option<MessageId>,
    above: BTreeSet<MessageId>,
}

impl Default for NewIds {
    fn default() -> Self {
        Self { rooms: RefCell::new(LruCache::new(ROOMS_MAX)) }
    }
}

impl NewIds {
    /// Forgets everything: the rows were replaced.
    pub(crate) fn clear(&mut self) {
        self.rooms.get_mut().clear();
    }

    /// To be told of all writes, before or after they are made.
    pub(crate) fn wrote(&mut self, writes: &[Write]) {
        for write in writes {
            if let Write::Put(key, _) = write
                && let Some((life, id)) = keys::read_id_key(key)
                && let Some(Room::Known(room)) = self.rooms.get_mut().peek_mut(&life)
            {
                room.add(id);
            }
        }
    }

    fn is_new<R: Rows>(&self, rows: &R, life: LifeId, id: MessageId) -> Result<bool, RowsError> {
        let mut rooms = self.rooms.borrow_mut();
        let room = rooms.get_or_insert_mut(life, || Room::Searched(0));
        match room {
            Room::Known(room) => return Ok(room.has_not(id)),
            Room::Searched(searches) if *searches < SEARCHES_MIN => *searches += 1,
            Room::Searched(_) => *room = Room::Known(Greatest::read(rows, life)?),
        }
        Ok(false)
    }
}

impl Greatest {
    fn read<R: Rows>(rows: &R, life: LifeId) -> Result<Self, RowsError> {
        let (from, to) = keys::life_range(keys::ID_TABLE, life);
        let mut room = Self { floor: None, above: BTreeSet::new() };
        rows.scan_back(&from, &to, &mut |key, _| {
            let id = keys::read_id_key(key).map(|(_, id)| id);
            if room.above.len() == IDS_READ {
                room.floor = id;
                return ControlFlow::Break(());
            }
            room.above.extend(id);
            ControlFlow::Continue(())
        })?;
        Ok(room)
    }

    fn has_not(&self, id: MessageId) -> bool {
        Some(id) > self.floor && !self.above.contains(&id)
    }

    fn add(&mut self, id: MessageId) {
        if Some(id) > self.floor {
            self.above.insert(id);
        }
        if self.above.len() > IDS_MAX {
            self.floor = self.above.pop_first();
        }
    }
}

/// A shard's rows, without a search for ids that are new.
pub(crate) struct Searched<'r, R> {
    pub(crate) rows: &'r R,
    pub(crate) new: &'r NewIds,
}

impl<R: Rows> Rows for Searched<'_, R> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        match keys::read_id_key(key) {
            Some((life, id)) if self.new.is_new(self.rows, life, id)? => Ok(None),
            _ => self.rows.get(key),
        }
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.rows.scan(from, to, visit)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.rows.scan_back(from, to, visit)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};
    use roomkeeper_room::MemRows;
    use roomkeeper_types::ShardId;

    use super::*;

    const LIFE: LifeId = LifeId { shard: ShardId(0), index: 1, ordinal: 0 };

    /// Rows that count how often they are searched.
    struct Counted(MemRows, Cell<usize>);

    impl Rows for Counted {
        fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
            self.1.set(self.1.get() + 1);
            self.0.get(key)
        }

        fn scan(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
            self.0.scan(from, to, visit)
        }

        fn scan_back(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
            self.0.scan_back(from, to, visit)
        }
    }

    #[test]
    fn ids_in_any_order_are_found_as_without_it_and_new_ones_mostly_without_a_search() {
        const MESSAGES: u64 = 20_000;
        const SEED: u64 = 7;
        println!("seed {SEED}");
        let mut random = StdRng::seed_from_u64(SEED);
        let mut rows = Counted(MemRows::default(), Cell::new(0));
        let (mut new, mut published) = (NewIds::default(), Vec::new());
        for now in 0..MESSAGES {
            let made = match random.random_range(0..100) {
                // Seldom from a client whose clock is wrong, or that was offline.
                0 => random.random_range(0..2 * MESSAGES),
                _ => now.saturating_sub(random.random_range(0..500)),
            };
            let mut id = [0; 16];
            id[..8].copy_from_slice(&made.to_be_bytes());
            id[8..].copy_from_slice(&random.random::<[u8; 8]>());
            let again = random.random_range(0..=published.len() * 2);
            for id in [Some(MessageId(id)), published.get(again).copied()].into_iter().flatten() {
                let key = keys::id(LIFE, id);
                let found = Searched { rows: &rows, new: &new }.get(&key).unwrap();
                assert_eq!(found, rows.0.get(&key).unwrap(), "{id} at {now}");
            }
            let write =
                [Write::Put(keys::id(LIFE, MessageId(id)).to_vec().into(), Bytes::from_static(b"known"))];
            rows.0.apply_writes(&write);
            new.wrote(&write);
            published.push(MessageId(id));
            if now == MESSAGES / 2 {
                new.clear();
            }
        }
        let searches = rows.1.get();
        assert!(searches < 15_000, "{searches} searches for {MESSAGES} new ids and 10,000 that were there");
    }
}

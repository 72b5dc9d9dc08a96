//! Saves most lookups in the id index of busy rooms. A publish looks up each of its ids, and nearly all of them are new.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::ops::ControlFlow;

use bytes::Bytes;
use lru::LruCache;
use roomkeeper_types::{LifeId, MessageId, Timestamp};

use super::keys;
use super::random_ids::{FilterBudget, RandomIds};
use crate::{Rows, RowsError, Visitor, Write};

/// Rooms that are tracked per shard. The least recently used one is evicted.
const ROOMS_MAX: NonZeroUsize = NonZeroUsize::new(8).unwrap();
/// Ids kept of a room: about as many as busy clients have in flight.
const IDS_MAX: usize = 4_096;
/// Ids that are read at first. With some of clients whose clocks are ahead among them, others are still found to be new.
const IDS_READ: usize = 1_024;
/// Lookups after which a room's greatest ids are loaded.
const SEARCHES_MIN: u32 = 64;
/// The ceiling stays between one and two of these spans ahead of the shard's time.
const HEADROOM_MS: u64 = 3_600_000;

/// The message ids of a shard's busy rooms. Most ids begin with the time at which they were made, so a new one is
/// among the greatest, and is compared with those alone. Random ids need a Bloom filter of them all.
pub struct IdFilter {
    /// Ids from here on count as random, like those of grants and of apps' messages. Among the greatest, they would displace all others.
    ceiling: MessageId,
    rooms: RefCell<LruCache<LifeId, Room>>,
    budget: FilterBudget,
}

struct Room {
    ordered: Ordered,
    random: RandomIds,
}

enum Ordered {
    /// How often the store was searched.
    Searched(u32),
    Known(Greatest),
}

/// Every id of the room's rows between `floor` and the ceiling is in `above`. An id in there may have gone from the rows.
struct Greatest {
    floor: Option<MessageId>,
    above: BTreeSet<MessageId>,
}

impl IdFilter {
    /// An empty filter, whose Bloom filters take their memory from `budget`.
    #[must_use]
    pub fn new(budget: FilterBudget) -> Self {
        Self { ceiling: MessageId([0; 16]), rooms: RefCell::new(LruCache::new(ROOMS_MAX)), budget }
    }

    /// Forgets everything: the rows were replaced.
    pub fn clear(&mut self) {
        self.rooms.get_mut().clear();
    }

    /// Tells the shard's time. Until then, all ids count as random. About once an hour the filter begins anew, without the ids that the rows
    /// have forgotten.
    pub fn advance(&mut self, now: Timestamp) {
        if first_id_after(now, HEADROOM_MS) > self.ceiling {
            self.ceiling = first_id_after(now, 2 * HEADROOM_MS);
            self.clear();
        }
    }

    /// Must be called with all writes, before or after they are made.
    pub fn wrote(&mut self, writes: &[Write]) {
        for write in writes {
            if let Write::Put(key, _) | Write::Insert(key, _) = write
                && let Some((life, id)) = keys::read_id_key(key)
                && let Some(room) = self.rooms.get_mut().peek_mut(&life)
            {
                if id >= self.ceiling {
                    room.random.add(id);
                } else if let Ordered::Known(greatest) = &mut room.ordered {
                    greatest.add(id);
                }
            }
        }
    }

    /// Wraps a shard's rows, so that the lookup of an id which is certainly new does not reach the store.
    pub fn over<'r, R: Rows>(&'r self, rows: &'r R) -> impl Rows + 'r {
        Filtered { rows, filter: self }
    }

    fn is_new<R: Rows>(&self, rows: &R, life: LifeId, id: MessageId) -> Result<bool, RowsError> {
        let mut rooms = self.rooms.borrow_mut();
        let room = rooms.get_or_insert_mut(life, || Room {
            ordered: Ordered::Searched(0),
            random: RandomIds::new(self.ceiling, self.budget.clone()),
        });
        if id >= self.ceiling {
            return room.random.lacks(rows, life, id);
        }
        match &mut room.ordered {
            Ordered::Known(greatest) => return Ok(greatest.lacks(id)),
            Ordered::Searched(searches) if *searches < SEARCHES_MIN => *searches += 1,
            Ordered::Searched(_) => room.ordered = Ordered::Known(Greatest::read(rows, life, self.ceiling)?),
        }
        Ok(false)
    }
}

/// The least UUIDv7 of that time: its first 48 bits are the milliseconds.
fn first_id_after(time: Timestamp, millis: u64) -> MessageId {
    MessageId((u128::from(time.millis().saturating_add(millis)) << 80).to_be_bytes())
}

impl Greatest {
    fn read<R: Rows>(rows: &R, life: LifeId, ceiling: MessageId) -> Result<Self, RowsError> {
        let (from, to) = (keys::id(life, MessageId([0; 16])), keys::id(life, ceiling));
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

    fn lacks(&self, id: MessageId) -> bool {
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
struct Filtered<'r, R> {
    rows: &'r R,
    filter: &'r IdFilter,
}

impl<R: Rows> Rows for Filtered<'_, R> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        match keys::read_id_key(key) {
            Some((life, id)) if self.filter.is_new(self.rows, life, id)? => Ok(None),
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

    use roomkeeper_types::ShardId;

    use super::*;
    use crate::MemRows;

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
        let mut stream = blake3::Hasher::new().finalize_xof();
        let mut random_below = |end: u64| {
            let mut bytes = [0; 8];
            stream.fill(&mut bytes);
            u64::from_be_bytes(bytes) % end
        };
        let mut rows = Counted(MemRows::default(), Cell::new(0));
        let (mut new, mut published) = (IdFilter::new(FilterBudget::default()), Vec::new());
        // One message a second, so that the ceiling moves several times.
        for now in 0..MESSAGES {
            new.advance(Timestamp(now * 1_000));
            let made = match random_below(100) {
                // Seldom from a client whose clock is wrong, or that was offline.
                0 => random_below(2 * MESSAGES),
                _ => now.saturating_sub(random_below(500)),
            };
            let mut id = first_id_after(Timestamp(made * 1_000), 0).0;
            id[8..].copy_from_slice(&random_below(u64::MAX).to_be_bytes());
            let again = random_below(published.len() as u64 * 2 + 1) as usize;
            for id in [Some(MessageId(id)), published.get(again).copied()].into_iter().flatten() {
                let key = keys::id(LIFE, id);
                let found = new.over(&rows).get(&key).unwrap();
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

    fn random_id(n: usize) -> MessageId {
        MessageId(*blake3::hash(&n.to_be_bytes()).as_bytes().first_chunk().unwrap())
    }

    /// Publishes the random ids of these numbers, and retries an older one after each. Returns the searches for the new ones.
    fn publish_random(filter: &mut IdFilter, rows: &mut Counted, numbers: std::ops::Range<usize>) -> usize {
        let mut searches = 0;
        for n in numbers {
            let key = keys::id(LIFE, random_id(n));
            assert_eq!(filter.over(&*rows).get(&key).unwrap(), None);
            searches += rows.1.take();
            let write = [Write::Put(key.to_vec().into(), Bytes::from_static(b"known"))];
            filter.wrote(&write);
            rows.0.apply_writes(&write);
            for older in [n, n / 2] {
                let found = filter.over(&*rows).get(&keys::id(LIFE, random_id(older))).unwrap();
                assert!(found.is_some(), "id {older} after id {n}");
            }
            rows.1.take();
        }
        searches
    }

    #[test]
    fn random_ids_are_found_while_their_filter_loads_and_new_ones_need_few_searches() {
        let mut rows = Counted(MemRows::default(), Cell::new(0));
        let mut filter = IdFilter::new(FilterBudget::default());
        for start in [0, 10_000, 20_000] {
            filter.clear();
            let searches = publish_random(&mut filter, &mut rows, start..start + 10_000);
            assert!(searches < 600, "{searches} searches for 10,000 new ids after {start}");
        }
    }

    #[test]
    fn room_beyond_the_budget_is_searched_and_gives_its_memory_back() {
        // The first filter, of 4,096 ids.
        let budget = FilterBudget::new(8 << 10);
        for _shard in 0..2 {
            let mut rows = Counted(MemRows::default(), Cell::new(0));
            let mut filter = IdFilter::new(budget.clone());
            assert!(publish_random(&mut filter, &mut rows, 0..4_097) < 100);
            assert_eq!(publish_random(&mut filter, &mut rows, 4_097..4_197), 100);
        }
    }

    #[test]
    fn many_random_ids_in_a_room_cost_new_ids_no_search() {
        let now = Timestamp(1_800_000_000_000);
        let mut rows = Counted(MemRows::default(), Cell::new(0));
        let mut filter = IdFilter::new(FilterBudget::default());
        filter.advance(now);
        let mut publish = |id| {
            let key = keys::id(LIFE, id);
            assert_eq!(filter.over(&rows).get(&key).unwrap(), None);
            let write = [Write::Put(key.to_vec().into(), Bytes::from_static(b"known"))];
            rows.0.apply_writes(&write);
            filter.wrote(&write);
            rows.1.take()
        };
        for n in 0..2 * IDS_MAX {
            publish(random_id(n));
        }
        let searches: usize = (0..1_000).map(|n| publish(first_id_after(now, n))).sum();
        assert!(searches <= SEARCHES_MIN as usize + 1, "{searches}");
    }
}

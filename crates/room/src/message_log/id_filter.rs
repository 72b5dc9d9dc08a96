//! Saves most lookups in the id index of busy rooms. A publish looks up each of its ids, and nearly all of them are new.

use std::cell::RefCell;
use std::ops::Range;

use bytes::Bytes;
use roomkeeper_types::{LifeId, MessageId, Timestamp};

use super::keys;
use super::ordered_ids::OrderedIds;
use super::random_ids::{FilterBudget, RandomIds};
use crate::{Rows, RowsError, Visitor, Write};

/// The ceiling stays between one and two of these spans ahead of the shard's time.
const HEADROOM_MS: u64 = 3_600_000;

/// The message ids of a shard's busy rooms. Most ids begin with the time at which they were made, so a new one is
/// among the greatest, and is compared with those alone. Random ids need a Bloom filter of them all.
pub struct IdFilter {
    /// From the shard's time to the **ceiling**. Ids from there on count as random, like those of grants and of apps' messages.
    future: Range<MessageId>,
    ordered: RefCell<OrderedIds>,
    random: RefCell<RandomIds>,
    budget: FilterBudget,
}

impl IdFilter {
    /// An empty filter, whose Bloom filters take their memory from `budget`.
    #[must_use]
    pub fn new(budget: FilterBudget) -> Self {
        let least = MessageId([0; 16]);
        let random = RandomIds::new(least, budget.clone()).into();
        Self { future: least..least, ordered: RefCell::default(), random, budget }
    }

    /// Forgets everything: the rows were replaced.
    pub fn clear(&mut self) {
        self.ordered = RefCell::default();
        self.random = RandomIds::new(self.future.end, self.budget.clone()).into();
    }

    /// Tells the shard's time. Until then, all ids count as random. About once an hour the filter begins anew, without the ids that the rows
    /// have forgotten.
    pub fn advance(&mut self, now: Timestamp) {
        self.future.start = first_id_after(now, 1);
        if first_id_after(now, HEADROOM_MS) > self.future.end {
            self.future.end = first_id_after(now, 2 * HEADROOM_MS);
            self.clear();
        }
    }

    /// Must be called with all writes, which must be made before the next lookup.
    pub fn wrote(&mut self, writes: &[Write]) {
        for write in writes {
            if let Write::Put(key, _) | Write::Insert(key, _) = write
                && let Some((life, id)) = keys::read_id_key(key)
            {
                if id >= self.future.end {
                    self.random.get_mut().add(life, id);
                } else {
                    self.ordered.get_mut().add(life, id);
                }
            }
        }
    }

    /// Wraps a shard's rows, so that the lookup of an id which is certainly new does not reach the store.
    pub fn over<'r, R: Rows>(&'r self, rows: &'r R) -> impl Rows + 'r {
        Filtered { rows, filter: self }
    }

    fn is_new<R: Rows>(&self, rows: &R, life: LifeId, id: MessageId) -> Result<bool, RowsError> {
        match id >= self.future.end {
            true => self.random.borrow_mut().lacks(rows, life, id),
            false => self.ordered.borrow_mut().lacks(rows, life, id, &self.future),
        }
    }
}

/// The least UUIDv7 of that time: its first 48 bits are the milliseconds.
fn first_id_after(time: Timestamp, millis: u64) -> MessageId {
    MessageId((u128::from(time.millis().saturating_add(millis)) << 80).to_be_bytes())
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
    use crate::message_log::busy_rooms::SEARCHES_PER_LOAD;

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
    fn many_busy_rooms_need_few_searches_and_keep_their_ids_when_the_filter_begins_anew() {
        const IDS: usize = 70_000;
        let now = Timestamp(1_800_000_000_000);
        let ordered = |n: usize| first_id_after(now, n as u64);
        for id in [&ordered as &dyn Fn(usize) -> MessageId, &random_id] {
            let mut rows = Counted(MemRows::default(), Cell::new(0));
            let mut filter = IdFilter::new(FilterBudget::default());
            // Batches of 100 go to 30 rooms in turn.
            let key = |n: usize| keys::id(LifeId { index: n as u64 / 100 % 30, ..LIFE }, id(n));
            let mut searches = 0;
            for n in 0..IDS {
                filter.advance(Timestamp(now.millis() + n as u64));
                assert_eq!(filter.over(&rows).get(&key(n)).unwrap(), None);
                searches += rows.1.take();
                let write = [Write::Put(key(n).to_vec().into(), Bytes::from_static(b"known"))];
                filter.wrote(&write);
                rows.0.apply_writes(&write);
                assert!(filter.over(&rows).get(&key(n - n % 4_000 / 2)).unwrap().is_some(), "{n}");
                rows.1.take();
            }
            assert!(searches < IDS / 10, "{searches}");
        }
    }

    #[test]
    fn searches_grow_gradually_beyond_the_budget_which_a_dropped_filter_gives_back() {
        // The first filter, of 4,096 ids.
        let budget = FilterBudget::new(8 << 10);
        for _shard in 0..2 {
            let mut rows = Counted(MemRows::default(), Cell::new(0));
            let mut filter = IdFilter::new(budget.clone());
            assert!(publish_random(&mut filter, &mut rows, 0..4_097) < 100);
            assert!(publish_random(&mut filter, &mut rows, 4_097..8_192) < 400);
            let mut other_rows = Counted(MemRows::default(), Cell::new(0));
            assert_eq!(publish_random(&mut IdFilter::new(budget.clone()), &mut other_rows, 0..200), 200);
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
        for n in 0..8_000 {
            publish(random_id(n));
        }
        let searches: usize = (0..1_000).map(|n| publish(first_id_after(now, n))).sum();
        assert!(searches <= SEARCHES_PER_LOAD as usize + 1, "{searches}");
    }
}

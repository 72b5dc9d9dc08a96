//! Start-time fair queueing, without I/O.
//!
//! Each key has a lane, which counts the cost of the items that have left it. The lane with the lowest count goes next. A lane that
//! becomes busy starts at the count that was served last, so it goes at once but has saved nothing while it was idle.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::Hash;

/// A queue that never empties forgets its idle lanes when it has at least this many lanes.
const PRUNE_AT_MIN: usize = 1_024;
/// An empty queue keeps the memory for this many lanes.
const SPARE_LANES: usize = 32;

/// Items in the order of their keys' usage. Each key's items keep their order.
pub struct FairQueue<K, T> {
    lanes: HashMap<K, Lane<T>>,
    /// The lanes that have items and are not skipped.
    ready: BTreeMap<Rank, K>,
    skipped: BTreeMap<Rank, K>,
    /// The virtual time: the highest usage at which an item has left.
    clock: u64,
    tickets: u64,
    len: usize,
    prune_at: usize,
}

/// Names an item in its queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(u64);

/// The waiting items of one key.
pub struct Lane<T> {
    used: u64,
    cost: u64,
    entries: VecDeque<Entry<T>>,
}

struct Entry<T> {
    ticket: Ticket,
    cost: u32,
    item: T,
}

/// Of lanes with equal usage, the cheapest item goes first, and then the oldest.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    used: u64,
    cost: u32,
    ticket: Ticket,
}

impl<T> Lane<T> {
    /// The cost of all its items.
    #[must_use]
    pub fn cost(&self) -> u64 {
        self.cost
    }

    /// Its items, oldest first.
    pub fn items(&self) -> impl Iterator<Item = &T> {
        self.entries.iter().map(|entry| &entry.item)
    }

    fn rank(&self) -> Option<Rank> {
        self.entries.front().map(|entry| Rank { used: self.used, cost: entry.cost, ticket: entry.ticket })
    }
}

impl<K, T> Default for FairQueue<K, T> {
    fn default() -> Self {
        Self {
            lanes: HashMap::new(),
            ready: BTreeMap::new(),
            skipped: BTreeMap::new(),
            clock: 0,
            tickets: 0,
            len: 0,
            prune_at: PRUNE_AT_MIN,
        }
    }
}

impl<K: Hash + Eq + Clone, T> FairQueue<K, T> {
    /// How many items wait.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether no item waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Adds an item behind the others of its key. The key is charged `cost`, but at least 1, when the item leaves.
    pub fn push(&mut self, key: K, cost: u32, item: T) -> Ticket {
        let cost = cost.max(1);
        let ticket = Ticket(self.tickets);
        self.tickets += 1;
        self.len += 1;
        let lane = self.lane(key.clone());
        lane.cost += u64::from(cost);
        lane.entries.push_back(Entry { ticket, cost, item });
        if let Some(rank) = lane.rank().filter(|rank| rank.ticket == ticket) {
            self.ready.insert(rank, key);
        }
        ticket
    }

    /// The next item, and its lane.
    #[must_use]
    pub fn peek(&self) -> Option<(&T, &Lane<T>)> {
        let lane = &self.lanes[self.ready.first_key_value()?.1];
        Some((lane.items().next()?, lane))
    }

    /// Takes the next item, and charges its key.
    pub fn pop(&mut self) -> Option<T> {
        let (_, key) = self.ready.pop_first()?;
        let lane = self.lanes.get_mut(&key).expect("a ready key has a lane");
        let entry = lane.entries.pop_front().expect("a ready lane has an item");
        self.clock = self.clock.max(lane.used);
        lane.used += u64::from(entry.cost);
        lane.cost -= u64::from(entry.cost);
        if let Some(rank) = lane.rank() {
            self.ready.insert(rank, key);
        }
        self.count_out();
        Some(entry.item)
    }

    /// Takes an item out without a charge. `None`: it has left already.
    pub fn remove(&mut self, key: &K, ticket: Ticket) -> Option<T> {
        let lane = self.lanes.get_mut(key)?;
        let rank = lane.rank()?;
        let index = lane.entries.binary_search_by_key(&ticket, |entry| entry.ticket).ok()?;
        let entry = lane.entries.remove(index)?;
        lane.cost -= u64::from(entry.cost);
        for ranks in [&mut self.ready, &mut self.skipped] {
            let ranked = ranks.remove(&rank);
            ranks.extend(lane.rank().zip(ranked));
        }
        self.count_out();
        Some(entry.item)
    }

    /// Passes over the next item's lane until [`FairQueue::rewind`]. It keeps its place.
    pub fn skip(&mut self) {
        self.skipped.extend(self.ready.pop_first());
    }

    /// Brings the skipped lanes back.
    pub fn rewind(&mut self) {
        self.ready.append(&mut self.skipped);
    }

    /// The lanes that have items and are not skipped.
    pub fn lanes(&self) -> impl Iterator<Item = (&K, &Lane<T>)> {
        self.ready.values().map(|key| (key, &self.lanes[key]))
    }

    /// Charges a key for work that bypasses the queue. Refuses if the key has waiting items, or would then be more than `lead_max` ahead.
    pub(crate) fn try_bypass(&mut self, key: K, cost: u32, lead_max: u32) -> bool {
        self.prune();
        let used_max = self.clock + u64::from(lead_max);
        let lane = self.lane(key);
        let may_bypass = lane.entries.is_empty() && lane.used + u64::from(cost) <= used_max;
        if may_bypass {
            lane.used += u64::from(cost);
        }
        may_bypass
    }

    fn lane(&mut self, key: K) -> &mut Lane<T> {
        self.prune();
        let lane =
            self.lanes.entry(key).or_insert_with(|| Lane { used: 0, cost: 0, entries: VecDeque::new() });
        if lane.entries.is_empty() {
            lane.used = lane.used.max(self.clock);
        }
        lane
    }

    /// Usage counts only while somebody waits.
    fn count_out(&mut self) {
        self.len -= 1;
        if self.len == 0 {
            self.lanes.clear();
            self.lanes.shrink_to(SPARE_LANES);
            self.prune_at = PRUNE_AT_MIN;
        }
    }

    fn prune(&mut self) {
        if self.lanes.len() < self.prune_at {
            return;
        }
        // The clock moves past the forgotten lanes, or a stream of new keys would starve the others.
        let idle = self.lanes.values().filter(|lane| lane.entries.is_empty());
        self.clock = idle.map(|lane| lane.used).fold(self.clock, u64::max);
        self.lanes.retain(|_, lane| !lane.entries.is_empty());
        self.prune_at = PRUNE_AT_MIN.max(2 * self.lanes.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is an item of that key. A capital costs 3, and any other 1.
    fn push(queue: &mut FairQueue<char, char>, items: &str) -> Vec<Ticket> {
        let cost = |item: char| if item.is_uppercase() { 3 } else { 1 };
        items.chars().map(|item| queue.push(item.to_ascii_lowercase(), cost(item), item)).collect()
    }

    fn pop(queue: &mut FairQueue<char, char>, most: usize) -> String {
        std::iter::from_fn(|| queue.pop()).take(most).collect()
    }

    #[test]
    fn keys_get_equal_shares_of_the_cost_and_keep_their_order() {
        let mut queue = FairQueue::default();
        push(&mut queue, "AAabbbbbbb");
        assert_eq!(pop(&mut queue, 99), "bAbbbAbbab");
        assert!(queue.is_empty() && queue.lanes.is_empty());
    }

    #[test]
    fn newcomer_goes_next_but_has_saved_nothing() {
        let mut queue = FairQueue::default();
        push(&mut queue, "aaaaaaaa");
        pop(&mut queue, 5);
        push(&mut queue, "bbb");
        assert_eq!(pop(&mut queue, 99), "bababa");
    }

    #[test]
    fn key_with_one_item_at_a_time_pays_for_its_earlier_ones() {
        let mut queue = FairQueue::default();
        push(&mut queue, "Abbbbb");
        assert_eq!(pop(&mut queue, 2), "bA");
        push(&mut queue, "A");
        assert_eq!(pop(&mut queue, 99), "bbbAb");
    }

    #[test]
    fn skipped_lane_keeps_its_place_and_a_removed_item_is_free() {
        let mut queue = FairQueue::default();
        let tickets = push(&mut queue, "aAaabbbb");
        queue.skip();
        assert_eq!(queue.remove(&'a', tickets[1]), Some('A'));
        assert_eq!(queue.remove(&'a', tickets[0]), Some('a'));
        assert_eq!(pop(&mut queue, 2), "bb");
        assert_eq!(queue.remove(&'b', tickets[4]), None);
        queue.rewind();
        assert_eq!(queue.peek().unwrap().1.cost(), 2);
        assert_eq!(pop(&mut queue, 99), "aabb");
    }

    #[test]
    fn stream_of_new_keys_is_forgotten_and_starves_nobody() {
        let mut queue = FairQueue::default();
        queue.push(0, 2, 0);
        let served = (1..3 * PRUNE_AT_MIN).filter(|key| {
            queue.push(*key, 1, *key);
            assert!(queue.lanes.len() <= PRUNE_AT_MIN);
            queue.pop() == Some(0)
        });
        assert_eq!(served.count(), 1);
    }
}

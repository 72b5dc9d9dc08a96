//! The rows of rooms that the worker knows: those that it read or wrote, since nobody else writes them.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use bytes::Bytes;
use lru::LruCache;
use roomkeeper_types::{Offset, RoomName};

use crate::protocol::{Page, Range};

/// Bytes of rows that are kept. Beyond that, the room that was used longest ago is forgotten: its next event waits until the room
/// is settled and reads its rows again.
const KEPT_MAX: usize = 64 << 20;
/// Rooms that are kept, also without any rows; the same happens beyond that.
const ROOMS_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("not zero");
/// What a row costs beside its bytes.
const ROW_COST: usize = 128;

/// The rooms by last use.
pub(crate) struct Rooms {
    rooms: LruCache<RoomName, KnownRows>,
    bytes: usize,
}

impl Rooms {
    pub(crate) fn new() -> Self {
        Self { rooms: LruCache::new(ROOMS_MAX), bytes: 0 }
    }

    /// Takes out the rows of a room at `next`. `None`: they are not known, and what the node has applied is older.
    pub(crate) fn take(
        &mut self,
        room: &RoomName,
        (generation, next): (u64, Offset),
        is_settled: bool,
    ) -> Option<KnownRows> {
        let known = self
            .rooms
            .pop(room)
            .inspect(|rows| self.bytes -= rows.bytes)
            .filter(|rows| (rows.generation, rows.next) == (generation, next));
        known.or_else(|| is_settled.then(|| KnownRows { generation, next, ..KnownRows::default() }))
    }

    /// Puts them back.
    pub(crate) fn keep(&mut self, room: RoomName, rows: KnownRows) {
        self.bytes += rows.bytes;
        let replaced = self.rooms.push(room, rows);
        self.bytes -= replaced.map_or(0, |(_, rows)| rows.bytes);
        while self.bytes > KEPT_MAX
            && let Some((_, rows)) = self.rooms.pop_lru()
        {
            self.bytes -= rows.bytes;
        }
    }
}

/// What is known of one room's rows.
#[derive(Default)]
pub(crate) struct KnownRows {
    /// See [`Run::generation`](crate::Run::generation).
    generation: u64,
    /// The offset that the room's next message gets: the version of its rows.
    pub(crate) next: Offset,
    /// `None`: there is no such row.
    rows: BTreeMap<Bytes, Option<Bytes>>,
    /// Where the node has no rows that are not in `rows`: from a key (included) to a key (excluded). They do not touch.
    known: BTreeMap<Bytes, Bytes>,
    bytes: usize,
    /// What rows were before a publish changed them; the first change of a key comes first.
    before: Vec<(Bytes, Option<Option<Bytes>>)>,
}

/// Asks the node for rows.
pub(crate) type Ask<'a, E> = &'a mut dyn FnMut(Range) -> Result<Page, E>;

impl KnownRows {
    /// One row.
    pub(crate) fn get<E>(&mut self, key: &Bytes, ask: Ask<'_, E>) -> Result<Option<Bytes>, E> {
        if let Some(row) = self.rows.get(key) {
            return Ok(row.clone());
        }
        let end = successor(key);
        if self.known_from(key).is_some() {
            return Ok(None);
        }
        let page = ask(Range { from: key.clone(), to: end, limit: 1, is_last: false })?;
        let row = page.rows.into_iter().next().map(|(_, row)| row);
        self.put(key.clone(), row.clone());
        Ok(row)
    }

    /// Up to `limit` rows between two keys, sorted; the last ones if `is_last`.
    pub(crate) fn list<E>(
        &mut self,
        from: &Bytes,
        to: &Bytes,
        limit: usize,
        is_last: bool,
        ask: Ask<'_, E>,
    ) -> Result<Vec<(Bytes, Bytes)>, E> {
        let (mut from, mut to) = (from.clone(), to.clone());
        let mut found = Vec::new();
        while from < to && found.len() < limit {
            // What is known at the end where the list begins.
            let known = match is_last {
                false => self.known_from(&from).map(|end| (from.clone(), end.min(to.clone()))),
                true => self.known_to(&to).map(|start| (start.max(from.clone()), to.clone())),
            };
            if let Some((start, end)) = known {
                let rows = self.rows.range(start.clone()..end.clone());
                let rows = rows.filter_map(|(key, row)| Some((key.clone(), row.clone()?)));
                let room = limit - found.len();
                match is_last {
                    false => found.extend(rows.take(room)),
                    true => found.extend(rows.rev().take(room)),
                }
                if is_last {
                    to = start
                } else {
                    from = end
                }
                continue;
            }
            let limit = u32::try_from(limit - found.len()).unwrap_or(u32::MAX);
            let page = ask(Range { from: from.clone(), to: to.clone(), limit, is_last })?;
            let (start, end) = match (page.has_more, is_last) {
                (false, _) => (from.clone(), to.clone()),
                (true, false) => {
                    (from.clone(), page.rows.last().map_or_else(|| to.clone(), |(key, _)| successor(key)))
                }
                (true, true) => {
                    (page.rows.first().map_or_else(|| from.clone(), |(key, _)| key.clone()), to.clone())
                }
            };
            for (key, row) in page.rows {
                // What this worker wrote is newer than what the node has applied.
                if !self.rows.contains_key(&key) {
                    self.put(key, Some(row));
                }
            }
            self.know(start, end);
        }
        if is_last {
            found.reverse();
        }
        Ok(found)
    }

    /// Writes or deletes a row.
    pub(crate) fn set(&mut self, key: Bytes, row: Option<Bytes>) {
        let before = self.put(key.clone(), row);
        self.before.push((key, before));
    }

    /// Makes the changes since the last commit final.
    pub(crate) fn commit(&mut self) {
        self.before.clear();
    }

    /// Takes them back.
    pub(crate) fn roll_back(&mut self) {
        while let Some((key, row)) = self.before.pop() {
            match row {
                Some(row) => drop(self.put(key, row)),
                None => self.forget(&key),
            }
        }
    }

    fn put(&mut self, key: Bytes, row: Option<Bytes>) -> Option<Option<Bytes>> {
        self.bytes += cost(&key, row.as_ref());
        let before = self.rows.insert(key.clone(), row);
        self.bytes -= before.as_ref().map_or(0, |row| cost(&key, row.as_ref()));
        before
    }

    /// Makes a row unknown again, and the range around it: a list may have skipped the node's row in favour of this one.
    fn forget(&mut self, key: &Bytes) {
        self.bytes -= self.rows.remove(key).map_or(0, |row| cost(key, row.as_ref()));
        if let Some((start, end)) = self.known.range(..=key.clone()).next_back()
            && end > key
        {
            self.forget_range(&start.clone());
        }
    }

    fn forget_range(&mut self, start: &Bytes) {
        self.bytes -= self.known.remove(start).map_or(0, |end| cost(start, Some(&end)));
    }

    /// Where what is known at `key` ends.
    fn known_from(&self, key: &Bytes) -> Option<Bytes> {
        let (_, end) = self.known.range(..=key.clone()).next_back()?;
        (end > key).then(|| end.clone())
    }

    /// Where what is known right before `key` begins.
    fn known_to(&self, key: &Bytes) -> Option<Bytes> {
        let (start, end) = self.known.range(..key.clone()).next_back()?;
        (end >= key).then(|| start.clone())
    }

    fn know(&mut self, mut from: Bytes, mut to: Bytes) {
        while let Some((start, end)) = self.known.range(..=to.clone()).next_back()
            && *end >= from
        {
            let start = start.clone();
            to = to.max(end.clone());
            self.forget_range(&start);
            from = from.min(start);
        }
        self.bytes += cost(&from, Some(&to));
        self.known.insert(from, to);
    }
}

fn cost(key: &Bytes, row: Option<&Bytes>) -> usize {
    key.len() + row.map_or(0, Bytes::len) + ROW_COST
}

/// The first key behind `key`.
pub(crate) fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

#[cfg(test)]
mod tests {

    use super::*;

    /// A node's rows that hands out two rows a page at most and counts questions.
    struct Node(BTreeMap<Bytes, Bytes>, usize);

    impl Node {
        fn ask(&mut self, range: Range) -> Result<Page, !> {
            self.1 += 1;
            let rows = self
                .0
                .range(range.from.clone()..range.to.clone())
                .map(|(key, row)| (key.clone(), row.clone()));
            let (all, limit) = (rows.clone().count(), (range.limit as usize).min(2));
            let skipped = if range.is_last { all.saturating_sub(limit) } else { 0 };
            Ok(Page { rows: rows.skip(skipped).take(limit).collect(), has_more: all > limit })
        }
    }

    fn key(number: usize) -> Bytes {
        format!("k{number}").into()
    }

    /// Every list of a room of six rows, three of which were changed since, against a plain map; with nothing known, and
    /// with whatever the lists before left behind.
    #[test]
    fn lists_agree_with_a_plain_map_whatever_is_known() {
        let mut node = Node((0..9).step_by(2).map(|at| (key(at), "old".into())).collect(), 0);
        let mut truth = node.0.clone();
        let mut warm = KnownRows::default();
        let write = |rows: &mut KnownRows| {
            rows.set(key(2), None);
            rows.set(key(3), Some("new".into()));
            rows.set(key(8), Some("newer".into()));
        };
        write(&mut warm);
        truth.remove(&key(2));
        truth.insert(key(3), "new".into());
        truth.insert(key(8), "newer".into());
        for from in 0..9 {
            for to in from..=9 {
                for limit in 0..7 {
                    for is_last in [false, true] {
                        let all: Vec<_> =
                            truth.range(key(from)..key(to)).map(|(k, r)| (k.clone(), r.clone())).collect();
                        let skipped = if is_last { all.len().saturating_sub(limit) } else { 0 };
                        let expected: Vec<_> = all.into_iter().skip(skipped).take(limit).collect();
                        let mut cold = KnownRows::default();
                        write(&mut cold);
                        for rows in [&mut cold, &mut warm] {
                            let Ok(found) =
                                rows.list(&key(from), &key(to), limit, is_last, &mut |range| node.ask(range));
                            assert_eq!(found, expected, "{from}..{to}, {limit}, last: {is_last}");
                        }
                    }
                }
            }
        }
    }

    #[test]
    fn known_rows_are_not_asked_for_again() {
        let mut node = Node(BTreeMap::from([(key(1), "a".into())]), 0);
        let mut rows = KnownRows::default();
        for _ in 0..2 {
            let Ok(row) = rows.get(&key(1), &mut |range| node.ask(range));
            assert_eq!(row, Some("a".into()));
            let Ok(none) = rows.get(&key(2), &mut |range| node.ask(range));
            assert_eq!(none, None);
        }
        assert_eq!(node.1, 2);
        for _ in 0..2 {
            let Ok(all) = rows.list(&key(0), &key(9), 10, false, &mut |range| node.ask(range));
            assert_eq!(all.len(), 1);
        }
        let Ok(none) = rows.get(&key(5), &mut |range| node.ask(range));
        assert_eq!((none, node.1), (None, 3));
    }

    #[test]
    fn roll_back_restores_rows_and_bytes() {
        let mut rows = KnownRows::default();
        rows.set(key(1), Some("a".into()));
        rows.commit();
        let bytes = rows.bytes;
        rows.set(key(1), None);
        rows.set(key(1), Some("long text".into()));
        rows.set(key(2), Some("b".into()));
        rows.roll_back();
        assert_eq!(rows.rows, BTreeMap::from([(key(1), Some("a".into()))]));
        assert_eq!(rows.bytes, bytes);
    }

    #[test]
    fn room_beyond_the_bound_is_forgotten_and_then_unsettled() {
        let mut rooms = Rooms::new();
        let (first, second): (RoomName, RoomName) = ("first".parse().unwrap(), "second".parse().unwrap());
        for room in [&first, &second] {
            let mut rows = rooms.take(room, (0, Offset(1)), true).unwrap();
            rows.set(key(1), Some(vec![b'1'; KEPT_MAX / 2].into()));
            rows.next = Offset(2);
            rooms.keep(room.clone(), rows);
        }
        assert!(rooms.take(&first, (0, Offset(2)), false).is_none());
        assert!(rooms.take(&second, (0, Offset(2)), false).is_some());
        assert_eq!(rooms.bytes, 0);
    }

    #[test]
    fn rooms_without_rows_are_bounded_too() {
        let mut rooms = Rooms::new();
        let room = |number: usize| -> RoomName { format!("room-{number}").parse().unwrap() };
        for number in 0..=ROOMS_MAX.get() {
            let rows = rooms.take(&room(number), (0, Offset(1)), true).unwrap();
            rooms.keep(room(number), rows);
        }
        assert!(rooms.take(&room(0), (0, Offset(1)), false).is_none());
        assert!(rooms.take(&room(1), (0, Offset(1)), false).is_some());
    }
}

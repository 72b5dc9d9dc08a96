//! An ordered map for the keys in a [cache](super::cache).
//!
//! Nearly all of them are those of messages and ids. Each room has a small tree for either, whose keys are numbers. So a publish
//! compares no strings of bytes, and finding a room's row passes no messages.

use std::collections::BTreeMap;
use std::ops::Bound;

use roomkeeper_rows::keys::{ID_TABLE, LIFE_END, MESSAGE_TABLE};
use smallvec::SmallVec;

/// Keys of messages and ids need no allocation.
pub(super) type Key = SmallVec<u8, 40>;

/// A table and a life. It sorts as its bytes do.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Prefix(u8, u128);

impl Prefix {
    /// Of a key's first bytes, padded with zeros.
    fn of(key: &[u8]) -> Self {
        key.split_first().map_or(Self(0, 0), |(table, rest)| Self(*table, number(rest)))
    }

    /// The key that has this number behind the prefix.
    fn key(self, number: u128) -> Key {
        let mut key = [self.0; LIFE_END + size_of::<u128>()];
        key[1..LIFE_END].copy_from_slice(&self.1.to_be_bytes());
        key[LIFE_END..].copy_from_slice(&number.to_be_bytes());
        Key::from(&key[..key_len(self.0).unwrap_or(LIFE_END)])
    }
}

/// The length of the keys that a table stores as numbers.
fn key_len(table: u8) -> Option<usize> {
    match table {
        MESSAGE_TABLE => Some(LIFE_END + size_of::<u64>()),
        ID_TABLE => Some(LIFE_END + size_of::<u128>()),
        _ => None,
    }
}

/// The first 16 bytes, padded with zeros.
#[inline]
fn number(bytes: &[u8]) -> u128 {
    let (mut padded, len) = ([0; 16], bytes.len().min(16));
    padded[..len].copy_from_slice(&bytes[..len]);
    u128::from_be_bytes(padded)
}

/// The parts of a key that is stored as a number.
fn split(key: &[u8]) -> Option<(Prefix, u128)> {
    (key_len(*key.first()?)? == key.len()).then(|| (Prefix::of(key), number(&key[LIFE_END..])))
}

#[derive(Default)]
pub(super) struct KeyMap {
    numbered: BTreeMap<Prefix, BTreeMap<u128, usize>>,
    others: BTreeMap<Key, usize>,
}

impl KeyMap {
    /// Returns the key's former value.
    pub(super) fn insert(&mut self, key: &[u8], value: usize) -> Option<usize> {
        match split(key) {
            Some((prefix, number)) => self.numbered.entry(prefix).or_default().insert(number, value),
            None => self.others.insert(Key::from(key), value),
        }
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<usize> {
        match split(key) {
            Some((prefix, number)) => self.numbered.get(&prefix)?.get(&number).copied(),
            None => self.others.get(key).copied(),
        }
    }

    /// Removes the keys from `from` (inclusive) to `to` (exclusive).
    pub(super) fn remove_range(&mut self, from: &[u8], to: &[u8]) {
        for (key, _) in Vec::from_iter(self.range(from, Some(to))) {
            match split(&key) {
                Some((prefix, number)) => {
                    self.numbered.get_mut(&prefix).and_then(|tree| tree.remove(&number))
                }
                None => self.others.remove(&key),
            };
        }
    }

    /// The entries from `from` (inclusive) to `to` (exclusive; `None`: the end), in order.
    pub(super) fn range(&self, from: &[u8], to: Option<&[u8]>) -> impl Iterator<Item = (Key, usize)> {
        let (first_prefix, first_number) =
            (Prefix::of(from), number(from.get(LIFE_END..).unwrap_or_default()));
        let numbered = self.numbered.range(first_prefix..).flat_map(move |(&prefix, tree)| {
            let first = if prefix == first_prefix { first_number } else { 0 };
            tree.range(first..).map(move |(&number, &value)| (prefix.key(number), value))
        });
        // The numbers have only the first bytes of a longer bound.
        let mut numbered = numbered.skip_while(move |(key, _)| **key < *from).peekable();
        let mut others = self.others.range::<[u8], _>((Bound::Included(from), Bound::Unbounded)).peekable();
        let merged = std::iter::from_fn(move || {
            let is_first = |(key, _): &(Key, usize)| others.peek().is_none_or(|(other, _)| key < *other);
            numbered.next_if(is_first).or_else(|| others.next().map(|(key, &value)| (key.clone(), value)))
        });
        merged.take_while(move |(key, _)| to.is_none_or(|to| **key < *to))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    /// Keys of messages and ids, and their neighbours of other tables and lengths. They differ in few bytes.
    fn any_key() -> impl Strategy<Value = Vec<u8>> {
        let lens = select(vec![0, 1, 9, 17, 18, 24, 25, 25, 25, 26, 32, 33, 33, 33, 34]);
        (2..6_u8, vec(select(vec![0, 0, 255]), 5), lens).prop_map(|(table, bytes, len)| {
            let mut key = vec![0; 34];
            key[0] = table;
            [8, 16, 24, 32, 33].into_iter().zip(bytes).for_each(|(at, byte)| key[at] = byte);
            key.truncate(len);
            key
        })
    }

    proptest! {
        #[test]
        fn behaves_like_one_tree(keys in vec(any_key(), 0..60), from in any_key(), to in any_key()) {
            let (mut map, mut model) = (KeyMap::default(), BTreeMap::new());
            for (value, key) in keys.iter().enumerate() {
                prop_assert_eq!(map.insert(key, value), model.insert(Key::from(&key[..]), value));
            }
            let inside = Vec::from_iter(model.extract_if(.., |key, _| (&from[..]..&to[..]).contains(&&key[..])));
            prop_assert_eq!(Vec::from_iter(map.range(&from, Some(&to))), inside);
            map.remove_range(&from, &to);
            prop_assert!(keys.iter().all(|key| map.get(key) == model.get(&key[..]).copied()));
            prop_assert!(map.range(&[], None).eq(model));
        }
    }
}

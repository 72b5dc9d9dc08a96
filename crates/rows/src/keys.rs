//! Ranges of keys, and the tables of a shard that the store treats specially. `room/tables/keys.rs` draws all keys.

use std::ops::Range;

use roomkeeper_types::{LifeId, Offset};

/// The first byte of the keys of rooms' names, which the store caches when they are read.
pub const NAME_TABLE: u8 = 0x01;
/// The first byte of the keys of messages, which the store packs into blocks.
pub const MESSAGE_TABLE: u8 = 0x03;
/// The first byte of the keys of the id index.
pub const ID_TABLE: u8 = 0x04;
/// The first byte of the keys of files' pieces, which the store keeps apart from other rows.
pub const PIECE_TABLE: u8 = 0x24;
/// The length of a piece's key: a table and a life, a file's number and an index.
pub const PIECE_KEY_LEN: usize = LIFE_END + 8 + 4;
/// The length of a table's byte and a life, with which most keys begin.
pub const LIFE_END: usize = 1 + LifeId::LEN;

/// The keys from `start` (inclusive) to `end` (exclusive).
pub type KeyRange = Range<Vec<u8>>;

/// The range with only this key.
#[must_use]
pub fn single(key: &[u8]) -> KeyRange {
    key.to_vec()..[key, &[0]].concat()
}

/// The least key above all keys that begin with `prefix`, which has a byte below 255.
#[must_use]
pub fn successor(mut prefix: Vec<u8>) -> Vec<u8> {
    while let Some(last) = prefix.pop() {
        if last < u8::MAX {
            prefix.push(last + 1);
            break;
        }
    }
    prefix
}

/// Key of a message.
#[inline]
#[must_use]
pub fn message(life: LifeId, offset: Offset) -> [u8; LIFE_END + 8] {
    of_offset(MESSAGE_TABLE, life, offset)
}

/// The inverse of [`message`]; `None` for other keys.
#[inline]
#[must_use]
pub fn read_message_key(key: &[u8]) -> Option<(LifeId, Offset)> {
    let (life, offset) = split(MESSAGE_TABLE, key)?;
    Some((life, Offset(u64::from_be_bytes(offset.try_into().ok()?))))
}

/// If `key` lies among the messages of a life, the least key beyond them all.
#[inline]
#[must_use]
pub fn end_of_messages(key: &[u8]) -> Option<Vec<u8>> {
    let (life, _) = split(MESSAGE_TABLE, key).filter(|(_, rest)| !rest.is_empty())?;
    Some(successor(of_life::<LIFE_END>(MESSAGE_TABLE, life).to_vec()))
}

/// Whether a row is a piece of a file.
#[inline]
#[must_use]
pub fn is_piece_key(key: &[u8]) -> bool {
    key.len() == PIECE_KEY_LEN && key[0] == PIECE_TABLE
}

/// Whether a row belongs to the id index.
#[must_use]
pub fn is_id_index(key: &[u8]) -> bool {
    key.first() == Some(&ID_TABLE)
}

/// A key that begins with a table and a life, and continues with zeros.
#[must_use]
pub fn of_life<const N: usize>(table: u8, life: LifeId) -> [u8; N] {
    let mut key = [0; N];
    key[0] = table;
    key[1..LIFE_END].copy_from_slice(&life.to_bytes());
    key
}

/// The life in a key of `table`, and the bytes after it.
#[inline]
#[must_use]
pub fn split(table: u8, key: &[u8]) -> Option<(LifeId, &[u8])> {
    let (life, rest) = key.strip_prefix(&[table])?.split_first_chunk()?;
    Some((LifeId::from_bytes(*life), rest))
}

/// The key that consists of a table, a life and an offset.
#[inline]
#[must_use]
pub fn of_offset(table: u8, life: LifeId, offset: Offset) -> [u8; LIFE_END + 8] {
    let mut key = of_life(table, life);
    key[LIFE_END..].copy_from_slice(&offset.get().to_be_bytes());
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn successor_of_bytes_that_end_in_255_carries() {
        assert_eq!(successor(vec![1]), [2]);
        assert_eq!(successor(vec![1, 7, 255, 255]), [1, 8]);
    }
}

//! Blocks: consecutive messages of one room in one RocksDB row.
//!
//! ```text
//! | key of the last message | 0 |  →  | version u8 | length u32 | message | length u32 | message | …    big-endian
//! ```
//!
//! A message is either in one block or a row of its own. So the first row at or after a message's key is the one that holds it.

use std::ops::Range;

use bytes::Bytes;
use roomkeeper_rows::keys::{self, read_message_key};
use roomkeeper_types::{LifeId, Offset};

use crate::Error;
use crate::rocks::{self, VALUE_VERSION};

/// The most bytes of messages in a block. Reading or changing one message reads or rewrites them all.
pub(super) const BYTES_MAX: usize = 16 << 10;
const KEY_SUFFIX: u8 = 0;
const WHAT: &str = "a block of messages";

/// A message's life and offset, and its row's value.
pub(super) type Message<'v> = ((LifeId, Offset), &'v [u8]);

/// A copy of a stored block.
pub(super) struct Block {
    pub key: Vec<u8>,
    value: Bytes,
    /// Where each message is in `value`.
    messages: Vec<((LifeId, Offset), Range<usize>)>,
}

impl Block {
    /// `None` if the RocksDB row is no block.
    pub(super) fn read(key: &[u8], value: &Bytes) -> Result<Option<Self>, Error> {
        let Some(messages) = unpack(key, value)? else { return Ok(None) };
        let located = messages.into_iter().map(|(place, message)| {
            let start = message.as_ptr().addr() - value.as_ptr().addr();
            (place, start..start + message.len())
        });
        Ok(Some(Self { key: key.to_vec(), value: value.clone(), messages: located.collect() }))
    }

    /// The row under this key, if it is one of the block's messages. It is a copy, so that its reader does not keep the block in memory.
    pub(super) fn get(&self, key: &[u8]) -> Option<Bytes> {
        let place = read_message_key(key)?;
        let index = self.messages.binary_search_by_key(&place, |(place, _)| *place).ok()?;
        Some(Bytes::copy_from_slice(&self.value[self.messages[index].1.clone()]))
    }

    pub(super) fn messages(&self) -> impl Iterator<Item = Message<'_>> {
        self.messages.iter().map(|(place, range)| (*place, &self.value[range.clone()]))
    }
}

/// The life and offset of a block's last message; `None` for other keys.
fn read_key(key: &[u8]) -> Option<(LifeId, Offset)> {
    key.strip_suffix(&[KEY_SUFFIX]).and_then(read_message_key)
}

pub(super) fn is_key(key: &[u8]) -> bool {
    read_key(key).is_some()
}

/// The messages of a RocksDB row, in order; `None` if the row is no block.
pub(super) fn unpack<'v>(key: &[u8], value: &'v [u8]) -> Result<Option<Vec<Message<'v>>>, Error> {
    let Some((life, last)) = read_key(key) else {
        return Ok(None);
    };
    let (mut rest, mut values) = (rocks::unversioned(WHAT, value)?, Vec::new());
    while !rest.is_empty() {
        let split = rest.split_first_chunk();
        let split =
            split.and_then(|(length, rest)| rest.split_at_checked(u32::from_be_bytes(*length) as usize));
        let (message, after) = split.ok_or_else(|| Error::corrupt(WHAT, "its last message is cut short"))?;
        values.push(message);
        rest = after;
    }
    let first = (values.len() as u64).checked_sub(1).and_then(|others| last.get().checked_sub(others));
    let first = first
        .ok_or_else(|| Error::corrupt(WHAT, format!("{} messages cannot end at {last}", values.len())))?;
    Ok(Some((first..=last.get()).map(|offset| (life, Offset(offset))).zip(values).collect()))
}

/// Calls `put` with the RocksDB rows for these messages, which are sorted. A message without neighbours stays a row of its own.
pub(super) fn pack(messages: &[Message<'_>], mut put: impl FnMut(&[u8], &[u8])) {
    let (mut bytes, mut block) = (0, Vec::new());
    let share_a_block = |&((life, offset), value): &Message<'_>, &(next, next_value): &Message<'_>| {
        bytes += value.len();
        let shares = next == (life, offset.next()) && bytes + next_value.len() <= BYTES_MAX;
        bytes = if shares { bytes } else { 0 };
        shares
    };
    for neighbours in messages.chunk_by(share_a_block) {
        let ((life, last), value) = neighbours[neighbours.len() - 1];
        let key = keys::message(life, last);
        if neighbours.len() == 1 {
            put(&key, value);
            continue;
        }
        block.clear();
        block.push(VALUE_VERSION);
        for (_, value) in neighbours {
            block.extend_from_slice(&(value.len() as u32).to_be_bytes());
            block.extend_from_slice(value);
        }
        put(&[&key[..], &[KEY_SUFFIX]].concat(), &block);
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::ShardId;

    use super::*;

    const LIFE: LifeId = LifeId { shard: ShardId(1), index: 2, ordinal: 3 };

    fn packed(messages: &[Message<'_>]) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut rows = Vec::new();
        pack(messages, |key, value| rows.push((key.to_vec(), value.to_vec())));
        rows
    }

    #[test]
    fn stored_bytes_stay() {
        let messages: [Message<'_>; 2] = [((LIFE, Offset(7)), b"ab"), ((LIFE, Offset(8)), b"c")];
        let key = b"\x03\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\x03\0\0\0\0\0\0\0\x08\0";
        let value = b"\x01\0\0\0\x02ab\0\0\0\x01c";
        assert_eq!(packed(&messages), [(key.to_vec(), value.to_vec())]);
        assert_eq!(unpack(key, value).unwrap().unwrap(), messages);
    }

    #[test]
    fn block_ends_at_a_gap_at_another_life_and_when_it_is_full() {
        let (other, third) = (LifeId { index: 9, ..LIFE }, vec![0; BYTES_MAX / 3]);
        let places = [1, 2, 3, 4, 5, 7, 8].map(|offset| (LIFE, Offset(offset)));
        let places = places.into_iter().chain([(other, Offset(9))]);
        let rows = packed(&places.map(|place| (place, &third[..])).collect::<Vec<_>>());
        let counts =
            rows.iter().map(|(key, value)| unpack(key, value).unwrap().map(|messages| messages.len()));
        assert_eq!(counts.collect::<Vec<_>>(), [Some(3), Some(2), Some(2), None]);
    }

    #[test]
    fn message_does_not_keep_its_block_in_memory() {
        let (key, value) = packed(&[((LIFE, Offset(7)), b"ab"), ((LIFE, Offset(8)), b"c")]).remove(0);
        let value = Bytes::from(value);
        let message =
            Block::read(&key, &value).unwrap().unwrap().get(&keys::message(LIFE, Offset(7))).unwrap();
        assert!(value.is_unique());
        assert_eq!(message, "ab");
    }

    #[test]
    fn malformed_block_is_corrupt() {
        let key = [&keys::message(LIFE, Offset(0))[..], &[KEY_SUFFIX]].concat();
        for value in
            [&b""[..], b"\x01", b"\x02\0\0\0\0", b"\x01\0\0", b"\x01\0\0\0\x02a", b"\x01\0\0\0\0\0\0\0\0"]
        {
            assert!(matches!(unpack(&key, value), Err(Error::Corrupt { .. })), "{value:?}");
        }
    }
}

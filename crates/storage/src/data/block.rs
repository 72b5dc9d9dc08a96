//! Blocks: consecutive messages of one room in one RocksDB row.
//!
//! ```text
//! | key of the last message | 0 |  →  a plain or compressed block: see `rows/block.rs`
//! ```
//!
//! A message is either in one block or a row of its own. So the first row at or after a message's key is the one that holds it.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use roomkeeper_rows::block::{self, BYTES_MAX, CompressedBlock, is_same};
use roomkeeper_rows::keys::{self, read_message_key};
use roomkeeper_types::{LifeId, Offset};

use crate::Error;

const KEY_SUFFIX: u8 = 0;
const WHAT: &str = "a block of messages";

/// A message's life and offset, and its row's value.
pub(super) type Message<'v> = ((LifeId, Offset), &'v [u8]);

/// The compressed blocks that entries have carried, by the life and offset of their first message.
pub(super) type Offers = BTreeMap<(LifeId, Offset), CompressedBlock>;

/// A stored block that was read.
pub(super) struct Block {
    pub key: Vec<u8>,
    body: Vec<u8>,
    /// Where each message is in `body`.
    messages: Vec<((LifeId, Offset), Range<usize>)>,
}

impl Block {
    /// `None` if the RocksDB row is no block.
    pub(super) fn read(key: &[u8], value: &[u8]) -> Result<Option<Self>, Error> {
        let Some((life, last)) = read_key(key) else { return Ok(None) };
        let body = block::body(value).map_err(|reason| Error::corrupt(WHAT, reason))?;
        let values = block::messages(&body).map_err(|reason| Error::corrupt(WHAT, reason))?;
        let first = last.get().checked_sub(values.len() as u64 - 1);
        let first = first
            .ok_or_else(|| Error::corrupt(WHAT, format!("{} messages cannot end at {last}", values.len())))?;
        let located = (first..=last.get()).zip(values).map(|(offset, message)| {
            let start = message.as_ptr().addr() - body.as_ptr().addr();
            ((life, Offset(offset)), start..start + message.len())
        });
        Ok(Some(Self { key: key.to_vec(), messages: located.collect(), body }))
    }

    /// The row under this key, if it is one of the block's messages. It is a copy, so that its reader does not keep the block in memory.
    pub(super) fn get(&self, key: &[u8]) -> Option<Bytes> {
        let place = read_message_key(key)?;
        let index = self.messages.binary_search_by_key(&place, |(place, _)| *place).ok()?;
        Some(Bytes::copy_from_slice(&self.body[self.messages[index].1.clone()]))
    }

    pub(super) fn messages(&self) -> impl DoubleEndedIterator<Item = Message<'_>> {
        self.messages.iter().map(|(place, range)| (*place, &self.body[range.clone()]))
    }
}

/// The life and offset of a block's last message; `None` for other keys.
fn read_key(key: &[u8]) -> Option<(LifeId, Offset)> {
    key.strip_suffix(&[KEY_SUFFIX]).and_then(read_message_key)
}

pub(super) fn is_key(key: &[u8]) -> bool {
    read_key(key).is_some()
}

fn key_of((life, last): (LifeId, Offset)) -> Vec<u8> {
    [&keys::message(life, last)[..], &[KEY_SUFFIX]].concat()
}

/// As [`pack`], but keeps each offered block that holds exactly some of these messages. Any other could bring back a message that was
/// refused, redacted or trimmed. `put` also gets the size of the value before compression.
pub(super) fn pack_with(
    mut messages: &[Message<'_>],
    offers: &Offers,
    mut put: impl FnMut(&[u8], &[u8], usize),
) {
    for (&(life, first), offer) in offers {
        let (before, rest) = messages.split_at(messages.partition_point(|(place, _)| *place < (life, first)));
        let Some((held, after)) = rest.split_at_checked(offer.messages().len()) else { continue };
        let mut pairs = held.iter().zip(offer.messages().zip(first.get()..));
        if pairs.all(|(&(place, value), (offered, offset))| {
            place == (life, Offset(offset)) && is_same(value, offered)
        }) {
            pack(before, |key, value| put(key, value, value.len()));
            put(&key_of(held[held.len() - 1].0), offer.value(), offer.body().len());
            messages = after;
        }
    }
    pack(messages, |key, value| put(key, value, value.len()));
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
        if let [((life, offset), value)] = *neighbours {
            put(&keys::message(life, offset), value);
            continue;
        }
        block.clear();
        block::put_plain(&mut block, neighbours.iter().map(|(_, value)| *value));
        put(&key_of(neighbours[neighbours.len() - 1].0), &block);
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
        assert!(Block::read(key, value).unwrap().unwrap().messages().eq(messages));
    }

    #[test]
    fn block_ends_at_a_gap_at_another_life_and_when_it_is_full() {
        let (other, third) = (LifeId { index: 9, ..LIFE }, vec![0; BYTES_MAX / 3]);
        let places = [1, 2, 3, 4, 5, 7, 8].map(|offset| (LIFE, Offset(offset)));
        let places = places.into_iter().chain([(other, Offset(9))]);
        let rows = packed(&places.map(|place| (place, &third[..])).collect::<Vec<_>>());
        let counts = rows
            .iter()
            .map(|(key, value)| Block::read(key, value).unwrap().map(|block| block.messages.len()));
        assert_eq!(counts.collect::<Vec<_>>(), [Some(3), Some(2), Some(2), None]);
    }

    #[test]
    fn offered_block_is_kept_only_if_it_holds_exactly_the_new_messages() {
        let (mut body, mut value) = (Vec::new(), Vec::new());
        [b"b", b"c"].iter().for_each(|text| block::put_message(&mut body, |out| out.extend(*text)));
        block::put_compressed(&mut value, &body);
        let offers = Offers::from([((LIFE, Offset(2)), CompressedBlock::read(&value).unwrap())]);
        type Texts = &'static [(u64, &'static [u8])];
        let cases: [(Texts, bool); 6] = [
            (&[(1, b"a"), (2, b"b"), (3, b"c"), (4, b"d"), (5, b"e")], true),
            (&[(2, b"b"), (3, b"c")], true),
            (&[(1, b"a"), (2, b"b")], false),
            (&[(2, b"b"), (3, b"")], false),
            (&[(2, b"b"), (4, b"c")], false),
            (&[(3, b"b"), (4, b"c")], false),
        ];
        for (messages, is_kept) in cases {
            let messages =
                Vec::from_iter(messages.iter().map(|&(offset, text)| ((LIFE, Offset(offset)), text)));
            let (mut read, mut has_offer) = (Vec::new(), false);
            pack_with(&messages, &offers, |key, stored, _| {
                has_offer |= stored == value;
                match Block::read(key, stored).unwrap() {
                    Some(block) => read.extend(block.messages().map(|(place, text)| (place, text.to_vec()))),
                    None => read.push((read_message_key(key).unwrap(), stored.to_vec())),
                }
            });
            assert!(read.iter().map(|(place, text)| (*place, &text[..])).eq(messages.iter().copied()));
            assert_eq!(has_offer, is_kept, "{messages:?}");
        }
    }

    #[test]
    fn malformed_block_is_corrupt() {
        let key = [&keys::message(LIFE, Offset(0))[..], &[KEY_SUFFIX]].concat();
        for value in
            [&b""[..], b"\x01", b"\x02\0\0\0\0", b"\x01\0\0", b"\x01\0\0\0\x02a", b"\x01\0\0\0\0\0\0\0\0"]
        {
            assert!(matches!(Block::read(&key, value), Err(Error::Corrupt { .. })), "{value:?}");
        }
    }
}

//! Turns a replica's cached changes into one RocksDB batch: sorted, with one version of each row, and with messages in blocks.

use std::ops::Range;

use rocksdb::WriteBatch;
use roomkeeper_rows::keys::{self, read_message_key};

use super::block::{self, Block, Message};
use super::cache::{Change, Changes};
use super::stored::Stored;
use crate::Error;
use crate::reads::is_memory_only;

/// The largest batch that a runtime's thread builds by rewriting blocks. Scattered redactions rewrite a block each.
const INLINE_BYTES_MAX: usize = 1 << 20;

/// The batch that deletes `ranges` and then makes `changes`. New messages go into blocks only if `makes_blocks`.
pub(super) fn batch(
    stored: &Stored<'_>,
    (ranges, changes): (&[Range<&[u8]>], &Changes),
    makes_blocks: bool,
) -> Result<WriteBatch, Error> {
    let (family, mut batch) = (stored.family, WriteBatch::with_capacity_bytes(changes.bytes()));
    for range in ranges {
        batch.delete_range_cf(family, range.start, range.end);
    }
    let mut new_messages = Vec::new();
    // The key of the block that was rewritten last, with all changes up to that key.
    let mut rewritten = Vec::new();
    for (key, Change { value, is_new }) in changes.iter() {
        let message = read_message_key(key);
        if message.is_some() && !is_new && !ranges.iter().any(|range| range.contains(&key)) {
            if *key < *rewritten {
                continue;
            }
            if is_memory_only() && batch.size_in_bytes() > INLINE_BYTES_MAX {
                return Err(Error::NotInMemory);
            }
            if let Some((_, Some(block))) = stored.get(key)? {
                batch.delete_cf(family, &block.key);
                block::pack(&changed(&block, changes), |key, value| batch.put_cf(family, key, value));
                rewritten = block.key;
                continue;
            }
        }
        match (value, message) {
            (Some(value), Some(place)) if *is_new && makes_blocks => new_messages.push((place, &value[..])),
            (Some(value), _) => batch.put_cf(family, key, value),
            (None, _) if *is_new => {}
            (None, _) => batch.delete_cf(family, key),
        }
    }
    block::pack(&new_messages, |key, value| batch.put_cf(family, key, value));
    Ok(batch)
}

/// A block's messages after the changes.
fn changed<'v>(block: &'v Block, changes: &'v Changes) -> Vec<Message<'v>> {
    let change = |((life, offset), stored): Message<'v>| match changes.get(&keys::message(life, offset)) {
        Some(change) => Some(((life, offset), change.value.as_deref()?)),
        None => Some(((life, offset), stored)),
    };
    block.messages().filter_map(change).collect()
}

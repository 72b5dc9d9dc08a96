//! Turns a replica's cached changes into one RocksDB batch: sorted, with one version of each row, and with messages in blocks.

use std::ops::Range;

use roomkeeper_rows::keys::{self, is_piece_key, read_message_key};

use super::batch::Batch;
use super::block::{self, Block, Message};
use super::cache::{Change, Changes};
use super::families::Families;
use super::stored::Stored;
use crate::Error;
use crate::reads::is_memory_only;

/// The largest batch that a runtime's thread builds by rewriting blocks. Scattered redactions rewrite a block each.
const INLINE_BYTES_MAX: usize = 1 << 20;

/// How a batch stores new messages and pieces.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    /// Each in its own row.
    Rows,
    /// Neighbouring messages share a block.
    Blocks,
    /// Large blocks, messages and pieces also go to the heap.
    Heap,
}

/// The batch that deletes the sorted `ranges` and then makes `changes`.
pub(super) fn batch<'f>(
    families: &'f Families<'f>,
    (ranges, changes): (&[Range<&[u8]>], &Changes),
    layout: Layout,
) -> Result<Batch<'f>, Error> {
    let stored = Stored { families, snapshot: None, fills_cache: true, shows_ledger: false };
    let mut batch = Batch::new(families, changes.bytes())?;
    for range in ranges {
        batch.delete_range(range);
    }
    let mut new_messages = Vec::new();
    // The key of the block that was rewritten last, with all changes up to that key.
    let mut rewritten = Vec::new();
    for (key, Change { value, is_new }) in changes.iter() {
        let key = &key[..];
        let message = read_message_key(key);
        let is_piece = is_piece_key(key);
        let may_replace =
            (message.is_some() || is_piece) && !is_new && !ranges.iter().any(|range| range.contains(&key));
        if message.is_some() && may_replace {
            if *key < *rewritten {
                continue;
            }
            if is_memory_only() && batch.bytes() > INLINE_BYTES_MAX {
                return Err(Error::NotInMemory);
            }
            if let Some((_, Some(block))) = stored.get(key)? {
                batch.release(&block.key)?;
                batch.delete(&block.key);
                // Not in the heap: retention soon rewrites the same block again.
                block::pack(&changed(&block, changes), |key, value| batch.put(key, value));
                rewritten = block.key;
                continue;
            }
        }
        if may_replace {
            batch.release(key)?;
        }
        match (value, message) {
            (Some(value), Some(place)) if *is_new && layout != Layout::Rows => {
                new_messages.push((place, &value[..]))
            }
            (Some(value), _) if is_piece && layout == Layout::Heap => {
                batch.put_in_heap(key, value, value.len())
            }
            (Some(value), _) => batch.put(key, value),
            (None, _) if *is_new => {}
            (None, _) => batch.delete(key),
        }
    }
    block::pack_with(&new_messages, &changes.offers, |key, value, plain_bytes| match layout {
        Layout::Heap => batch.put_in_heap(key, value, plain_bytes),
        Layout::Rows | Layout::Blocks => batch.put(key, value),
    });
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

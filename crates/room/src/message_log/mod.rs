//! How a room's messages are stored: the messages, the index of their ids, and the Merkle tree of a room with proofs.
//!
//! Other modules use [`MessageLog`], which deals in batches, ranges of offsets and ids. Only this folder knows that each
//! message and each id is one row. [`keys`] is public for the store, which packs message rows into blocks, and the values' codecs for the
//! tests that freeze the stored bytes.

mod bloom;
mod busy_rooms;
mod carried;
mod id_filter;
pub mod keys;
pub(crate) mod mask;
mod ordered_ids;
mod random_ids;
mod tree;
mod values;

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_types::{LifeId, MessageId, Offset};
use smallvec::SmallVec;

pub use id_filter::IdFilter;
pub use random_ids::FilterBudget;
use tree::TreeWriter;
pub use tree::{Tree, TreeHash, leaf};
pub use values::{IdState, KnownId, TreeRow};

use crate::entry::command::Rules;
use crate::hash::Digest;
use crate::item::Item;
use crate::row::RoomRow;
use crate::tables::scan::{Budget, Order, scan_while};
use crate::tables::write_buffer::WriteBuffer;
use crate::{Rows, RowsError};
use mask::mask;

/// The messages of one life during a run: the rows from before the run, plus the run's own changes.
///
/// Its hash maps are only looked up, never iterated: their order differs between replicas.
pub(crate) struct MessageLog {
    pub(crate) life: LifeId,
    /// Ids that the run wrote; `None`: it forgot them.
    ids: HashMap<MessageId, Option<KnownId>>,
    /// The messages that the run appended, by batch, in the order of their offsets. No batch is empty.
    appended: SmallVec<Arc<[Item]>, 4>,
    /// The messages that the run redacted or renamed.
    redacted: HashMap<Offset, Item>,
    tree: TreeWriter,
}

/// A message to append, with the data for its entry in the id index.
pub(crate) struct Accepted {
    pub(crate) item: Item,
    /// Of the item as it is stored.
    pub(crate) digest: Digest,
    /// `None` unless the room's app has handled the message.
    pub(crate) event: Option<HandledEvent>,
}

/// How the id index remembers a message that an app has handled.
pub(crate) struct HandledEvent {
    /// Of the message as it was sent. The stored item may lack its data.
    pub(crate) digest: Digest,
    pub(crate) answer: Option<Bytes>,
}

impl MessageLog {
    pub(crate) fn new(life: LifeId) -> Self {
        Self {
            life,
            ids: HashMap::new(),
            appended: SmallVec::new(),
            redacted: HashMap::new(),
            tree: TreeWriter::default(),
        }
    }

    /// Appends messages, whose offsets continue from `room.next`, indexes their ids and advances the room's counters.
    pub(crate) fn append<R: Rows>(
        &mut self,
        rows: &R,
        writes: &mut WriteBuffer,
        room: &mut RoomRow,
        rules: Rules,
        messages: impl Iterator<Item = Accepted>,
    ) -> Result<Arc<[Item]>, RowsError> {
        let items = messages.map(|Accepted { mut item, digest, event }| {
            writes.insert_message(keys::message(self.life, item.offset), &mut item);
            let state = IdState::Stored { offset: item.offset, epoch: item.epoch };
            let known = match event {
                Some(HandledEvent { digest, answer }) => KnownId { digest, state, answer },
                None => KnownId { digest, state, answer: None },
            };
            self.put_id(writes, item.id, known);
            room.append(&item, digest, rules);
            item
        });
        let items: Arc<[Item]> = items.collect();
        if !items.is_empty() {
            self.appended.push(items.clone());
        }
        if room.options.proofs {
            for item in &*items {
                self.tree.add_leaf(rows, writes, (&room.name, self.life), item)?;
            }
        }
        Ok(items)
    }

    /// Adds the leaf of a message that was trimmed before the room was imported. Offsets continue from 1.
    pub(crate) fn add_trimmed_leaf<R: Rows>(
        &mut self,
        rows: &R,
        writes: &mut WriteBuffer,
        offset: Offset,
        hash: TreeHash,
    ) -> Result<(), RowsError> {
        self.tree.add_hash(rows, writes, (self.life, offset), hash)
    }

    /// Reads the start of a range of stored messages: at most `limit`, and at most `max_bytes` by [`Item::size`], but at
    /// least one. The range must lie within the room's `first..next`; a gap is an error.
    pub(crate) fn read<R: Rows>(
        rows: &R,
        life: LifeId,
        offsets: Range<Offset>,
        limit: usize,
        max_bytes: usize,
    ) -> Result<Vec<Item>, RowsError> {
        let mut items = Vec::new();
        let mut budget = Budget::of(max_bytes);
        Self::scan(rows, life, offsets, Order::Forward, |item| {
            let fits = budget.takes(item.size());
            items.extend(fits.then_some(item));
            fits && items.len() < limit
        })?;
        mask(rows, life, &mut items)?;
        Ok(items)
    }

    /// Visits stored messages while `visit` returns true. The range must lie within the room's `first..next`; a gap is an error.
    /// A caller that shows parts must [`mask`] them.
    pub(crate) fn scan<R: Rows>(
        rows: &R,
        life: LifeId,
        offsets: Range<Offset>,
        order: Order,
        mut visit: impl FnMut(Item) -> bool,
    ) -> Result<(), RowsError> {
        if offsets.is_empty() {
            return Ok(());
        }
        let mut left = offsets.start.get()..offsets.end.get();
        let mut goes_on = true;
        let range = (&keys::message(life, offsets.start)[..], &keys::message(life, offsets.end)[..]);
        scan_while(rows, range, order, |key, value| {
            let offset = match order {
                Order::Forward => left.next(),
                Order::Backward => left.next_back(),
            };
            let offset = offset.map(Offset).ok_or_else(|| RowsError::corrupt(key, "its key is no offset"))?;
            let expected = keys::message(life, offset);
            if key != expected {
                return Err(RowsError::missing(&expected));
            }
            goes_on = visit(Item::decode(key, offset, &Bytes::copy_from_slice(value))?);
            Ok(goes_on)
        })?;
        match left.next().filter(|_| goes_on) {
            Some(offset) => Err(RowsError::missing(&keys::message(life, Offset(offset)))),
            None => Ok(()),
        }
    }

    /// A message that is not trimmed. A caller that shows a part must [`mask`] it.
    pub(crate) fn item<R: Rows>(&self, rows: &R, offset: Offset) -> Result<Item, RowsError> {
        if let Some(item) = self.redacted.get(&offset).or_else(|| self.appended_item(offset)) {
            return Ok(item.clone());
        }
        let key = keys::message(self.life, offset);
        Item::decode(&key, offset, &rows.get(&key)?.ok_or_else(|| RowsError::missing(&key))?)
    }

    /// Rewrites a message without its content. Its id keeps only who sent it, so that any retry is a duplicate. The room's hash and
    /// tree stay.
    pub(crate) fn redact(&mut self, writes: &mut WriteBuffer, room: &mut RoomRow, item: Item) {
        self.redact_id(writes, &item);
        self.remove_content(writes, room, item);
    }

    /// Redacts only the id of a message.
    pub(crate) fn redact_id(&mut self, writes: &mut WriteBuffer, item: &Item) {
        let state = IdState::Stored { offset: item.offset, epoch: item.epoch };
        self.put_id(
            writes,
            item.id,
            KnownId { digest: Digest::of_redacted((&item.from, item.via)), state, answer: None },
        );
    }

    /// Rewrites a message without its content, and leaves its id as it is.
    pub(crate) fn remove_content(&mut self, writes: &mut WriteBuffer, room: &mut RoomRow, mut item: Item) {
        let former_bytes = item.payload.bytes.len();
        item.payload = item.payload.without_content(true);
        self.rewrite(writes, room, item, former_bytes);
    }

    /// Replaces a message whose payload had `former_bytes`. Its id, and the room's hash and tree, stay.
    pub(crate) fn rewrite(
        &mut self,
        writes: &mut WriteBuffer,
        room: &mut RoomRow,
        item: Item,
        former_bytes: usize,
    ) {
        room.bytes = room.bytes.saturating_sub(former_bytes as u64) + item.payload.bytes.len() as u64;
        writes.put(keys::message(self.life, item.offset), item.encode());
        self.redacted.insert(item.offset, item);
    }

    /// The message at this offset, if the run appended it.
    fn appended_item(&self, offset: Offset) -> Option<&Item> {
        let later = self.appended.partition_point(|items| items[0].offset <= offset);
        let items = &self.appended[later.checked_sub(1)?];
        items.get(usize::try_from(offset.get() - items[0].offset.get()).ok()?)
    }

    /// Deletes the oldest messages, which the room's counters no longer include. Their ids and tree hashes stay.
    pub(crate) fn trim(&self, writes: &mut WriteBuffer, offsets: Range<Offset>) {
        for offset in (offsets.start.get()..offsets.end.get()).map(Offset) {
            writes.delete(keys::message(self.life, offset));
        }
    }

    /// Looks up an id: one get, unless the run wrote it.
    pub(crate) fn id<R: Rows>(&self, rows: &R, id: MessageId) -> Result<Option<KnownId>, RowsError> {
        if let Some(known) = self.ids.get(&id) {
            return Ok(known.clone());
        }
        let key = keys::id(self.life, id);
        rows.get(&key)?.map(|value| KnownId::decode(&key, &value)).transpose()
    }

    /// Whether the stored id index has an id.
    pub(crate) fn contains_id<R: Rows>(rows: &R, life: LifeId, id: MessageId) -> Result<bool, RowsError> {
        Ok(rows.get(&keys::id(life, id))?.is_some())
    }

    /// Records the state of an id. [`MessageLog::append`] does so for stored messages.
    pub(crate) fn put_id(&mut self, writes: &mut WriteBuffer, id: MessageId, known: KnownId) {
        let value = writes.encode(known.encoded_len_max(), |out| known.put(out));
        writes.put(keys::id(self.life, id), value);
        self.ids.insert(id, Some(known));
    }

    /// Removes an id from the index.
    pub(crate) fn forget_id(&mut self, writes: &mut WriteBuffer, id: MessageId) {
        writes.delete(keys::id(self.life, id));
        self.ids.insert(id, None);
    }
}

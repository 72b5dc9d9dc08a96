//! Reads what a search compares: the versions of the messages that people see.

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;
use roomkeeper_types::{Attachment, ItemKind, ItemRole, MessageId, Offset, StreamStep, Timestamp, Via};

use super::RoomInfo;
use super::current::{CurrentMessage, Detail, Related};
use super::items::offset_of;
use crate::entry::command::PayloadKind;
use crate::entry::payload::PARTS_MAX;
use crate::item::Item;
use crate::message_log::MessageLog;
use crate::row::decode_edits;
use crate::tables::keys::{self, Relation};
use crate::tables::scan::{Budget, Order};
use crate::{Rows, RowsError};

/// A forward read gives up after this part of its bytes, so a range of large items wastes little.
const FORWARD_PART: usize = 4;

/// Reads one room for a search.
pub struct SearchReader<'a, R> {
    /// The rows.
    pub rows: &'a R,
    /// The room in those rows.
    pub room: &'a RoomInfo,
}

/// The content that a message has from one item on: from the message itself, or from an edit.
#[derive(Debug, Clone)]
pub struct Version {
    /// That item's offset.
    pub offset: Offset,
    /// That item's time.
    pub time: Timestamp,
    /// The message as it was published.
    pub message: Item,
    /// The JSON values that stand alone: the item's data, and the result of a call, which repeats the text of its parts.
    pub values: Vec<Bytes>,
    /// The JSON of a stream's parts, in order.
    pub parts: Vec<Bytes>,
    /// The message's files, which edits keep.
    pub files: Vec<Attachment>,
    /// Approximate bytes of the other items that were read for it.
    pub cost: usize,
}

impl<R: Rows> SearchReader<'_, R> {
    /// The last items of a range, newest first: `max_bytes` of them by [`Item::size`], but at least one. The room must retain the range.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn newest_items(&self, offsets: Range<Offset>, max_bytes: usize) -> Result<Vec<Item>, RowsError> {
        let count = offsets.end.get().saturating_sub(offsets.start.get());
        // A store seeks less often when it reads forward. That gives the same items if all of them fit.
        let mut items = self.items(offsets.clone(), Order::Forward, max_bytes / FORWARD_PART)?;
        if items.len() as u64 == count {
            items.reverse();
            return Ok(items);
        }
        self.items(offsets, Order::Backward, max_bytes)
    }

    fn items(&self, offsets: Range<Offset>, order: Order, max_bytes: usize) -> Result<Vec<Item>, RowsError> {
        let mut items = Vec::new();
        let mut budget = Budget::of(max_bytes);
        MessageLog::scan(self.rows, self.room.life, offsets, order, |item| {
            let fits = budget.takes(item.size());
            if fits {
                items.push(item);
            }
            fits
        })?;
        Ok(items)
    }

    /// The time of a retained item.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn time(&self, offset: Offset) -> Result<Timestamp, RowsError> {
        Ok(self.item(offset)?.time)
    }

    /// The version that an item begins, if it belongs to a retained message.
    ///
    /// A plain message costs no lookup, so it is returned even if an edit has replaced it: ask [`SearchReader::is_latest`].
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn version(&self, item: Item) -> Result<Option<Version>, RowsError> {
        let attributes = item.attributes();
        if attributes.is_redacted || attributes.is_part() {
            return Ok(None);
        }
        let edited = attributes.content_of();
        let needs_other_items = edited.is_some() || attributes.stream.is_some();
        if needs_other_items && !self.is_latest(edited.unwrap_or(item.id), item.offset)? {
            return Ok(None);
        }
        let offset = item.offset;
        let time = item.time;
        let values = Vec::from_iter(json_of(&item));
        let message = match edited {
            Some(id) => self.retained(id)?,
            None => Some(item),
        };
        let Some(message) = message.filter(|message| message.role() == ItemRole::Message) else {
            return Ok(None);
        };
        let cost = if edited.is_some() { message.size() } else { 0 };
        let published = message.attributes();
        let files = published.files.unwrap_or_default();
        let mut version = Version { offset, time, message, values, parts: Vec::new(), files, cost };
        if published.stream.is_some() {
            self.read_parts(&mut version)?;
        }
        Ok(Some(version))
    }

    /// Whether the item at this offset has the current content of a message.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn is_latest(&self, message: MessageId, version: Offset) -> Result<bool, RowsError> {
        if self.room.uncounted == 0 {
            return Ok(true);
        }
        let key = keys::edits(self.room.life, message);
        let edits = self.rows.get(&key)?.map(|value| decode_edits(&key, &value)).transpose()?;
        Ok(edits.unwrap_or_default().last().is_none_or(|latest| *latest == version))
    }

    /// A message as a hit shows it: without replies and reactions, and with its first parts.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn preview(&self, message: Item, now: Timestamp) -> Result<CurrentMessage, RowsError> {
        CurrentMessage::read(self.rows, self.room, message, Detail::Preview, now)
    }

    /// The offsets of the retained messages that these items redact or continue. `None` after an erasure, which may change any message.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn changed_by(&self, items: &[Item]) -> Result<Option<BTreeSet<Offset>>, RowsError> {
        let mut targets: BTreeSet<MessageId> = BTreeSet::new();
        for attributes in items.iter().filter_map(|item| item.payload.attributes()) {
            if attributes.kind == ItemKind::Erasure {
                return Ok(None);
            }
            if attributes.kind == ItemKind::Redaction || attributes.is_part() {
                targets.extend(attributes.reference);
            }
        }
        let mut changed = BTreeSet::new();
        for id in targets {
            let Some(target) = self.retained(id)? else { continue };
            // Redacting one part changes its stream.
            let offset = match target.attributes().content_of() {
                Some(stream) => offset_of(self.rows, self.room.life, stream)?,
                None => Some(target.offset),
            };
            if let Some(offset) = offset {
                changed.insert(offset);
            }
        }
        Ok(Some(changed))
    }

    fn read_parts(&self, version: &mut Version) -> Result<(), RowsError> {
        let parts = Related { life: self.room.life, target: version.message.id, relation: Relation::Part };
        let within = version.message.offset..self.room.next;
        for offset in parts.offsets(self.rows, within, Order::Forward, PARTS_MAX + 1)? {
            let part = self.item(offset)?;
            version.cost += part.size();
            let is_result = part.via != Via::Client && part.attributes().stream == Some(StreamStep::End);
            let list = if is_result { &mut version.values } else { &mut version.parts };
            list.extend(json_of(&part));
        }
        Ok(())
    }

    fn retained(&self, id: MessageId) -> Result<Option<Item>, RowsError> {
        let offset = offset_of(self.rows, self.room.life, id)?.filter(|offset| *offset >= self.room.first);
        offset.map(|offset| self.item(offset)).transpose()
    }

    fn item(&self, offset: Offset) -> Result<Item, RowsError> {
        MessageLog::new(self.room.life).item(self.rows, offset)
    }
}

fn json_of(item: &Item) -> Option<Bytes> {
    let (_, content) = item.payload.split();
    (content.kind == PayloadKind::Json).then_some(content.bytes)
}

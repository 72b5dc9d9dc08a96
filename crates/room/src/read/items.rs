//! Reading single messages, and counting a consumer's backlog.

use roomkeeper_types::{Attributes, LifeId, MessageId, Offset, Timestamp};

use super::{RoomInfo, history};
use crate::entry::command::Payload;
use crate::entry::wire::Reader;
use crate::hash::Digest;
use crate::item::Item;
use crate::message_log::{IdState, KnownId, MessageLog};
use crate::row::{decode_edits, read_v1};
use crate::tables::keys;
use crate::tables::scan::{Order, collect};
use crate::tables::table::Table;
use crate::{Rows, RowsError};

/// How far [`last_message`] looks back past items that do not count.
const LOOK_BACK: usize = 1_000;

/// The item with this id, unless it is unknown, held or trimmed.
///
/// # Errors
/// The rows could not be read.
pub fn message<R: Rows>(rows: &R, life: LifeId, id: MessageId) -> Result<Option<Item>, RowsError> {
    offset_of(rows, life, id)?.map_or(Ok(None), |offset| item(rows, life, offset))
}

/// The offset of the item with this id. A trimmed message stays known while an edit of it has content.
///
/// # Errors
/// The rows could not be read.
pub fn offset_of<R: Rows>(rows: &R, life: LifeId, id: MessageId) -> Result<Option<Offset>, RowsError> {
    Ok(match MessageLog::new(life).id(rows, id)? {
        Some(KnownId { state: IdState::Stored { offset, .. }, .. }) => Some(offset),
        Some(_) | None => None,
    })
}

/// The digest that the room keeps with an id.
///
/// # Errors
/// The rows could not be read.
pub fn digest<R: Rows>(rows: &R, life: LifeId, id: MessageId) -> Result<Option<Digest>, RowsError> {
    Ok(MessageLog::new(life).id(rows, id)?.map(|known| known.digest))
}

/// At most `limit` of the items that do not count as unread, from an offset on.
///
/// # Errors
/// The rows could not be read.
pub fn uncounted<R: Rows>(
    rows: &R,
    room: &RoomInfo,
    from: Offset,
    limit: usize,
) -> Result<Vec<(Offset, Attributes)>, RowsError> {
    let range = (keys::uncounted(room.life, from.max(room.first)), Table::Uncounted.of_life(room.life).end);
    let offsets = collect(rows, range, Order::Forward, limit, |key, _| {
        Reader::new(&key[keys::LIFE_END..])
            .offset()
            .map(Some)
            .map_err(|reason| RowsError::corrupt(key, reason))
    })?;
    let log = MessageLog::new(room.life);
    let read = |offset| Ok((offset, *log.item(rows, offset)?.payload.attributes().unwrap_or_default()));
    offsets.into_iter().map(read).collect()
}

fn item<R: Rows>(rows: &R, life: LifeId, offset: Offset) -> Result<Option<Item>, RowsError> {
    Ok(history(rows, life, offset, offset, 1, 0)?.pop())
}

/// A consumer's backlog: the messages above `committed`, except quiet ones. Reads at most one row.
///
/// # Errors
/// The rows could not be read.
pub fn backlog<R: Rows>(rows: &R, room: &RoomInfo, committed: Offset) -> Result<u64, RowsError> {
    let from = room.first.max(committed.next()).min(room.next);
    let range = (keys::uncounted(room.life, from), keys::uncounted(room.life, room.next));
    let limit = usize::from(room.uncounted > 0 && from < room.next);
    let number = |key: &[u8], value: &[u8]| read_v1(key, value, |row| row.u64()).map(Some);
    let oldest = collect(rows, range, Order::Forward, limit, number)?.pop();
    let uncounted = oldest.map_or(0, |number| (room.uncounted + 1).saturating_sub(number));
    Ok((room.next.get() - from.get()).saturating_sub(uncounted))
}

/// The newest message that counts as unread, with the content of its latest edit. `None` too if a thousand other items follow it.
///
/// # Errors
/// The rows could not be read.
pub fn last_message<R: Rows>(rows: &R, room: &RoomInfo) -> Result<Option<Item>, RowsError> {
    let mut end = room.next;
    if room.uncounted > 0 && room.first < end {
        let from = room.first.max(Offset(end.get().saturating_sub(LOOK_BACK as u64)));
        let range = (keys::uncounted(room.life, from), keys::uncounted(room.life, end));
        collect(rows, range, Order::Backward, LOOK_BACK, |key, _| {
            let before = Offset(end.get() - 1);
            Ok((key == keys::uncounted(room.life, before)).then(|| end = before))
        })?;
        if end == from {
            return Ok(None);
        }
    }
    edited_message(rows, room, Offset(end.get() - 1))
}

/// The message at this offset with the content of its latest edit, unless it is below `room.first`.
///
/// # Errors
/// The rows could not be read.
pub fn edited_message<R: Rows>(rows: &R, room: &RoomInfo, offset: Offset) -> Result<Option<Item>, RowsError> {
    let Some(mut message) = item(rows, room.life, offset)?.filter(|_| offset >= room.first) else {
        return Ok(None);
    };
    apply_latest_edit(rows, room, &mut message)?;
    Ok(Some(message))
}

/// Gives a message the content of its latest edit, and returns the time of that edit.
pub(super) fn apply_latest_edit<R: Rows>(
    rows: &R,
    room: &RoomInfo,
    message: &mut Item,
) -> Result<Option<Timestamp>, RowsError> {
    if room.uncounted == 0 {
        return Ok(None);
    }
    let key = keys::edits(room.life, message.id);
    let Some(value) = rows.get(&key)? else { return Ok(None) };
    let Some(offset) = decode_edits(&key, &value)?.pop() else { return Ok(None) };
    let edit = MessageLog::new(room.life).item(rows, offset)?;
    message.payload = Payload::with(&message.attributes(), edit.payload.split().1);
    Ok(Some(edit.time))
}

//! Tells the store which key ranges may hold old values, so that it need not rewrite a whole shard to remove them.

use std::collections::BTreeSet;
use std::ops::Range;

use roomkeeper_types::{LifeId, Offset};

use crate::keys::{
    self, APP_TABLE, CURSOR_TABLE, EDITS_TABLE, GRANT_TABLE, GRANTED_TABLE, HOLD_TABLE, ID_TABLE,
    MESSAGE_TABLE, ROOM_TABLE, ROOMS_TABLE, SHARE_TABLE, SLOT_TABLE, STAGING_TABLE, TELL_TABLE, TREE_TABLE,
    UNCOUNTED_TABLE,
};
use crate::message_log::keys::{id, message, read_message_key};
use crate::row::RoomRow;
use crate::scan::{Order, scan_while};
use crate::{Effect, Item, Rows, RowsError, Write};

/// The keys from `start` (inclusive) to `end` (exclusive).
pub type KeyRange = Range<Vec<u8>>;

/// The tables in which a room can take much space. Their keys begin with a life, and their rows are deleted with the room.
pub const BULK_TABLES: [u8; 6] = [MESSAGE_TABLE, ID_TABLE, CURSOR_TABLE, HOLD_TABLE, APP_TABLE, TREE_TABLE];
/// The other tables whose keys begin with a life.
const SMALL_TABLES: [u8; 7] =
    [ROOM_TABLE, SHARE_TABLE, STAGING_TABLE, GRANT_TABLE, SLOT_TABLE, EDITS_TABLE, UNCOUNTED_TABLE];

/// The keys that have held content which a run redacted, or deleted with its room. The ranges are unordered and may overlap.
///
/// # Errors
/// A row that the run wrote is unreadable.
pub fn removed_ranges(effects: &[Effect], writes: &[Write]) -> Result<Vec<KeyRange>, RowsError> {
    // An app may have copied the content into events and calls, which are not sorted by room.
    let mut ranges = vec![prefixed(&[TELL_TABLE])];
    let mut redacted = BTreeSet::new();
    for effect in effects {
        if let Effect::Redacted { life, .. } = effect
            && redacted.insert(*life)
        {
            ranges.extend([HOLD_TABLE, APP_TABLE, STAGING_TABLE].map(|table| of_life(table, *life)));
        } else if let Effect::Deleted { room, life } = effect {
            ranges.extend(BULK_TABLES.into_iter().chain(SMALL_TABLES).map(|table| of_life(table, *life)));
            ranges.extend([single(&keys::name(room)), prefixed(&[ROOMS_TABLE]), prefixed(&[GRANTED_TABLE])]);
        }
    }
    for write in writes {
        let Write::Put(key, value) = write else { continue };
        if let Some((life, offset)) = read_message_key(key) {
            // Only a redaction overwrites a message. The row of its id had a digest of the content, and the app's answer.
            ranges.extend([single(key), single(&id(life, Item::decode(key, offset, value)?.id))]);
        } else if let Some(life) = life_in(ROOM_TABLE, key).filter(|life| redacted.contains(life)) {
            // The original of a redacted edit may be trimmed.
            let first = RoomRow::decode(key, value)?.first;
            if first > Offset::FIRST {
                ranges.push(of_life(MESSAGE_TABLE, life).start..message(life, first).to_vec());
            }
        }
    }
    Ok(ranges)
}

/// Visits the ranges of deleted rooms and trimmed messages, while `visit` returns true. They are disjoint and have no rows. `tables`
/// is a selection of [`BULK_TABLES`]. Reads one row per room.
///
/// # Errors
/// The rows are unreadable, or not those of a shard.
pub fn visit_dead_ranges<R: Rows>(
    rows: &R,
    tables: &[u8],
    mut visit: impl FnMut(KeyRange) -> bool,
) -> Result<(), RowsError> {
    let mut staged = Vec::new();
    scan_while(rows, (&[STAGING_TABLE], &[STAGING_TABLE + 1]), Order::Backward, |key, _| {
        staged.extend(life_in(STAGING_TABLE, key));
        Ok(true)
    })?;
    let mut previous = None;
    let mut goes_on = true;
    // Visits the gaps before a life and its first message; `None`: before the ends of the tables.
    let mut visit_before = |next: Option<(LifeId, Offset)>| {
        for &table in tables {
            let start = previous.map_or(vec![table], |life| of_life(table, life).end);
            let end = match next {
                Some((life, first)) if table == MESSAGE_TABLE => message(life, first).to_vec(),
                Some((life, _)) => of_life(table, life).start,
                None => vec![table + 1],
            };
            goes_on = goes_on && (start >= end || visit(start..end));
        }
        previous = next.map(|(life, _)| life);
        goes_on
    };
    scan_while(rows, (&[ROOM_TABLE], &[ROOM_TABLE + 1]), Order::Forward, |key, value| {
        let life = life_in(ROOM_TABLE, key).ok_or_else(|| RowsError::corrupt(key, "its key is no life"))?;
        while let Some(import) = staged.pop_if(|import| *import < life) {
            visit_before(Some((import, Offset::FIRST)));
        }
        Ok(visit_before(Some((life, RoomRow::decode(key, value)?.first))))
    })?;
    while let Some(import) = staged.pop() {
        visit_before(Some((import, Offset::FIRST)));
    }
    visit_before(None);
    Ok(())
}

/// The life in a key that consists of `table` and a life.
fn life_in(table: u8, key: &[u8]) -> Option<LifeId> {
    Some(LifeId::from_bytes(key.strip_prefix(&[table])?.try_into().ok()?))
}

fn of_life(table: u8, life: LifeId) -> KeyRange {
    let (start, end) = keys::life_range(table, life);
    start..end
}

fn prefixed(prefix: &[u8]) -> KeyRange {
    prefix.to_vec()..keys::successor(prefix.to_vec())
}

/// The range with only this key.
#[must_use]
pub fn single(key: &[u8]) -> KeyRange {
    key.to_vec()..[key, &[0]].concat()
}

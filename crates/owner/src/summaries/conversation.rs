//! Reads a room's [`Conversation`].

use std::sync::Arc;

use roomkeeper_delivery::summaries::wire::{Conversation, Meta, Seen};
use roomkeeper_host::View;
use roomkeeper_protocol::SummaryArgs;
use roomkeeper_room::read::{self, RoomInfo};
use roomkeeper_room::{CursorId, RowsError};
use roomkeeper_types::{NotifyLevel, SMALL_ROOM_GRANTS, UserId};
use serde_json::value::RawValue;

/// The room's `meta`, for a value that serde writes.
pub(crate) fn read_meta(rows: &View, room: &RoomInfo) -> Result<Option<Box<RawValue>>, RowsError> {
    let meta = read::meta(rows, room)?.map(|text| serde_json::from_slice::<Box<RawValue>>(&text));
    meta.transpose().map_err(|error| RowsError::Io(error.into()))
}

/// Reads the parts that are empty in `known`, and the cursors of the `moved` users. `None`: all parts would be empty.
pub(super) fn complete_conversation<'u>(
    known: Conversation,
    rows: &View,
    room: &RoomInfo,
    wants_seen: bool,
    moved: impl Iterator<Item = &'u UserId>,
) -> Result<Option<Conversation>, RowsError> {
    let default_level =
        Some(NotifyLevel::Default.effective(room.grants)).filter(|level| *level != NotifyLevel::All);
    if !room.has_meta && !room.names_members() && !room.receipts && default_level.is_none() {
        return Ok(None);
    }
    let meta = match known.meta {
        Some(meta) if room.has_meta => Some(meta),
        Some(_) | None => read_meta(rows, room)?.map(|json| Meta(json.into())),
    };
    let has_members = room.names_members() && !known.members.is_empty();
    let members = if has_members { known.members } else { read::first_members(rows, room)? };
    let seen: Option<Arc<Seen>> = match known.seen {
        _ if !wants_seen || !room.receipts || room.grants > SMALL_ROOM_GRANTS => None,
        Some(seen) => Some(with_moves(seen, rows, room, moved)?),
        None => Some(Arc::new(read::seen(rows, room)?.into_iter().collect())),
    };
    let member_count = if room.names_members() { room.grants } else { 0 };
    Ok(Some(Conversation { meta, members, member_count, receipts: room.receipts, default_level, seen }))
}

fn with_moves<'u>(
    mut seen: Arc<Seen>,
    rows: &View,
    room: &RoomInfo,
    moved: impl Iterator<Item = &'u UserId>,
) -> Result<Arc<Seen>, RowsError> {
    for user in moved {
        let id = CursorId { user: user.clone(), consumer: SummaryArgs::default().consumer() };
        let is_member = read::grant(rows, room.life, user)?.is_some();
        let cursor = if is_member { read::cursor(rows, room.life, &id)? } else { None };
        match cursor {
            Some(offset) => Arc::make_mut(&mut seen).insert(id.user, offset),
            None => Arc::make_mut(&mut seen).remove(user),
        };
    }
    Ok(seen)
}

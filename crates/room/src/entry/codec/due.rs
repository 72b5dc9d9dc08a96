//! Encodes and decodes a due, for sweeps and for keys.

use bytes::BufMut;

use crate::entry::command::CursorId;
use crate::entry::due::{Due, DueKind, PublishId, TellId, TombstoneId};
use crate::entry::wire::{Reader, Reason, WriteExt};

const DUE_HOLD: u8 = 1;
const DUE_ID: u8 = 2;
const DUE_AGE: u8 = 3;
const DUE_FORMER_CURSOR: u8 = 4;
const DUE_CURSOR: u8 = 5;
const DUE_TELL: u8 = 6;
const DUE_IMPORT: u8 = 7;
const DUE_TIMERS: u8 = 8;
const DUE_GRANTS: u8 = 9;
const DUE_REFUSAL: u8 = 10;
const DUE_TOMBSTONE: u8 = 12;
const DUE_PARTS: u8 = 13;
const DUE_RESTRICTION: u8 = 14;
const DUE_UPLOAD: u8 = 15;
const DUE_DELETED: u8 = 20;
const DUE_HIDDEN_PARTS: u8 = 21;
const DUE_PURGE: u8 = 22;

/// Bytes of the smallest due.
pub(super) const DUE_MIN: usize = 25;

/// The layout of a due, which is also what its key says behind the table.
pub(crate) fn put_due(out: &mut Vec<u8>, due: &Due) {
    out.put_time(due.time);
    out.put_life(due.life);
    match &due.what {
        DueKind::Hold(hold) => {
            out.put_u8(DUE_HOLD);
            out.put_hold_id(*hold);
        }
        DueKind::Id(id) => {
            out.put_u8(DUE_ID);
            out.put_slice(&id.0);
        }
        DueKind::Parts(stream) => {
            out.put_u8(DUE_PARTS);
            out.put_slice(&stream.0);
        }
        DueKind::HiddenParts(stream) => {
            out.put_u8(DUE_HIDDEN_PARTS);
            out.put_slice(&stream.0);
        }
        DueKind::Age => out.put_u8(DUE_AGE),
        DueKind::Purge => out.put_u8(DUE_PURGE),
        DueKind::FormerCursor(consumer) => {
            out.put_u8(DUE_FORMER_CURSOR);
            out.put_ended(consumer.as_str());
        }
        DueKind::Cursor(cursor) => {
            out.put_u8(DUE_CURSOR);
            out.put_ended(cursor.user.as_str());
            out.put_ended(cursor.consumer.as_str());
        }
        DueKind::Tell(tell) => {
            out.put_u8(DUE_TELL);
            out.put_u64(tell.at.get());
            out.put_u32(tell.place);
        }
        DueKind::Import => out.put_u8(DUE_IMPORT),
        DueKind::Timers(number) => {
            out.put_u8(DUE_TIMERS);
            out.put_u32(*number);
        }
        DueKind::Grants(below) => {
            out.put_u8(DUE_GRANTS);
            out.put_u32(*below);
        }
        DueKind::Deleted(webhook) => {
            out.put_u8(DUE_DELETED);
            out.put_ended(webhook.as_str());
        }
        DueKind::Tombstone(id) => {
            out.put_u8(DUE_TOMBSTONE);
            out.put_slice(&id.0);
        }
        DueKind::Refusal(id) => {
            out.put_u8(DUE_REFUSAL);
            out.put_slice(&id.0);
        }
        DueKind::Restriction(user) => {
            out.put_u8(DUE_RESTRICTION);
            out.put_ended(user.as_str());
        }
        DueKind::Upload(user, id) => {
            out.put_u8(DUE_UPLOAD);
            out.put_ended(user.as_str());
            out.put_slice(&id.0);
        }
    }
}

pub(crate) fn read_due(bytes: &mut Reader<'_>) -> Result<Due, Reason> {
    let time = bytes.time()?;
    let life = bytes.life()?;
    let what = match bytes.u8()? {
        DUE_HOLD => DueKind::Hold(bytes.hold_id()?),
        DUE_ID => DueKind::Id(bytes.message_id()?),
        DUE_PARTS => DueKind::Parts(bytes.message_id()?),
        DUE_HIDDEN_PARTS => DueKind::HiddenParts(bytes.message_id()?),
        DUE_AGE => DueKind::Age,
        DUE_PURGE => DueKind::Purge,
        DUE_FORMER_CURSOR => DueKind::FormerCursor(bytes.ended_consumer()?),
        DUE_CURSOR => {
            DueKind::Cursor(CursorId { user: bytes.ended_user()?, consumer: bytes.ended_consumer()? })
        }
        DUE_TELL => DueKind::Tell(TellId { at: bytes.offset()?, place: bytes.u32()? }),
        DUE_IMPORT => DueKind::Import,
        DUE_TIMERS => DueKind::Timers(bytes.u32()?),
        DUE_GRANTS => DueKind::Grants(bytes.u32()?),
        DUE_TOMBSTONE => DueKind::Tombstone(TombstoneId(bytes.array()?)),
        DUE_DELETED => DueKind::Deleted(bytes.ended_consumer()?),
        DUE_REFUSAL => DueKind::Refusal(PublishId(bytes.array()?)),
        DUE_RESTRICTION => DueKind::Restriction(bytes.ended_user()?),
        DUE_UPLOAD => DueKind::Upload(bytes.ended_user()?, bytes.file_id()?),
        _ => return Err("unknown kind of scheduled task"),
    };
    Ok(Due { time, life, what })
}

pub(crate) fn due_len(due: &Due) -> usize {
    let what = match &due.what {
        DueKind::Hold(_) => 12,
        DueKind::Id(_)
        | DueKind::Parts(_)
        | DueKind::HiddenParts(_)
        | DueKind::Refusal(_)
        | DueKind::Tombstone(_) => 16,
        DueKind::Age | DueKind::Import | DueKind::Purge => 0,
        DueKind::Timers(_) | DueKind::Grants(_) => 4,
        DueKind::Deleted(consumer) | DueKind::FormerCursor(consumer) => consumer.as_str().len() + 1,
        DueKind::Cursor(cursor) => cursor.user.as_str().len() + 1 + cursor.consumer.as_str().len() + 1,
        DueKind::Tell(_) => 12,
        DueKind::Restriction(user) => user.as_str().len() + 1,
        DueKind::Upload(user, _) => user.as_str().len() + 1 + 16,
    };
    DUE_MIN + what
}

//! Entries and rows of format 1 (`docs/upgrades.md`), which had no quotas and no users in cursors. Nothing is migrated.
//!
//! The forms that differ from the present ones, with the same version bytes:
//!
//! ```text
//! batch       version u8 = 1 │ time u64 │ count u32 │ command …
//! command      1 │ room │ exclusive flag                               create
//!              4 │ room │ exclusive flag │ placed flag │ options       create
//!              9 │ room │ life? │ consumer │ offset u64                commit
//!              2, 3, 5 to 8 and 10 to 13 as in `codec.rs`
//! room row    version u8 = 1 │ created u64 │ first u64 │ next u64 │ messages u64 │ bytes u64 │ hash (32) │ name
//!             version u8 = 2 │ as version 1 │ options │ age_due?
//! cursor      05 │ life (16) │ consumer   →   version u8 = 1 │ offset u64 │ time u64
//! ```
//!
//! The replicas of a shard may have applied different parts of its log before the upgrade. They stay equal because an
//! entry of format 1 writes exactly the rows that it wrote then: it counts no rooms, holds or ids.
//!
//! A room of format 1 has no creator. Later entries count its new holds and ids, so its counts may be too low until the
//! old ones are gone. Its old cursors never change again: they are where each user's consumer of that name starts.

use std::ops::Sub;

use bytes::{BufMut, Bytes};
use roomkeeper_types::{ConsumerId, LifeId, LogPosition, Offset, RoomName, Timestamp, UserId};

use crate::apply::{Stop, check_life};
use crate::codec::{self, COMMAND_MIN, COMMIT, CREATE, CREATE_WITH, HOLD_WITH};
use crate::open::OpenRoom;
use crate::overlay::{Run, Stamp};
use crate::row::{self, RoomRow, V1, V2};
use crate::wire::{Reader, Reason, WriteExt};
use crate::{
    Applier, Batch, Command, CommandError, Create, Effect, Outcome, Quotas, Refusal, RoomHash, RoomOptions,
    Rows, RowsError, keys,
};

/// Where the layouts of a room row part: behind the version, five numbers and the hash.
const ROOM_NAME_AT: usize = 1 + 5 * 8 + 32;

/// The payload of a log entry that any release wrote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredBatch(Form);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Form {
    Present(Batch),
    Format1 { time: Timestamp, commands: Vec<Format1Command> },
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Format1Command {
    /// A command that means the same today.
    Kept(Command),
    Commit(Format1Commit),
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Format1Commit {
    room: RoomName,
    life: Option<LifeId>,
    consumer: ConsumerId,
    offset: Offset,
}

impl StoredBatch {
    /// Reads a batch of any format. Messages' data are slices of `bytes`.
    ///
    /// Format 1 is tried first. Its batches have names and ids where the present ones have quotas, which may be any
    /// numbers, so a client's bytes could pass for a present batch. The reverse needs quotas that spell a command,
    /// beginning with the highest byte of `cursors_per_user`; no client chooses those.
    ///
    /// # Errors
    /// As [`Batch::decode`].
    pub fn decode(bytes: Bytes) -> Result<Self, CommandError> {
        match read_batch(&bytes) {
            Ok(form) => Ok(Self(form)),
            Err(_) => Batch::decode(bytes).map(|batch| Self(Form::Present(batch))),
        }
    }

    /// The entry's stamp.
    #[must_use]
    pub fn time(&self) -> Timestamp {
        match &self.0 {
            Form::Present(Batch { time, .. }) | Form::Format1 { time, .. } => *time,
        }
    }
}

fn read_batch(bytes: &Bytes) -> Result<Form, Reason> {
    let mut entry = Reader::new(bytes);
    if entry.u8()? != V1 {
        return Err("its version is unknown");
    }
    let (time, count) = (entry.time()?, entry.u32()? as usize);
    if count == 0 || count > bytes.len() / COMMAND_MIN {
        return Err("its count is none of format 1");
    }
    // Reserves nothing: in a present batch the count is a quota, and the first command fails.
    let commands = (0..count).map(|_| read_command(&mut entry, bytes)).collect::<Result<_, _>>()?;
    entry.end()?;
    Ok(Form::Format1 { time, commands })
}

fn read_command(entry: &mut Reader<'_>, bytes: &Bytes) -> Result<Format1Command, Reason> {
    match entry.u8()? {
        number @ (CREATE | CREATE_WITH) => {
            let (room, exclusive) = (entry.room()?, entry.flag()?);
            let (placed, options) = match number {
                CREATE => (false, RoomOptions::default()),
                _ => (entry.flag()?, entry.options()?),
            };
            // An entry of format 1 stores no creator, so this user is never used.
            let from = UserId::anonymous();
            Ok(Format1Command::Kept(Command::Create(Create {
                room,
                from,
                exclusive,
                options,
                placed,
                app: None,
            })))
        }
        COMMIT => Ok(Format1Command::Commit(Format1Commit {
            room: entry.room()?,
            life: entry.option(Reader::life)?,
            consumer: entry.consumer()?,
            offset: entry.offset()?,
        })),
        number @ ..=HOLD_WITH => codec::read_numbered(entry, bytes, number).map(Format1Command::Kept),
        _ => Err("a command of an unknown number"),
    }
}

impl<R: Rows> Applier<'_, R> {
    /// As [`Applier::apply`], by the rules of the format that wrote the entry.
    ///
    /// # Errors
    /// As [`Applier::apply`].
    pub fn apply_stored(
        &mut self,
        at: LogPosition,
        batch: StoredBatch,
        effects: &mut Vec<Effect>,
    ) -> Result<Vec<Outcome>, RowsError> {
        let (time, commands) = match batch.0 {
            Form::Present(batch) => return self.apply(at, batch, effects),
            Form::Format1 { time, commands } => (time, commands),
        };
        let run = self.overlay.run();
        (run.quotas, run.is_format_1) = (Quotas::NONE, true);
        self.apply_each(at, time, commands, |applier, stamp, command| match command {
            Format1Command::Kept(command) => applier.apply_command(stamp, command, effects),
            Format1Command::Commit(commit) => applier.commit_format_1(stamp, commit),
        })
    }

    fn commit_format_1(&mut self, stamp: Stamp, commit: Format1Commit) -> Result<Outcome, Stop> {
        let slot = self.enter(&commit.room, false)?;
        let (room, run) = self.overlay.open(slot).ok_or(Refusal::NotFound)?;
        check_life(commit.life, room.life)?;
        let (life, next) = (room.life, room.row.next);
        if commit.offset >= next {
            return Err(Refusal::BeyondHead { next }.into());
        }
        let cursor = room.format_1_cursor(run, &commit.consumer)?.unwrap_or_default();
        if commit.offset > cursor {
            let mut value = vec![V1];
            value.put_u64(commit.offset.get());
            value.put_time(stamp.time);
            run.put(cursor_key(life, &commit.consumer), value.into());
            room.format_1_cursors.insert(commit.consumer, commit.offset);
        }
        Ok(Outcome::Committed { life, offset: commit.offset.max(cursor) })
    }
}

impl OpenRoom {
    /// The cursor that format 1 kept for all users' consumers of this name.
    pub(crate) fn format_1_cursor<R: Rows>(
        &self,
        run: &Run<'_, R>,
        consumer: &ConsumerId,
    ) -> Result<Option<Offset>, RowsError> {
        match self.format_1_cursors.get(consumer) {
            Some(offset) => Ok(Some(*offset)),
            None => read_cursor(run.rows, (self.life, &self.row), consumer),
        }
    }
}

/// The cursor of format 1 in the rows. Reads nothing for a later room.
pub(crate) fn read_cursor<R: Rows>(
    rows: &R,
    (life, room): (LifeId, &RoomRow),
    consumer: &ConsumerId,
) -> Result<Option<Offset>, RowsError> {
    if !room.is_of_format_1() {
        return Ok(None);
    }
    let key = cursor_key(life, consumer);
    let Some(value) = rows.get(&key)? else { return Ok(None) };
    let (offset, _) = row::read_v1(&key, &value, |row| Ok((row.offset()?, row.time()?)))?;
    Ok(Some(offset))
}

/// No present key is equal to it: those have a zero behind the user, and names have no control characters.
fn cursor_key(life: LifeId, consumer: &ConsumerId) -> Vec<u8> {
    keys::named(keys::CURSOR_TABLE, life, consumer.as_str())
}

impl RoomRow {
    /// Whether an entry of format 1 created the room.
    pub(crate) fn is_of_format_1(&self) -> bool {
        self.creator.is_none()
    }

    /// Subtracts from one of the room's counts; `None` if the count is too low. A room of format 1 has holds and ids that
    /// were never counted, so its counts stop at zero.
    pub(crate) fn uncount<N: Copy + Ord + Sub<Output = N>>(&self, count: N, by: N) -> Option<N> {
        (by <= count || self.is_of_format_1()).then(|| count - by.min(count))
    }
}

/// The row in the layout of format 1, if that layout holds all of it.
pub(crate) fn encode_room(row: &RoomRow) -> Option<Bytes> {
    if !row.is_of_format_1() || row.gone > 0 || row.app.is_some() {
        return None;
    }
    let mut out = Vec::with_capacity(120 + row.name.as_str().len());
    out.put_u8(if row.is_plain() { V1 } else { V2 });
    out.put_time(row.created);
    for number in [row.first.get(), row.next.get(), row.messages, row.bytes] {
        out.put_u64(number);
    }
    out.put_slice(&row.hash.0);
    out.put_name(row.name.as_str());
    if !row.is_plain() {
        out.put_options(&row.options);
        out.put_option(row.age_due, WriteExt::put_time);
    }
    Some(out.into())
}

/// Whether a room row has the layout of format 1. That has the name's length, never 0, where the present one has the
/// highest byte of `gone`, always 0.
pub(crate) fn is_room(value: &[u8]) -> bool {
    value.get(ROOM_NAME_AT).is_some_and(|byte| *byte != 0)
}

/// Reads [`encode_room`] back.
pub(crate) fn decode_room(key: &[u8], value: &[u8]) -> Result<RoomRow, RowsError> {
    row::read(key, value, V2, |version, row| {
        let (created, first, next) = (row.time()?, row.offset()?, row.offset()?);
        if first < Offset::FIRST || first > next {
            return Err("its offsets are out of order");
        }
        let (messages, bytes, hash, name) = (row.u64()?, row.u64()?, RoomHash(row.array()?), row.room()?);
        let (options, age_due) = match version {
            V1 => (RoomOptions::default(), None),
            _ => (row.options()?, row.option(Reader::time)?),
        };
        let (creator, gone, app) = (None, 0, None);
        let read = RoomRow {
            name,
            creator,
            created,
            first,
            next,
            messages,
            bytes,
            hash,
            gone,
            options,
            age_due,
            app,
        };
        if version == V2 && read.is_plain() { Err("a plain room is written otherwise") } else { Ok(read) }
    })
}

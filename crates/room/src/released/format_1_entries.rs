//! Reads and applies log entries of format 1. These layouts differ from the present ones, with the same version byte:
//!
//! ```text
//! batch       version u8 = 1 │ time u64 │ count u32 │ command …
//! command      1 │ room │ exclusive flag                               create
//!              4 │ room │ exclusive flag │ placed flag │ options       create
//!              9 │ room │ life? │ consumer │ offset u64                commit
//!              2, 3, 5 to 8 and 10 to 13 as in `entry/codec/mod.rs`
//! ```

use bytes::Bytes;
use roomkeeper_types::{ConsumerId, LifeId, LogPosition, Offset, RoomName, Timestamp, UserId};

use crate::apply::run::overlay::Stamp;
use crate::apply::{Applier, Effect, Outcome, Refusal, Stop, check_life};
use crate::entry::codec::{
    self, COMMAND_MIN, COMMIT, CREATE, CREATE_WITH, CarriedBatch, CommandError, HOLD_WITH,
};
use crate::entry::command::{Command, Create, RoomOptions, Rules};
use crate::entry::quotas::Quotas;
use crate::entry::wire::{Reader, Reason};
use crate::row::V1;
use crate::{Rows, RowsError};

/// The payload of a log entry that any release wrote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredBatch(Form);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Form {
    Present(CarriedBatch),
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
    /// As [`Batch::decode`](crate::Batch::decode).
    pub fn decode(bytes: Bytes) -> Result<Self, CommandError> {
        match read_batch(&bytes) {
            Ok(form) => Ok(Self(form)),
            Err(_) => CarriedBatch::decode(&bytes).map(|carried| Self(Form::Present(carried))),
        }
    }

    /// Its commands, or none if it has format 1.
    #[must_use]
    pub fn commands(&self) -> &[Command] {
        match &self.0 {
            Form::Present(carried) => &carried.batch.commands,
            Form::Format1 { .. } => &[],
        }
    }

    /// The entry's stamp.
    #[must_use]
    pub fn time(&self) -> Timestamp {
        match &self.0 {
            Form::Present(carried) => carried.batch.time,
            Form::Format1 { time, .. } => *time,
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
        return Err("invalid command count for format 1");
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
        _ => Err("unknown command number"),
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
            Form::Present(carried) => return self.apply_carried(at, carried, effects),
            Form::Format1 { time, commands } => (time, commands),
        };
        let run = self.overlay.run();
        (run.quotas, run.is_format_1) = (Quotas::NONE, true);
        run.rules = Rules::Format3;
        self.apply_each(at, time, commands, |applier, stamp, command| match command {
            Format1Command::Kept(command) => {
                let digests: Vec<_> = command.digests().collect();
                applier.apply_command(stamp, command, &digests, effects)
            }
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
            room.put_format_1_cursor(run, commit.consumer, commit.offset, stamp.time);
        }
        Ok(Outcome::Committed { life, offset: commit.offset.max(cursor) })
    }
}

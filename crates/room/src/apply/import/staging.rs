//! Applies the steps of an import.
//!
//! A staged room has all its rows in their usual tables, with two exceptions in the staging table. Its counters are there, so that
//! nobody finds the room. Its timers are parked there, because the outbox would deliver them.
//!
//! ```text
//! staged room     version u8 = 1 │ touched u64 │ records u64 │ leaves u64 │ holds u32 │ timers u32 │ the room's row
//! parked timer    version u8 = 1 │ at u64 │ the tell's row
//! ```

use std::collections::HashMap;

use bytes::{BufMut, Bytes};
use roomkeeper_types::{Actions, LifeId, Offset, RoomName, Timestamp, UserId};

use crate::apply::removal::retention::{TRIM_MAX, after};
use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::{Run, Stamp};
use crate::apply::{Applier, Effect, Outcome, Refusal, Stop};
use crate::entry::command::{Import, Rules};
use crate::entry::due::{Due, DueKind, TellId};
use crate::entry::wire::WriteExt;
use crate::item::ITEM_OVERHEAD;
use crate::row::{RoomApp, RoomRow, V1, read_v1};
use crate::tables::keys::{self, LIFE_END};
use crate::tables::scan::{Order, scan_while};
use crate::tables::table::{Deletion, Table};
use crate::transfer::{CONVERSATIONS_NEED_FORMAT_5, Header, IMPORT_IDLE_MS, Record, Step};
use crate::{Rows, RowsError};

/// Other dues of a staged room are put off by this much.
const POSTPONE_MS: u64 = 10_000;
/// Bytes of timers after which a command releases no more.
const RELEASE_BYTES: usize = 1 << 20;

const OVER: Refusal =
    Refusal::Malformed("the import was discarded, because it failed or paused for 5 minutes: run it again");

/// The staged rooms that a run has met; `None`: it finished or discarded them. Looked up only, never iterated.
pub(crate) type Stagings = HashMap<LifeId, Option<Staging>>;

/// A room that is being imported.
pub(crate) struct Staging {
    pub(crate) room: OpenRoom,
    /// Stamp of its last step.
    touched: Timestamp,
    /// Records so far: in all, and of three kinds.
    records: u64,
    pub(crate) leaves: u64,
    pub(crate) holds: u32,
    pub(crate) timers: u32,
}

impl Staging {
    pub(crate) fn save<R: Rows>(&self, run: &mut Run<'_, R>) {
        let mut out = vec![V1];
        out.put_time(self.touched);
        out.put_u64(self.records);
        out.put_u64(self.leaves);
        out.put_u32(self.holds);
        out.put_u32(self.timers);
        out.put_slice(&self.room.row.encode());
        run.writes.put(keys::staging(self.room.life), out.into());
    }

    pub(crate) fn decode(life: LifeId, value: &[u8]) -> Result<Self, RowsError> {
        let key = keys::staging(life);
        let (touched, records, leaves, holds, timers, row) = read_v1(&key, value, |row| {
            Ok((row.time()?, row.u64()?, row.u64()?, row.u32()?, row.u32()?, row.bytes(row.left())?))
        })?;
        let room = OpenRoom::new(life, RoomRow::decode(&key, row)?, true);
        Ok(Self { room, touched, records, leaves, holds, timers })
    }
}

/// How many records the staged room of this life has; 0 if there is none. Reads one row.
///
/// # Errors
/// The rows could not be read.
pub fn count_staged<R: Rows>(rows: &R, life: LifeId) -> Result<u64, RowsError> {
    let Some(value) = rows.get(&keys::staging(life))? else { return Ok(0) };
    Ok(Staging::decode(life, &value)?.records)
}

/// About what all staged rooms of a shard take on the disk. Reads their rows in the staging table.
///
/// # Errors
/// The rows could not be read.
pub fn staged_bytes<R: Rows>(rows: &R) -> Result<u64, RowsError> {
    let (all, mut bytes) = (Table::Staging.range(), 0);
    scan_while(rows, (&all.start, &all.end), Order::Forward, |key, value| {
        // The keys of parked timers are longer.
        if let Some(life) = key.last_chunk().filter(|_| key.len() == LIFE_END) {
            let Staging { room, records, .. } = Staging::decode(LifeId::from_bytes(*life), value)?;
            bytes += room.row.shard_bytes() + records * ITEM_OVERHEAD as u64;
        }
        Ok(true)
    })?;
    Ok(bytes)
}

impl<'r, R: Rows> Applier<'r, R> {
    /// The step is decoded here and not with its entry, so that a malformed one is refused and stops no replica.
    pub(crate) fn import(
        &mut self,
        stamp: Stamp,
        import: &Import,
        effects: &mut Vec<Effect>,
    ) -> Result<Outcome, Stop> {
        match Step::decode(&import.step).map_err(Refusal::Malformed)? {
            Step::Begin { header, replace } => self.begin(stamp, import, header, replace),
            Step::Add { life, before, records } => {
                // Replicas of format 4 cannot decode such a step. They decode holds, and refuse those one by one.
                let is_unreadable =
                    |record: &Record| record.needs_format_5() && !matches!(record, Record::Hold(_));
                if self.overlay.run().rules < Rules::Format5 && records.iter().any(is_unreadable) {
                    return Err(Refusal::Malformed(CONVERSATIONS_NEED_FORMAT_5).into());
                }
                self.add(stamp, (&import.room, life), before, records)
            }
            Step::Finish { life, replace } => {
                self.finish(stamp.time, import, life, (replace, None, &[]), effects)
            }
            Step::CatchUp { life, replace, mut removals } => {
                let (keep_ms, former_grants) =
                    (removals.keep_ms, std::mem::take(&mut removals.former_grants));
                if self.catch_up(stamp, import, life, removals, effects)? {
                    return self.finish(
                        stamp.time,
                        import,
                        life,
                        (replace, keep_ms, &former_grants),
                        effects,
                    );
                }
                self.discard(life)?;
                Ok(Outcome::Discarded {
                    index: 0,
                    reason: "it lacks a removal of the replaced room".to_owned(),
                })
            }
            Step::Append { life, records } => {
                self.append_history(stamp, (&import.room, life), records, effects)
            }
            Step::Abort(life) => {
                self.staged(&import.room, life)?;
                self.discard(life)?;
                Ok(Outcome::Staged { life })
            }
        }
    }

    fn begin(
        &mut self,
        stamp: Stamp,
        import: &Import,
        header: Header,
        replace: bool,
    ) -> Result<Outcome, Stop> {
        header.check()?;
        let slot = self.enter(&import.room, import.placed)?;
        if self.overlay.room(slot).is_some() && !replace {
            return Err(Refusal::AlreadyExists.into());
        }
        let (Header { created, creator, first, options, app }, life) = (header, stamp.life);
        let app = app.map(|(name, version)| RoomApp { name, version, bytes: 0 });
        let empty =
            RoomRow::new(import.room.clone(), (&import.room).into(), created.min(stamp.time), options);
        let room = OpenRoom::new(life, RoomRow { creator, first, next: first, app, ..empty }, true);
        let staging = Staging { room, touched: stamp.time, records: 0, leaves: 0, holds: 0, timers: 0 };
        let run = self.overlay.run();
        run.put_due(Due { time: after(stamp.time, IMPORT_IDLE_MS), life, what: DueKind::Import });
        staging.save(run);
        self.stagings.insert(life, Some(staging));
        Ok(Outcome::Staged { life })
    }

    fn add(
        &mut self,
        stamp: Stamp,
        (name, life): (&RoomName, LifeId),
        before: u64,
        records: Vec<Record>,
    ) -> Result<Outcome, Stop> {
        let (staging, run) = self.staged(name, life)?;
        if before.saturating_add(records.len() as u64) <= staging.records {
            return Ok(Outcome::Staged { life });
        }
        if before != staging.records {
            return Err(Refusal::Malformed("a step of the import is out of order").into());
        }
        for (index, record) in (0..).zip(records) {
            match staging.add(run, record, stamp) {
                Ok(()) => staging.records += 1,
                Err(Stop::Refused(refusal)) => {
                    self.discard(life)?;
                    return Ok(Outcome::Discarded { index, reason: refusal.to_string() });
                }
                Err(failed) => return Err(failed),
            }
        }
        staging.touched = stamp.time;
        staging.save(run);
        Ok(Outcome::Staged { life })
    }

    fn finish(
        &mut self,
        now: Timestamp,
        import: &Import,
        life: LifeId,
        (replace, keep_ms, former_grants): (bool, Option<u64>, &[(UserId, Actions)]),
        effects: &mut Vec<Effect>,
    ) -> Result<Outcome, Stop> {
        let slot = self.enter(&import.room, import.placed)?;
        let former = self.overlay.room(slot).map(|room| room.life);
        if former == Some(life) {
            return Ok(Outcome::Staged { life });
        }
        self.staged(&import.room, life)?.0.check_complete()?;
        if former.is_some() && !replace {
            return Err(Refusal::AlreadyExists.into());
        }
        let Staging { mut room, .. } = self.stagings.insert(life, None).flatten().ok_or(OVER)?;
        if let Some((replaced, run)) = self.overlay.open(slot) {
            room.succeed(run, replaced)?;
            if room.row.creator == replaced.row.creator {
                room.note_creator(run, replaced.row.conversation.creator_kind);
            }
        }
        if let Some(former) = former {
            match keep_ms {
                Some(keep_ms) => self.overlay.trash(slot, former, now, keep_ms)?,
                None => self.overlay.delete(slot, (&import.room, former), now)?,
            }
            effects.push(Effect::Deleted { room: import.room.clone(), life: former });
        }
        if room.row.app.is_some() {
            // Watches of the name outlast its room.
            effects.push(Effect::Changed { room: import.room.clone(), life, keys: [].into() });
        }
        let run = self.overlay.run();
        run.writes.delete(keys::staging(life));
        room.record_import_end(run)?;
        room.record_comeback(run, now)?;
        for (user, actions) in former_grants {
            run.meter.count(1, 0)?;
            room.record_grant(run, user, *actions, now)?;
        }
        run.release_timers(life, 0, now)?;
        if room.row.tallies.grants > 0 {
            run.put_due(Due { time: now, life, what: DueKind::Grants(room.row.tallies.grants) });
        }
        // Nobody subscribes to this life yet, so the effect is not needed.
        room.age(run, TRIM_MAX, now)?;
        self.overlay.adopt(slot, room)?;
        effects.push(Effect::Imported { room: import.room.clone(), life });
        Ok(Outcome::Staged { life })
    }

    /// The room that is staged under this life: one get, unless the run has met it.
    pub(crate) fn staging(
        &mut self,
        life: LifeId,
    ) -> Result<Option<(&mut Staging, &mut Run<'r, R>)>, RowsError> {
        let run = self.overlay.run();
        if !self.stagings.contains_key(&life)
            && let Some(value) = run.rows.get(&keys::staging(life))?
        {
            self.stagings.insert(life, Some(Staging::decode(life, &value)?));
        }
        Ok(self.stagings.get_mut(&life).and_then(Option::as_mut).map(|staging| (staging, run)))
    }

    pub(crate) fn staged(
        &mut self,
        name: &RoomName,
        life: LifeId,
    ) -> Result<(&mut Staging, &mut Run<'r, R>), Stop> {
        Ok(self.staging(life)?.filter(|(staging, _)| staging.room.row.name == *name).ok_or(OVER)?)
    }

    /// Deletes a staged room that the run has met. Its dues find it gone.
    fn discard(&mut self, life: LifeId) -> Result<(), RowsError> {
        let run = self.overlay.run();
        if let Some(staging) = self.stagings.insert(life, None).flatten() {
            run.release_files(life, &staging.room.row)?;
        }
        for table in Table::ALL {
            match table.deletion() {
                Deletion::Range | Deletion::Rows => {
                    run.writes.delete_range(keys::life_range(table, life));
                    run.discarded.push(table.of_life(life));
                }
                // A staged room is in no index, and its timers are parked.
                Deletion::Index | Deletion::Search | Deletion::Never => {}
            }
        }
        Ok(())
    }

    /// Carries out a due whose life has no room. A staged room's due is put off, unless the import was abandoned.
    pub(crate) fn sweep_without_room(&mut self, due: &Due, now: Timestamp) -> Result<(), RowsError> {
        self.overlay.run().delete_due(due.clone());
        let idle_at = self.staging(due.life)?.map(|(staging, _)| after(staging.touched, IMPORT_IDLE_MS));
        let run = self.overlay.run();
        match (&due.what, idle_at) {
            (DueKind::Import, Some(time)) if time <= now => self.discard(due.life)?,
            (DueKind::Import, Some(time)) => run.put_due(Due { time, ..due.clone() }),
            (_, Some(_)) => run.put_due(Due { time: after(now, POSTPONE_MS), ..due.clone() }),
            (DueKind::Timers(_), None) => {
                run.discarded.push(Table::Staging.of_life(due.life));
                run.writes.delete_range(keys::life_range(Table::Staging, due.life))
            }
            (DueKind::Upload(user, id), None) => run.forget_upload(user, due.life, *id)?,
            (_, None) => {}
        }
        Ok(())
    }
}

impl<R: Rows> Run<'_, R> {
    /// Keeps a timer from the outbox. Timers are numbered from 0, without gaps.
    pub(crate) fn park_timer(&mut self, (life, number): (LifeId, u32), at: Timestamp, tell: &[u8]) {
        let value = Bytes::from([&[V1], &at.millis().to_be_bytes()[..], tell].concat());
        self.writes.put(keys::parked_timer(life, number), value.clone());
        self.parked.insert((life, number), value);
    }

    /// Gives parked timers to the outbox, from this number on. What is too much for one command is due at once. Returns how many.
    pub(crate) fn release_timers(
        &mut self,
        life: LifeId,
        from: u32,
        now: Timestamp,
    ) -> Result<usize, RowsError> {
        let (mut count, mut bytes) = (0, 0);
        for number in from..=u32::MAX {
            let key = keys::parked_timer(life, number);
            let parked = self.parked.get(&(life, number)).cloned();
            let Some(value) = parked.map_or_else(|| self.rows.get(&key), |value| Ok(Some(value)))? else {
                break;
            };
            if count == TRIM_MAX || bytes > RELEASE_BYTES {
                self.put_due(Due { time: now, life, what: DueKind::Timers(number) });
                break;
            }
            let (at, tell) = read_v1(&key, &value, |row| Ok((row.time()?, row.bytes(row.left())?)))?;
            // No message has the offset 0, so later timers have other keys. Overdue ones keep their order.
            let what = DueKind::Tell(TellId { at: Offset(0), place: number });
            self.put_due_with(Due { time: at.max(now), life, what }, value.slice_ref(tell));
            self.writes.delete(key);
            (count, bytes) = (count + 1, bytes + value.len());
        }
        Ok(count)
    }
}

//! Applies the result of running a room's app on a publish.
//!
//! A room with an app is a fold over its log: the app's rows change only with an event that it handled, in the same
//! command, and only if it saw them as they are. No app runs here.
//!
//! An answer is stored with its message's id: a retry finds it after the message is trimmed, and readers of the history never see it.
//! Told events have their own table, so that an unreachable receiver cannot delay the shard's other dues, such as expiring holds.

use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{
    Access, AppLimitError, Attributes, GrantStart, Offset, ReservedName, RoomName, RowWrite, UserId, Via,
};

use super::access::grants::{GRANTS_MAX, Granter, NOT_GRANTED};
use super::removal::retention::{TRIM_MAX, after};
use super::run::open::OpenRoom;
use super::run::overlay::{Run, Slot, Stamp};
use super::{Applier, Effect, Outcome, Refusal, Stop};
use crate::entry::command::{NewMessage, Payload, PayloadKind, Publish, RoomOptions, Rules};
use crate::entry::due::{Due, DueKind, TellId};
use crate::entry::ran::Ran;
use crate::hash::Digest;
use crate::item::Item;
use crate::message_log::HandledEvent;
use crate::row::{RoomApp, TellRow, decode_app_row};
use crate::tables::keys;
use crate::{Rows, RowsError};

/// What a publish changes in what a room's app keeps.
struct Change {
    /// The rows that are written, and those that are deleted; sorted by their keys.
    rows: Vec<(Bytes, Option<Bytes>)>,
    /// What the app keeps then, as [`RoomApp::bytes`] counts it.
    bytes: u64,
}

impl<R: Rows> Applier<'_, R> {
    /// Appends messages that the room's app has handled, and does what it made of them. The caller has decided all that
    /// comes before the app.
    pub(crate) fn publish_ran(
        &mut self,
        slot: Slot,
        (publish, ran): (Publish, Ran),
        options: RoomOptions,
        stamp: Stamp,
        effects: &mut Vec<Effect>,
    ) -> Result<Outcome, Stop> {
        self.check_upon(slot, (&publish, &ran), stamp)?;
        self.overlay.run().check_refusals(&publish)?;
        if publish.messages.iter().zip(&ran.handled).any(|(new, it)| it.is_private && new.payload.has_files())
        {
            return Err(Refusal::Malformed(
                "files: the room's app keeps this message private, so it cannot have any",
            )
            .into());
        }
        let change = self.change(slot, &publish.room, &ran)?;
        self.check_grants(slot, &ran, options)?;
        if self.overlay.room(slot).is_none() {
            self.overlay.admit_room(&publish.from)?;
        }

        let Publish { room: name, from, via, mut messages, .. } = publish;
        for (new, handled) in messages.iter_mut().zip(&ran.handled) {
            if handled.is_private && !sabotage::is(Bug::PrivateShown) {
                new.payload = new.payload.without_content(false);
            }
        }
        let (room, run) = self.overlay.open_or_create(slot, (&name, &from, via), options, stamp);
        let mut emptied = 0;
        for (new, digest) in messages.iter_mut().zip(&mut self.scratch.digests).filter(|_| via != Via::Client)
        {
            if room.ends_redacted_answer(run, new)? {
                new.payload = new.payload.without_content(true);
                *digest = Digest::of_redacted((&from, via));
                emptied += 1;
            }
            // Nobody wrote timers and results. They keep their digest, so a repetition across the upgrade is still a duplicate.
            let is_automatic = via == Via::Timer || ReservedName::includes(from.as_str());
            if run.rules >= Rules::Format4 && is_automatic && new.payload.kind != PayloadKind::Extended {
                new.payload = Payload::with(&Attributes::of_message(None, true), new.payload.clone());
            }
        }
        let seen = Stamp { time: ran.time.min(stamp.time), ..stamp };
        let stored: Vec<_> =
            messages.iter().map(|new| Digest::of_stored((&from, via), &new.payload)).collect();
        let event = |place: usize| {
            Some(HandledEvent {
                digest: self.scratch.digests[place],
                answer: ran.handled[place].answer.clone(),
            })
        };
        let items = room.append(run, (&from, via), messages, &stored, seen, event)?;
        room.attach_files(run, &items)?;
        room.tell(run, &name, &ran, (&items[..], stamp));
        let sent = room.send(run, &name, &ran, seen)?;
        let keys = room.change(&ran, change);
        let redacted = room.redact_targets(run, &items, stamp.time)?.or(room.redacted(emptied));
        let granted = room.change_grants(run, &ran, stamp)?;
        let trimmed = room.retain(run, items.len() + sent.len() + ran.grants.len(), stamp.time)?;

        let (life, epoch) = (room.life, stamp.epoch);
        let offsets = items.iter().map(|item| item.offset).collect();
        let duplicates = std::iter::repeat_n(false, items.len()).collect();
        effects.push(Effect::Appended { room: name.clone(), life, items });
        if !sent.is_empty() {
            effects.push(Effect::Appended { room: name.clone(), life, items: sent.into() });
        }
        effects.extend(redacted.into_iter().chain(granted));
        if !keys.is_empty() {
            effects.push(Effect::Changed { room: name, life, keys });
        }
        effects.extend(trimmed);
        let answers = answers(ran.handled.iter().map(|handled| &handled.answer));
        Ok(Outcome::Published { life, epoch, offsets, duplicates, answers })
    }

    /// Whether the app saw the room as it is, and accepted the publish.
    fn check_upon(&mut self, slot: Slot, (publish, ran): (&Publish, &Ran), stamp: Stamp) -> Result<(), Stop> {
        let room = self.overlay.room(slot);
        let app = room.and_then(|room| room.row.app.as_ref());
        if let Some(other) = app.filter(|app| app.name != ran.app) {
            return Err(Refusal::NeedsApp(other.name.clone()).into());
        }
        let now = room.map(|room| (room.life, Offset(room.row.next.get() - room.row.tallies.admin_items)));
        let version = app.map(|app| app.version).unwrap_or_default();
        if ran.is_refusal && ran.upon == now {
            self.overlay.run().remember_refusal(publish, stamp)?;
        }
        if ran.is_refusal || ran.upon != now || ran.version < version {
            return Err(Refusal::Stale { now, version }.into());
        }
        Ok(())
    }

    fn check_grants(&self, slot: Slot, ran: &Ran, options: RoomOptions) -> Result<(), Refusal> {
        let present = self.overlay.room(slot).map_or(0, |room| room.row.tallies.grants);
        let new = ran.grants.iter().filter(|change| !change.actions.is_empty()).count();
        if !ran.grants.is_empty() && options.access != Access::Granted {
            Err(NOT_GRANTED)
        } else if ran.grants.len() > TRIM_MAX {
            Err(Refusal::Malformed("an app changes at most 1,000 grants for one publish"))
        } else if new > 0 && present as usize + new > GRANTS_MAX as usize {
            Err(Refusal::TooManyGrants)
        } else {
            Ok(())
        }
    }

    /// Computes what the room's app changes, or refuses it if it exceeds a limit. Reads each row once.
    fn change(&mut self, slot: Slot, name: &RoomName, ran: &Ran) -> Result<Change, Stop> {
        let limits = &ran.limits;
        let mut done = limits.check_writes(&ran.upgrade).map_err(Refusal::AppLimit)?;
        for handled in &ran.handled {
            done += limits.check(handled).map_err(Refusal::AppLimit)?;
        }
        if done > u64::from(limits.publish_bytes) {
            let error = AppLimitError::Publish { bytes: done, max: limits.publish_bytes };
            return Err(Refusal::AppLimit(error).into());
        }
        let writes = ran.upgrade.iter().chain(ran.handled.iter().flat_map(|handled| &handled.writes));
        // The last write of each key, as sorting keeps the order of equal ones.
        let mut last: Vec<_> = writes.rev().collect();
        last.sort_by(|a, b| a.key.cmp(&b.key));
        last.dedup_by(|a, b| a.key == b.key);
        if sabotage::is(Bug::RowLost) && ran.handled.len() > 1 {
            last.pop();
        }
        let mut room = self.overlay.open(slot);
        let before = room.as_ref().and_then(|(room, _)| room.row.app.as_ref()).map_or(0, |app| app.bytes);
        let (mut bytes, mut rows) = (before, Vec::with_capacity(last.len()));
        for RowWrite { key, row } in last {
            let former = match &mut room {
                Some((room, run)) => {
                    let len = room.app_row_len(run, key)?;
                    run.meter.count(0, len as usize)?;
                    len
                }
                None => 0,
            };
            // What the app keeps is at least this row, if the rows make sense.
            bytes = bytes.saturating_sub(former) + row.as_ref().map_or(0, |row| row_len(key, row));
            if former > 0 || row.is_some() {
                rows.push((key.clone(), row.clone()));
            }
        }
        let tells = ran.handled.iter().flat_map(|handled| &handled.tells);
        bytes += tells.map(|tell| TellRow::encoded_len(name, &tell.room, &tell.event) as u64).sum::<u64>();
        // An app that keeps more than it may by now, as its limit was lowered, may still keep less.
        if bytes > limits.room_bytes && bytes > before {
            return Err(Refusal::AppLimit(AppLimitError::Room { bytes, max: limits.room_bytes }).into());
        }
        Ok(Change { rows, bytes })
    }
}

impl OpenRoom {
    /// Bytes of a row of the app with its key; 0: there is none. One get, unless the run itself wrote it.
    pub(crate) fn app_row_len<R: Rows>(&self, run: &Run<'_, R>, key: &Bytes) -> Result<u64, RowsError> {
        if let Some(row) = self.app_rows.get(key) {
            return Ok(row.as_ref().map_or(0, |row| row_len(key, row)));
        }
        let stored = keys::app(self.life, key);
        let Some(value) = run.rows.get(&stored)? else { return Ok(0) };
        Ok(row_len(key, decode_app_row(&stored, &value)?))
    }

    /// Changes what the app keeps. Returns the keys of the rows.
    fn change(&mut self, ran: &Ran, change: Change) -> Arc<[Bytes]> {
        self.row.app = Some(RoomApp { name: ran.app.clone(), version: ran.version, bytes: change.bytes });
        self.changed = true;
        let keys = change.rows.iter().map(|(key, _)| key.clone()).collect();
        self.app_rows.extend(change.rows);
        keys
    }

    /// Keeps what the app told at these messages until it is delivered.
    fn tell<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        name: &RoomName,
        ran: &Ran,
        (items, stamp): (&[Item], Stamp),
    ) {
        for (item, handled) in items.iter().zip(&ran.handled) {
            for (place, tell) in (0..).zip(&handled.tells) {
                let what = TellId { at: item.offset, place };
                let id = ran.id(self.life, what);
                let row =
                    TellRow { id, from: name.clone(), to: tell.room.clone(), event: tell.event.clone() };
                let time = after(stamp.time, tell.after_ms);
                run.put_due_with(Due { time, life: self.life, what: DueKind::Tell(what) }, row.encode());
            }
        }
    }

    /// Appends the messages that the app sent.
    fn send<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        name: &RoomName,
        ran: &Ran,
        stamp: Stamp,
    ) -> Result<Vec<Item>, RowsError> {
        let sender = (&UserId::from(name), Via::Room);
        let mut at = self.row.next;
        let new = |text: &Bytes| {
            let id = ran.id(self.life, TellId { at, place: 0 });
            at = at.next();
            NewMessage { id, sent: None, payload: Payload { kind: PayloadKind::Json, bytes: text.clone() } }
        };
        let messages: Vec<_> = ran.handled.iter().flat_map(|handled| &handled.sends).map(new).collect();
        if messages.is_empty() {
            return Ok(Vec::new());
        }
        let digests: Vec<_> = messages.iter().map(|new| Digest::of(sender, &new.payload)).collect();
        Ok(self.append(run, sender, messages, &digests, stamp, |_| None)?.to_vec())
    }

    /// Changes the grants that the app changed. An app may remove the last manager.
    fn change_grants<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        ran: &Ran,
        stamp: Stamp,
    ) -> Result<Vec<Effect>, RowsError> {
        let mut effects = Vec::new();
        for change in &ran.grants {
            let (from, id) =
                (UserId::from(&self.row.name), ran.id(self.life, TellId { at: self.row.next, place: 0 }));
            let by = Granter { sender: (&from, Via::Room), since: GrantStart::Beginning, id };
            self.change_grant(run, change, by, stamp, &mut effects)?;
        }
        Ok(effects)
    }

    /// What was told is delivered, and does not count any more. `len`: that of its row's value.
    pub(crate) fn forget_tell(&mut self, len: usize) -> Result<(), RowsError> {
        let left = self.row.app.as_mut().and_then(|app| {
            app.bytes = app.bytes.checked_sub(len as u64)?;
            Some(())
        });
        self.changed = true;
        left.ok_or_else(|| {
            RowsError::corrupt(&keys::room(self.life), "the app's byte counter is below actual usage")
        })
    }
}

fn row_len(key: &[u8], row: &[u8]) -> u64 {
    (key.len() + row.len()) as u64
}

/// What an app answered, one per message; nothing if it answered none.
pub(crate) fn answers<'a>(answers: impl Iterator<Item = &'a Option<Bytes>> + Clone) -> Vec<Option<Bytes>> {
    if answers.clone().all(Option::is_none) { Vec::new() } else { answers.cloned().collect() }
}

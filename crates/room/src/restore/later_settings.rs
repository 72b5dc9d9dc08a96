//! Gives the rooms of a restored shard their newest settings, and removes those that have ended for good.
//!
//! A tombstone only says that a room's settings have changed. A journal has them beside it, and a newer backup has them in the room.

use bytes::Bytes;
use roomkeeper_types::{Attributes, LifeId, MessageId, RoomName, Timestamp, UserId, Via};

use super::later_tombstones::{LaterTombstones, change_room, for_each_room};
use super::offline::OfflineShard;
use crate::apply::removal::tombstones::{Removed, Tombstone, TombstoneId};
use crate::apply::removal::trash;
use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::{Run, Stamp};
use crate::apply::{Applier, Refusal, Stop};
use crate::entry::command::{Command, Delete, NewMessage, Payload, PayloadKind, RoomOptions, Rules};
use crate::entry::due::HoldId;
use crate::hash::Digest;
use crate::read::blocker_of;
use crate::read::settings::RoomSettings;
use crate::row::RoomRow;
use crate::{Rows, RowsError, read};

impl LaterTombstones {
    /// Keeps the settings, unless the restored rows or another source have the same or newer ones.
    pub(super) fn add_settings(
        &mut self,
        restored: &impl Rows,
        id: TombstoneId,
        expires: Timestamp,
        settings: RoomSettings,
    ) -> Result<(), RowsError> {
        let known = match self.settings.get(&id) {
            Some((known, _)) => Some(*known),
            None => Tombstone::read(restored, id)?.map(|known| known.expires),
        };
        if known < Some(expires) {
            self.settings.insert(id, (expires, settings));
        }
        Ok(())
    }

    /// Adds the settings that have changed in a newer backup's rooms.
    pub(super) fn add_settings_of_rooms(
        &mut self,
        newer: &impl Rows,
        restored: &impl Rows,
    ) -> Result<(), RowsError> {
        if self.is_empty() {
            return Ok(());
        }
        for_each_room(newer, |life, row| {
            let id = TombstoneId::new(&row.name, row.created, Removed::Settings);
            if self.tombstones.contains_key(&id)
                && let Some(tombstone) = Tombstone::read(newer, id)?
                && !is_replaced(newer, row)?
            {
                self.add_settings(restored, id, tombstone.expires, RoomSettings::read(newer, life, row)?)?;
            }
            Ok(())
        })
    }

    /// Applies the settings and the ends of rooms. Call it before erasures are repeated, because the settings may name erased users.
    /// With `keeps_limits`, the rooms keep their restored limits.
    ///
    /// # Errors
    /// The rows cannot be read or written.
    pub fn apply_settings<R: Rows>(
        &self,
        shard: &OfflineShard<'_, R>,
        keeps_limits: bool,
    ) -> Result<(), RowsError> {
        for_each_room(shard.rows, |life, row| {
            if self.has_ended(&row.name, row.created) {
                return end_room(shard, life, row);
            }
            let id = TombstoneId::new(&row.name, row.created, Removed::Settings);
            let Some((_, later)) = self.settings.get(&id) else { return Ok(()) };
            let saved = RoomSettings::read(shard.rows, life, row)?;
            let limits = if keeps_limits { saved.options } else { later.options };
            change_room(shard, life, |room, run, stamp| {
                room.replace_settings(run, &saved, later, limits, stamp.time)
            })
        })?;
        // A list's room may have been deleted and created again, so the newest list comes last.
        let mut by_age = Vec::from_iter(self.settings.values());
        by_age.sort_by_key(|(expires, _)| *expires);
        for (number, (_, room)) in (0..).zip(by_age) {
            if let Some((list, user)) = room.block_list.clone().zip(blocker_of(&room.name))
                && !self.has_ended(&room.name, room.created)
            {
                // The shard's log begins after this position, so no later room gets such a life.
                let index = shard.at.index.get().wrapping_sub(number);
                put_block_list(shard, LifeId { shard: shard.shard, index, ordinal: 0 }, room, &user, list)?;
            }
        }
        Ok(())
    }

    fn has_ended(&self, room: &RoomName, created: Timestamp) -> bool {
        let tombstone = self.tombstones.get(&TombstoneId::new(room, created, Removed::Room));
        tombstone.is_some_and(|tombstone| tombstone.actions.is_empty())
    }
}

/// Whether the room is in the trash, and an import of it has its name.
fn is_replaced(rows: &impl Rows, row: &RoomRow) -> Result<bool, RowsError> {
    Ok(row.trashed.is_some() && read::room(rows, &row.name)?.is_some_and(|copy| copy.created == row.created))
}

impl OpenRoom {
    fn replace_settings<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        saved: &RoomSettings,
        later: &RoomSettings,
        limits: RoomOptions,
        now: Timestamp,
    ) -> Result<(), RowsError> {
        for (user, _) in &saved.restrictions {
            self.put_restriction(run, user, None)?;
        }
        for (user, until) in later.restrictions.iter().filter(|(_, until)| *until > now) {
            self.put_restriction(run, user, Some(*until))?;
        }
        let meta = later.meta.clone().unwrap_or(Bytes::from_static(b"{}"));
        self.put_description(run, Some(&meta), Some(later.receipts))?;
        let RoomOptions { retain_ms, retain_messages, retain_bytes, max_members, .. } = limits;
        self.row.options =
            RoomOptions { retain_ms, retain_messages, retain_bytes, max_members, ..saved.options };
        self.changed = true;
        // Only sets the room's due.
        self.age(run, 0, now).map(drop)
    }
}

fn end_room<R: Rows>(shard: &OfflineShard<'_, R>, life: LifeId, row: &RoomRow) -> Result<(), RowsError> {
    if row.trashed.is_some() {
        return shard.apply(trash::purge([life]));
    }
    shard.apply(Command::Delete(Delete { room: row.name.clone(), life: Some(life) }))?;
    if blocker_of(&row.name).is_none() {
        return Ok(());
    }
    change_block_list(shard, &row.name, |_| Ok(()))
}

/// Appends the list to its room, which gets `life` if the backup lacks it.
fn put_block_list<R: Rows>(
    shard: &OfflineShard<'_, R>,
    life: LifeId,
    settings: &RoomSettings,
    user: &UserId,
    list: Bytes,
) -> Result<(), RowsError> {
    let hold = HoldId { index: shard.at.index.get(), ordinal: 0 };
    let stamp = Stamp { epoch: shard.at.epoch, time: shard.now, life, hold };
    let content = Payload { kind: PayloadKind::Json, bytes: list };
    let payload = Payload::with(&Attributes::of_message(None, true), content);
    change_block_list(shard, &settings.name, |applier| {
        let slot = applier.enter(&settings.name, false)?;
        applier.overlay.admit_room(user)?;
        // Later tombstones find the room by the time of its creation.
        let creation = Stamp { time: settings.created, ..stamp };
        let names = (&settings.name, user, Via::Client);
        let (room, run) = applier.overlay.open_or_create(slot, names, settings.options, creation);
        let digest = Digest::of((user, Via::Client), &payload);
        let message = NewMessage { id: room.next_id(MessageId([0; 16])), sent: None, payload };
        room.append(run, (user, Via::Client), vec![message], &[digest], stamp, |_| None)?;
        room.retain(run, 1, stamp.time)?;
        Ok(())
    })
}

/// Makes a change, and leaves it pending for [`copy_block_lists`](super::copy_block_lists).
fn change_block_list<R: Rows>(
    shard: &OfflineShard<'_, R>,
    room: &RoomName,
    change: impl FnOnce(&mut Applier<'_, R>) -> Result<(), Stop>,
) -> Result<(), RowsError> {
    let mut applier = Applier::new(shard.rows, shard.shard, shard.shards);
    applier.overlay.run().rules = Rules::Format8;
    match change(&mut applier) {
        Ok(()) => applier.overlay.run().add_block_change(room, shard.now)?,
        // After a split, each child has the tombstones of its siblings too.
        Err(Stop::Refused(Refusal::WrongShard(_))) => return Ok(()),
        Err(Stop::Refused(refusal)) => return Err(RowsError::Io(refusal.into())),
        Err(Stop::Failed(error)) => return Err(error),
    }
    (shard.write)(shard.rows, &applier.into_writes())
}

//! Tombstones record a room's redactions and revocations for a year, so that restoring the room does not undo them. From format 4 on.
//! From format 8 on, they also record that its settings have changed, and that it has ended for good.
//!
//! They outlast retention, restores and the room itself. So a key is a hash that names no room, user or message.
//!
//! ```text
//! version u8 = 1 │ expires u64 │ actions u8 │ since u64       a redaction has no actions
//! version u8 = 2 │ as 1 │ origin: life │ offset u64           from format 5 on
//! version u8 = 3 │ as 1 │ actions on return u8                from format 8 on, if they are not a member's
//! version u8 = 4 │ expires u64 │ the room's settings          only in journals, because settings have names
//! ```

use std::ops::RangeInclusive;

use bytes::{BufMut, Bytes};
use roomkeeper_types::{Actions, GrantStart, LifeId, MessageId, RestoredLog, RoomName, Timestamp, UserId};

use super::retention::after;
use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::Run;
use crate::entry::command::Rules;
pub use crate::entry::due::TombstoneId;
use crate::entry::due::{Due, DueKind};
use crate::entry::wire::WriteExt;
use crate::read::settings::RoomSettings;
use crate::read::stored_row;
use crate::row::{self, V1, V3, V4, put_start, read_start, version_for};
use crate::tables::keys;
use crate::tables::scan::{Order, scan_while};
use crate::tables::table::Table;
use crate::{Rows, RowsError};

/// How long a tombstone is kept: 365 days. Replicas agree on it: never change it.
pub const TOMBSTONE_MS: u64 = 365 * 24 * 60 * 60 * 1000;

/// What was removed.
#[derive(Debug, Clone, Copy)]
pub enum Removed<'a> {
    /// The content of this message.
    Content(MessageId),
    /// Some or all actions of this user's grant.
    Grant(&'a UserId),
    /// The room's former limits, description, restrictions or block list.
    Settings,
    /// The room itself, by a purge or because its last member has left. The tombstone gains actions if the room returns.
    Room,
}

impl TombstoneId {
    /// A room keeps its name and the time of its creation across restores, unlike its life.
    #[must_use]
    pub fn new(room: &RoomName, created: Timestamp, removed: Removed<'_>) -> Self {
        let mut input = Vec::new();
        input.put_name(room.as_str());
        input.put_time(created);
        let (tag, subject) = match &removed {
            Removed::Content(id) => (1, &id.0[..]),
            Removed::Grant(user) => (2, user.as_str().as_bytes()),
            Removed::Settings => (3, &[][..]),
            Removed::Room => (4, &[][..]),
        };
        input.put_u8(tag);
        input.put_slice(subject);
        let mut id = [0; 16];
        id.copy_from_slice(&blake3::hash(&input).as_bytes()[..16]);
        Self(id)
    }
}

/// The record of one removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tombstone {
    pub(crate) expires: Timestamp,
    /// The grant's latest actions.
    pub actions: Actions,
    /// Its latest start.
    pub since: GrantStart,
    /// What a user without a grant gets by [returning](crate::MembershipChange::Return): nothing after a removal. Earlier formats did
    /// not tell a removal from leaving, and let everybody return as a member.
    pub on_return: Actions,
}

impl Tombstone {
    /// The tombstone with this id.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn read<R: Rows>(rows: &R, id: TombstoneId) -> Result<Option<Self>, RowsError> {
        let key = keys::tombstone(id);
        rows.get(&key)?.map(|value| Self::decode(&key, &value)).transpose()
    }

    /// When it was last written.
    #[must_use]
    pub fn time(&self) -> Timestamp {
        Timestamp(self.expires.millis().saturating_sub(TOMBSTONE_MS))
    }

    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        row::read(key, value, V3, |version, row| {
            let (expires, actions) = (row.time()?, row.actions()?);
            let since = read_start(row, if version == V3 { V1 } else { version })?;
            let on_return = if version == V3 { row.actions()? } else { Actions::MEMBER };
            Ok(Self { expires, actions, since, on_return })
        })
    }

    /// Reads a stored tombstone, or one that [`written`] has returned.
    pub(crate) fn decode_with_settings(
        key: &[u8],
        value: &[u8],
    ) -> Result<(Self, Option<RoomSettings>), RowsError> {
        if value.first() != Some(&V4) {
            return Ok((Self::decode(key, value)?, None));
        }
        row::read(key, value, V4, |_, row| {
            let (expires, since) = (row.time()?, GrantStart::Beginning);
            let tombstone = Self { expires, actions: Actions::NONE, since, on_return: Actions::MEMBER };
            Ok((tombstone, Some(RoomSettings::take(row)?)))
        })
    }
}

/// The tombstones that were written within some time.
#[derive(Debug, Default)]
pub struct Written {
    /// The stamp of each write, oldest first, with the tombstone's key and its latest value.
    pub rows: Vec<(Timestamp, Bytes, Bytes)>,
    /// The stamp of the first write that was left out.
    pub rest: Option<Timestamp>,
}

/// As how many tombstones a value of [`Written::rows`] counts.
#[must_use]
pub fn weight(value: &[u8]) -> usize {
    1 + value.len() / 64
}

/// Finds the tombstones that entries with these stamps have written, by the dues of their expiry. One of settings comes with the room's
/// present settings. It stops after a [`weight`] of `limit`, but never between two tombstones with the same stamp.
///
/// # Errors
/// The rows could not be read.
pub fn written<R: Rows>(
    rows: &R,
    stamps: RangeInclusive<Timestamp>,
    limit: usize,
) -> Result<Written, RowsError> {
    let mut written = Written::default();
    if stamps.is_empty() {
        return Ok(written);
    }
    let expiries = after(*stamps.start(), TOMBSTONE_MS)..=after(*stamps.end(), TOMBSTONE_MS);
    let (from, to) = keys::due_range(Table::Due, expiries);
    let mut found: Vec<(Timestamp, LifeId, TombstoneId)> = Vec::new();
    scan_while(rows, (&from, &to), Order::Forward, |key, _| {
        let Due { time, life, what: DueKind::Tombstone(id) } = keys::read_due_key(key)? else {
            return Ok(true);
        };
        let stamp = Timestamp(time.millis() - TOMBSTONE_MS);
        if found.len() >= limit && found.last().is_some_and(|(last, ..)| *last < stamp) {
            written.rest = Some(stamp);
            return Ok(false);
        }
        found.push((stamp, life, id));
        Ok(true)
    })?;
    let mut total = 0;
    for (stamp, life, id) in found {
        if total >= limit && written.rows.last().is_some_and(|(last, ..)| *last < stamp) {
            written.rest = Some(stamp);
            break;
        }
        if let Some(value) = value_to_record(rows, stamp, life, id)? {
            total += weight(&value);
            written.rows.push((stamp, keys::tombstone(id).into(), value));
        }
    }
    Ok(written)
}

/// `None`: the tombstone has expired, or its settings come with a later write.
fn value_to_record<R: Rows>(
    rows: &R,
    stamp: Timestamp,
    life: LifeId,
    id: TombstoneId,
) -> Result<Option<Bytes>, RowsError> {
    let key = keys::tombstone(id);
    let Some(value) = rows.get(&key)? else { return Ok(None) };
    let room = stored_row(rows, life)?;
    let Some(room) = room.filter(|room| TombstoneId::new(&room.name, room.created, Removed::Settings) == id)
    else {
        return Ok(Some(value));
    };
    let expires = after(stamp, TOMBSTONE_MS);
    if Tombstone::decode(&key, &value)?.expires != expires {
        return Ok(None);
    }
    let mut value = vec![V4];
    value.put_time(expires);
    RoomSettings::read(rows, life, &room)?.put(&mut value);
    Ok(Some(value.into()))
}

/// The actions and start of a saved grant, without what its `latest` form lacks.
#[must_use]
pub fn narrow_grant(
    saved: (Actions, GrantStart),
    latest: (Actions, GrantStart),
    log: RestoredLog<'_>,
) -> (Actions, GrantStart) {
    let (actions, since) = saved;
    let (latest_actions, latest_since) = latest;
    let carried = latest_since.carry(None, log, Some(since));
    let actions = actions.iter().filter(|action| latest_actions.has(*action)).collect();
    (actions, if carried.is_before(since) { since } else { carried })
}

impl OpenRoom {
    pub(crate) fn record_redaction<R: Rows>(&self, run: &mut Run<'_, R>, target: MessageId, now: Timestamp) {
        let id = TombstoneId::new(&self.row.name, self.row.created, Removed::Content(target));
        self.put_tombstone(run, id, Actions::NONE, GrantStart::Beginning, now);
    }

    /// Whether a tombstone says that this life or an earlier one has redacted the message.
    pub(crate) fn was_redacted<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        id: MessageId,
    ) -> Result<bool, RowsError> {
        let id = TombstoneId::new(&self.row.name, self.row.created, Removed::Content(id));
        Ok(run.get(&keys::tombstone(id))?.is_some())
    }

    /// Records that a command has changed the room's [settings](RoomSettings).
    pub(crate) fn record_settings<R: Rows>(&self, run: &mut Run<'_, R>, now: Timestamp) {
        self.record_of_room(run, Removed::Settings, Actions::NONE, now);
    }

    /// Records that the room must not return with a restored cluster.
    pub(crate) fn record_end<R: Rows>(&self, run: &mut Run<'_, R>, now: Timestamp) {
        self.record_of_room(run, Removed::Room, Actions::NONE, now);
    }

    /// Records that an undelete or an import has replaced the end and the settings that earlier tombstones record.
    pub(crate) fn record_comeback<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        now: Timestamp,
    ) -> Result<(), RowsError> {
        for (removed, actions) in [(Removed::Room, Actions::ALL), (Removed::Settings, Actions::NONE)] {
            let id = TombstoneId::new(&self.row.name, self.row.created, removed);
            if run.get(&keys::tombstone(id))?.is_some() {
                self.record_of_room(run, removed, actions, now);
            }
        }
        Ok(())
    }

    fn record_of_room<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        removed: Removed<'_>,
        actions: Actions,
        now: Timestamp,
    ) {
        if run.rules >= Rules::Format8 {
            let id = TombstoneId::new(&self.row.name, self.row.created, removed);
            self.put_tombstone(run, id, actions, GrantStart::Beginning, now);
        }
    }

    /// Records a grant that has just changed, if it has lost one of the `former` actions now or has lost any before.
    pub(crate) fn record_grant<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        user: &UserId,
        former: Actions,
        now: Timestamp,
    ) -> Result<(), RowsError> {
        if run.rules < Rules::Format4 {
            return Ok(());
        }
        let id = TombstoneId::new(&self.row.name, self.row.created, Removed::Grant(user));
        let grant = run.grant(self.life, user)?;
        let actions = grant.map_or(Actions::NONE, |grant| grant.actions);
        // A successor's grant in the trash is not the latest: a restored copy of the room may have revoked it.
        let is_recorded = !self.is_in_trash() && self.has_lost_actions(run, user)?;
        if former.iter().any(|action| !actions.has(action)) || is_recorded {
            self.put_tombstone(
                run,
                id,
                actions,
                grant.map_or(GrantStart::Beginning, |grant| grant.since),
                now,
            );
        }
        Ok(())
    }

    /// Whether a tombstone says that the user's grant was reduced or revoked.
    pub(crate) fn has_lost_actions<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        user: &UserId,
    ) -> Result<bool, RowsError> {
        Ok(self.grant_tombstone(run, user)?.1.is_some())
    }

    /// See [`Tombstone::on_return`].
    pub(crate) fn actions_on_return<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        user: &UserId,
    ) -> Result<Actions, RowsError> {
        Ok(self.grant_tombstone(run, user)?.1.map_or(Actions::MEMBER, |tombstone| tombstone.on_return))
    }

    /// Changes [`Tombstone::on_return`] of a former member.
    pub(crate) fn set_actions_on_return<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        user: &UserId,
        on_return: Actions,
        now: Timestamp,
    ) -> Result<(), RowsError> {
        // A restore applies erasures by earlier rules, and they too must reset it.
        if run.rules < Rules::Format8 && on_return != Actions::MEMBER {
            return Ok(());
        }
        if let (id, Some(tombstone)) = self.grant_tombstone(run, user)?
            && tombstone.on_return != on_return
        {
            let expires = after(now, TOMBSTONE_MS);
            let revoked =
                Tombstone { expires, actions: Actions::NONE, since: GrantStart::Beginning, on_return };
            run.put_tombstone(id, revoked, self.life);
        }
        Ok(())
    }

    pub(crate) fn grant_tombstone<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        user: &UserId,
    ) -> Result<(TombstoneId, Option<Tombstone>), RowsError> {
        let id = TombstoneId::new(&self.row.name, self.row.created, Removed::Grant(user));
        let key = keys::tombstone(id);
        Ok((id, run.get(&key)?.map(|value| Tombstone::decode(&key, &value)).transpose()?))
    }

    /// Records the actions that an import has given back, so that the next import does not revoke them again.
    pub(crate) fn record_returned_grant<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        user: &UserId,
        now: Timestamp,
    ) -> Result<(), RowsError> {
        let (id, Some(Tombstone { actions: recorded, .. })) = self.grant_tombstone(run, user)? else {
            return Ok(());
        };
        if let Some(grant) = run.grant(self.life, user)?
            && grant.actions.iter().any(|action| !recorded.has(action))
        {
            self.put_tombstone(run, id, grant.actions, grant.since, now);
        }
        Ok(())
    }

    fn put_tombstone<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        id: TombstoneId,
        actions: Actions,
        since: GrantStart,
        now: Timestamp,
    ) {
        let expires = after(now, TOMBSTONE_MS);
        run.put_tombstone(id, Tombstone { expires, actions, since, on_return: Actions::MEMBER }, self.life);
    }
}

impl<R: Rows> Run<'_, R> {
    pub(crate) fn put_tombstone(&mut self, id: TombstoneId, tombstone: Tombstone, life: LifeId) {
        let Tombstone { expires, actions, since, on_return } = tombstone;
        // A revoked grant has no start, and so no origin.
        let version = if on_return == Actions::MEMBER { version_for(since) } else { V3 };
        let mut value = vec![version];
        value.put_time(expires);
        value.put_u8(actions.bits());
        put_start(&mut value, since);
        if version == V3 {
            value.put_u8(on_return.bits());
        }
        self.put(keys::tombstone(id), value.into());
        self.put_due(Due { time: expires, life, what: DueKind::Tombstone(id) });
    }

    /// Deletes a tombstone, unless a later change has renewed it.
    pub(crate) fn expire_tombstone(&mut self, id: TombstoneId, now: Timestamp) -> Result<(), RowsError> {
        let key = keys::tombstone(id);
        if let Some(value) = self.get(&key)?
            && Tombstone::decode(&key, &value)?.expires <= now
        {
            self.delete(key);
        }
        Ok(())
    }
}

//! Applies commits, which move consumers' cursors.

use roomkeeper_types::{Offset, ReadMark, Timestamp, UserId};

use super::removal::retention::after;
use super::run::open::OpenRoom;
use super::run::overlay::Run;
use super::{Applier, Effect, Outcome, Refusal, Stop, check_life};
use crate::entry::command::{Commit, CursorId, Rules};
use crate::entry::due::{Due, DueKind};
use crate::entry::quotas::QuotaError;
use crate::row::{CursorRow, ShareRow};
use crate::tables::keys;
use crate::{Rows, RowsError};

/// A cursor that was not moved for so long, 180 days, is removed if there are messages behind it: its consumer was given
/// up. One that has everything stays, however quiet its room is, and so does a member's read mark.
pub const CURSOR_IDLE_MS: u64 = 180 * 24 * 60 * 60 * 1000;

impl CursorId {
    /// The cursor that stores a user's read mark.
    #[must_use]
    pub fn of_mark(user: &UserId, mark: ReadMark) -> Self {
        Self { user: user.clone(), consumer: mark.consumer() }
    }
}

impl<R: Rows> Applier<'_, R> {
    /// Moves a cursor forward, or to where it is reset. A consumer without one starts at the cursor of format 1, if its name
    /// has one. A reset to 0 then stores 0, since removing the cursor would bring the old one back.
    pub(crate) fn commit(
        &mut self,
        now: Timestamp,
        commit: Commit,
        effects: &mut Vec<Effect>,
    ) -> Result<Outcome, Stop> {
        let slot = self.enter(&commit.room, false)?;
        let (room, run) = self.overlay.open(slot).ok_or(Refusal::NotFound)?;
        check_life(commit.life, room.life)?;
        let (life, next) = (room.life, room.row.next);
        let Commit { cursor: id, offset, reset, .. } = commit;
        if offset >= next {
            return Err(Refusal::BeyondHead { next }.into());
        }
        let reads = offset == Offset(0);
        let start = room.format_1_cursor(run, &id.consumer)?;
        let former = room.cursor(run, &id)?;
        let offset = match former {
            Some(cursor) if reset && reads && start.is_none() => {
                room.remove_cursor(run, &id, cursor)?;
                offset
            }
            Some(cursor) if !reset && offset <= cursor.offset => cursor.offset,
            Some(cursor) => {
                room.put_cursor(run, &id, CursorRow { offset, time: now, ..cursor });
                offset
            }
            None => match start {
                Some(start) if !reset && offset <= start => start,
                None if reads => offset,
                Some(_) | None => {
                    let most = run.quotas.cursors_per_user;
                    room.add_cursor(run, &id, (offset, now), most)?;
                    offset
                }
            },
        };
        if run.rules >= Rules::Format4
            && offset != former.map(|cursor| cursor.offset).or(start).unwrap_or_default()
        {
            effects.push(Effect::CursorMoved { room: commit.room, user: id.user });
        }
        Ok(Outcome::Committed { life, offset })
    }
}

impl OpenRoom {
    /// A consumer's cursor, if it has one: one get, unless the run itself moved it.
    pub(crate) fn cursor<R: Rows>(
        &self,
        run: &Run<'_, R>,
        id: &CursorId,
    ) -> Result<Option<CursorRow>, RowsError> {
        if let Some(cursor) = self.cursors.get(id) {
            return Ok(*cursor);
        }
        let key = keys::cursor(self.life, id);
        run.rows.get(&key)?.map(|value| CursorRow::decode(&key, &value)).transpose()
    }

    fn put_cursor<R: Rows>(&mut self, run: &mut Run<'_, R>, id: &CursorId, cursor: CursorRow) {
        run.writes.put(keys::cursor(self.life, id), cursor.encode());
        self.cursors.insert(id.clone(), Some(cursor));
    }

    /// Adds a cursor, unless its user has `most` of them.
    pub(crate) fn add_cursor<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        id: &CursorId,
        (offset, time): (Offset, Timestamp),
        most: u32,
    ) -> Result<(), Stop> {
        let share = self.share(run, &id.user)?;
        if share.cursors >= most {
            return Err(Refusal::Quota(QuotaError::Cursors(id.user.clone(), share.cursors)).into());
        }
        self.put_share(run, &id.user, ShareRow { cursors: share.cursors + 1, ..share });
        let due = after(time, CURSOR_IDLE_MS);
        run.put_due(self.cursor_due(id, due));
        self.put_cursor(run, id, CursorRow { offset, time, due });
        Ok(())
    }

    pub(crate) fn remove_cursor<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        id: &CursorId,
        cursor: CursorRow,
    ) -> Result<(), RowsError> {
        let share = self.share(run, &id.user)?;
        let cursors = share.cursors.checked_sub(1).ok_or_else(|| self.miscounted(&id.user))?;
        self.put_share(run, &id.user, ShareRow { cursors, ..share });
        run.writes.delete(keys::cursor(self.life, id));
        run.delete_due(self.cursor_due(id, cursor.due));
        self.cursors.insert(id.clone(), None);
        Ok(())
    }

    /// Removes a cursor whose consumer was given up, or says when to look at it again. One that replaces a cursor of format
    /// 1 stays: without it the consumer would return to the old one, which may be ahead.
    pub(crate) fn look_at_cursor<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        id: &CursorId,
        now: Timestamp,
    ) -> Result<(), RowsError> {
        let Some(cursor) = self.cursor(run, id)? else { return Ok(()) };
        let idle_at = after(cursor.time, CURSOR_IDLE_MS);
        let is_given_up = idle_at <= now && cursor.offset.next() < self.row.next;
        if is_given_up
            && !self.is_mark_of_member(run, id)?
            && self.format_1_cursor(run, &id.consumer)?.is_none()
        {
            return self.remove_cursor(run, id, cursor);
        }
        run.delete_due(self.cursor_due(id, cursor.due));
        let due = if idle_at > now { idle_at } else { after(now, CURSOR_IDLE_MS) };
        run.put_due(self.cursor_due(id, due));
        self.put_cursor(run, id, CursorRow { due, ..cursor });
        Ok(())
    }

    fn is_mark_of_member<R: Rows>(&self, run: &mut Run<'_, R>, id: &CursorId) -> Result<bool, RowsError> {
        if run.rules < Rules::Format6 || ReadMark::of(&id.consumer).is_none() {
            return Ok(false);
        }
        Ok(self.row.name.belongs_to(&id.user) || run.grant(self.life, &id.user)?.is_some())
    }

    /// Marks all items as read for a new member. No quota refuses that.
    pub(crate) fn mark_start<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        user: &UserId,
        now: Timestamp,
    ) -> Result<(), Stop> {
        self.set_cursor(run, &CursorId::of_mark(user, ReadMark::Start), Offset(self.row.next.get() - 1), now)
    }

    /// Moves or adds a cursor, whatever its user's quota is.
    pub(crate) fn set_cursor<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        id: &CursorId,
        offset: Offset,
        now: Timestamp,
    ) -> Result<(), Stop> {
        match self.cursor(run, id)? {
            Some(cursor) => self.put_cursor(run, id, CursorRow { offset, time: now, ..cursor }),
            None => self.add_cursor(run, id, (offset, now), u32::MAX)?,
        }
        Ok(())
    }

    fn cursor_due(&self, id: &CursorId, time: Timestamp) -> Due {
        Due { time, life: self.life, what: DueKind::Cursor(id.clone()) }
    }
}

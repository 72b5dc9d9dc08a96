//! Relates a room to its former lives while entries are applied.

use roomkeeper_types::{Ancestor, LINEAGE_MAX, Life, LifeId, Offset, Timestamp};

use super::run::open::OpenRoom;
use super::run::overlay::Run;
use super::{Outcome, Refusal, Stop, known, stored, stored_before};
use crate::entry::command::{Publish, Rules};
use crate::hash::Digest;
use crate::tables::keys;
use crate::tables::lineage::{LineageRow, untagged};
use crate::{Rows, RowsError};

impl OpenRoom {
    pub(crate) fn lineage<R: Rows>(&self, run: &mut Run<'_, R>) -> Result<Option<LineageRow>, RowsError> {
        let key = keys::lineage(self.life);
        run.get(&key)?.map(|value| LineageRow::decode(&key, &value)).transpose()
    }

    pub(crate) fn describe<R: Rows>(&self, run: &mut Run<'_, R>) -> Result<Life, RowsError> {
        let lineage = self.lineage(run)?.map(|row| row.ancestors);
        Ok(Life { life: self.life, created: self.row.created, access: self.row.options.access, lineage })
    }

    /// Sets the lineage of a staged room.
    pub(crate) fn set_lineage<R: Rows>(&self, run: &mut Run<'_, R>, ancestors: Vec<Ancestor>) {
        run.put(keys::lineage(self.life), LineageRow::new(self.life, ancestors).encode());
    }

    /// Records where the items of a staged room end, from format 5 on.
    pub(crate) fn record_import_end<R: Rows>(&self, run: &mut Run<'_, R>) -> Result<(), RowsError> {
        if run.rules >= Rules::Format5
            && let Some(row) = self.lineage(run)?
        {
            run.put(keys::lineage(self.life), LineageRow { import_end: Some(self.row.next), ..row }.encode());
        }
        Ok(())
    }

    /// Records that an import has [appended](crate::lineage::appended) the items from this offset on.
    pub(crate) fn record_appended<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        from: Offset,
    ) -> Result<(), RowsError> {
        let mut row = self.lineage_or_empty(run)?;
        row.add_appended(from..self.row.next);
        run.put(keys::lineage(self.life), row.encode());
        Ok(())
    }

    fn lineage_or_empty<R: Rows>(&self, run: &mut Run<'_, R>) -> Result<LineageRow, RowsError> {
        Ok(self.lineage(run)?.unwrap_or_else(|| LineageRow::new(untagged(self.life), Vec::new())))
    }

    /// See [`lineage::returned`](crate::lineage::returned).
    pub(crate) fn returned<R: Rows>(&self, run: &mut Run<'_, R>) -> Result<Option<Timestamp>, RowsError> {
        Ok(self.lineage(run)?.and_then(|row| row.returned))
    }

    /// Records when the room leaves the trash, and where its items end then.
    pub(crate) fn record_return<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        now: Timestamp,
    ) -> Result<(), RowsError> {
        let returned = self.returned(run)?.map_or(now, |former| now.max(Timestamp(former.millis() + 1)));
        let former = self.lineage_or_empty(run)?;
        let row = LineageRow { import_end: Some(self.row.next), returned: Some(returned), ..former };
        run.put(keys::lineage(self.life), row.encode());
        Ok(())
    }

    /// Adds the room that a staged room replaces to its lineage, if they are related. Clients that know only that life's id need this.
    pub(crate) fn succeed<R: Rows>(&self, run: &mut Run<'_, R>, replaced: &Self) -> Result<(), RowsError> {
        let former = replaced.describe(run)?;
        let Some(mut next) = self.describe(run)?.continues(&former) else { return Ok(()) };
        let Some(mut row) = self.lineage(run)? else { return Ok(()) };
        if next == Offset::FIRST {
            next = self.find_fork(run, replaced)?;
        }
        let is_format_5 = run.rules >= Rules::Format5;
        // The oldest life stays last, where a full lineage keeps it.
        let at_end = usize::from(is_format_5 && !row.ancestors.is_empty());
        let lives =
            [Ancestor { life: former.life, next }].into_iter().chain(former.lineage.unwrap_or_default());
        for Ancestor { life, next: own_next } in lives.take(LINEAGE_MAX) {
            if row.ancestors.len() < LINEAGE_MAX && row.ancestors.iter().all(|known| known.life != life) {
                row.ancestors
                    .insert(row.ancestors.len() - at_end, Ancestor { life, next: own_next.min(next) });
            }
        }
        run.put(keys::lineage(self.life), row.encode());
        Ok(())
    }

    /// The offset after the last item that both logs keep, by binary search. Exports of version 1 name no life to compare.
    fn find_fork<R: Rows>(&self, run: &Run<'_, R>, other: &Self) -> Result<Offset, RowsError> {
        let mut open = self.row.first.max(other.row.first)..self.row.next.min(other.row.next);
        let mut fork = Offset::FIRST;
        while !open.is_empty() {
            let middle = Offset(open.start.get().midpoint(open.end.get()));
            // A message that was sent again after a restore has a later time.
            let identify = |room: &Self| room.log.item(run.rows, middle).map(|item| (item.id, item.time));
            if identify(self)? == identify(other)? {
                fork = middle.next();
                open.start = fork;
            } else {
                open.end = middle;
            }
        }
        Ok(fork)
    }

    /// Answers a publish that names another life, and stores nothing. If the history that both share has its messages, they are
    /// duplicates: after a refusal, the sender might repeat them with new ids.
    pub(crate) fn answer_former_life<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        former: LifeId,
        publish: &Publish,
        digests: &[Digest],
        now: Timestamp,
    ) -> Result<Outcome, Stop> {
        let recreated = Err(Refusal::Recreated { now: self.life }.into());
        let Some(fork) = self.describe(run)?.shares_with(former) else { return recreated };
        let known = match known(self, run, (&publish.from, publish.via), &publish.messages, digests, now) {
            Ok(Some(known)) => known,
            Ok(None) | Err(Stop::Refused(_)) => return recreated,
            Err(failed @ Stop::Failed(_)) => return Err(failed),
        };
        match stored(&known) {
            Ok((epoch, offsets)) if offsets.iter().all(|offset| *offset < fork) => {
                Ok(stored_before(self.life, epoch, offsets, &known))
            }
            Ok(_) | Err(_) => recreated,
        }
    }
}

//! Relates a room to its former lives while entries are applied.

use roomkeeper_types::{Ancestor, LINEAGE_MAX, Life, LifeId, Offset, Timestamp};

use crate::apply::{Stop, known, stored, stored_before};
use crate::hash::Digest;
use crate::lineage::LineageRow;
use crate::open::OpenRoom;
use crate::overlay::Run;
use crate::{Outcome, Publish, Refusal, Rows, RowsError, keys};

impl OpenRoom {
    fn describe<R: Rows>(&self, run: &mut Run<'_, R>) -> Result<Life, RowsError> {
        let key = keys::lineage(self.life);
        let row = run.get(&key)?.map(|value| LineageRow::decode(&key, &value)).transpose()?;
        let lineage = row.map(|row| row.ancestors);
        Ok(Life { life: self.life, created: self.row.created, access: self.row.options.access, lineage })
    }

    /// Sets the lineage of a staged room.
    pub(crate) fn set_lineage<R: Rows>(&self, run: &mut Run<'_, R>, ancestors: Vec<Ancestor>) {
        run.put(keys::lineage(self.life), LineageRow { original: self.life, ancestors }.encode());
    }

    /// Adds the room that a staged room replaces to its lineage, if they are related. Clients that know only that life's id need this.
    pub(crate) fn succeed<R: Rows>(&self, run: &mut Run<'_, R>, replaced: &Self) -> Result<(), RowsError> {
        let own = self.describe(run)?;
        let former = replaced.describe(run)?;
        let Some(mut next) = own.continues(&former) else { return Ok(()) };
        let Some(mut ancestors) = own.lineage else { return Ok(()) };
        if next == Offset::FIRST {
            next = self.find_fork(run, replaced)?;
        }
        for ancestor in (Ancestor { life: former.life, next }).before(&former.lineage.unwrap_or_default()) {
            if ancestors.len() < LINEAGE_MAX && ancestors.iter().all(|known| known.life != ancestor.life) {
                ancestors.push(ancestor);
            }
        }
        self.set_lineage(run, ancestors);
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

//! Keeps the totals of each message's reactions: how many distinct senders chose each kind, and with which reactions.
//!
//! The totals have exactly those reactions of the [index](crate::apply::messages::relations) whose offset is at least the room's **start**. The first
//! reaction of format 5 sets the start, and [`Command::Index`](crate::Command::Index) moves it backward when a page needs that. Once a room
//! has a start, entries of every format keep its totals true, because a new owner may not have heard of format 5 yet.

use roomkeeper_types::{MessageId, Offset};

use super::reaction_ranks::Ranks;
use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::Run;
use crate::entry::command::Rules;
use crate::item::Item;
use crate::row::{ReactionKind, TalliedRow, V1, decode_totals_start};
use crate::tables::keys::Relation;
use crate::tables::reaction_keys::{self, TotalsKeys};
use crate::{Rows, RowsError};

impl OpenRoom {
    /// Adds a reaction that was just appended to the totals of its message.
    pub(crate) fn tally_new<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        message: MessageId,
        reaction: &Item,
    ) -> Result<(), RowsError> {
        if self.totals_start(run)?.is_none() {
            if run.rules < Rules::Format5 {
                return Ok(());
            }
            self.put_totals_start(run, reaction.offset);
        }
        self.tally(run, message, reaction)
    }

    /// Moves the start backward by at most `items_max` items.
    pub(crate) fn extend_totals<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        items_max: usize,
    ) -> Result<(), RowsError> {
        let index = self.row.relations.filter(|index| index.items > 0 && run.rules >= Rules::Format5);
        let Some(index) = index else { return Ok(()) };
        let mut start = self.totals_start(run)?.unwrap_or(self.row.next);
        for offset in (self.row.first.max(index.from).get()..start.get()).rev().take(items_max) {
            start = Offset(offset);
            let item = self.item(run, start)?;
            if let Some((message, Relation::Reaction)) = self.relation(&item) {
                self.tally(run, message, &item)?;
            }
            if run.is_spent() {
                break;
            }
        }
        self.put_totals_start(run, start);
        Ok(())
    }

    /// Follows a change in the edits of a message, if that is a reaction in the totals.
    pub(crate) fn retally<R: Rows>(&self, run: &mut Run<'_, R>, id: MessageId) -> Result<(), RowsError> {
        self.tallied(run, id)?.map_or(Ok(()), |row| self.update_kind(run, id, row))
    }

    /// Removes a reaction from the totals, if it is there. The index must still have it.
    pub(crate) fn untally<R: Rows>(&self, run: &mut Run<'_, R>, id: MessageId) -> Result<(), RowsError> {
        let Some(row) = self.tallied(run, id)? else { return Ok(()) };
        run.delete(reaction_keys::tallied(self.life, id));
        self.leave_kind(run, &row)
    }

    /// Removes the start when the index has become empty: deleting the room would then skip its table.
    pub(crate) fn end_totals<R: Rows>(&self, run: &mut Run<'_, R>) -> Result<(), RowsError> {
        if self.has_no_relations() && self.totals_start(run)?.is_some() {
            run.delete(reaction_keys::start(self.life));
        }
        Ok(())
    }

    fn tally<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        message: MessageId,
        reaction: &Item,
    ) -> Result<(), RowsError> {
        let Item { offset, id, via, .. } = *reaction;
        self.update_kind(
            run,
            id,
            TalliedRow { message, offset, via, from: reaction.from.clone(), kind: None },
        )
    }

    /// Counts a reaction under the kind of its latest content.
    fn update_kind<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        id: MessageId,
        row: TalliedRow,
    ) -> Result<(), RowsError> {
        let latest = self.edits(run, id)?.pop().unwrap_or(row.offset);
        let (_, content) = self.item(run, latest)?.payload.split();
        let kind = ReactionKind::of(&content);
        if kind != row.kind {
            self.leave_kind(run, &row)?;
            if let Some(kind) = kind {
                let keys = TotalsKeys { life: self.life, message: row.message };
                let key = keys.repeats(row.sender(), kind);
                let repeats = run.counter(&key)?;
                run.put_counter(key, repeats + 1);
                run.put(keys.own(row.sender(), kind, row.offset), [&[V1], &id.0[..]].concat().into());
                if repeats == 0 {
                    Ranks { run: &mut *run, keys }.add_user(kind, content.bytes)?;
                }
            }
        }
        run.put(reaction_keys::tallied(self.life, id), TalliedRow { kind, ..row }.encode());
        Ok(())
    }

    fn leave_kind<R: Rows>(&self, run: &mut Run<'_, R>, row: &TalliedRow) -> Result<(), RowsError> {
        let Some(kind) = row.kind else { return Ok(()) };
        let keys = TotalsKeys { life: self.life, message: row.message };
        let key = keys.repeats(row.sender(), kind);
        let left = run.counter(&key)?.checked_sub(1).ok_or_else(|| RowsError::missing(&key))?;
        run.put_counter(key, left);
        run.delete(keys.own(row.sender(), kind, row.offset));
        if left == 0 { Ranks { run, keys }.remove_user(kind) } else { Ok(()) }
    }

    fn tallied<R: Rows>(&self, run: &mut Run<'_, R>, id: MessageId) -> Result<Option<TalliedRow>, RowsError> {
        if self.has_no_relations() || self.totals_start(run)?.is_none() {
            return Ok(None);
        }
        let key = reaction_keys::tallied(self.life, id);
        run.get(&key)?.map(|value| TalliedRow::decode(&key, &value)).transpose()
    }

    fn totals_start<R: Rows>(&self, run: &mut Run<'_, R>) -> Result<Option<Offset>, RowsError> {
        let key = reaction_keys::start(self.life);
        decode_totals_start(&key, run.get(&key)?)
    }

    fn put_totals_start<R: Rows>(&self, run: &mut Run<'_, R>, start: Offset) {
        run.put(reaction_keys::start(self.life), [&[V1], &start.get().to_be_bytes()[..]].concat().into());
    }
}

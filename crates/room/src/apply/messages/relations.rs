//! Keeps the index of replies, reactions and parts by the message that they refer to.
//!
//! ```text
//! related    version u8 = 1                      a reply or reaction that is neither trimmed nor redacted
//!            version u8 = 1 │ previous u64       a part that is not trimmed, and the one before it or 0
//! ```
//!
//! Pages scan these rows. Applying cannot scan, so it follows the chain of parts.
//!
//! A room's index begins with its first item of format 4. [`Command::Index`](crate::Command::Index) extends it backward when a page needs
//! that, so an upgrade reads no messages. The [totals of reactions](crate::apply::messages::reactions) build on this index, and share its table.

use bytes::BufMut;
use roomkeeper_types::{ItemRole, LifeId, MessageId, Offset};

use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::Run;
use crate::apply::{Applier, Outcome, Refusal, Stop};
use crate::entry::command::Rules;
use crate::item::Item;
use crate::row::{RelationCounts, RelationIndex, V1, read_v1};
use crate::tables::keys::{self, Relation};
use crate::tables::scan::Budget;
use crate::{Rows, RowsError};

/// How far one command extends the index. Replicas agree on both: never change them.
const STEP_ITEMS: usize = 2_000;
const STEP_BYTES: usize = 4 << 20;

impl<R: Rows> Applier<'_, R> {
    /// Adds the items before the start of a room's index to it, the newest first. Does the same for the totals of reactions.
    pub(crate) fn extend_index(&mut self, life: LifeId) -> Result<Outcome, Stop> {
        let slot = self.overlay.find_life(life)?;
        let (room, run) = slot.and_then(|slot| self.overlay.open(slot)).ok_or(Refusal::NotFound)?;
        let end = room.begin_index(room.row.next).from;
        let mut budget = Budget::of(STEP_BYTES);
        for offset in (room.row.first.get()..end.get()).rev().take(STEP_ITEMS).map(Offset) {
            let item = room.item(run, offset)?;
            if !budget.takes(item.size()) {
                break;
            }
            room.begin_index(offset).from = offset;
            room.relate(run, &item)?;
        }
        room.extend_totals(run, STEP_ITEMS)?;
        Ok(Outcome::Swept)
    }
}

impl RelationCounts {
    fn of(&mut self, relation: Relation) -> &mut u64 {
        match relation {
            Relation::Reply => &mut self.replies,
            Relation::Reaction => &mut self.reactions,
            Relation::Part => &mut self.parts,
        }
    }
}

impl OpenRoom {
    /// The room's index, which begins at `from` if it is new.
    pub(crate) fn begin_index(&mut self, from: Offset) -> &mut RelationIndex {
        self.changed = true;
        self.row.relations.get_or_insert(RelationIndex { from, items: 0, parts: 0 })
    }

    pub(crate) fn has_no_relations(&self) -> bool {
        self.row.relations.is_none_or(|index| index.items == 0)
    }

    /// Where the index has an item, or should have it.
    pub(crate) fn relation(&self, item: &Item) -> Option<(MessageId, Relation)> {
        let attributes = item.payload.attributes()?;
        let (target, relation) = match item.role() {
            ItemRole::Part => (attributes.content_of()?, Relation::Part),
            _ if attributes.is_redacted => return None,
            ItemRole::Message => (attributes.reference?, Relation::Reply),
            ItemRole::Reaction => (attributes.reference?, Relation::Reaction),
            ItemRole::Hidden => return None,
        };
        (item.offset >= self.row.relations?.from).then_some((target, relation))
    }

    /// Adds an item to the index, if it belongs there, and returns where.
    pub(crate) fn relate<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        item: &Item,
    ) -> Result<Option<(MessageId, Relation)>, RowsError> {
        let Some((target, relation)) = self.relation(item) else { return Ok(None) };
        let mut counts = self.relation_counts(run, target)?;
        let mut value = vec![V1];
        let index = self.begin_index(item.offset);
        index.items += 1;
        *counts.of(relation) += 1;
        if relation == Relation::Part {
            value.put_u64(counts.last_part.get());
            counts.last_part = item.offset;
            counts.part_bytes += item.payload.bytes.len() as u64;
            index.parts += 1;
        }
        run.put(keys::related(self.life, target, relation, item.offset), value.into());
        run.put(keys::relation_counts(self.life, target), counts.encode());
        Ok(Some((target, relation)))
    }

    /// Removes an item from the index, if it is there.
    pub(crate) fn unrelate<R: Rows>(&mut self, run: &mut Run<'_, R>, item: &Item) -> Result<(), RowsError> {
        let Some((target, relation)) = self.relation(item) else { return Ok(()) };
        if relation == Relation::Reaction {
            self.untally(run, item.id)?;
        }
        let key = keys::relation_counts(self.life, target);
        let mut counts = self.relation_counts(run, target)?;
        let index = self.begin_index(item.offset);
        let parts = (relation == Relation::Part).then_some(&mut index.parts);
        for count in [counts.of(relation), &mut index.items].into_iter().chain(parts) {
            *count =
                count.checked_sub(1).ok_or_else(|| RowsError::corrupt(&key, "it counts too few items"))?;
        }
        run.delete(keys::related(self.life, target, relation, item.offset));
        match counts.replies + counts.reactions + counts.parts {
            0 => run.delete(key),
            _ => run.put(key, counts.encode()),
        }
        self.end_totals(run)
    }

    pub(crate) fn relation_counts<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        target: MessageId,
    ) -> Result<RelationCounts, RowsError> {
        if self.has_no_relations() {
            return Ok(RelationCounts::default());
        }
        let key = keys::relation_counts(self.life, target);
        RelationCounts::decode(&key, run.get(&key)?)
    }

    /// The retained parts of a stream, the newest first, which the caller must redact before format 6. In format 5, none are returned again
    /// until the stream gets another part.
    pub(crate) fn parts_to_redact<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        stream: MessageId,
    ) -> Result<Vec<Offset>, RowsError> {
        if run.rules >= Rules::Format5 {
            let counts = self.relation_counts(run, stream)?;
            if counts.part_bytes == 0 {
                return Ok(Vec::new());
            }
            run.put(
                keys::relation_counts(self.life, stream),
                RelationCounts { part_bytes: 0, ..counts }.encode(),
            );
        }
        self.parts(run, stream)
    }

    /// The retained parts of a stream, the newest first.
    pub(crate) fn parts<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        stream: MessageId,
    ) -> Result<Vec<Offset>, RowsError> {
        let counts = self.relation_counts(run, stream)?;
        run.meter.count(counts.parts as usize, 0)?;
        let mut parts = Vec::new();
        let mut offset = counts.last_part;
        for _ in 0..counts.parts {
            parts.push(offset);
            offset = self.previous_part(run, stream, offset)?;
        }
        Ok(parts)
    }

    /// The offset of the part before a retained one. It is below the room's first offset if no such part is retained.
    pub(crate) fn previous_part<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        stream: MessageId,
        part: Offset,
    ) -> Result<Offset, RowsError> {
        let key = keys::related(self.life, stream, Relation::Part, part);
        let value = run.get(&key)?.ok_or_else(|| RowsError::missing(&key))?;
        read_v1(&key, &value, |row| row.offset())
    }
}

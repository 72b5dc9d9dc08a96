//! Appends imported history to a live room. From format 8 on.
//!
//! Each record is applied at once, and changes nothing when it is repeated. A message that the room cannot take is skipped: the importer
//! asks afterwards which ids are stored.

use roomkeeper_types::{
    Actions, GrantStart, ItemKind, LifeId, MessageId, Offset, Origin, RoomName, Timestamp, UserId, Via,
};

use super::staged_records::check_times;
use crate::apply::access::grants::{GRANTS_MAX, Granter, NOT_GRANTED};
use crate::apply::conversation::description::check_description;
use crate::apply::messages::edits::Editor;
use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::{Run, Stamp};
use crate::apply::{Applier, Effect, Outcome, Refusal, Stop, check_life};
use crate::entry::command::{CursorId, GrantChange, NewMessage};
use crate::hash::Digest;
use crate::item::Item;
use crate::message_log::Accepted;
use crate::transfer::Record;
use crate::{Rows, RowsError};

/// How many of the room's own items a cursor examines on its way. Replicas agree on it: never change it.
const CURSOR_ITEMS_MAX: usize = 32;

impl<R: Rows> Applier<'_, R> {
    /// An invalid record ends the step, and the earlier ones stay.
    pub(crate) fn append_history(
        &mut self,
        stamp: Stamp,
        (name, life): (&RoomName, LifeId),
        records: Vec<Record>,
        effects: &mut Vec<Effect>,
    ) -> Result<Outcome, Stop> {
        let slot = self.enter(name, false)?;
        let (room, run) = self.overlay.open(slot).ok_or(Refusal::NotFound)?;
        check_life(Some(life), room.life)?;
        if let Some(app) = &room.row.app {
            return Err(Refusal::NeedsApp(app.name.clone()).into());
        }
        let before = room.row.next;
        let mut outcome = Outcome::Staged { life };
        for (index, record) in records.into_iter().enumerate() {
            match room.append_record(run, record, stamp, effects) {
                Ok(()) => {}
                Err(Stop::Refused(refusal)) => {
                    outcome = Outcome::Discarded { index, reason: refusal.to_string() };
                    break;
                }
                Err(failed) => return Err(failed),
            }
        }
        let appended = (room.row.next.get() - before.get()) as usize;
        if appended > 0 {
            room.record_appended(run, before)?;
            effects.extend(room.retain(run, appended, stamp.time)?);
            // Only sets the room's due, which old messages may bring forward.
            room.age(run, 0, stamp.time)?;
        }
        Ok(outcome)
    }
}

impl OpenRoom {
    fn append_record<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        record: Record,
        stamp: Stamp,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Stop> {
        match record {
            Record::File(file) => self.begin_imported_upload(run, file, stamp.time),
            Record::Piece(id, piece) => self.continue_imported_upload(run, id, &piece, stamp.time),
            Record::Message(item) => self.append_message(run, item, stamp, effects),
            Record::Grant { user, actions, since } => {
                self.append_grant(run, (user, actions, since), stamp, effects)
            }
            Record::Cursor { user: Some(user), consumer, offset } => {
                self.advance_cursor(run, CursorId { user, consumer }, offset, stamp.time, effects)
            }
            Record::Description { meta, receipts } => {
                check_description(meta.as_ref(), receipts, self.row.options.access)?;
                effects.extend(self.change_description(run, meta.as_ref(), Some(receipts), stamp.time)?);
                Ok(())
            }
            _ => Err(Refusal::Malformed("a live room takes no record of this kind").into()),
        }
    }

    fn append_message<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        item: Item,
        stamp: Stamp,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Stop> {
        check_times(item.sent.into_iter().chain([item.time]))?;
        // Without a time of writing, the message would mark all that the room got meanwhile as read by its author.
        let sent = item.sent.or(Some(item.time));
        let item = Item { offset: self.row.next, epoch: stamp.epoch, sent, ..item };
        if !self.takes(run, &item, stamp.time)? {
            return Ok(self.drop_imported_uploads(run, &item)?);
        }
        self.attach_imported_uploads(run, &item)?;
        let digest = Digest::of_stored((&item.from, item.via), &item.payload);
        let accepted = [Accepted { item, digest, event: None }].into_iter();
        let items = self.log.append(run.rows, &mut run.writes, &mut self.row, run.rules, accepted)?;
        self.changed = true;
        self.index(run, &items)?;
        let redacted = self.redact_targets(run, &items, stamp.time)?;
        // Readers of an effect rely on its items having one sender.
        effects.push(Effect::Appended { room: self.row.name.clone(), life: self.life, items });
        effects.extend(redacted);
        Ok(())
    }

    /// Whether the item is new, brings back nothing that the room has removed, and may change its target.
    fn takes<R: Rows>(&self, run: &mut Run<'_, R>, item: &Item, now: Timestamp) -> Result<bool, Stop> {
        let attributes = item.attributes();
        if attributes.stream.is_some() || self.log.id(run.rows, item.id)?.is_some() {
            return Ok(false);
        }
        let editor = match attributes.kind {
            ItemKind::Message => return Ok(!self.has_removed(run, item, now)?),
            ItemKind::Edit if item.has_content() && !self.has_removed(run, item, now)? => {
                Editor::Author((&item.from, item.via))
            }
            // The other system has decided who may delete.
            ItemKind::Redaction => Editor::App,
            _ => return Ok(false),
        };
        let change = NewMessage { id: item.id, sent: item.sent, payload: item.payload.clone() };
        match self.check_targets(run, &[change], editor) {
            Ok(()) => Ok(true),
            Err(Stop::Refused(_)) => Ok(false),
            Err(failed) => Err(failed),
        }
    }

    /// Whether the room may have had the item, and has forgotten its id since.
    fn has_removed<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        item: &Item,
        now: Timestamp,
    ) -> Result<bool, RowsError> {
        let row = &self.row;
        let has_trimmed = Offset::FIRST < row.first && row.first < row.next;
        Ok(row.options.has_expired(item.time, now)
            || (has_trimmed && item.time <= self.item(run, row.first)?.time)
            || self.was_redacted(run, item.id)?)
    }

    /// No actions revoke the grant. A member keeps the start of their grant.
    fn append_grant<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        (user, actions, since): (UserId, Actions, GrantStart),
        stamp: Stamp,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Stop> {
        if !self.is_granted() {
            return Err(NOT_GRANTED.into());
        }
        if self.row.tallies.grants >= GRANTS_MAX
            && !actions.is_empty()
            && run.grant(self.life, &user)?.is_none()
        {
            return Err(Refusal::TooManyGrants.into());
        }
        let since = match since {
            GrantStart::Beginning => since,
            GrantStart::At { offset, .. } => {
                let offset = offset.clamp(Offset::FIRST, self.row.next);
                GrantStart::new(offset, Some(Origin { life: self.life, offset }))
            }
        };
        let from = UserId::from(&self.row.name);
        let by = Granter { sender: (&from, Via::Room), since, id: self.next_id(MessageId([0; 16])) };
        Ok(self.change_grant(run, &GrantChange { user, actions, since: None }, by, stamp, effects)?)
    }

    /// Moves a cursor towards `goal`, but over no message that another user has written in this cluster: the other system cannot know
    /// whether that was read.
    fn advance_cursor<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        id: CursorId,
        goal: Offset,
        now: Timestamp,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Stop> {
        let former = self.cursor(run, &id)?.map_or(Offset(0), |cursor| cursor.offset);
        let imported = self.lineage(run)?.map(|row| row.imported_ranges()).unwrap_or_default();
        let end = goal.min(Offset(self.row.next.get() - 1)).next();
        let mut unread = former.next().max(self.row.first);
        let mut examined = 0;
        while unread < end {
            if let Some(range) = imported.iter().find(|range| range.contains(&unread)) {
                unread = range.end;
                continue;
            }
            let item = self.item(run, unread)?;
            examined += 1;
            if examined > CURSOR_ITEMS_MAX || (item.can_notify() && item.author() != Some(&id.user)) {
                break;
            }
            unread = unread.next();
        }
        let offset = Offset(unread.min(end).get() - 1);
        if offset > former {
            self.set_cursor(run, &id, offset, now)?;
            effects.push(Effect::CursorMoved { room: self.row.name.clone(), user: id.user });
        }
        Ok(())
    }
}

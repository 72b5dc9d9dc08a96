//! The state of one room during a run of entries.
//!
//! What the run wrote under the room's life is remembered with the room, so that it goes when the room goes. Hash maps
//! are looked up only, never iterated: their order is another on each replica.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{Attributes, ConsumerId, LifeId, MessageId, Offset, Timestamp, UserId, Via};

use super::overlay::{Run, Stamp};
use crate::apply::{Effect, Refusal, Stop};
use crate::entry::command::{CursorId, NewMessage, Payload};
use crate::entry::due::{Due, DueKind, HoldId};
use crate::hash::Digest;
use crate::item::Item;
use crate::message_log::{Accepted, HandledEvent, IdState, KnownId, MessageLog};
use crate::row::{CursorRow, HoldRow, RoomRow, ShareRow};
use crate::tables::keys;
use crate::{Rows, RowsError};

/// A room that exists, as the run has left it so far.
pub(crate) struct OpenRoom {
    pub(crate) life: LifeId,
    pub(crate) row: RoomRow,
    /// Whether `row` has to be written.
    pub(crate) changed: bool,
    /// The room's messages and ids.
    pub(crate) log: MessageLog,
    /// Holds that the run read or made; `None`: it confirmed or dropped them.
    holds: HashMap<HoldId, Option<Arc<HoldRow>>>,
    /// Cursors that the run moved; `None`: it removed them.
    pub(crate) cursors: HashMap<CursorId, Option<CursorRow>>,
    /// Cursors that the run's entries of format 1 moved.
    pub(crate) format_1_cursors: HashMap<ConsumerId, Offset>,
    /// What users have in the room, as far as the run has looked.
    shares: HashMap<UserId, ShareRow>,
    /// The app's rows that the run wrote, as it left them; `None`: it deleted them.
    pub(crate) app_rows: HashMap<Bytes, Option<Bytes>>,
}

impl OpenRoom {
    pub(crate) fn new(life: LifeId, row: RoomRow, changed: bool) -> Self {
        Self {
            life,
            row,
            changed,
            log: MessageLog::new(life),
            holds: HashMap::new(),
            cursors: HashMap::new(),
            format_1_cursors: HashMap::new(),
            shares: HashMap::new(),
            app_rows: HashMap::new(),
        }
    }

    /// An item that is not trimmed. Counts as work.
    pub(crate) fn item<R: Rows>(&self, run: &Run<'_, R>, offset: Offset) -> Result<Item, RowsError> {
        let item = self.log.item(run.rows, offset)?;
        run.meter.count(1, item.payload.bytes.len())?;
        Ok(item)
    }

    /// What the room knows of a message id at `now`, when a hold that ran out is dropped, whether it was swept or
    /// not: one get, unless the run itself wrote it, and one per hold.
    pub(crate) fn known<R: Rows>(
        &mut self,
        run: &Run<'_, R>,
        id: MessageId,
        now: Timestamp,
    ) -> Result<Option<KnownId>, Stop> {
        // No command may name the messages of several open holds, so it need not read them all.
        if run.has_read_many_holds() {
            return Err(Refusal::NotOneHold(id).into());
        }
        let Some(mut known) = self.log.id(run.rows, id)? else { return Ok(None) };
        run.meter.count(0, known.answer.as_ref().map_or(0, Bytes::len))?;
        if let IdState::Held(hold) = known.state
            && self.held(run, hold)?.expires <= now
        {
            known.state = IdState::Dropped;
        }
        Ok(Some(known))
    }

    /// The data of a known message, unless it was trimmed or dropped.
    pub(crate) fn payload<R: Rows>(
        &mut self,
        run: &Run<'_, R>,
        id: MessageId,
        state: IdState,
    ) -> Result<Option<Payload>, RowsError> {
        match state {
            IdState::Stored { offset, .. } if offset >= self.row.first => {
                Ok(Some(self.item(run, offset)?.payload))
            }
            IdState::Held(hold) => Ok(self
                .held(run, hold)?
                .messages
                .iter()
                .find(|held| held.id == id)
                .map(|held| held.payload.clone())),
            IdState::Stored { .. } | IdState::Dropped => Ok(None),
        }
    }

    /// A hold, if it is neither confirmed nor dropped.
    pub(crate) fn hold<R: Rows>(
        &mut self,
        run: &Run<'_, R>,
        id: HoldId,
    ) -> Result<Option<Arc<HoldRow>>, RowsError> {
        let hold = match self.holds.entry(id) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(entry) => {
                let key = keys::hold(self.life, id);
                let hold = run.rows.get(&key)?.map(|value| HoldRow::decode(&key, &value)).transpose()?;
                entry.insert(hold.map(Arc::new)).clone()
            }
        };
        if let Some(hold) = hold.as_ref().filter(|_| run.meter.is_new_hold(id)) {
            run.meter.count(hold.messages.len(), hold.bytes() as usize)?;
        }
        Ok(hold)
    }

    /// A hold that a message id names, so that it must be there.
    pub(crate) fn held<R: Rows>(&mut self, run: &Run<'_, R>, id: HoldId) -> Result<Arc<HoldRow>, RowsError> {
        self.hold(run, id)?.ok_or_else(|| RowsError::missing(&keys::hold(self.life, id)))
    }

    /// What a user has in the room: one get, unless the run has looked before.
    pub(crate) fn share<R: Rows>(&mut self, run: &Run<'_, R>, user: &UserId) -> Result<ShareRow, RowsError> {
        if let Some(share) = self.shares.get(user) {
            return Ok(*share);
        }
        let key = keys::share(self.life, user);
        let share = run.rows.get(&key)?.map(|value| ShareRow::decode(&key, &value)).transpose()?;
        let share = share.unwrap_or_default();
        self.shares.insert(user.clone(), share);
        Ok(share)
    }

    pub(crate) fn put_share<R: Rows>(&mut self, run: &mut Run<'_, R>, user: &UserId, share: ShareRow) {
        let key = keys::share(self.life, user);
        if share == ShareRow::default() {
            run.writes.delete(key)
        } else {
            run.writes.put(key, share.encode())
        }
        self.shares.insert(user.clone(), share);
    }

    /// A user has more in the room than is counted.
    pub(crate) fn miscounted(&self, user: &UserId) -> RowsError {
        RowsError::corrupt(&keys::share(self.life, user), "quota counter is below actual usage")
    }

    /// Keeps a new hold, with which its sender has `share`. `digests` has one per message.
    pub(crate) fn put_hold<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        id: HoldId,
        (hold, share): (HoldRow, ShareRow),
        digests: &[Digest],
    ) {
        if !run.is_format_1 {
            self.put_share(run, &hold.from, share);
        }
        if hold.messages.iter().any(|new| new.payload.has_mentions_or_thread()) {
            self.row.conversation.has_mentions_or_threads = true;
            self.changed = true;
        }
        run.writes.put(keys::hold(self.life, id), hold.encode());
        run.put_due(Due { time: hold.expires, life: self.life, what: DueKind::Hold(id) });
        for (new, &digest) in hold.messages.iter().zip(digests) {
            self.log.put_id(
                &mut run.writes,
                new.id,
                KnownId { digest, state: IdState::Held(id), answer: None },
            );
        }
        self.holds.insert(id, Some(Arc::new(hold)));
    }

    /// Ends a hold. What becomes of its messages' ids is the caller's to say.
    pub(crate) fn end_hold<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        id: HoldId,
        hold: &HoldRow,
    ) -> Result<(), RowsError> {
        let share = self.share(run, &hold.from)?;
        let holds = self.row.uncount(share.holds, 1);
        let left = holds.zip(self.row.uncount(share.held_bytes, hold.bytes()));
        let (holds, held_bytes) = left.ok_or_else(|| self.miscounted(&hold.from))?;
        self.put_share(run, &hold.from, ShareRow { holds, held_bytes, ..share });
        run.writes.delete(keys::hold(self.life, id));
        run.delete_due(Due { time: hold.expires, life: self.life, what: DueKind::Hold(id) });
        self.holds.insert(id, None);
        Ok(())
    }

    /// Ends a hold and drops its messages.
    pub(crate) fn drop_hold<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        id: HoldId,
        hold: &HoldRow,
        now: Timestamp,
    ) -> Result<(), RowsError> {
        self.end_hold(run, id, hold)?;
        for new in &hold.messages {
            let digest = Digest::of((&hold.from, Via::Client), &new.payload);
            self.log.put_id(
                &mut run.writes,
                new.id,
                KnownId { digest, state: IdState::Dropped, answer: None },
            );
            self.forget_later(run, new.id, hold.time, now);
        }
        Ok(())
    }

    /// Appends messages. `digests` has one per message, and `event` says whether the room's app has handled it.
    pub(crate) fn append<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        (from, via): (&UserId, Via),
        messages: Vec<NewMessage>,
        digests: &[Digest],
        stamp: Stamp,
        event: impl Fn(usize) -> Option<HandledEvent>,
    ) -> Result<Arc<[Item]>, RowsError> {
        if sabotage::is(Bug::OffsetReused) && stamp.life.index.is_multiple_of(64) {
            self.row.next = Offset(self.row.next.get().saturating_sub(1).max(1));
        }
        let (first, Stamp { epoch, time, .. }) = (self.row.next, stamp);
        let accepted = messages.into_iter().zip(digests).enumerate().map(|(place, (new, &digest))| {
            let (NewMessage { id, sent, payload }, offset) = (new, Offset(first.get() + place as u64));
            let item = Item { offset, epoch, id, from: from.clone(), time, sent, payload, via };
            Accepted { item, digest, event: event(place) }
        });
        self.changed = true;
        let items = self.log.append(run.rows, &mut run.writes, &mut self.row, run.rules, accepted)?;
        self.index(run, &items)?;
        self.remove_late_parts(run, &items, time)?;
        Ok(items)
    }

    /// Appends an item without content.
    pub(crate) fn append_empty<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        sender: (&UserId, Via),
        (id, attributes): (MessageId, &Attributes),
        stamp: Stamp,
    ) -> Result<Effect, RowsError> {
        let payload = Payload::with(attributes, Payload::withheld());
        let digests = [Digest::of(sender, &payload)];
        let items =
            self.append(run, sender, vec![NewMessage { id, sent: None, payload }], &digests, stamp, |_| {
                None
            })?;
        Ok(Effect::Appended { room: self.row.name.clone(), life: self.life, items })
    }
}

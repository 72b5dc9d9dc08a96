//! Applies the steps of erasing a user from a room. The shard's owner finds the user's data outside the log, and each step checks it again.
//!
//! A step with an [alias](Erase::alias) also rewrites the items that name the user. The `erasure` item then has the alias too, so a device
//! cannot find its copies by that name. It gets a `redaction` item for each message that it may have instead.

use roomkeeper_types::{
    Access, Actions, Attributes, GrantStart, ItemKind, MessageId, NotifySetting, Offset, UserId, Via,
};

use super::retention::TRIM_MAX;
use crate::apply::access::grants::Granter;
use crate::apply::conversation::description::check_description;
use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::{Run, Stamp};
use crate::apply::{Applier, Effect, Outcome, Refusal, Stop};
use crate::entry::command::{CursorId, Erase, GrantChange, Rules};
use crate::entry::due::TellId;
use crate::entry::ran::derived_id;
use crate::item::Item;
use crate::{Rows, RowsError};

/// A device that follows a room's log has no item that is further back: the SDKs cache 1,000 items, and drop them if they have missed
/// 1,000 more. Replicas agree on it: never change it.
pub const CACHED_ITEMS_MAX: u64 = 2_000;

impl<R: Rows> Applier<'_, R> {
    pub(crate) fn erase(
        &mut self,
        stamp: Stamp,
        erase: &Erase,
        effects: &mut Vec<Effect>,
    ) -> Result<Outcome, Stop> {
        let Erase { room: name, life, user, offsets, consumers, holds, is_last, alias, meta, .. } = erase;
        if offsets.len().max(consumers.len()).max(holds.len()) > TRIM_MAX {
            return Err(
                Refusal::Malformed("a step of an erasure has at most 1,000 entries of each kind").into()
            );
        }
        let slot = self.overlay.find_life(*life)?;
        let slot = slot.filter(|slot| self.overlay.room(*slot).is_some_and(|room| room.row.name == *name));
        // The user's data went with the room.
        let Some(slot) = slot else { return Ok(Outcome::Erased { messages: 0 }) };
        check_description(meta.as_ref(), false, Access::Granted)?;
        if let Some(alias) = alias {
            self.overlay.rename_creator(slot, user, alias)?;
        }
        let (room, run) = self.overlay.open(slot).ok_or(Refusal::NotFound)?;
        // Nobody follows a life in the trash.
        let mut unheard = Vec::new();
        let effects = if room.is_in_trash() { &mut unheard } else { effects };
        let next = room.row.next;

        let mut renamed = room.erase_grant(run, erase, stamp, effects)?;
        effects.extend(room.put_setting(run, user, NotifySetting::default())?);
        effects.extend(room.put_restriction(run, user, None)?);
        room.remove_uploads(run, user)?;
        if meta.is_some() {
            let changed = room.put_description(run, meta.as_ref(), None)?;
            effects.extend(changed.inspect(|_| room.revise_settings(run)));
        }

        // Only the name identifies the copies of trimmed messages.
        let hides_name = alias.is_some() && !room.may_have_trimmed(run, user)?;
        let mut messages = 0;
        let mut offsets = offsets.iter();
        let takes_steps = run.rules >= Rules::Format6;
        while !(run.is_spent() || (takes_steps && run.has_done_step()))
            && let Some(offset) = offsets.next()
        {
            if (room.row.first..next).contains(offset) {
                let item = room.item(run, *offset)?;
                messages += room.erase_content(run, erase, (&item, hides_name), stamp, effects)?;
                if hides_name || item.attributes().kind != ItemKind::Erasure {
                    renamed += room.rename(run, erase, *offset)?;
                }
            }
        }
        effects.extend(room.redacted(messages + renamed));

        for consumer in consumers {
            let id = CursorId { user: user.clone(), consumer: consumer.clone() };
            if let Some(cursor) = room.cursor(run, &id)? {
                room.remove_cursor(run, &id, cursor)?;
            }
        }
        let mut holds = holds.iter();
        while !run.is_spent()
            && let Some(id) = holds.next()
        {
            if let Some(hold) = room.hold(run, *id)?.filter(|hold| hold.from == *user) {
                effects.push(room.roll_back(run, *id, &hold, stamp.time)?);
                effects.extend(room.redacted(1));
            }
        }

        let is_done = offsets.as_slice().is_empty() && holds.as_slice().is_empty();
        if is_done && *is_last && room.log.id(run.rows, erase.seed)?.is_none() {
            let shown = alias.as_ref().filter(|_| hides_name).unwrap_or(user);
            let attributes = Attributes::of_user(ItemKind::Erasure, shown.clone(), Actions::NONE);
            let sender = (&UserId::from(name), Via::Room);
            effects.push(room.append_empty(run, sender, (erase.seed, &attributes), stamp)?);
        }
        // A room that lacks some authors gets the item of every erasure. That must not displace its last messages.
        let lacks_authors =
            run.rules >= Rules::Format4 && room.row.first > Offset::FIRST && !room.has_all_authors(run)?;
        if room.row.next > next && !(lacks_authors && room.keeps_too_much()) {
            effects.extend(room.retain(run, 2, stamp.time)?);
        }
        if is_done {
            return Ok(Outcome::Erased { messages });
        }
        let offsets = offsets.copied().collect();
        let holds = holds.copied().collect();
        let rest = Erase { offsets, holds, consumers: Vec::new(), meta: None, ..erase.clone() };
        Ok(Outcome::PartlyErased { messages, rest: Box::new(rest) })
    }
}

impl OpenRoom {
    /// Revokes the user's grant. Returns how many items it has renamed.
    fn erase_grant<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        erase: &Erase,
        stamp: Stamp,
        effects: &mut Vec<Effect>,
    ) -> Result<u64, RowsError> {
        let Erase { room, user, seed, alias, locked_out, .. } = erase;
        if alias.is_some() {
            self.hand_over(run, (user, locked_out), *seed, stamp, effects)?;
        }
        let at = self.row.next;
        let sender = (&UserId::from(room), Via::Room);
        let by = Granter { sender, since: GrantStart::Beginning, id: self.next_id(*seed) };
        let revocation = GrantChange { user: user.clone(), actions: Actions::NONE, since: None };
        self.change_grant(run, &revocation, by, stamp, effects)?;
        // The next holder of the name is a stranger to the room's moderators.
        self.set_actions_on_return(run, user, Actions::MEMBER, stamp.time)?;
        // The effect keeps the name, which ends the user's subscriptions.
        if self.row.next > at { self.rename(run, erase, at) } else { Ok(0) }
    }

    /// Redacts an item if it is the user's, or a streamed answer to the user. Returns how many items lost their content.
    fn erase_content<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        Erase { user, alias, seed, .. }: &Erase,
        (item, hides_name): (&Item, bool),
        stamp: Stamp,
        effects: &mut Vec<Effect>,
    ) -> Result<u64, RowsError> {
        if (&item.from, item.via) == (user, Via::Client) {
            let count = self.redact(run, item.id)?;
            if hides_name
                && self.may_be_cached(item.offset)
                && (count > 0 || self.is_cached_alone(run, item)?)
            {
                effects.push(self.append_redaction(run, item.id, *seed, stamp)?);
            }
            return Ok(count);
        }
        let Some(question) = item.question() else { return Ok(0) };
        let question = self.target(run, question)?;
        if !question.author().is_some_and(|author| author == user || Some(author) == alias.as_ref()) {
            return Ok(0);
        }
        // Only owners of format 5 list answers. Readers apply the `erasure` item to the user's own messages alone.
        effects.push(self.append_redaction(run, item.id, *seed, stamp)?);
        let count = self.redact(run, item.id)?;
        self.record_redaction(run, item.id, stamp.time);
        Ok(count)
    }

    fn may_be_cached(&self, offset: Offset) -> bool {
        self.row.next.get() - offset.get() <= CACHED_ITEMS_MAX
    }

    /// Whether it is an edit or a part whose message is too old to get a `redaction` item.
    fn is_cached_alone<R: Rows>(&self, run: &Run<'_, R>, item: &Item) -> Result<bool, RowsError> {
        let Some(message) = item.attributes().content_of() else { return Ok(false) };
        Ok(!self.kept_offset(run, message)?.is_some_and(|offset| self.may_be_cached(offset)))
    }

    fn append_redaction<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        target: MessageId,
        seed: MessageId,
        stamp: Stamp,
    ) -> Result<Effect, RowsError> {
        let id = derived_id(&seed.0, self.life, TellId { at: self.row.next, place: 1 });
        let sender = (&UserId::from(&self.row.name), Via::Room);
        self.append_empty(run, sender, (id, &Attributes::of_target(ItemKind::Redaction, target)), stamp)
    }

    /// Gives the user the step's alias in one item. Returns 1 if that has changed it.
    fn rename<R: Rows>(&mut self, run: &mut Run<'_, R>, erase: &Erase, at: Offset) -> Result<u64, RowsError> {
        let Some(alias) = &erase.alias else { return Ok(0) };
        let mut item = self.item(run, at)?;
        let former_bytes = item.payload.bytes.len();
        if !item.rename(&erase.user, alias) {
            return Ok(0);
        }
        self.log.rewrite(&mut run.writes, &mut self.row, item, former_bytes);
        self.changed = true;
        Ok(1)
    }
}

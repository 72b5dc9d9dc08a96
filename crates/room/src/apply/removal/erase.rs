//! Applies the steps of erasing a user from a room. The shard's owner finds the user's data outside the log, and each step checks it again.

use roomkeeper_types::{Actions, Attributes, GrantStart, ItemKind, NotifySetting, Offset, UserId, Via};

use super::retention::TRIM_MAX;
use crate::Rows;
use crate::apply::access::grants::Granter;
use crate::apply::run::overlay::Stamp;
use crate::apply::{Applier, Effect, Outcome, Refusal, Stop};
use crate::entry::command::{CursorId, Erase, GrantChange, Rules};
use crate::entry::due::TellId;
use crate::entry::ran::derived_id;

impl<R: Rows> Applier<'_, R> {
    pub(crate) fn erase(
        &mut self,
        stamp: Stamp,
        erase: &Erase,
        effects: &mut Vec<Effect>,
    ) -> Result<Outcome, Stop> {
        let Erase { room: name, life, user, offsets, consumers, holds, seed, is_last } = erase;
        if offsets.len().max(consumers.len()).max(holds.len()) > TRIM_MAX {
            return Err(
                Refusal::Malformed("a step of an erasure has at most 1,000 entries of each kind").into()
            );
        }
        let slot = self.overlay.find_life(*life)?;
        let open = slot.and_then(|slot| self.overlay.open(slot)).filter(|(room, _)| room.row.name == *name);
        // The user's data went with the room.
        let Some((room, run)) = open else { return Ok(Outcome::Erased { messages: 0 }) };
        // Nobody follows a life in the trash.
        let mut unheard = Vec::new();
        let effects = if room.is_in_trash() { &mut unheard } else { effects };
        let (sender, next) = ((&UserId::from(name), Via::Room), room.row.next);

        let id = derived_id(&seed.0, *life, TellId { at: next, place: 0 });
        let revocation = GrantChange { user: user.clone(), actions: Actions::NONE, since: None };
        room.change_grant(
            run,
            &revocation,
            Granter { sender, since: GrantStart::Beginning, id },
            stamp,
            effects,
        )?;
        effects.extend(room.put_setting(run, user, NotifySetting::default())?);
        effects.extend(room.put_restriction(run, user, None)?);
        room.remove_uploads(run, user)?;

        let mut messages = 0;
        let mut offsets = offsets.iter();
        let takes_steps = run.rules >= Rules::Format6;
        while !(run.is_spent() || (takes_steps && run.has_done_step()))
            && let Some(offset) = offsets.next()
        {
            if (room.row.first..next).contains(offset) {
                let item = room.item(run, *offset)?;
                if (&item.from, item.via) == (user, Via::Client) {
                    messages += room.redact(run, item.id)?;
                } else if let Some(question) = item.question()
                    && room.target(run, question)?.author() == Some(user)
                {
                    // Only owners of format 5 list answers. Readers apply the `erasure` item to the user's own messages alone.
                    let id = derived_id(&seed.0, *life, TellId { at: room.row.next, place: 1 });
                    let redaction = Attributes::of_target(ItemKind::Redaction, item.id);
                    effects.push(room.append_empty(run, sender, (id, &redaction), stamp)?);
                    messages += room.redact(run, item.id)?;
                    room.record_redaction(run, item.id, stamp.time);
                }
            }
        }
        effects.extend(room.redacted(messages));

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
        if is_done && *is_last && room.log.id(run.rows, *seed)?.is_none() {
            let attributes = Attributes::of_user(ItemKind::Erasure, user.clone(), Actions::NONE);
            effects.push(room.append_empty(run, sender, (*seed, &attributes), stamp)?);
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
        let rest = Erase { offsets, holds, consumers: Vec::new(), ..erase.clone() };
        Ok(Outcome::PartlyErased { messages, rest: Box::new(rest) })
    }
}

//! Applies the commands that give a room its `meta` and receipts: `describe`, and a create that also names the first members.

use std::collections::BTreeSet;

use bytes::Bytes;
use roomkeeper_rows::keys::single;
use roomkeeper_types::{Access, GrantStart, MEMBERS_MAX, META_BYTES_MAX, Member, RoomName, Timestamp, Via};

use crate::apply::access::grants::Granter;
use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::{Run, Stamp};
use crate::apply::{Applier, Effect, Outcome, Refusal, Stop, check_life};
use crate::entry::command::conversation::{CreateConversation, Describe};
use crate::entry::command::{GrantChange, Rules};
use crate::entry::due::TellId;
use crate::entry::ran::derived_id;
use crate::row::{CreatorKind, RoomApp, decode_meta, encode_meta};
use crate::tables::keys;
use crate::{Rows, RowsError};

impl<R: Rows> Applier<'_, R> {
    pub(crate) fn create_conversation(
        &mut self,
        stamp: Stamp,
        create: &CreateConversation,
        effects: &mut Vec<Effect>,
    ) -> Result<Outcome, Stop> {
        let CreateConversation { room: name, from, options, meta, members, .. } = create;
        check_description(meta.as_ref(), create.receipts, options.access)?;
        if let Some(members) = members {
            check_members(members, options.access, name)?;
        }
        let slot = self.enter(name, create.placed)?;
        if let Some((room, run)) = self.overlay.open(slot) {
            if !create.if_missing || !room.is_asked_for(run, create, stamp.time)? {
                return Err(Refusal::AlreadyExists.into());
            }
            return Ok(Outcome::Created { life: room.life, existed: true });
        }
        // Clients repeat `if_missing` as they repeat a join. A backend may replace a private room with another private one.
        let is_private_by_backend = create.is_exempt && options.access == Access::Granted;
        if create.if_missing && !is_private_by_backend {
            self.overlay.run().check_implicit_creation(name, from, *options)?;
        }
        self.overlay.admit_room(from)?;

        // Only a client gets the creator's grant. A backend that names the members is no member itself.
        let has_creator_grant = !create.is_exempt || members.is_none();
        let via = if has_creator_grant { Via::Client } else { Via::Room };
        let (room, run) = self.overlay.open_or_create(slot, (name, from, via), *options, stamp);
        room.row.app = create.app.clone().map(RoomApp::new);
        if is_private_by_backend {
            room.note_creator(run, CreatorKind::Backend);
        }
        effects.extend(room.put_description(run, meta.as_ref(), Some(create.receipts))?);

        let mut appended = 0;
        for Member { user, actions } in
            members.iter().flatten().filter(|member| !has_creator_grant || member.user != *from)
        {
            run.meter.count(1, 0)?;
            let id = derived_id(&create.seed.0, room.life, TellId { at: room.row.next, place: 0 });
            let by = Granter { sender: (from, Via::Client), since: GrantStart::Beginning, id };
            let change = GrantChange { user: user.clone(), actions: *actions, since: None };
            room.change_grant(run, &change, by, stamp, effects)?;
            appended += 1;
        }
        if appended > 0 {
            effects.extend(room.retain(run, appended, stamp.time)?);
        }
        Ok(Outcome::Created { life: stamp.life, existed: false })
    }

    pub(crate) fn set_description(
        &mut self,
        now: Timestamp,
        describe: &Describe,
        effects: &mut Vec<Effect>,
    ) -> Result<Outcome, Stop> {
        let Describe { room, life, from, authority, meta, receipts } = describe;
        let slot = self.enter(room, false)?;
        let (room, run) = self.overlay.open(slot).ok_or(Refusal::NotFound)?;
        check_life(*life, room.life)?;
        room.check_manager(run, from, *authority, now)?;
        check_description(meta.as_ref(), *receipts == Some(true), room.row.options.access)?;
        effects.extend(room.change_description(run, meta.as_ref(), *receipts, now)?);
        Ok(Outcome::Described)
    }
}

impl OpenRoom {
    /// As [`OpenRoom::put_description`], for a room that imports and restores may already know.
    pub(crate) fn change_description<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        meta: Option<&Bytes>,
        receipts: Option<bool>,
        now: Timestamp,
    ) -> Result<Option<Effect>, RowsError> {
        let changed = self.put_description(run, meta, receipts)?;
        if changed.is_some() {
            self.revise_settings(run);
            self.record_settings(run, now);
        }
        Ok(changed)
    }

    /// Replaces the parts that are present, which must be [checked](check_description). Returns an effect if that changed anything.
    pub(crate) fn put_description<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        meta: Option<&Bytes>,
        receipts: Option<bool>,
    ) -> Result<Option<Effect>, RowsError> {
        let has_new_meta = match meta {
            Some(meta) => self.put_meta(run, meta)?,
            None => false,
        };
        let had_receipts = self.row.conversation.receipts;
        self.row.conversation.receipts = receipts.unwrap_or(had_receipts);
        let has_changed = has_new_meta || self.row.conversation.receipts != had_receipts;
        self.changed |= has_changed;
        Ok(has_changed.then(|| Effect::Described { room: self.row.name.clone(), life: self.life }))
    }

    /// Returns whether the room's `meta` has changed.
    fn put_meta<R: Rows>(&mut self, run: &mut Run<'_, R>, meta: &Bytes) -> Result<bool, RowsError> {
        let key = keys::meta(self.life);
        let stored = if self.row.conversation.has_meta { run.get(&key)? } else { None };
        let former = stored.map(|value| decode_meta(&key, &value)).transpose()?;
        let new = fields_of(meta).is_some_and(|fields| !fields.is_empty()).then_some(meta);
        if former.as_ref() == new {
            return Ok(false);
        }
        if former.is_some() && run.rules >= Rules::Format8 {
            run.discarded.push(single(&key));
        }
        match new {
            Some(meta) => run.put(key, encode_meta(meta)),
            None => run.delete(key),
        }
        self.row.conversation.has_meta = new.is_some();
        Ok(true)
    }
}

/// Looks only at the size and the braces of `meta`: replicas must agree, whichever JSON parser they have.
pub(crate) fn check_description(meta: Option<&Bytes>, receipts: bool, access: Access) -> Result<(), Refusal> {
    if meta.is_some_and(|meta| meta.len() > META_BYTES_MAX || fields_of(meta).is_none()) {
        return Err(Refusal::Malformed("meta: expected a JSON object of at most 4,096 bytes"));
    }
    if receipts && access != Access::Granted {
        return Err(Refusal::Malformed("receipts: only a room with the access \"granted\" can have them"));
    }
    Ok(())
}

/// The text between the braces of a JSON object.
fn fields_of(object: &[u8]) -> Option<&[u8]> {
    Some(object.trim_ascii().strip_prefix(b"{")?.strip_suffix(b"}")?.trim_ascii())
}

fn check_members(members: &[Member], access: Access, room: &RoomName) -> Result<(), Refusal> {
    if access != Access::Granted || room.user().is_some() {
        return Err(Refusal::Malformed("members: only a room with the access \"granted\" can have them"));
    }
    if members.len() > MEMBERS_MAX {
        return Err(Refusal::Malformed("members: expected at most 100: add the others with grant"));
    }
    if members.iter().any(|member| member.actions.is_empty()) {
        return Err(Refusal::Malformed("members: each needs at least one action"));
    }
    if members.iter().map(|member| &member.user).collect::<BTreeSet<_>>().len() < members.len() {
        return Err(Refusal::Malformed("members: a user is listed twice"));
    }
    Ok(())
}

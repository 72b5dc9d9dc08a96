//! Applies `notify`.
//!
//! A setting's key has its level, so that a large room finds the users of one level without reading the others. Finding one user's
//! setting therefore takes a get for each level that the room uses.

use roomkeeper_types::{Action, NotifySetting, Offset, Timestamp, UserId};

use crate::apply::access::rights::{Act, Rights};
use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::Run;
use crate::apply::{Applier, Effect, Outcome, Refusal, Stop, check_life};
use crate::entry::authority::Authority;
use crate::entry::command::Rules;
use crate::entry::command::conversation::Notify;
use crate::row::{decode_setting, encode_setting};
use crate::tables::keys;
use crate::{Rows, RowsError};

/// Most notification settings of a room. Replicas agree on it: never change it.
pub const SETTINGS_MAX: u64 = 1_000_000;

impl<R: Rows> Applier<'_, R> {
    pub(crate) fn notify(
        &mut self,
        now: Timestamp,
        notify: &Notify,
        effects: &mut Vec<Effect>,
    ) -> Result<Outcome, Stop> {
        let Notify { room, life, from, authority, user, setting } = notify;
        if setting.muted_until.is_some_and(|until| until.millis() > Offset::MAX.get()) {
            return Err(Refusal::Malformed("muted_until: expected a time below 2^53").into());
        }
        let slot = self.enter(room, false)?;
        let (room, run) = self.overlay.open(slot).ok_or(Refusal::NotFound)?;
        check_life(*life, room.life)?;
        room.check_takes_settings()?;
        room.check_may_enter(user)?;
        let rights = room.rights(run, from, *authority, now)?;
        rights.check(Act::Read(Action::Subscribe))?;
        if user != from {
            // No grant gives that.
            Rights { grant: None, ..rights }.to_manage(run.rules).check(Act::Manage)?;
            if !room.rights(run, user, Authority::Member, now)?.is_admitted() {
                return Err(Refusal::NotMember(user.clone()).into());
            }
        }
        let setting =
            NotifySetting { muted_until: setting.muted_until.filter(|until| *until > now), ..*setting };
        room.admit_setting(run, user, setting)?;
        let changed = room.put_setting(run, user, setting)?;
        effects.extend(changed.inspect(|_| room.revise_settings(run)));
        Ok(Outcome::NotifySet(setting))
    }
}

impl OpenRoom {
    /// Erasures pass over the audit log, so it must store nothing about a user.
    pub(crate) fn check_takes_settings(&self) -> Result<(), Refusal> {
        if self.row.name.is_audit() {
            return Err(Refusal::Malformed("the audit log has no notification settings or restrictions"));
        }
        Ok(())
    }

    /// Refuses other users in a private room. Every token manages its user's own rooms, and no quota counts settings.
    pub(crate) fn check_may_enter(&self, user: &UserId) -> Result<(), Refusal> {
        if self.row.name.user().is_some() && !self.row.name.belongs_to(user) {
            return Err(Refusal::NotMember(user.clone()));
        }
        Ok(())
    }

    /// Refuses a setting that would be one too many.
    pub(crate) fn admit_setting<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        user: &UserId,
        setting: NotifySetting,
    ) -> Result<(), Stop> {
        let is_full = self.row.conversation.settings.total() >= SETTINGS_MAX;
        if is_full
            && setting != NotifySetting::default()
            && self.setting(run, user)? == NotifySetting::default()
        {
            return Err(Refusal::TooManySettings.into());
        }
        Ok(())
    }

    pub(crate) fn setting<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        user: &UserId,
    ) -> Result<NotifySetting, RowsError> {
        for level in self.row.conversation.settings.levels() {
            let key = keys::notify(self.life, level, user.as_str());
            if let Some(value) = run.get(&key)? {
                return decode_setting(&key, &value, level);
            }
        }
        Ok(NotifySetting::default())
    }

    /// Replaces a user's setting; the default one has no row. Returns an effect if that changed anything.
    pub(crate) fn put_setting<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        user: &UserId,
        setting: NotifySetting,
    ) -> Result<Option<Effect>, RowsError> {
        let former = self.setting(run, user)?;
        if former == setting {
            return Ok(None);
        }
        let counts = &mut self.row.conversation.settings;
        if former != NotifySetting::default() {
            run.delete(keys::notify(self.life, former.level, user.as_str()));
            *counts.at_mut(former.level) -= 1;
        }
        if setting != NotifySetting::default() {
            run.put(keys::notify(self.life, setting.level, user.as_str()), encode_setting(setting));
            *counts.at_mut(setting.level) += 1;
        }
        self.changed = true;
        Ok(Some(Effect::SettingChanged { room: self.row.name.clone(), user: user.clone() }))
    }

    /// Counts a command that has changed the description, a setting or a restriction, so that a running import notices it.
    pub(crate) fn revise_settings<R: Rows>(&mut self, run: &Run<'_, R>) {
        if run.rules >= Rules::Format6 {
            self.row.conversation.revision = self.row.conversation.revision.wrapping_add(1);
        }
    }
}

//! Applies `notify`, and decides who may mention everyone.
//!
//! A setting's key has its level, so that a large room finds the users of one level without reading the others. Finding one user's
//! setting therefore takes a get for each level that the room uses.

use roomkeeper_types::{Action, Actions, NotifySetting, Offset, SMALL_ROOM_GRANTS, Timestamp, UserId};

use crate::apply::{Applier, Stop, check_life};
use crate::open::OpenRoom;
use crate::overlay::Run;
use crate::row::{decode_setting, encode_setting};
use crate::{Authority, Effect, NewMessage, Notify, Outcome, Refusal, Rows, RowsError, keys};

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
        if !room.actions_of(run, from, *authority == Authority::Exempt)?.has(Action::Subscribe) {
            return Err(Refusal::NoGrant(Action::Subscribe).into());
        }
        if user != from && *authority == Authority::Member {
            return Err(Refusal::NeedsManage.into());
        }
        if user != from && room.actions_of(run, user, false)?.is_empty() {
            return Err(Refusal::NotMember(user.clone()).into());
        }
        let setting =
            NotifySetting { muted_until: setting.muted_until.filter(|until| *until > now), ..*setting };
        room.admit_setting(run, user, setting)?;
        effects.extend(room.put_setting(run, user, setting)?);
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

    /// Checks that a sender with these actions may make the mentions of its messages.
    pub(crate) fn check_mentions(&self, messages: &[NewMessage], actions: Actions) -> Result<(), Refusal> {
        let is_limited = self.row.tallies.grants > SMALL_ROOM_GRANTS && !actions.has(Action::Manage);
        let mentions_all =
            |new: &NewMessage| new.payload.attributes().and_then(|it| it.mentions).is_some_and(|it| it.all);
        if is_limited && messages.iter().any(mentions_all) { Err(Refusal::MentionOfAll) } else { Ok(()) }
    }
}

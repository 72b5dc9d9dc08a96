//! What a room's app made of a publish, told again: its rows are a map.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use roomkeeper_room::row::TellRow;
use roomkeeper_room::{
    Due, DueKind, Effect, NewMessage, Outcome, Payload, PayloadKind, Publish, Ran, Refusal, TellId,
};
use roomkeeper_types::{AppLimitError, AppName, AppVersion, Timestamp, UserId, Via};

use super::Moment;
use super::room::{Decided, Room};

#[derive(Clone)]
pub(crate) struct App {
    pub(crate) name: AppName,
    pub(crate) version: AppVersion,
    pub(crate) rows: BTreeMap<Bytes, Bytes>,
}

/// What apps of the shard have told that is not delivered.
pub(crate) type Tells = BTreeMap<Due, TellRow>;

impl App {
    pub(crate) fn new(name: AppName) -> Self {
        Self { name, version: AppVersion(0), rows: BTreeMap::new() }
    }
}

impl Room {
    /// Bytes of what the room's app keeps.
    pub(crate) fn app_bytes(&self, tells: &Tells) -> u64 {
        let rows = self.app.iter().flat_map(|app| &app.rows).map(|(key, row)| key.len() + row.len());
        let mine = tells.iter().filter(|(due, _)| due.life == self.life);
        let told = mine.map(|(_, tell)| tell.encode().len());
        (rows.sum::<usize>() + told.sum::<usize>()) as u64
    }

    pub(super) fn publish_ran(
        &mut self,
        moment: Moment,
        (publish, ran): (&Publish, &Ran),
        (dues, tells): (&mut BTreeSet<Due>, &mut Tells),
        effects: &mut Vec<Effect>,
    ) -> Decided {
        let now = (self.life != moment.fresh).then(|| (self.life, self.next()));
        let mut app = self.app.clone().unwrap_or_else(|| App::new(ran.app.clone()));
        if app.name != ran.app {
            return Err(Refusal::NeedsApp(app.name));
        }
        if ran.upon != now || ran.version < app.version {
            return Err(Refusal::Stale { now, version: app.version });
        }
        let mut bytes = ran.limits.check_writes(&ran.upgrade).map_err(Refusal::AppLimit)?;
        for handled in &ran.handled {
            bytes += ran.limits.check(handled).map_err(Refusal::AppLimit)?;
        }
        if bytes > u64::from(ran.limits.publish_bytes) {
            let max = ran.limits.publish_bytes;
            return Err(Refusal::AppLimit(AppLimitError::Publish { bytes, max }));
        }

        let (before, first) = (self.app_bytes(tells), self.next());
        let mut changed = BTreeSet::new();
        let former = app.rows.clone();
        for write in ran.upgrade.iter().chain(ran.handled.iter().flat_map(|handled| &handled.writes)) {
            changed.insert(write.key.clone());
            match &write.row {
                Some(row) => drop(app.rows.insert(write.key.clone(), row.clone())),
                None => drop(app.rows.remove(&write.key)),
            }
        }
        changed.retain(|key| former.contains_key(key) || app.rows.contains_key(key));
        app.version = ran.version;
        self.app = Some(app);
        for (handled, place) in ran.handled.iter().zip(0..) {
            for (tell, nth) in handled.tells.iter().zip(0..) {
                let what = TellId { at: roomkeeper_types::Offset(first.0 + place), place: nth };
                let (id, from, to) = (ran.id(self.life, what), self.name.clone(), tell.room.clone());
                let time = Timestamp(moment.now.0 + tell.after_ms);
                let due = Due { time, life: self.life, what: DueKind::Tell(what) };
                tells.insert(due, TellRow { id, from, to, event: tell.event.clone() });
            }
        }
        let bytes = self.app_bytes(tells);
        if bytes > before.max(ran.limits.room_bytes) {
            let max = ran.limits.room_bytes;
            return Err(Refusal::AppLimit(AppLimitError::Room { bytes, max }));
        }

        self.will_age(moment.now, dues);
        let sender = (publish.from.clone(), publish.via);
        let mut offsets = Vec::new();
        for (new, handled) in publish.messages.iter().zip(&ran.handled) {
            offsets.push(self.push(moment, &sender, new, handled.answer.clone()));
            let item = self.log.last_mut().unwrap();
            item.time = ran.time.min(moment.now);
            if handled.is_private {
                item.payload = Payload { kind: PayloadKind::Withheld, bytes: "null".into() };
            }
        }
        effects.push(self.appended(offsets.len()));
        let sends: Vec<_> = ran.handled.iter().flat_map(|handled| &handled.sends).collect();
        for text in &sends {
            let id = ran.id(self.life, TellId { at: self.next(), place: 0 });
            let payload = Payload { kind: PayloadKind::Json, bytes: (*text).clone() };
            let room: UserId = self.name.as_str().parse().unwrap();
            self.push(moment, &(room, Via::Room), &NewMessage { id, sent: None, payload }, None);
            self.log.last_mut().unwrap().time = ran.time.min(moment.now);
        }
        if !sends.is_empty() {
            effects.push(self.appended(sends.len()));
        }
        if !changed.is_empty() {
            let keys = changed.into_iter().collect();
            effects.push(Effect::Changed { room: self.name.clone(), life: self.life, keys });
        }
        self.retain(moment, dues, effects);
        let mut answers: Vec<_> = ran.handled.iter().map(|handled| handled.answer.clone()).collect();
        if answers.iter().all(Option::is_none) {
            answers.clear();
        }
        let duplicates = vec![false; offsets.len()];
        Ok(Outcome::Published {
            life: self.life,
            epoch: moment.epoch,
            offsets: offsets.into(),
            duplicates: duplicates.into(),
            answers,
        })
    }
}

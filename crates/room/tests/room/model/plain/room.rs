//! One room of the model: everything that ever was in it, and what became of that.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use roomkeeper_room::{
    CURSOR_IDLE_MS, Commit, CursorId, Due, DueKind, Effect, Hold, HoldId, HoldRef, Item, NewMessage, Outcome,
    Publish, QuotaError, Quotas, Refusal, RefusedIds, RoomOptions, quotas,
};
use roomkeeper_types::{Epoch, LifeId, MessageId, Offset, OptionsChange, RoomName, Timestamp, UserId, Via};

use super::{App, Moment, Tells};

pub(crate) type Decided = Result<Outcome, Refusal>;

#[derive(Clone)]
pub(crate) struct Room {
    pub(crate) name: RoomName,
    pub(crate) creator: UserId,
    /// Those of the entry that is applied.
    pub(crate) quotas: Quotas,
    pub(crate) life: LifeId,
    pub(crate) created: Timestamp,
    pub(crate) options: RoomOptions,
    /// All messages, trimmed ones too.
    pub(crate) log: Vec<Item>,
    /// How many of them are trimmed.
    pub(crate) trimmed: usize,
    pub(crate) cursors: BTreeMap<CursorId, Cursor>,
    /// Those that are neither confirmed nor dropped.
    pub(crate) holds: BTreeMap<HoldId, Held>,
    /// Messages whose ids are known.
    known: BTreeMap<MessageId, Known>,
    pub(crate) app: Option<App>,
}

#[derive(Clone, Copy)]
pub(crate) struct Cursor {
    pub(crate) offset: Offset,
    moved: Timestamp,
}

#[derive(Clone)]
pub(crate) struct Held {
    pub(crate) from: UserId,
    epoch: Epoch,
    time: Timestamp,
    expires: Timestamp,
    pub(crate) messages: Vec<NewMessage>,
}

#[derive(Clone)]
struct Known {
    sender: (UserId, Via),
    message: NewMessage,
    state: State,
    answer: Option<Bytes>,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    Stored(Offset, Epoch),
    Held(HoldId),
    Dropped,
}

impl Room {
    pub(crate) fn new((name, creator): (&RoomName, &UserId), options: RoomOptions, moment: Moment) -> Self {
        Self {
            name: name.clone(),
            creator: creator.clone(),
            quotas: moment.quotas,
            life: moment.fresh,
            created: moment.now,
            options,
            log: Vec::new(),
            trimmed: 0,
            cursors: BTreeMap::new(),
            holds: BTreeMap::new(),
            known: BTreeMap::new(),
            app: None,
        }
    }

    pub(crate) fn next(&self) -> Offset {
        Offset(self.log.len() as u64 + 1)
    }

    pub(crate) fn first(&self) -> Offset {
        Offset(self.trimmed as u64 + 1)
    }

    pub(crate) fn kept(&self) -> &[Item] {
        &self.log[self.trimmed..]
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.kept().iter().map(|item| item.payload.bytes.len() as u64).sum()
    }

    /// Its name, itself, what is in it, and a row for each user who has some of that.
    pub(crate) fn row_count(&self) -> usize {
        let owners = self.cursors.keys().map(|id| &id.user);
        let users: BTreeSet<_> = owners.chain(self.holds.values().map(|hold| &hold.from)).collect();
        let app_rows = self.app.as_ref().map_or(0, |app| app.rows.len());
        let inside = self.kept().len() + self.cursors.len() + self.holds.len() + self.known.len();
        // The tree keeps what is trimmed, too.
        let leaves = if self.options.proofs { self.log.len() } else { 0 };
        2 + inside + users.len() + app_rows + leaves
    }

    pub(crate) fn commit(&mut self, moment: Moment, commit: &Commit, dues: &mut BTreeSet<Due>) -> Decided {
        let Commit { cursor: id, offset, reset, .. } = commit;
        let next = self.next();
        if *offset >= next {
            return Err(Refusal::BeyondHead { next });
        }
        let committed = |offset| Ok(Outcome::Committed { life: self.life, offset });
        let Some(cursor) = self.cursors.get(id).copied() else {
            if *offset > Offset(0) {
                let count = self.cursors.keys().filter(|other| other.user == id.user).count() as u32;
                if count >= moment.quotas.cursors_per_user {
                    return Err(Refusal::Quota(QuotaError::Cursors(id.user.clone(), count)));
                }
                let cursor = Cursor { offset: *offset, moved: moment.now };
                self.cursors.insert(id.clone(), cursor);
                dues.insert(self.cursor_due(id, moment.now));
            }
            return committed(*offset);
        };
        if !reset && *offset <= cursor.offset {
            return committed(cursor.offset);
        }
        if *offset == Offset(0) {
            self.cursors.remove(id);
            dues.retain(|due| due.life != self.life || due.what != DueKind::Cursor(id.clone()));
        } else {
            let moved = Cursor { offset: *offset, moved: moment.now };
            self.cursors.insert(id.clone(), moved);
        }
        committed(*offset)
    }

    /// Its due was taken out.
    pub(crate) fn look_at_cursor(&mut self, id: &CursorId, now: Timestamp, dues: &mut BTreeSet<Due>) {
        let cursor = &self.cursors[id];
        let is_idle = cursor.moved.0 + CURSOR_IDLE_MS <= now.0;
        if is_idle && cursor.offset.0 + 1 < self.next().0 {
            self.cursors.remove(id);
        } else {
            dues.insert(self.cursor_due(id, if is_idle { now } else { cursor.moved }));
        }
    }

    fn cursor_due(&self, id: &CursorId, since: Timestamp) -> Due {
        let time = Timestamp(since.0 + CURSOR_IDLE_MS);
        Due { time, life: self.life, what: DueKind::Cursor(id.clone()) }
    }

    pub(crate) fn publish(
        &mut self,
        moment: Moment,
        publish: &Publish,
        (dues, tells): (&mut BTreeSet<Due>, &mut Tells),
        effects: &mut Vec<Effect>,
    ) -> Decided {
        let sender = (publish.from.clone(), publish.via);
        if let Some(states) = self.known_as(&sender, &publish.messages, moment.now)? {
            let held = places(&publish.messages, |place| matches!(states[place], State::Held(_)));
            held.map_or(Ok(()), |held| Err(Refusal::Held(held)))?;
            return Ok(self.published(&states, &publish.messages));
        }
        let next = self.next();
        if let Some(expected) = publish.expect.filter(|expected| *expected != next) {
            return Err(Refusal::Expected { expected, next });
        }
        if let Some(ran) = &publish.ran {
            return self.publish_ran(moment, (publish, ran), (dues, tells), effects);
        }
        if let Some(app) = &self.app {
            return Err(Refusal::NeedsApp(app.name.clone()));
        }
        let offsets = self.append(moment, sender, &publish.messages, dues, effects);
        let (duplicates, answers) = (vec![false; offsets.len()], vec![]);
        Ok(Outcome::Published {
            life: self.life,
            epoch: moment.epoch,
            offsets: offsets.into(),
            duplicates: duplicates.into(),
            answers,
        })
    }

    pub(crate) fn hold(
        &mut self,
        moment: Moment,
        hold: &Hold,
        dues: &mut BTreeSet<Due>,
        effects: &mut Vec<Effect>,
    ) -> Decided {
        if let Some(states) = self.known_as(&(hold.from.clone(), Via::Client), &hold.messages, moment.now)? {
            if states.iter().all(|state| matches!(state, State::Stored(..))) {
                return Ok(self.published(&states, &hold.messages));
            }
            let id = one_hold(&states).map_err(|other| Refusal::NotOneHold(hold.messages[other].id))?;
            let Held { epoch, expires, .. } = self.holds[&id];
            return Ok(Outcome::Held { life: self.life, epoch, expires, duplicate: true });
        }
        self.takes_holds()?;
        let open = || self.holds.values().filter(|open| open.from == hold.from);
        let bytes = |messages: &[NewMessage]| -> u64 {
            messages.iter().map(|new| new.payload.bytes.len() as u64).sum()
        };
        let (count, Quotas { holds_per_user, held_bytes_per_user, .. }) =
            (open().count() as u32, moment.quotas);
        if count >= holds_per_user {
            return Err(Refusal::Quota(QuotaError::Holds(hold.from.clone(), count)));
        }
        let held: u64 = open().map(|open| bytes(&open.messages)).sum();
        if held + bytes(&hold.messages) > held_bytes_per_user {
            return Err(Refusal::Quota(QuotaError::HeldBytes(hold.from.clone(), held_bytes_per_user)));
        }
        let expires = Timestamp(moment.now.0 + hold.hold_ms);
        for new in &hold.messages {
            let state = State::Held(moment.hold());
            let (sender, message) = ((hold.from.clone(), Via::Client), new.clone());
            self.known.insert(new.id, Known { sender, message, state, answer: None });
        }
        let (from, messages) = (hold.from.clone(), hold.messages.clone());
        let held = Held { from, epoch: moment.epoch, time: moment.now, expires, messages };
        let (room, life, items) = (self.name.clone(), self.life, held.items().into());
        effects.push(Effect::Held { room, life, items, expires });
        self.holds.insert(moment.hold(), held);
        dues.insert(Due { time: expires, life: self.life, what: DueKind::Hold(moment.hold()) });
        Ok(Outcome::Held { life: self.life, epoch: moment.epoch, expires, duplicate: false })
    }

    pub(crate) fn confirm(
        &mut self,
        moment: Moment,
        asked: &HoldRef,
        dues: &mut BTreeSet<Due>,
        effects: &mut Vec<Effect>,
    ) -> Decided {
        let states = self.states(asked, moment.now)?;
        let ids = (0..).zip(asked.ids.iter().copied());
        let dropped = ids.zip(&states).filter(|(_, state)| **state == State::Dropped);
        let dropped: Vec<_> = dropped.map(|(id, _)| id).collect();
        if !dropped.is_empty() {
            return Err(Refusal::Gone(RefusedIds(dropped)));
        }
        if states.iter().any(|state| matches!(state, State::Held(_))) {
            let id = self.asked_for(asked, &states)?;
            self.takes_holds()?;
            let hold = self.holds.remove(&id).unwrap();
            dues.remove(&Due { time: hold.expires, life: self.life, what: DueKind::Hold(id) });
            self.append(moment, (hold.from.clone(), Via::Client), &hold.messages, dues, effects);
        }
        let states = self.states(asked, moment.now)?;
        let Outcome::Published { life, epoch, offsets, .. } = self.published(&states, &[]) else {
            unreachable!()
        };
        Ok(Outcome::Confirmed { life, epoch, offsets: offsets.into_vec() })
    }

    pub(crate) fn roll_back(
        &mut self,
        now: Timestamp,
        asked: &HoldRef,
        dues: &mut BTreeSet<Due>,
        effects: &mut Vec<Effect>,
    ) -> Decided {
        let states = self.states(asked, now)?;
        if states.iter().any(|state| matches!(state, State::Stored(..))) {
            return Err(Refusal::TooLate);
        }
        if states.iter().any(|state| matches!(state, State::Held(_))) {
            let id = self.asked_for(asked, &states)?;
            self.drop_hold(id, now, dues, effects);
        }
        Ok(Outcome::RolledBack { life: self.life })
    }

    pub(crate) fn drop_hold(
        &mut self,
        id: HoldId,
        now: Timestamp,
        dues: &mut BTreeSet<Due>,
        effects: &mut Vec<Effect>,
    ) {
        let hold = self.holds.remove(&id).unwrap();
        dues.remove(&Due { time: hold.expires, life: self.life, what: DueKind::Hold(id) });
        let ids: Vec<_> = hold.messages.iter().map(|new| new.id).collect();
        for id in &ids {
            dues.insert(self.forgotten_at(*id, self.gone(), hold.time, now));
            self.known.get_mut(id).unwrap().state = State::Dropped;
        }
        effects.push(Effect::RolledBack { room: self.name.clone(), life: self.life, ids });
    }

    pub(crate) fn forget(&mut self, id: MessageId) {
        self.known.remove(&id).unwrap();
    }

    pub(crate) fn set_options(
        &mut self,
        now: Timestamp,
        change: &OptionsChange,
        dues: &mut BTreeSet<Due>,
        effects: &mut Vec<Effect>,
    ) -> Outcome {
        let before = self.options;
        self.options = RoomOptions {
            retain_ms: change.retain_ms.unwrap_or(before.retain_ms),
            retain_messages: change.retain_messages.unwrap_or(before.retain_messages),
            retain_bytes: change.retain_bytes.unwrap_or(before.retain_bytes),
            max_members: change.max_members.unwrap_or(before.max_members),
            ..before
        };
        if self.options.retain_ms != before.retain_ms {
            effects.push(Effect::RetentionChanged { room: self.name.clone(), life: self.life });
        }
        dues.retain(|due| (due.life, &due.what) != (self.life, &DueKind::Age));
        let mut trims = Vec::new();
        self.trim(self.excess(), now, dues, &mut trims);
        if self.options.retain_ms.is_some() {
            self.age(now, dues, &mut trims);
        }
        effects.extend(trims.pop());
        Outcome::OptionsSet(self.options)
    }

    /// What its due is for: drops what is too old, and says when the next is.
    pub(crate) fn age(&mut self, now: Timestamp, dues: &mut BTreeSet<Due>, effects: &mut Vec<Effect>) {
        let retain_ms = self.options.retain_ms.unwrap();
        let too_old = self.kept().iter().take_while(|item| item.time.0 + retain_ms <= now.0).count();
        self.trim(too_old, now, dues, effects);
        if let Some(oldest) = self.kept().first() {
            let time = Timestamp(oldest.time.0 + retain_ms);
            dues.insert(Due { time, life: self.life, what: DueKind::Age });
        }
    }

    fn append(
        &mut self,
        moment: Moment,
        sender: (UserId, Via),
        messages: &[NewMessage],
        dues: &mut BTreeSet<Due>,
        effects: &mut Vec<Effect>,
    ) -> Vec<Offset> {
        self.will_age(moment.now, dues);
        let offsets = messages.iter().map(|new| self.push(moment, &sender, new, None)).collect();
        effects.push(self.appended(messages.len()));
        self.retain(moment, dues, effects);
        offsets
    }

    /// To be called before messages are pushed.
    pub(super) fn will_age(&self, now: Timestamp, dues: &mut BTreeSet<Due>) {
        if let Some(retain_ms) = self.options.retain_ms.filter(|_| self.kept().is_empty()) {
            let time = Timestamp(now.0 + retain_ms);
            dues.insert(Due { time, life: self.life, what: DueKind::Age });
        }
    }

    /// Puts a message at the end of the log.
    pub(super) fn push(
        &mut self,
        moment: Moment,
        sender: &(UserId, Via),
        new: &NewMessage,
        answer: Option<Bytes>,
    ) -> Offset {
        let item = Item { via: sender.1, ..item(new, self.next(), &sender.0, moment.epoch, moment.now) };
        let (offset, state) = (item.offset, State::Stored(item.offset, item.epoch));
        self.known.insert(new.id, Known { sender: sender.clone(), message: new.clone(), state, answer });
        self.log.push(item);
        offset
    }

    /// What is said of the newest messages.
    pub(super) fn appended(&self, count: usize) -> Effect {
        let items = self.log[self.log.len() - count..].into();
        Effect::Appended { room: self.name.clone(), life: self.life, items }
    }

    pub(super) fn retain(&mut self, moment: Moment, dues: &mut BTreeSet<Due>, effects: &mut Vec<Effect>) {
        self.trim(self.excess(), moment.now, dues, effects);
    }

    fn excess(&self) -> usize {
        // As many of the newest as the limits allow, and always the newest.
        let (mut fit, mut bytes) = (0, 0);
        for item in self.kept().iter().rev() {
            bytes += item.payload.bytes.len() as u64;
            let fits = self.options.retain_messages.is_none_or(|limit| fit < limit)
                && self.options.retain_bytes.is_none_or(|limit| bytes <= limit);
            if !fits && fit > 0 {
                break;
            }
            fit += 1;
        }
        self.kept().len() - fit as usize
    }

    fn takes_holds(&self) -> Result<(), Refusal> {
        let why = "a room with an app takes no held messages: publish them at once";
        if self.app.is_some() { Err(Refusal::Malformed(why)) } else { Ok(()) }
    }

    fn trim(&mut self, count: usize, now: Timestamp, dues: &mut BTreeSet<Due>, effects: &mut Vec<Effect>) {
        let gone: Vec<_> = self.kept()[..count].iter().map(|item| (item.id, item.time)).collect();
        let others = self.gone();
        dues.extend(
            (others..).zip(&gone).map(|(others, (id, time))| self.forgotten_at(*id, others, *time, now)),
        );
        self.trimmed += count;
        if count > 0 {
            effects.push(Effect::Trimmed { room: self.name.clone(), life: self.life, first: self.first() });
        }
    }

    /// How many ids are known of messages that are trimmed or dropped.
    fn gone(&self) -> u64 {
        let is_gone = |known: &&Known| match known.state {
            State::Stored(offset, _) => offset < self.first(),
            State::Held(_) => false,
            State::Dropped => true,
        };
        self.known.values().filter(is_gone).count() as u64
    }

    /// When an id is forgotten that is gone as `others` are.
    fn forgotten_at(&self, id: MessageId, others: u64, stored: Timestamp, now: Timestamp) -> Due {
        let time = stored.0 + quotas::remembered_ms(others, self.quotas.ids_per_room);
        let time = Timestamp(time).max(now);
        Due { time, life: self.life, what: DueKind::Id(id) }
    }

    /// A hold that ran out is dropped.
    fn state(&self, known: &Known, now: Timestamp) -> State {
        match known.state {
            State::Held(hold) if self.holds[&hold].expires <= now => State::Dropped,
            state => state,
        }
    }

    /// What became of messages that are sent: `None` if all are new.
    fn known_as(
        &self,
        sender: &(UserId, Via),
        messages: &[NewMessage],
        now: Timestamp,
    ) -> Result<Option<Vec<State>>, Refusal> {
        let known: Vec<_> = messages.iter().map(|new| self.known.get(&new.id)).collect();
        let is_other = |place: usize| {
            let other =
                |known: &Known| known.sender != *sender || known.message.payload != messages[place].payload;
            known[place].is_some_and(other)
        };
        if let Some(reused) = places(messages, is_other) {
            return Err(Refusal::IdReused(reused));
        }
        if known.iter().all(Option::is_none) {
            return Ok(None);
        }
        if let Some(unknown) = places(messages, |place| known[place].is_none()) {
            return Err(Refusal::PartlyKnown(unknown));
        }
        let states: Vec<_> = known.into_iter().flatten().map(|known| self.state(known, now)).collect();
        match places(messages, |place| states[place] == State::Dropped) {
            Some(dropped) => Err(Refusal::Gone(dropped)),
            None => Ok(Some(states)),
        }
    }

    /// What became of messages that are named.
    fn states(&self, asked: &HoldRef, now: Timestamp) -> Result<Vec<State>, Refusal> {
        let state = |id| {
            let known = self.known.get(id).ok_or(Refusal::UnknownId(*id))?;
            Ok(self.state(known, now))
        };
        asked.ids.iter().map(state).collect()
    }

    /// `messages` have been answered, if there are any.
    fn published(&self, states: &[State], messages: &[NewMessage]) -> Outcome {
        let stored = states.iter().map(|state| match state {
            State::Stored(offset, epoch) => (*offset, *epoch),
            State::Held(_) | State::Dropped => unreachable!("all are stored"),
        });
        let (offsets, epochs): (Vec<_>, Vec<_>) = stored.unzip();
        let epoch = epochs.into_iter().max().unwrap();
        let duplicates = vec![true; offsets.len()];
        let mut answers: Vec<_> = messages.iter().map(|new| self.known[&new.id].answer.clone()).collect();
        if answers.iter().all(Option::is_none) {
            answers.clear();
        }
        Outcome::Published {
            life: self.life,
            epoch,
            offsets: offsets.into(),
            duplicates: duplicates.into(),
            answers,
        }
    }

    fn asked_for(&self, asked: &HoldRef, states: &[State]) -> Result<HoldId, Refusal> {
        let id = one_hold(states).map_err(|other| Refusal::NotOneHold(asked.ids[other]))?;
        let hold = &self.holds[&id];
        if hold.from != asked.from {
            return Err(Refusal::NotSender);
        }
        match hold.messages.iter().find(|new| !asked.ids.contains(&new.id)) {
            Some(missing) => Err(Refusal::NotOneHold(missing.id)),
            None => Ok(id),
        }
    }
}

impl Held {
    /// As a reader of the rows sees it.
    pub(crate) fn seen(&self) -> (Vec<Item>, Timestamp) {
        (self.items(), self.expires)
    }

    fn items(&self) -> Vec<Item> {
        let item = |new| item(new, Offset(0), &self.from, self.epoch, self.time);
        self.messages.iter().map(item).collect()
    }
}

fn item(new: &NewMessage, offset: Offset, from: &UserId, epoch: Epoch, time: Timestamp) -> Item {
    let (from, payload) = (from.clone(), new.payload.clone());
    Item { offset, epoch, id: new.id, from, time, sent: new.sent, payload, via: Via::Client }
}

/// The messages at these places, if there are any.
fn places(messages: &[NewMessage], is_one: impl Fn(usize) -> bool) -> Option<RefusedIds> {
    let ids = messages.iter().enumerate().filter(|(place, _)| is_one(*place));
    let ids: Vec<_> = ids.map(|(place, new)| (place as u32, new.id)).collect();
    (!ids.is_empty()).then_some(RefusedIds(ids))
}

/// The hold that all are in, or the first that is not in that of the first.
fn one_hold(states: &[State]) -> Result<HoldId, usize> {
    let State::Held(hold) = states[0] else { return Err(0) };
    states.iter().position(|state| *state != State::Held(hold)).map_or(Ok(hold), Err)
}

pub(crate) fn malformed(
    ids: impl Iterator<Item = MessageId>,
    none: &'static str,
    twice: &'static str,
) -> Result<(), Refusal> {
    let ids: Vec<_> = ids.collect();
    if ids.is_empty() {
        return Err(Refusal::Malformed(none));
    }
    let is_twin = |(index, id)| ids[..index].contains(id);
    if ids.iter().enumerate().any(is_twin) { Err(Refusal::Malformed(twice)) } else { Ok(()) }
}

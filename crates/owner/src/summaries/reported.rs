//! Decides which rooms of an owned shard are read for their followers, and when. Does no I/O, and reads no clock.
//!
//! An ask is due at once, and a change of a user's grant or settings almost so. Other changes of a room are reported a few times a second,
//! and moves of cursors once a second.
//!
//! An ask may need a long scan. So each user's asks are read one room at a time, beside those of other users and beside the changes.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::time::Duration;

use roomkeeper_delivery::summaries::schedule::{Due, Schedule};
use roomkeeper_delivery::summaries::wire::{Ask, Interest, Request};
use roomkeeper_room::{Effect, Item};
use roomkeeper_types::{RoomName, UserId};
use tokio::time::Instant;

use super::compute::{FollowerId, Job, Memory, Progress};

/// Pause after a change of a room was reported.
const PAUSE: Duration = Duration::from_millis(200);
/// Pause after a report on changed grants or settings, or on moves of cursors that a line shows as `seen`.
const USERS_PAUSE: Duration = Duration::from_millis(20);
/// Pause after a report on other moves of cursors, of which a busy consumer makes thousands a second.
const CURSORS_PAUSE: Duration = Duration::from_secs(1);
/// Most changed rooms of one step.
const JOBS_MAX: usize = 64;
/// Most users whose steps run at once.
const ASKERS_MAX: usize = 64;
/// Most asks of one job, which bounds a report's size.
const ASKS_MAX: usize = 250;
/// With more changed users, all lines of the room are asked for again.
const USERS_MAX: usize = 10_000;
/// With more changed block lists in one entry, all lines of the shard are asked for again.
const BLOCKERS_MAX: usize = 64;

/// The rooms of one shard in which some node has lines.
#[derive(Default)]
pub(super) struct ReportedRooms {
    rooms: HashMap<RoomName, Room>,
    /// The rooms that have changed.
    schedule: Schedule,
    is_reading_changes: bool,
    askers: Askers,
}

/// Jobs that are read from one snapshot, which must be taken after them.
pub(super) struct Step {
    /// Whose turn it is. `None`: the jobs only report changes.
    pub(super) asker: Option<UserId>,
    pub(super) jobs: Vec<Job>,
}

/// The users with asks. Each either waits or has one running step.
#[derive(Default)]
struct Askers {
    rooms: HashMap<UserId, Schedule>,
    waiting: VecDeque<UserId>,
}

impl Askers {
    /// The room is read in the first turn of any of these askers. [`ReportedRooms::finish`] adds it again while asks remain.
    fn add<'a>(&mut self, room: &RoomName, asks: impl Iterator<Item = &'a Ask>) {
        for ask in asks.take(ASKS_MAX) {
            let user = ask.first.as_ref().map_or(&ask.reader.user, |first| &first.user);
            let rooms = self.rooms.entry(user.clone()).or_insert_with(|| {
                self.waiting.push_back(user.clone());
                Schedule::default()
            });
            rooms.add(room, Due::Now);
        }
    }

    fn finish(&mut self, user: UserId) {
        if self.rooms[&user].due() == Due::Never {
            self.rooms.remove(&user);
        } else {
            self.waiting.push_back(user);
        }
    }

    fn running(&self) -> usize {
        self.rooms.len() - self.waiting.len()
    }
}

#[derive(Default)]
struct Room {
    interests: BTreeMap<FollowerId, Interest>,
    /// Each line has at most one.
    asks: Vec<(FollowerId, Ask)>,
    users: BTreeSet<UserId>,
    users_paused_until: Option<Instant>,
    /// The users whose cursors have moved.
    moved: BTreeSet<UserId>,
    moves_reported: Option<Instant>,
    is_rewritten: bool,
    is_described: bool,
    /// Whether it has changed since the last job.
    is_stale: bool,
    paused_until: Option<Instant>,
    /// `None` before the first job, and while a job has it.
    memory: Option<Box<Memory>>,
    has_job: bool,
    /// The requests that have arrived during that job.
    deferred: Vec<(FollowerId, Request)>,
}

/// What an effect means for a room's summaries.
enum Change<'e> {
    Appended(&'e [Item]),
    Trimmed,
    /// The user's notification setting, restriction or blocks have changed.
    OfUser(&'e UserId),
    CursorMoved(&'e UserId),
    Described,
    Rewritten,
}

impl<'e> Change<'e> {
    fn of(effect: &'e Effect) -> Option<(&'e RoomName, Self)> {
        match effect {
            Effect::Appended { room, items, .. } => Some((room, Self::Appended(items))),
            Effect::Trimmed { room, .. } => Some((room, Self::Trimmed)),
            Effect::SettingChanged { room, user } => Some((room, Self::OfUser(user))),
            Effect::CursorMoved { room, user } => Some((room, Self::CursorMoved(user))),
            Effect::Described { room, .. } => Some((room, Self::Described)),
            Effect::Redacted { room, .. }
            | Effect::Deleted { room, .. }
            | Effect::Imported { room, .. }
            | Effect::RetentionChanged { room, .. } => Some((room, Self::Rewritten)),
            // A grant's item names its user.
            Effect::AccessChanged { .. } => None,
            // It names no room.
            Effect::BlocksChanged { .. } => None,
            Effect::Held { .. }
            | Effect::RolledBack { .. }
            | Effect::Changed { .. }
            | Effect::Worked { .. }
            | Effect::Noticed => None,
        }
    }
}

impl Room {
    /// When its changes are reported.
    fn due(&self) -> Due {
        if self.has_job {
            return Due::Never;
        }
        let users = (!self.users.is_empty()).then_some(self.users_paused_until);
        let moves = (!self.moved.is_empty()).then(|| Some(self.moves_reported? + self.cursors_pause()));
        let others = self.is_stale.then_some(self.paused_until);
        [users, moves, others].into_iter().flatten().map(Due::after).min().unwrap_or(Due::Never)
    }

    fn cursors_pause(&self) -> Duration {
        if self.interests.values().any(|interest| interest.wants_seen) { USERS_PAUSE } else { CURSORS_PAUSE }
    }

    fn note(&mut self, change: &Change<'_>) {
        match *change {
            Change::Appended(items) => {
                self.users.extend(items.iter().filter_map(|item| item.payload.attributes()?.user));
                // A joined client cannot tell whom a reply concerns.
                let is_reply = |item: &Item| {
                    item.payload.attributes().is_some_and(|it| it.reference.is_some()) && item.can_notify()
                };
                self.is_stale |= self.interests.values().any(|interest| interest.has_inboxes)
                    || items.iter().any(is_reply);
            }
            Change::Trimmed => self.is_stale = true,
            Change::OfUser(user) => drop(self.users.insert(user.clone())),
            Change::CursorMoved(user) => drop(self.moved.insert(user.clone())),
            Change::Described => {
                self.is_described = true;
                self.is_stale = true;
            }
            Change::Rewritten => {
                self.is_rewritten = true;
                self.is_stale = true;
            }
        }
        if self.users.len() + self.moved.len() > USERS_MAX {
            self.users.clear();
            self.moved.clear();
            self.note(&Change::Rewritten);
        }
    }

    fn take_job(&mut self, name: RoomName, asks_max: usize, now: Instant) -> Job {
        assert!(!std::mem::replace(&mut self.has_job, true), "a room has one job at a time");
        if std::mem::take(&mut self.is_stale) {
            self.paused_until = Some(now + PAUSE);
        }
        if !self.users.is_empty() {
            self.users_paused_until = Some(now + USERS_PAUSE);
        }
        if !self.moved.is_empty() {
            self.moves_reported = Some(now);
        }
        Job {
            room: name,
            interests: self.interests.clone(),
            asks: self.asks.drain(..self.asks.len().min(asks_max)).collect(),
            users: std::mem::take(&mut self.users),
            moved: std::mem::take(&mut self.moved),
            is_rewritten: std::mem::take(&mut self.is_rewritten),
            is_described: std::mem::take(&mut self.is_described),
            memory: self.memory.take().unwrap_or_default(),
            progress: Progress::default(),
        }
    }

    /// Returns whether the room is still needed.
    fn forget(&mut self, name: &RoomName, follower: FollowerId) -> bool {
        if self.has_job {
            self.deferred.push((follower, Request { room: name.clone(), interest: None, asks: Vec::new() }));
            return true;
        }
        self.interests.remove(&follower);
        self.asks.retain(|(asker, _)| *asker != follower);
        if let Some(memory) = &mut self.memory {
            memory.forget(follower);
        }
        !self.interests.is_empty()
    }
}

impl ReportedRooms {
    /// Takes a follower's request.
    pub(super) fn accept(&mut self, follower: FollowerId, request: Request) {
        let room = self.rooms.entry(request.room.clone()).or_default();
        if room.has_job {
            room.deferred.push((follower, request));
        } else if let Some(interest) = request.interest {
            room.interests.insert(follower, interest);
            self.askers.add(&request.room, request.asks.iter());
            room.asks.extend(request.asks.into_iter().map(|ask| (follower, ask)));
        } else if !room.forget(&request.room, follower) {
            self.rooms.remove(&request.room);
        }
    }

    /// A follower is gone.
    pub(super) fn forget(&mut self, follower: FollowerId) {
        self.rooms.retain(|name, room| room.forget(name, follower));
    }

    /// Returns whether a room has become due, or due sooner.
    pub(super) fn note(&mut self, effects: &[Effect]) -> bool {
        let blockers = effects.iter().filter_map(|effect| match effect {
            Effect::BlocksChanged { user } => Some(user),
            _ => None,
        });
        let mut is_due = self.note_blocks(&blockers.collect::<Vec<_>>());
        for (name, change) in effects.iter().filter_map(Change::of) {
            let Some(room) = self.rooms.get_mut(name) else { continue };
            let before = room.due();
            room.note(&change);
            if room.due() != before {
                self.schedule.add(name, room.due());
                is_due = true;
            }
        }
        is_due
    }

    /// Visits all rooms, because no index has a user's lines. After the changes of many users, all lines ask instead.
    fn note_blocks(&mut self, blockers: &[&UserId]) -> bool {
        if blockers.is_empty() {
            return false;
        }
        for (name, room) in &mut self.rooms {
            let before = room.due();
            if blockers.len() > BLOCKERS_MAX {
                room.note(&Change::Rewritten);
            } else {
                for user in blockers {
                    if room.memory.as_ref().is_none_or(|memory| memory.may_depend_on_blocks_of(user)) {
                        room.note(&Change::OfUser(user));
                    }
                }
            }
            if room.due() != before {
                self.schedule.add(name, room.due());
            }
        }
        true
    }

    /// When there is a step again, without a further request or the end of a step.
    pub(super) fn due(&self) -> Due {
        if !self.askers.waiting.is_empty() && self.askers.running() < ASKERS_MAX {
            Due::Now
        } else if self.is_reading_changes {
            Due::Never
        } else {
            self.schedule.due()
        }
    }

    /// A step that can begin now. [`ReportedRooms::finish`] must follow.
    pub(super) fn take_step(&mut self, now: Instant) -> Option<Step> {
        self.take_asks(now).or_else(|| self.take_changes(now))
    }

    fn take_asks(&mut self, now: Instant) -> Option<Step> {
        while self.askers.running() < ASKERS_MAX {
            let user = self.askers.waiting.pop_front()?;
            let asked = self.askers.rooms.get_mut(&user).expect("a waiting user has rooms");
            while let Some(name) = asked.pop(now) {
                if let Some(room) =
                    self.rooms.get_mut(&name).filter(|room| !room.has_job && !room.asks.is_empty())
                {
                    return Some(Step { asker: Some(user), jobs: vec![room.take_job(name, ASKS_MAX, now)] });
                }
            }
            self.askers.rooms.remove(&user);
        }
        None
    }

    fn take_changes(&mut self, now: Instant) -> Option<Step> {
        if self.is_reading_changes {
            return None;
        }
        let mut jobs = Vec::new();
        while jobs.len() < JOBS_MAX
            && let Some(name) = self.schedule.pop(now)
        {
            let Some(room) = self.rooms.get_mut(&name) else { continue };
            match room.due() {
                Due::At(time) if time > now => self.schedule.add(&name, Due::At(time)),
                Due::Never => {}
                Due::Now | Due::At(_) => jobs.push(room.take_job(name, 0, now)),
            }
        }
        self.is_reading_changes = !jobs.is_empty();
        self.is_reading_changes.then_some(Step { asker: None, jobs })
    }

    /// Takes back a step whose reports have been sent.
    pub(super) fn finish(&mut self, step: Step) {
        match step.asker {
            Some(user) => self.askers.finish(user),
            None => self.is_reading_changes = false,
        }
        for job in step.jobs {
            let room = self.rooms.get_mut(&job.room).expect("no room is forgotten while its job runs");
            room.has_job = false;
            room.memory = Some(job.memory);
            room.asks.shrink_to_fit();
            self.schedule.add(&job.room, room.due());
            self.askers.add(&job.room, room.asks.iter().map(|(_, ask)| ask));
            for (follower, request) in std::mem::take(&mut room.deferred) {
                self.accept(follower, request);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::NodeId;

    use super::*;

    const NODE: FollowerId = FollowerId(0);

    fn ask(rooms: &mut ReportedRooms, user: &str, room: &str) {
        let mut request = Request { room: room.parse().unwrap(), ..Request::ping(NodeId(1)) };
        request.asks[0].reader.user = user.parse().unwrap();
        rooms.accept(NODE, request);
    }

    fn change(rooms: &mut ReportedRooms, room: &str) {
        rooms.note(&[Effect::CursorMoved { room: room.parse().unwrap(), user: "eve".parse().unwrap() }]);
    }

    /// The only step that can begin, which must read this room with so many asks.
    #[track_caller]
    fn only_step(rooms: &mut ReportedRooms, room: &str, asks: usize) -> Step {
        let step = rooms.take_step(Instant::now()).unwrap();
        let jobs: Vec<_> = step.jobs.iter().map(|job| (job.room.as_str(), job.asks.len())).collect();
        assert_eq!(jobs, [(room, asks)]);
        assert!(rooms.take_step(Instant::now()).is_none());
        step
    }

    #[test]
    fn changes_and_other_users_pass_an_inbox_that_loads() {
        let rooms = &mut ReportedRooms::default();
        ["a", "b", "c"].into_iter().for_each(|room| ask(rooms, "ann", room));
        let long = only_step(rooms, "a", 1);
        ask(rooms, "bob", "b");
        let shared = only_step(rooms, "b", 2);
        rooms.finish(shared);
        change(rooms, "c");
        let changes = only_step(rooms, "c", 0);
        rooms.finish(long);
        assert!(rooms.take_step(Instant::now()).is_none());
        rooms.finish(changes);
        only_step(rooms, "c", 1);
    }

    #[test]
    fn moves_of_cursors_wait_longer_unless_a_line_shows_them_and_hold_up_no_change_of_a_user() {
        for (wants_seen, pause) in [(false, CURSORS_PAUSE), (true, USERS_PAUSE)] {
            let now = Instant::now();
            let user = "ann".parse().unwrap();
            let interest = Interest { has_inboxes: true, wants_seen, takes_marks: true, readers: 0 };
            let mut room = Room { interests: [(NODE, interest)].into(), ..Room::default() };
            room.note(&Change::CursorMoved(&user));
            assert_eq!(room.due(), Due::Now);
            room.take_job("a".parse().unwrap(), 0, now);
            room.has_job = false;
            room.note(&Change::CursorMoved(&user));
            assert_eq!(room.due(), Due::At(now + pause));
            room.note(&Change::OfUser(&user));
            assert_eq!(room.due(), Due::Now);
        }
    }

    #[test]
    fn requests_and_changes_during_a_job_take_effect_after_it() {
        let rooms = &mut ReportedRooms::default();
        ask(rooms, "ann", "a");
        let first = only_step(rooms, "a", 1);
        change(rooms, "a");
        assert!(rooms.take_step(Instant::now()).is_none());
        rooms.finish(first);
        let second = only_step(rooms, "a", 0);
        ask(rooms, "bob", "a");
        rooms.finish(second);
        let third = only_step(rooms, "a", 1);
        ask(rooms, "ann", "a");
        rooms.forget(NODE);
        rooms.finish(third);
        assert!(rooms.take_step(Instant::now()).is_none());
        assert!(rooms.rooms.is_empty() && rooms.askers.rooms.is_empty());
    }
}

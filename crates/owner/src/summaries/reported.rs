//! Decides which rooms of an owned shard are read for their followers, and when. Does no I/O, and reads no clock.
//!
//! An ask is due at once, and a change of a user's cursor, grant or settings almost so. Other changes of a room are reported a few times a second.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use roomkeeper_room::{Effect, Item};
use roomkeeper_types::{RoomName, UserId};
use tokio::time::Instant;

use super::compute::{FollowerId, Job, Memory};
use super::schedule::{Due, Schedule};
use super::wire::{Ask, Interest, Request};

/// Pause after a change of a room was reported.
const PAUSE: Duration = Duration::from_millis(200);
/// The same for changes of cursors and grants, of which a busy consumer makes thousands a second.
const USERS_PAUSE: Duration = Duration::from_millis(20);
/// Most rooms that are read from one snapshot.
const JOBS_MAX: usize = 64;
/// Most asks of one job, which bounds a report's size.
const ASKS_MAX: usize = 250;
/// With more changed users, all lines of the room are asked for again.
const USERS_MAX: usize = 10_000;

/// The rooms of one shard in which some node has lines.
#[derive(Default)]
pub(super) struct ReportedRooms {
    rooms: HashMap<RoomName, Room>,
    schedule: Schedule,
}

#[derive(Default)]
struct Room {
    interests: BTreeMap<FollowerId, Interest>,
    /// Each line has at most one.
    asks: Vec<(FollowerId, Ask)>,
    users: BTreeSet<UserId>,
    users_paused_until: Option<Instant>,
    is_rewritten: bool,
    is_described: bool,
    /// Whether it has changed since the last job.
    is_stale: bool,
    paused_until: Option<Instant>,
    /// `None` before the first job, and while a job has it.
    memory: Option<Box<Memory>>,
}

/// What an effect means for a room's summaries.
enum Change<'e> {
    Appended(&'e [Item]),
    Trimmed,
    /// The user's cursor, notification setting or restriction has changed.
    OfUser(&'e UserId),
    Described,
    Rewritten,
}

impl<'e> Change<'e> {
    fn of(effect: &'e Effect) -> Option<(&'e RoomName, Self)> {
        match effect {
            Effect::Appended { room, items, .. } => Some((room, Self::Appended(items))),
            Effect::Trimmed { room, .. } => Some((room, Self::Trimmed)),
            Effect::CursorMoved { room, user } | Effect::SettingChanged { room, user } => {
                Some((room, Self::OfUser(user)))
            }
            Effect::Described { room, .. } => Some((room, Self::Described)),
            Effect::Redacted { room, .. }
            | Effect::Deleted { room, .. }
            | Effect::Imported { room, .. }
            | Effect::RetentionChanged { room, .. } => Some((room, Self::Rewritten)),
            // A grant's item names its user.
            Effect::AccessChanged { .. } => None,
            Effect::Held { .. }
            | Effect::RolledBack { .. }
            | Effect::Changed { .. }
            | Effect::Worked { .. }
            | Effect::Noticed => None,
        }
    }
}

impl Room {
    fn due(&self) -> Due {
        if !self.asks.is_empty() {
            Due::Now
        } else if !self.users.is_empty() {
            Due::after(self.users_paused_until)
        } else if self.is_stale {
            Due::after(self.paused_until)
        } else {
            Due::Never
        }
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
            Change::Described => {
                self.is_described = true;
                self.is_stale = true;
            }
            Change::Rewritten => {
                self.is_rewritten = true;
                self.is_stale = true;
            }
        }
        if self.users.len() > USERS_MAX {
            self.users.clear();
            self.note(&Change::Rewritten);
        }
    }

    /// Returns whether the room has other followers.
    fn forget(&mut self, follower: FollowerId) -> bool {
        self.interests.remove(&follower);
        self.asks.retain(|(asker, _)| *asker != follower);
        if let Some(memory) = &mut self.memory {
            memory.forget(follower);
        }
        !self.interests.is_empty()
    }
}

impl ReportedRooms {
    /// Takes a follower's request. Not while jobs run.
    pub(super) fn accept(&mut self, follower: FollowerId, Request { room: name, interest, asks }: Request) {
        let room = self.rooms.entry(name.clone()).or_default();
        if let Some(interest) = interest {
            room.interests.insert(follower, interest);
            room.asks.extend(asks.into_iter().map(|ask| (follower, ask)));
            self.schedule.add(&name, room.due());
        } else if !room.forget(follower) {
            self.rooms.remove(&name);
        }
    }

    /// A follower is gone. Not while jobs run.
    pub(super) fn forget(&mut self, follower: FollowerId) {
        self.rooms.retain(|_, room| room.forget(follower));
    }

    /// Returns whether a room has become due, or due sooner.
    pub(super) fn note(&mut self, effects: &[Effect]) -> bool {
        let mut is_due = false;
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

    pub(super) fn due(&self) -> Due {
        self.schedule.due()
    }

    /// The jobs that are due. They need a snapshot that is taken after this call.
    pub(super) fn take_jobs(&mut self, now: Instant) -> Vec<Job> {
        let mut jobs = Vec::new();
        while jobs.len() < JOBS_MAX
            && let Some(name) = self.schedule.pop(now)
        {
            let Some(room) = self.rooms.get_mut(&name) else { continue };
            match room.due() {
                Due::At(time) if time > now => self.schedule.add(&name, Due::At(time)),
                Due::Never => {}
                Due::Now | Due::At(_) => {
                    if std::mem::take(&mut room.is_stale) {
                        room.paused_until = Some(now + PAUSE);
                    }
                    if !room.users.is_empty() {
                        room.users_paused_until = Some(now + USERS_PAUSE);
                    }
                    jobs.push(Job {
                        room: name,
                        interests: room.interests.clone(),
                        asks: room.asks.drain(..room.asks.len().min(ASKS_MAX)).collect(),
                        users: std::mem::take(&mut room.users),
                        is_rewritten: std::mem::take(&mut room.is_rewritten),
                        is_described: std::mem::take(&mut room.is_described),
                        memory: room.memory.take().unwrap_or_default(),
                    });
                }
            }
        }
        jobs
    }

    /// Takes back a job that has run.
    pub(super) fn finish(&mut self, job: Job) {
        let room = self.rooms.get_mut(&job.room).expect("no room is forgotten while its job runs");
        room.memory = Some(job.memory);
        room.asks.shrink_to_fit();
        self.schedule.add(&job.room, room.due());
    }
}

//! The members of a room, kept in memory by its owner, and what subscribers are told about them. Time is an argument.
//!
//! A member is a user on a device, with any number of connections. Changes are numbered, and each subscriber remembers the last one that it
//! was told; members who came and left in between are skipped. A new owner knows no members: it announces none until they have had time to
//! reconnect, and then sends the full list once.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_limits::{REPLY_BYTES, member_size};
use roomkeeper_protocol::{Error, Member, PresenceOk, PresencePush, Push};
use roomkeeper_types::{Epoch, RoomName, Timestamp, UserId};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::event::SharedPush;

/// Above this many members, only their number is sent.
pub const SHOWN_MAX: usize = 100;
/// Most changes that are kept. Subscribers that lag further get the full list.
const CHANGES_MAX: usize = 1024;

/// Each member lengthens the pause between two looks at a room by this much. A look may list all members and wake all subscribers.
const LOOK_PAUSE_PER_MEMBER: Duration = Duration::from_micros(100);
/// Each member lengthens the pause between two bare counts by this much, so that a room's subscribers get 100 of them a second.
const COUNT_PAUSE_PER_MEMBER: Duration = Duration::from_millis(10);
/// That pause grows no further. Only the looks at a huge room are further apart.
const COUNT_PAUSE_MAX: Duration = Duration::from_secs(5);

/// A user on a device.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MemberId {
    /// Whose device it is.
    pub user: UserId,
    /// `None`: the client has named none.
    pub device: Option<String>,
}

impl MemberId {
    /// Reads what [`MemberId::text`] wrote.
    ///
    /// # Errors
    /// `bad_request`: it names no user.
    pub fn read(text: &str) -> Result<Self, Error> {
        let (user, device) = match text.split_once('\n') {
            Some((user, device)) => (user, Some(device.to_owned())),
            None => (text, None),
        };
        let user = user.parse();
        let user = user.map_err(|_| Error::bad_request("after: expected `next` of the reply before"))?;
        Ok(Self { user, device })
    }

    pub(super) fn is(&self, member: &Member) -> bool {
        self.user == member.user && self.device == member.device
    }

    /// The user, a line break and the device: a user's name has no control characters.
    fn text(&self) -> String {
        match &self.device {
            Some(device) => format!("{}\n{device}", self.user),
            None => self.user.to_string(),
        }
    }
}

/// What a subscriber was told so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Told {
    /// Nothing yet.
    #[default]
    Nothing,
    /// That the members are not known yet.
    Unsettled,
    /// Every change below this one.
    Until(u64),
}

/// The room is full.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the room has members of {0} users, as many as it may have")]
pub struct Full(pub(crate) u32);

/// Who is in a room.
#[derive(Default)]
pub(super) struct Members {
    /// The ownership that knows them.
    epoch: Epoch,
    present: BTreeMap<MemberId, Present>,
    /// Users who are present. Anonymous clients have nothing in common, so each of their devices counts.
    users: usize,
    changes: VecDeque<Change>,
    /// Number of the change that comes next.
    next: u64,
    /// Changes below this one may be sent.
    announced: u64,
    /// When that was decided, and the number of members then.
    last_announcement: Option<(Instant, usize)>,
    /// The earliest time for the next look.
    quiet_until: Option<Instant>,
    /// A subscriber that was last told before this change has only a count.
    listed_from: u64,
    settles_at: Option<Instant>,
    /// The newest pushes, which most subscribers share.
    picture: Option<(u64, Arc<SharedPush>)>,
    step: Option<(u64, u64, Arc<SharedPush>)>,
}

struct Present {
    since: Timestamp,
    sockets: u32,
}

struct Change {
    came: bool,
    member: Member,
}

impl Members {
    /// Counts members under a new ownership, and forgets those of an earlier one. If there may have been some, the list is complete at
    /// `settles_at`. Returns whether the ownership is new.
    pub(super) fn begin(&mut self, epoch: Epoch, settles_at: Option<Instant>) -> bool {
        if epoch <= self.epoch {
            return false;
        }
        // Numbers continue, so that changes of two ownerships are not confused.
        *self = Self { epoch, next: self.next + 1, settles_at, ..Self::default() };
        true
    }

    /// Whether this ownership counts members now.
    pub(super) fn is_of(&self, epoch: Epoch) -> bool {
        self.epoch == epoch
    }

    /// Begins a look at the changes, unless that is too early for a room of this size. Returns whether it did.
    pub(super) fn begin_look(&mut self, now: Instant) -> bool {
        if self.quiet_until.is_some_and(|until| now < until) {
            return false;
        }
        self.quiet_until = Some(now + pause_for(self.present.len(), LOOK_PAUSE_PER_MEMBER));
        true
    }

    /// Lets subscribers hear of all changes so far, unless one bare count would follow another too early. Returns whether it did.
    pub(super) fn announce(&mut self, now: Instant) -> bool {
        if let Some((at, former)) = self.last_announcement
            && let size = former.min(self.present.len())
            && size > SHOWN_MAX
            && now < at + pause_for(size, COUNT_PAUSE_PER_MEMBER).min(COUNT_PAUSE_MAX)
        {
            return false;
        }
        // Subscribers hear nothing of an unsettled list, so the first settled one must not wait.
        self.last_announcement = self.is_settled(now).then_some((now, self.present.len()));
        self.announced = self.next;
        true
    }

    /// Adds a member's connection.
    ///
    /// # Errors
    /// It is a new user's, and the room has members of `max` users: no user takes more than one place.
    pub(super) fn enter(&mut self, id: &MemberId, now: Timestamp, max: Option<u32>) -> Result<(), Full> {
        if let Some(present) = self.present.get_mut(id) {
            present.sockets += 1;
            return Ok(());
        }
        if !self.has_user_of(id) {
            if let Some(max) = max.filter(|max| self.users >= *max as usize) {
                return Err(Full(max));
            }
            self.users += 1;
        }
        self.present.insert(id.clone(), Present { since: now, sockets: 1 });
        self.note(true, member(id, now));
        Ok(())
    }

    /// Removes a member's connection, unless it joined under an earlier ownership.
    pub(super) fn exit(&mut self, id: &MemberId, epoch: Epoch) {
        if epoch != self.epoch {
            return;
        }
        let Some(present) = self.present.get_mut(id) else { return };
        present.sockets -= 1;
        if present.sockets == 0 {
            let since = present.since;
            self.present.remove(id);
            if !self.has_user_of(id) {
                self.users -= 1;
            }
            self.note(false, member(id, since));
        }
    }

    /// Whether the user is present, on any device.
    fn has_user_of(&self, id: &MemberId) -> bool {
        let first = MemberId { user: id.user.clone(), device: None };
        let next = self.present.range(first..).next();
        id.user != UserId::anonymous() && next.is_some_and(|(next, _)| next.user == id.user)
    }

    fn note(&mut self, came: bool, member: Member) {
        self.changes.push_back(Change { came, member });
        self.next += 1;
        if self.present.len() > SHOWN_MAX {
            self.listed_from = self.next + 1;
        }
        if self.changes.len() > CHANGES_MAX {
            self.changes.pop_front();
        }
    }

    /// Whether earlier members have had time to come back.
    pub(super) fn is_settled(&self, now: Instant) -> bool {
        self.settles_at.is_none_or(|at| at <= now)
    }

    /// The number of members.
    pub(super) fn count(&self) -> u64 {
        self.present.len() as u64
    }

    /// All of them, by user and device.
    pub(super) fn list(&self) -> Vec<Member> {
        self.present.iter().map(|(id, present)| member(id, present.since)).collect()
    }

    /// The user of each member, in order.
    pub(super) fn users(&self) -> impl Iterator<Item = &UserId> {
        self.present.keys().map(|id| &id.user)
    }

    /// Members after `after`, as many as fit in a reply.
    pub(super) fn page(&self, after: Option<&MemberId>) -> PresenceOk {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut rest = self.present.range::<MemberId, _>((from, Bound::Unbounded));
        let (mut members, mut bytes, mut last) = (Vec::new(), 0, None);
        while bytes < REPLY_BYTES
            && let Some((id, present)) = rest.next()
        {
            let member = member(id, present.since);
            bytes += member_size(&member);
            members.push(member);
            last = Some(id);
        }
        let next = rest.next().and(last).map(MemberId::text);
        PresenceOk { members, next }
    }

    /// The next push for a subscriber, if any, and what it knows after that.
    pub(super) fn tell(
        &mut self,
        room: &RoomName,
        told: Told,
        now: Instant,
    ) -> Option<(Arc<SharedPush>, Told)> {
        if !self.is_settled(now) {
            let unsettled = PresencePush { settled: false, ..self.push(room) };
            return (told == Told::Nothing)
                .then(|| (SharedPush::new(Push::Presence(unsettled)), Told::Unsettled));
        }
        let until = Told::Until(self.next);
        let oldest = self.next - self.changes.len() as u64;
        match told {
            Told::Until(from) if from >= self.announced => None,
            Told::Until(from) if from < self.listed_from && self.present.len() <= SHOWN_MAX => {
                Some((self.picture(room), until))
            }
            Told::Until(from) if from >= oldest => Some((self.step(room, from), until)),
            // Not told yet, or too far behind.
            _ => Some((self.picture(room), until)),
        }
    }

    fn picture(&mut self, room: &RoomName) -> Arc<SharedPush> {
        if let Some((_, event)) = self.picture.as_ref().filter(|(at, _)| *at == self.next) {
            return event.clone();
        }
        let members = (self.present.len() <= SHOWN_MAX).then(|| self.list());
        let event = SharedPush::new(Push::Presence(PresencePush { members, ..self.push(room) }));
        self.picture = Some((self.next, event.clone()));
        event
    }

    /// What changed from a change on that is still kept.
    fn step(&mut self, room: &RoomName, from: u64) -> Arc<SharedPush> {
        let wanted = (from, self.next);
        if let Some((.., event)) = self.step.as_ref().filter(|(from, to, _)| (*from, *to) == wanted) {
            return event.clone();
        }
        let mut push = self.push(room);
        if self.present.len() <= SHOWN_MAX {
            let skipped = self.changes.len() as u64 - (self.next - from);
            for change in self.changes.iter().skip(skipped as usize) {
                let (same, other) = if change.came {
                    (&mut push.joined, &mut push.left)
                } else {
                    (&mut push.left, &mut push.joined)
                };
                match other.iter().position(|other| is_same(other, &change.member)) {
                    Some(at) => drop(other.remove(at)),
                    None => same.push(change.member.clone()),
                }
            }
        }
        let event = SharedPush::new(Push::Presence(push));
        self.step = Some((wanted.0, wanted.1, event.clone()));
        event
    }

    fn push(&self, room: &RoomName) -> PresencePush {
        let count = self.count();
        PresencePush {
            room: room.clone(),
            joined: Vec::new(),
            left: Vec::new(),
            count,
            settled: true,
            members: None,
        }
    }
}

fn pause_for(members: usize, per_member: Duration) -> Duration {
    per_member * u32::try_from(members).unwrap_or(u32::MAX)
}

fn member(id: &MemberId, since: Timestamp) -> Member {
    Member { user: id.user.clone(), device: id.device.clone(), since }
}

fn is_same(a: &Member, b: &Member) -> bool {
    a.user == b.user && a.device == b.device
}

#[cfg(test)]
#[path = "members_test.rs"]
mod tests;

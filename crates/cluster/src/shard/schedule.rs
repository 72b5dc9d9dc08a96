//! Decides which waiting commands enter a shard's next entry, without I/O.
//!
//! The account that has used least goes next. While [light users are active](super::contention), an entry takes all light accounts and
//! one step of the heavy ones. After such a step, waiting light users get an entry without one. So they wait for one step, not for two.
//! Heavy work also rests after each step, which leaves the node's cores to the light users of all shards.
//!
//! Only the commands of different users overtake each other in a room. Any other command keeps its place among all commands of its room:
//! a deletion follows its sender's publishes, and an app's results depend on the publishes before them.

use std::collections::{HashMap, HashSet, VecDeque};

use roomkeeper_fair::FairQueue;
use roomkeeper_room::Command;
use roomkeeper_types::{RoomName, UserId};
use tokio::time::Instant;

use crate::shard::contention::{Contention, waiting_user};
use crate::shard::cost::LIGHT_UNITS;

/// Who is charged for a command. An account's commands for one room keep their order.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Account {
    User(UserId),
    /// The commands that keep their place in this room.
    Room(RoomName),
    /// The owner's upkeep.
    Shard,
}

impl Account {
    pub(super) fn of(command: &Command) -> Self {
        match (independent_user(command), command.room()) {
            (Some(user), _) => Self::User(user.clone()),
            (None, Some(room)) => Self::Room(room.clone()),
            (None, None) => Self::Shard,
        }
    }
}

/// The sender of a command that may change places with those of other users.
fn independent_user(command: &Command) -> Option<&UserId> {
    command.user().filter(|_| !matches!(command, Command::Publish(publish) if publish.ran.is_some()))
}

/// The waiting commands of a shard.
pub(super) struct Schedule<J> {
    queue: FairQueue<Account, Waiting<J>>,
    /// The rooms that have commands in `queue`.
    rooms: HashMap<RoomName, RoomOrder<J>>,
    /// An app's fence follows all commands that were admitted before it. Each is kept with the number of those that still wait.
    fences: Vec<(Waiting<J>, usize)>,
    arrivals: u64,
    len: usize,
    /// The heavy work that the current entry may take. `None`: any amount.
    step: Option<u32>,
    /// The heavy work that it has taken.
    heavy_units: u32,
    /// Whether it repeats deferred commands.
    has_deferred: bool,
    /// Its light accounts that have more than [`LIGHT_UNITS`] waiting.
    bursts: HashSet<Account>,
    /// Set while entries take no heavy work.
    rest_until: Option<Instant>,
}

/// A job, and its place in the order of arrival.
pub(super) struct Waiting<J> {
    pub(super) arrival: u64,
    pub(super) job: J,
    units: u32,
}

/// The queue holds either the users' commands of a room, or those that keep their place.
struct RoomOrder<J> {
    queued: usize,
    are_independent: bool,
    /// Begins with a command of the other kind.
    held_back: VecDeque<Waiting<J>>,
}

impl<J: AsRef<Command>> RoomOrder<J> {
    fn try_enter(&mut self, waiting: &Waiting<J>) -> bool {
        let is_independent = independent_user(waiting.job.as_ref()).is_some();
        let may_enter = self.queued == 0 || self.are_independent == is_independent;
        if may_enter {
            self.queued += 1;
            self.are_independent = is_independent;
        }
        may_enter
    }
}

impl<J: AsRef<Command>> Waiting<J> {
    fn enter(self, queue: &mut FairQueue<Account, Self>) {
        queue.push(Account::of(self.job.as_ref()), self.units, self);
    }
}

impl<J: AsRef<Command>> Schedule<J> {
    pub(super) fn new() -> Self {
        Self {
            queue: FairQueue::default(),
            rooms: HashMap::new(),
            fences: Vec::new(),
            arrivals: 0,
            len: 0,
            step: None,
            heavy_units: 0,
            has_deferred: false,
            bursts: HashSet::new(),
            rest_until: None,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn push(&mut self, job: J, units: u32) {
        let waiting = Waiting { arrival: self.arrivals, job, units };
        let earlier = self.len;
        self.arrivals += 1;
        self.len += 1;
        let command = waiting.job.as_ref();
        if earlier > 0 && matches!(command, Command::FenceApp(_)) {
            return self.fences.push((waiting, earlier));
        }
        if let Some(room) = command.room() {
            let new_order = || RoomOrder { queued: 0, are_independent: true, held_back: VecDeque::new() };
            let order = self.rooms.entry(room.clone()).or_insert_with(new_order);
            if !order.held_back.is_empty() || !order.try_enter(&waiting) {
                return order.held_back.push_back(waiting);
            }
        }
        waiting.enter(&mut self.queue);
    }

    /// Notes who waits, and sets the entry's step: `step_units` while light users are active.
    pub(super) fn begin_entry(&mut self, contention: &mut Contention, step_units: u32, now: Instant) {
        let mut is_light_user_waiting = false;
        for (account, lane) in self.queue.lanes() {
            if let Some(user) = lane.items().find_map(|waiting| waiting_user(waiting.job.as_ref()))
                && contention.note_waiting(user, lane.cost(), now)
            {
                is_light_user_waiting = true;
                if lane.cost() > LIGHT_UNITS {
                    self.bursts.insert(account.clone());
                }
            }
        }
        let follows_step = self.heavy_units > 0 || self.has_deferred;
        let has_light_users = contention.has_light_users(now);
        // Later runs do not prolong a rest, or heavy work could starve.
        let rest_until = if follows_step { contention.rest_until() } else { self.rest_until };
        self.rest_until = rest_until.filter(|until| has_light_users && now < *until);
        self.step = if self.rest_until.is_some() || (is_light_user_waiting && follows_step) {
            Some(0)
        } else {
            has_light_users.then_some(step_units)
        };
        self.heavy_units = 0;
        self.has_deferred = false;
    }

    /// The end of the rest that has kept heavy work out of the last entry.
    pub(super) fn rest_until(&self) -> Option<Instant> {
        self.rest_until
    }

    fn is_heavy(&self, next: &Waiting<J>, lane_units: u64) -> bool {
        lane_units > LIGHT_UNITS
            && (self.bursts.is_empty() || !self.bursts.contains(&Account::of(next.job.as_ref())))
    }

    /// A command that exceeds a whole step gets one for itself.
    fn fits(&self, units: u32, step: u32) -> bool {
        step > 0 && self.heavy_units.saturating_add(units.min(step)) <= step
    }

    /// Whether the entry may repeat [deferred](super::backlog) commands. They count as heavy work, whatever their size.
    pub(super) fn try_add_deferred(&mut self) -> bool {
        self.has_deferred = self.step != Some(0);
        self.has_deferred
    }

    pub(super) fn end_entry(&mut self) {
        self.queue.rewind();
        self.step = None;
        self.bursts.clear();
        assert_eq!(self.queue.is_empty(), self.len == 0, "a command is held back only behind a queued one");
    }

    /// The next job. During an entry, it passes over the heavy accounts that exceed the step.
    pub(super) fn peek(&mut self) -> Option<&J> {
        while let Some(step) = self.step
            && let Some((next, lane)) = self.queue.peek()
            && self.is_heavy(next, lane.cost())
            && !self.fits(next.units, step)
        {
            self.queue.skip();
        }
        self.queue.peek().map(|(next, _)| &next.job)
    }

    /// Takes the job that [`Schedule::peek`] has returned.
    pub(super) fn pop(&mut self) -> Option<Waiting<J>> {
        let (next, lane) = self.queue.peek()?;
        let is_heavy = self.is_heavy(next, lane.cost());
        let waiting = self.queue.pop()?;
        self.len -= 1;
        if is_heavy {
            self.heavy_units = self.heavy_units.saturating_add(waiting.units);
        }
        if let Some(room) = waiting.job.as_ref().room() {
            self.release_room(room);
        }
        self.release_fences(waiting.arrival);
        Some(waiting)
    }

    fn release_room(&mut self, room: &RoomName) {
        let order = self.rooms.get_mut(room).expect("a queued command's room is known");
        order.queued -= 1;
        if order.queued > 0 {
            return;
        }
        while let Some(next) = order.held_back.pop_front() {
            if !order.try_enter(&next) {
                return order.held_back.push_front(next);
            }
            next.enter(&mut self.queue);
        }
        if order.queued == 0 {
            self.rooms.remove(room);
        }
    }

    fn release_fences(&mut self, arrival: u64) {
        for (fence, earlier) in &mut self.fences {
            *earlier -= usize::from(arrival < fence.arrival);
        }
        if matches!(self.fences.first(), Some((_, 0))) {
            self.fences.remove(0).0.enter(&mut self.queue);
        }
    }
}

#[cfg(test)]
#[path = "schedule_test.rs"]
mod tests;

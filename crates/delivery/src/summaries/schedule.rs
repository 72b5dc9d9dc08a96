//! The order in which rooms get their turn.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::future::pending;

use roomkeeper_types::RoomName;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};

/// Rooms that are due now or later. A room may get a turn that it no longer needs.
#[derive(Default)]
pub struct Schedule {
    ready: VecDeque<RoomName>,
    /// The scheduled rooms, as a set.
    listed: HashSet<RoomName>,
    timers: BTreeSet<(Instant, RoomName)>,
}

/// When the next room is due. The earlier one is less.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Due {
    /// At once.
    Now,
    /// After a pause.
    At(Instant),
    /// Not before something changes.
    Never,
}

impl Schedule {
    /// Gives a room a round when it is due.
    pub fn add(&mut self, room: &RoomName, due: Due) {
        match due {
            Due::Now if self.listed.insert(room.clone()) => self.ready.push_back(room.clone()),
            Due::At(time) => drop(self.timers.insert((time, room.clone()))),
            Due::Now | Due::Never => {}
        }
    }

    /// Takes the next room that is due.
    pub fn pop(&mut self, now: Instant) -> Option<RoomName> {
        while self.timers.first().is_some_and(|(time, _)| *time <= now)
            && let Some((_, room)) = self.timers.pop_first()
        {
            self.add(&room, Due::Now);
        }
        self.ready.pop_front().inspect(|room| drop(self.listed.take(room)))
    }

    /// When the next room is due.
    pub fn due(&self) -> Due {
        match self.timers.first() {
            _ if !self.ready.is_empty() => Due::Now,
            Some((time, _)) => Due::At(*time),
            None => Due::Never,
        }
    }
}

impl Due {
    /// At the end of a pause, if there is one.
    pub fn after(paused_until: Option<Instant>) -> Self {
        paused_until.map_or(Self::Now, Self::At)
    }

    /// Resolves at that time.
    pub async fn wait(self) {
        match self {
            Self::Now => yield_now().await,
            Self::At(time) => sleep_until(time).await,
            Self::Never => pending().await,
        }
    }
}

//! The commands that an entry has [deferred](roomkeeper_room::Outcome::Deferred), and the later commands of their rooms.
//!
//! Each entry that takes heavy work begins with a few of them, and continues with the new commands of other rooms. So a burst of expensive commands delays
//! another room by the work of one entry, however long the burst is.

use std::collections::{HashMap, VecDeque};

use roomkeeper_room::Command;
use roomkeeper_types::RoomName;

/// Keeps the order of each room's commands.
pub(super) struct Backlog<J> {
    jobs: VecDeque<J>,
    /// How many jobs each room has.
    rooms: HashMap<RoomName, usize>,
    /// How many jobs the next entry takes. Commands that are deferred again would be replicated in vain.
    share: usize,
}

impl<J: AsRef<Command>> Backlog<J> {
    pub(super) fn new() -> Self {
        Self { jobs: VecDeque::new(), rooms: HashMap::new(), share: 1 }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    pub(super) fn front(&self) -> Option<&J> {
        self.jobs.front()
    }

    pub(super) fn share(&self) -> usize {
        self.share
    }

    /// Whether a new command has to wait here, because an earlier one of its room does.
    pub(super) fn precedes(&self, command: &Command) -> bool {
        !self.jobs.is_empty() && command.room().is_some_and(|room| self.rooms.contains_key(room))
    }

    pub(super) fn push_back(&mut self, job: J) {
        self.count(&job);
        self.jobs.push_back(job);
    }

    fn push_front(&mut self, job: J) {
        self.count(&job);
        self.jobs.push_front(job);
    }

    pub(super) fn pop_front(&mut self) -> Option<J> {
        let job = self.jobs.pop_front()?;
        if let Some(room) = job.as_ref().room()
            && let Some(count) = self.rooms.get_mut(room)
        {
            *count -= 1;
            if *count == 0 {
                self.rooms.remove(room);
            }
        }
        Some(job)
    }

    /// Takes the deferred jobs of an entry that was applied, in their order.
    pub(super) fn end_entry(&mut self, deferred: Vec<J>) {
        self.share = if deferred.is_empty() { self.share.saturating_mul(2) } else { 1 };
        deferred.into_iter().rev().for_each(|job| self.push_front(job));
    }

    fn count(&mut self, job: &J) {
        if let Some(room) = job.as_ref().room() {
            *self.rooms.entry(room.clone()).or_default() += 1;
        }
    }
}

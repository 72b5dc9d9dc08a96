//! Tells whether light users are active at this node. While they are, heavy work enters the logs in short steps.
//!
//! An entry cannot be interrupted, so it must already be short when a light user's command arrives. All replicas of a node share its cores
//! and its log writer, so the users of every replica count.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use roomkeeper_room::Command;
use roomkeeper_types::UserId;
use tokio::time::Instant;

use crate::shard::cost::{LIGHT_UNITS, Size};

/// How long a user counts as light or as heavy after a command.
pub(super) const ACTIVE_FOR: Duration = Duration::from_secs(5);
/// More than one, because a heavy user's first command looks light.
const LIGHT_USERS_MAX: usize = 4;

/// The recent writers of a node, each with the end of its activity.
#[derive(Default)]
pub(crate) struct Contention {
    /// Only the latest ones, oldest first.
    light: VecDeque<(UserId, Instant)>,
    heavy: HashMap<UserId, Instant>,
    /// The size of `heavy` at which its expired entries are removed.
    prune_at: usize,
}

impl Contention {
    /// Notes that a user has this many units waiting. Returns whether that user is light.
    pub(super) fn note(&mut self, user: &UserId, units: u64, now: Instant) -> bool {
        self.light.retain(|(other, _)| other != user);
        if units > LIGHT_UNITS {
            self.prune(now);
            self.heavy.insert(user.clone(), now + ACTIVE_FOR);
            return false;
        }
        if self.heavy.get(user).is_some_and(|until| now < *until) {
            return false;
        }
        if self.light.len() == LIGHT_USERS_MAX {
            self.light.pop_front();
        }
        self.light.push_back((user.clone(), now + ACTIVE_FOR));
        true
    }

    /// Samples an applied entry, which another node may have proposed: notes its first sender.
    pub(super) fn note_entry(&mut self, commands: &[Command], now: Instant) {
        let Some(user) = commands.iter().find_map(waiting_user) else { return };
        let mut own_units = 0;
        let mut all_units = 0;
        // Each command has at least one unit, so these decide whether the entry is light.
        for command in commands.iter().take(LIGHT_UNITS as usize + 1) {
            let units = u64::from(Size::of(command).units());
            all_units += units;
            own_units += if command.user() == Some(user) { units } else { 0 };
        }
        // A small part of a large entry may belong to a heavy user.
        if own_units > LIGHT_UNITS || all_units <= LIGHT_UNITS {
            self.note(user, own_units, now);
        }
    }

    pub(super) fn has_light_users(&self, now: Instant) -> bool {
        self.light.back().is_some_and(|(_, until)| now < *until)
    }

    fn prune(&mut self, now: Instant) {
        if self.heavy.len() >= self.prune_at {
            self.heavy.retain(|_, until| now < *until);
            self.prune_at = 2 * self.heavy.len();
        }
    }
}

/// The user who would notice a command's delay. Commits have none, or a publisher's own consumers would slow it down.
pub(super) fn waiting_user(command: &Command) -> Option<&UserId> {
    command.user().filter(|_| !matches!(command, Command::Commit(_)))
}

//! Tells whether light users are active at this node. While they are, heavy work enters the logs in short steps, and rests between them.
//!
//! An entry cannot be interrupted, so it must already be short when a light user's command arrives. All replicas of a node share its cores
//! and its log writer, so the users of every replica count.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use roomkeeper_room::Command;
use roomkeeper_types::UserId;
use tokio::time::Instant;

use crate::shard::cost::{LIGHT_UNITS, STEP_UNITS, Size};

/// How long a user counts as light after a command, and the most that one stays heavy.
pub(super) const ACTIVE_FOR: Duration = Duration::from_secs(5);
/// A user is heavy while its bursts exceed one step in this time. So a light user whose messages pile up during a delay stays light.
const BURST_PERIOD: Duration = Duration::from_secs(1);
/// Heavy work rests this many times as long as a run took to apply. A run takes longer when it has to wait for a core.
const REST_FACTOR: u32 = 3;
pub(super) const REST_MAX: Duration = Duration::from_millis(50);
/// More than one, because a heavy user's first command looks light.
const LIGHT_USERS_MAX: usize = 4;

/// The recent writers of a node, each with the end of its activity.
#[derive(Default)]
pub(crate) struct Contention {
    /// Only the latest ones, oldest first.
    light: VecDeque<(UserId, Instant)>,
    /// When each user's bursts, which are more than [`LIGHT_UNITS`] at once, are paid off.
    bursts: HashMap<UserId, Instant>,
    /// The size of `bursts` at which its expired entries are removed.
    prune_at: usize,
    rest_until: Option<Instant>,
}

impl Contention {
    /// Notes that a user has this many units waiting. Returns whether that user is light.
    pub(super) fn note(&mut self, user: &UserId, units: u64, now: Instant) -> bool {
        self.light.retain(|(other, _)| other != user);
        if units > LIGHT_UNITS {
            self.charge_burst(user, units, now);
        }
        if self.bursts.get(user).is_some_and(|paid_at| *paid_at > now + BURST_PERIOD) {
            return false;
        }
        if self.light.len() == LIGHT_USERS_MAX {
            self.light.pop_front();
        }
        self.light.push_back((user.clone(), now + ACTIVE_FOR));
        true
    }

    fn charge_burst(&mut self, user: &UserId, units: u64, now: Instant) {
        self.prune(now);
        let time = BURST_PERIOD * u32::try_from(units).unwrap_or(u32::MAX) / STEP_UNITS;
        let paid_at = self.bursts.entry(user.clone()).or_insert(now);
        *paid_at = (now.max(*paid_at) + time).min(now + BURST_PERIOD + ACTIVE_FOR);
    }

    /// Samples an applied entry, which another node may have proposed: notes its first sender.
    pub(super) fn note_entry(&mut self, commands: &[Command], now: Instant) {
        let Some(user) = commands.iter().find_map(waiting_user) else { return };
        let mut own_units = 0;
        let mut all_units = 0;
        // Each command has at least one unit, so these decide whether the entry is light.
        let sample = &commands[..commands.len().min(LIGHT_UNITS as usize + 1)];
        for command in sample {
            let units = u64::from(Size::of(command).units());
            all_units += units;
            own_units += if command.user() == Some(user) { units } else { 0 };
        }
        // A small part of a large entry may belong to a heavy user.
        if own_units > LIGHT_UNITS || all_units <= LIGHT_UNITS {
            self.note(user, own_units * commands.len() as u64 / sample.len() as u64, now);
        }
    }

    /// Notes how long any replica has just taken to apply a run.
    pub(super) fn note_run(&mut self, took: Duration, now: Instant) {
        self.rest_until = self.rest_until.max(Some(now + REST_MAX.min(took * REST_FACTOR)));
    }

    /// The end of the rest after a step that has just been applied.
    pub(super) fn rest_until(&self) -> Option<Instant> {
        self.rest_until
    }

    pub(super) fn has_light_users(&self, now: Instant) -> bool {
        self.light.back().is_some_and(|(_, until)| now < *until)
    }

    fn prune(&mut self, now: Instant) {
        if self.bursts.len() >= self.prune_at {
            self.bursts.retain(|_, paid_at| now < *paid_at);
            self.prune_at = 2 * self.bursts.len();
        }
    }
}

/// The user who would notice a command's delay. Commits have none, or a publisher's own consumers would slow it down.
pub(super) fn waiting_user(command: &Command) -> Option<&UserId> {
    command.user().filter(|_| !matches!(command, Command::Commit(_)))
}

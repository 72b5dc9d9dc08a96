//! Tells whether light users are active at this node. While they are, heavy work enters the logs in short steps, and rests between them.
//!
//! An entry cannot be interrupted, so it must already be short when a light user's command arrives. All replicas of a node share its cores
//! and its log writer, so the users of every replica count.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use roomkeeper_fair::{ACTIVE_FOR, Bucket, Rate, STEP_UNITS};
use roomkeeper_room::Command;
use roomkeeper_types::UserId;
use tokio::time::Instant;

use crate::shard::cost::{LIGHT_UNITS, Size};

/// A user is heavy while its bursts exceed one step a second. So a light user whose messages pile up during a delay stays light.
const BURST_RATE: Rate = Rate::new(STEP_UNITS).expect("a step is not empty");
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
    bursts: HashMap<UserId, Bursts>,
    /// The size of `bursts` at which its expired entries are removed.
    prune_at: usize,
    rest_until: Option<Instant>,
    last_run: Duration,
}

/// Where a node sees a command.
#[derive(Clone, Copy)]
enum Stage {
    Waiting,
    Applied,
}

/// A user's bursts, which are more than [`LIGHT_UNITS`] at once. An owner sees a burst at both stages, so they are not added up.
#[derive(Default)]
struct Bursts {
    waiting: Bucket,
    applied: Bucket,
}

impl Bursts {
    fn exceed_rate(&self, now: Instant) -> bool {
        !self.waiting.debt(now).is_zero() || !self.applied.debt(now).is_zero()
    }

    fn are_paid_off(&self, now: Instant) -> bool {
        self.waiting.is_full(now) && self.applied.is_full(now)
    }
}

impl Contention {
    /// Notes that a user has this many units waiting. Returns whether that user is light.
    pub(super) fn note_waiting(&mut self, user: &UserId, units: u64, now: Instant) -> bool {
        self.note(user, units, Stage::Waiting, now)
    }

    fn note(&mut self, user: &UserId, units: u64, stage: Stage, now: Instant) -> bool {
        self.light.retain(|(other, _)| other != user);
        if units > LIGHT_UNITS {
            self.charge_burst(user, units, stage, now);
        }
        if self.bursts.get(user).is_some_and(|bursts| bursts.exceed_rate(now)) {
            return false;
        }
        if self.light.len() == LIGHT_USERS_MAX {
            self.light.pop_front();
        }
        self.light.push_back((user.clone(), now + ACTIVE_FOR));
        true
    }

    fn charge_burst(&mut self, user: &UserId, units: u64, stage: Stage, now: Instant) {
        self.prune(now);
        let bursts = self.bursts.entry(user.clone()).or_default();
        let bucket = match stage {
            Stage::Waiting => &mut bursts.waiting,
            Stage::Applied => &mut bursts.applied,
        };
        bucket.owe(BURST_RATE, units, now);
        bucket.cap_debt(ACTIVE_FOR, now);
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
            self.note(user, own_units * commands.len() as u64 / sample.len() as u64, Stage::Applied, now);
        }
    }

    /// Notes how long any replica has just taken to apply a run.
    pub(super) fn note_run(&mut self, took: Duration, now: Instant) {
        self.rest_until = self.rest_until.max(Some(now + REST_MAX.min(took * REST_FACTOR)));
        self.last_run = took;
    }

    /// How long the latest run took to apply. Right after a commit, that is nearly always the commit's own.
    pub(super) fn last_run(&self) -> Duration {
        self.last_run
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
            self.bursts.retain(|_, bursts| !bursts.are_paid_off(now));
            self.prune_at = 2 * self.bursts.len();
        }
    }
}

/// The user who would notice a command's delay. Commits have none, or a publisher's own consumers would slow it down.
pub(super) fn waiting_user(command: &Command) -> Option<&UserId> {
    command.user().filter(|_| !matches!(command, Command::Commit(_)))
}

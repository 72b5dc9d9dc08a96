//! When events that could not be delivered are tried again, and which others wait behind them.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use roomkeeper_types::RoomName;

use super::{RETRY, RETRY_MAX};

/// First pause after an app has failed. Each further one is four times as long, since it usually takes a deploy to help.
const APP_RETRY: Duration = Duration::from_secs(1);
/// Pauses of one shard. Beyond that, all later events of the shard wait until one ends.
const PAUSES_MAX: usize = 65_536;

/// Why an event was not delivered.
pub(super) enum Obstacle {
    /// The room takes no events now, from any sender.
    Unavailable,
    /// The room's app failed at an event of this sender. The event is dropped after the time that is `left`.
    AppFailed { from: RoomName, left: Duration },
}

struct Pause {
    length: Duration,
    until: Instant,
}

/// The pauses of one shard's deliveries.
#[derive(Default)]
pub(super) struct Backoff {
    /// By receiver and sender; `None`: all senders.
    pauses: HashMap<(RoomName, Option<RoomName>), Pause>,
}

impl Backoff {
    /// Whether events from one room to another have to wait at that time.
    pub(super) fn is_paused(&self, from: &RoomName, to: &RoomName, at: Instant) -> bool {
        let is_paused = |from| self.pauses.get(&(to.clone(), from)).is_some_and(|pause| pause.until >= at);
        !self.pauses.is_empty() && (is_paused(None) || is_paused(Some(from.clone())))
    }

    /// Begins a pause that is longer than the one before, unless the room has taken events since.
    pub(super) fn pause(&mut self, to: RoomName, obstacle: Obstacle, has_progressed: bool, now: Instant) {
        let (key, first, factor, longest) = match obstacle {
            Obstacle::Unavailable => ((to, None), RETRY, 2, RETRY_MAX),
            Obstacle::AppFailed { from, left } => ((to, Some(from)), APP_RETRY, 4, left),
        };
        // Progress of other senders says nothing about the event that an app fails at.
        let before = self.pauses.get(&key).filter(|_| !has_progressed || key.1.is_some());
        let length = before.map_or(first, |before| before.length * factor).max(first).min(longest);
        self.pauses.insert(key, Pause { length, until: now + length });
    }

    pub(super) fn is_full(&self) -> bool {
        self.pauses.len() >= PAUSES_MAX
    }

    /// Forgets the pauses that were over before that time. Returns when the next one ends.
    pub(super) fn forget_before(&mut self, at: Instant) -> Option<Instant> {
        self.pauses.retain(|_, pause| pause.until >= at);
        self.pauses.values().map(|pause| pause.until).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn room(name: &str) -> RoomName {
        name.parse().unwrap()
    }

    #[test]
    fn pauses_grow_up_to_their_bound_and_hold_up_no_other_receiver() {
        let failed = || Obstacle::AppFailed { from: room("a"), left: Duration::from_secs(100) };
        let table: [(fn() -> Obstacle, _, _); 2] = [
            (|| Obstacle::Unavailable, [250, 500, 1_000, 2_000, 4_000, 4_000], true),
            (failed, [1_000, 4_000, 16_000, 64_000, 100_000, 100_000], false),
        ];
        for (obstacle, pauses, holds_up_other_senders) in table {
            let (mut backoff, mut now) = (Backoff::default(), Instant::now());
            for pause in pauses.map(Duration::from_millis) {
                assert!(!backoff.is_paused(&room("a"), &room("to"), now));
                backoff.pause(room("to"), obstacle(), false, now);
                assert_eq!(backoff.forget_before(now), Some(now + pause));
                assert!(backoff.is_paused(&room("a"), &room("to"), now));
                assert!(!backoff.is_paused(&room("a"), &room("other"), now));
                assert_eq!(backoff.is_paused(&room("b"), &room("to"), now), holds_up_other_senders);
                now += pause + Duration::from_millis(1);
            }
            assert_eq!(backoff.forget_before(now), None);
        }
    }
}

//! When events that could not be delivered are tried again, and which others wait behind them.

use std::collections::HashMap;
use std::time::Duration;

use roomkeeper_net::{Backoff, Jitter};
use roomkeeper_room::row::TellRow;
use roomkeeper_types::{MessageId, RoomName, Via};
use tokio::time::Instant;

use super::{RETRY, RETRY_MAX};

const BACKOFF: Backoff = Backoff::new(RETRY, RETRY_MAX, Jitter::None);
/// Shortest pause after an app has failed.
const APP_RETRY: Duration = Duration::from_secs(1);
/// The capacity of [`Pauses`]. Beyond that, all later events wait until one ends.
const PAUSES_MAX: usize = 65_536;

/// Events to one room that keep their order: when the room's app fails at one, the others wait.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Stream {
    /// All events of another room.
    Sender(RoomName),
    /// One event that the room told itself. Timers do not depend on each other.
    Timer(MessageId),
}

impl Stream {
    pub(super) fn of(tell: &TellRow) -> Self {
        if tell.via() == Via::Timer { Self::Timer(tell.id) } else { Self::Sender(tell.from.clone()) }
    }
}

/// Why an event was not delivered.
pub(super) enum Obstacle {
    /// The room takes no events now, from any sender.
    Unavailable {
        /// Whether it took some just before.
        has_progressed: bool,
    },
    /// The room's app failed at an event of this stream. The event is dropped after the time that is `left`.
    AppFailed { stream: Stream, overdue: Duration, left: Duration },
}

struct Pause {
    backoff: Backoff,
    until: Instant,
}

/// The pauses of one shard's deliveries to the rooms of one app.
pub(super) struct Pauses {
    /// The last deploy or change of owner.
    pub(super) since: Instant,
    /// By receiver and stream; `None`: all streams.
    pauses: HashMap<(RoomName, Option<Stream>), Pause>,
}

impl Pauses {
    pub(super) fn new(since: Instant) -> Self {
        Self { since, pauses: HashMap::new() }
    }

    /// Whether events to a room have to wait at that time: those of one stream, or with `None` those of all.
    pub(super) fn is_paused(&self, to: &RoomName, stream: Option<Stream>, at: Instant) -> bool {
        self.pauses.get(&(to.clone(), stream)).is_some_and(|pause| pause.until >= at)
    }

    /// Begins a pause that grows with the time that the obstacle has lasted.
    pub(super) fn pause(&mut self, to: RoomName, obstacle: Obstacle, now: Instant) {
        let mut backoff = BACKOFF;
        let (stream, length) = match obstacle {
            Obstacle::Unavailable { has_progressed } => {
                if !has_progressed && let Some(before) = self.pauses.get(&(to.clone(), None)) {
                    backoff = before.backoff.clone();
                }
                (None, backoff.next_pause())
            }
            // These grow fast: each attempt costs the worker's time, and it usually takes a deploy to help.
            Obstacle::AppFailed { stream, overdue, left } => {
                (Some(stream), APP_RETRY.max(3 * overdue.min(now - self.since)).min(left))
            }
        };
        self.pauses.insert((to, stream), Pause { backoff, until: now + length });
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
    fn pauses_for_an_unavailable_room_double_until_it_takes_events() {
        let mut pauses = Pauses::new(Instant::now());
        let now = Instant::now();
        let lengths = [false, false, false, false, false, false, true].map(|has_progressed| {
            pauses.pause(room("to"), Obstacle::Unavailable { has_progressed }, now);
            (pauses.forget_before(now).unwrap() - now).as_millis()
        });
        assert_eq!(lengths, [250, 500, 1_000, 2_000, 4_000, 4_000, 250]);
        assert!(pauses.is_paused(&room("to"), None, now) && !pauses.is_paused(&room("other"), None, now));
        assert_eq!(pauses.forget_before(now + RETRY_MAX), None);
    }

    #[test]
    fn pause_after_a_failure_follows_how_long_this_version_has_failed_at_the_event() {
        for seconds in [[0, 900, 3_600, 1], [16, 900, 3_584, 48], [900, 0, 2_700, 1], [3_590, 9_000, 10, 10]]
        {
            let [overdue, deployed_for, left, expected] = seconds.map(Duration::from_secs);
            let mut pauses = Pauses::new(Instant::now());
            let now = pauses.since + deployed_for;
            pauses.pause(
                room("to"),
                Obstacle::AppFailed { stream: Stream::Sender(room("a")), overdue, left },
                now,
            );
            assert_eq!(pauses.forget_before(now), Some(now + expected), "{seconds:?}");
        }
    }
}

//! One client's WebSocket: what its reader and its writer share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use roomkeeper_client_node::{BACKGROUND_HEARTBEAT_MS, Client, HEARTBEAT_MS};
use tokio::time::Instant;

use crate::edge::Edge;

pub(crate) struct Conn {
    pub(super) edge: Arc<Edge>,
    pub(super) client: Arc<Client>,
    opened: Instant,
    /// The client's last sign of life, in milliseconds after `opened`.
    alive_ms: AtomicU64,
    /// Whether this node waits for the client's next frame. Under backpressure it does not, and so reads no pong.
    is_reading: AtomicBool,
}

impl Conn {
    pub(crate) fn new(edge: Arc<Edge>, client: Arc<Client>) -> Self {
        Self {
            edge,
            client,
            opened: Instant::now(),
            alive_ms: AtomicU64::new(0),
            is_reading: AtomicBool::new(true),
        }
    }

    /// Notes a sign of life.
    pub(super) fn note_alive(&self) {
        let ms = u64::try_from(self.opened.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.alive_ms.store(ms, Ordering::Relaxed);
    }

    pub(super) fn set_reading(&self, is_reading: bool) {
        self.is_reading.store(is_reading, Ordering::Relaxed);
    }

    pub(super) fn is_reading(&self) -> bool {
        self.is_reading.load(Ordering::Relaxed)
    }

    pub(super) fn ping_timeouts(&self) -> PingTimeouts {
        let interval = self.edge.rooms.config().ping_interval;
        match self.client.is_in_background() {
            true => PingTimeouts::in_background(interval),
            false => PingTimeouts::with(interval, self.client.sends_heartbeats()),
        }
    }

    /// When the client last gave a sign of life, in milliseconds since the socket was opened.
    pub(super) fn alive_ms(&self) -> u64 {
        self.alive_ms.load(Ordering::Relaxed)
    }

    /// How long ago the client gave its last sign of life.
    pub(super) fn silent_for(&self) -> Duration {
        self.opened.elapsed().saturating_sub(Duration::from_millis(self.alive_ms()))
    }
}

/// An operator who sets a shorter ping interval wants every client pinged that often, whatever heartbeats it sends.
const SHORT_PING_INTERVAL: Duration = Duration::from_millis(3_500);
/// A heartbeat is overdue this long after the one before.
const BEAT_OVERDUE: Duration = Duration::from_millis(HEARTBEAT_MS[1] as u64 + 250);
const BACKGROUND_BEAT_OVERDUE: Duration = Duration::from_millis(BACKGROUND_HEARTBEAT_MS[1] as u64 + 250);

/// How long a client may be silent before it is pinged, and before it is given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PingTimeouts {
    /// Silence after which it is pinged.
    pub(super) quiet: Duration,
    /// Further silence after which it is given up.
    pub(super) answer: Duration,
}

impl PingTimeouts {
    /// A client that sends heartbeats is pinged only when the next one is overdue.
    pub(super) fn with(interval: Duration, beats: bool) -> Self {
        if beats && (SHORT_PING_INTERVAL..BEAT_OVERDUE).contains(&interval) {
            return Self { quiet: BEAT_OVERDUE, answer: interval / 2 };
        }
        Self { quiet: interval, answer: interval }
    }

    /// The ping schedule of a client in the background.
    fn in_background(interval: Duration) -> Self {
        let is_shortened = interval < SHORT_PING_INTERVAL;
        let quiet = if is_shortened { interval } else { interval.max(BACKGROUND_BEAT_OVERDUE) };
        Self { quiet, answer: interval }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_that_sends_heartbeats_is_asked_when_one_is_overdue_and_given_up_in_ten_seconds() {
        let (default, short, long) =
            (Duration::from_secs(4), Duration::from_millis(200), Duration::from_secs(60));
        for interval in [default, short, long] {
            assert_eq!(
                PingTimeouts::with(interval, false),
                PingTimeouts { quiet: interval, answer: interval }
            );
        }
        let PingTimeouts { quiet, answer } = PingTimeouts::with(default, true);
        assert!(quiet > Duration::from_millis(HEARTBEAT_MS[1].into()), "{quiet:?}");
        assert!(quiet + answer < Duration::from_secs(10), "{quiet:?} {answer:?}");
        for interval in [short, long] {
            assert_eq!(PingTimeouts::with(interval, true), PingTimeouts::with(interval, false));
        }
    }
}

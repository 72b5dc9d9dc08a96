//! Sizes the flow-control window of the link that carries feeds. Does no I/O, and reads no clock.
//!
//! Nothing overtakes bytes that are already in TCP's buffers. So the receiver allows only as many in flight as the link has recently carried
//! in a short period. A backlog then waits at the owner, where rooms take turns. While the window is the bottleneck, it grows exponentially.

use std::time::Duration;

use tokio::time::Instant;

/// The window of an idle or very slow link.
pub(super) const BYTES_MIN: u32 = 64 << 10;
const BYTES_MAX: u32 = 64 << 20;
/// About how long bytes queue on a saturated link. Less would throttle a node whose tasks run late.
const QUEUE_TIME: Duration = Duration::from_millis(200);
/// A period also lasts this many round trips.
const ROUND_TRIPS: u32 = 3;

pub(super) struct Window {
    /// Without queueing.
    round_trip: Duration,
    period_began: Instant,
    /// The link's count of received bytes at that time.
    received_before: u64,
    /// The bytes of the period before.
    carried: u64,
}

impl Window {
    pub(super) fn new(now: Instant) -> Self {
        Self { round_trip: Duration::ZERO, period_began: now, received_before: 0, carried: 0 }
    }

    /// Notes a ping's round trip, and how many bytes arrived meanwhile. The answer may have queued behind those.
    pub(super) fn note_ping(&mut self, round_trip: Duration, bytes: u64) {
        if round_trip < self.round_trip || bytes < u64::from(BYTES_MIN / 4) {
            self.round_trip = round_trip;
        }
    }

    /// The window in bytes, for a link that has received this many in all.
    pub(super) fn size(&mut self, received: u64, now: Instant) -> u32 {
        let arrived = received - self.received_before;
        if now - self.period_began >= QUEUE_TIME + self.round_trip * ROUND_TRIPS {
            self.period_began = now;
            self.received_before = received;
            self.carried = arrived;
        }
        u32::try_from(arrived.max(self.carried)).unwrap_or(BYTES_MAX).clamp(BYTES_MIN, BYTES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_fills_a_link_and_keeps_its_queue_short_when_its_speed_changes() {
        for round_trip_ms in [1, 20, 200] {
            let round_trip = Duration::from_millis(round_trip_ms);
            let mut now = Instant::now();
            let mut window = Window::new(now);
            let mut received = 0;
            let mut size = 0;
            window.note_ping(round_trip, 0);
            for bytes_per_ms in [100_000, 1_000, 10_000] {
                let capacity = bytes_per_ms * round_trip_ms;
                for _ in 0..5_000 / round_trip_ms {
                    size = u64::from(window.size(received, now));
                    received += size.min(capacity);
                    now += round_trip;
                    window.note_ping(round_trip.max(Duration::from_millis(size / bytes_per_ms)), size);
                }
                let allowed = capacity..=4 * capacity + 200 * bytes_per_ms;
                assert!(allowed.contains(&size), "{size} at {bytes_per_ms} kB/s and {round_trip_ms} ms");
            }
        }
    }
}

//! Limits the bytes of snapshots and backlogs that are in flight to one node, to about half a second of its link.
//!
//! TCP alone would queue megabytes in front of a slow link. Pings, votes and the appends of other groups would wait behind
//! them, and time out.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The time in which a full window should be acknowledged. Well above the longest supported round trip.
const DELAY_TARGET: Duration = Duration::from_millis(500);
const BYTES_MIN: usize = 32 << 10;
/// The window of HTTP/2 admits no more.
const BYTES_MAX: usize = 4 << 20;
/// The window grows to at most this multiple of the bytes that were in flight.
const GROWTH_MAX: f64 = 4.0;
/// After this long without traffic, the link's speed counts as unknown.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// The smallest value of [`SendWindow::piece_bytes`].
pub(crate) const PIECE_BYTES_MIN: usize = BYTES_MIN / 2;
const PIECE_BYTES_MAX: usize = 1 << 20;

/// The send window for one node, shared by all groups.
#[derive(Default)]
pub(crate) struct SendWindow {
    state: Mutex<State>,
    /// Serves senders in the order of their arrival.
    queue: tokio::sync::Mutex<()>,
    freed: Notify,
}

#[derive(Default)]
struct State {
    in_flight: usize,
    measured: Option<Measured>,
}

#[derive(Clone, Copy)]
struct Measured {
    size: usize,
    at: Instant,
}

impl State {
    fn size(&self) -> usize {
        self.measured
            .filter(|measured| measured.at.elapsed() < IDLE_MAX)
            .map_or(BYTES_MIN, |measured| measured.size)
    }
}

/// Bytes in flight, until this is acknowledged or dropped.
pub(crate) struct Reservation {
    window: Arc<SendWindow>,
    bytes: usize,
    /// These bytes and all that were in flight before them.
    queued_bytes: usize,
    sent: Instant,
}

impl SendWindow {
    /// The size that the next request should have.
    pub(crate) fn piece_bytes(&self) -> usize {
        (self.state.lock().size() / 2).min(PIECE_BYTES_MAX)
    }

    /// Waits until `bytes` fit. A request that is larger than the window travels alone.
    pub(crate) async fn reserve(self: &Arc<Self>, bytes: usize) -> Reservation {
        let _first_in_queue = self.queue.lock().await;
        loop {
            {
                let mut state = self.state.lock();
                if state.in_flight == 0 || state.in_flight + bytes <= state.size() {
                    state.in_flight += bytes;
                    return Reservation {
                        window: self.clone(),
                        bytes,
                        queued_bytes: state.in_flight,
                        sent: Instant::now(),
                    };
                }
            }
            self.freed.notified().await;
        }
    }
}

impl Reservation {
    /// Frees the bytes, and adapts the window to the time that they took.
    pub(crate) fn acknowledge(self) {
        let delay = self.sent.elapsed();
        let factor = DELAY_TARGET.div_duration_f64(delay).min(GROWTH_MAX);
        let fitting = (self.queued_bytes as f64 * factor) as usize;
        let mut state = self.window.state.lock();
        let size = if delay > DELAY_TARGET { state.size().min(fitting) } else { state.size().max(fitting) };
        state.measured = Some(Measured { size: size.clamp(BYTES_MIN, BYTES_MAX), at: Instant::now() });
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.window.state.lock().in_flight -= self.bytes;
        self.window.freed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    /// Sends ten pieces over a link of this speed, and returns the size of the next one.
    async fn piece_at(window: &Arc<SendWindow>, bytes_per_second: f64) -> usize {
        for _ in 0..10 {
            let bytes = window.piece_bytes();
            let reservation = window.reserve(bytes).await;
            tokio::time::advance(Duration::from_secs_f64(bytes as f64 / bytes_per_second)).await;
            reservation.acknowledge();
        }
        window.piece_bytes()
    }

    #[tokio::test(start_paused = true)]
    async fn pieces_follow_the_speed_of_the_link() {
        let window = Arc::default();
        assert_eq!(piece_at(&window, 100e6).await, PIECE_BYTES_MAX);
        assert!((37_000..38_000).contains(&piece_at(&window, 150e3).await));
        assert_eq!(piece_at(&window, 10e3).await, PIECE_BYTES_MIN);
        assert_eq!(piece_at(&window, 100e6).await, PIECE_BYTES_MAX);
        tokio::time::advance(IDLE_MAX).await;
        assert_eq!(window.piece_bytes(), PIECE_BYTES_MIN);
    }

    #[tokio::test(start_paused = true)]
    async fn oversized_request_travels_alone_and_is_not_overtaken() {
        let window = Arc::<SendWindow>::default();
        let small = window.reserve(1).await;
        let mut large = Box::pin(window.reserve(2 * BYTES_MIN));
        assert!(large.as_mut().now_or_never().is_none());
        assert!(window.reserve(1).now_or_never().is_none());
        drop(small);
        let _large = large.await;
        assert!(window.reserve(1).now_or_never().is_none());
    }
}

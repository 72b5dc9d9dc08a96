//! Decides which reads of a shard wait for its next heartbeat, instead of asking the quorum themselves.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};

/// Most reads that wait. The next one asks the quorum, and so ends their wait too.
const WAITING_MAX: usize = 4;
/// A longer wait would reach the timeouts of lists.
const HEARTBEAT_MAX: Duration = Duration::from_secs(1);
/// A quorum is near if it has answered within this time. Where it is far, clients already wait long enough.
const NEAR_MAX: Duration = Duration::from_millis(20);

/// The lazy reads of one ownership.
pub(super) struct LazyReads {
    places: Semaphore,
    is_quorum_near: AtomicBool,
}

impl LazyReads {
    pub(super) fn new(heartbeat: Duration) -> Self {
        let places = if heartbeat <= HEARTBEAT_MAX { WAITING_MAX } else { 0 };
        Self { places: Semaphore::new(places), is_quorum_near: AtomicBool::new(false) }
    }

    /// Notes how long the quorum took to confirm an ordinary read.
    pub(super) fn note_confirmation(&self, took: Duration) {
        self.is_quorum_near.fetch_or(took <= NEAR_MAX, Ordering::Relaxed);
    }

    /// `None`: the read must ask the quorum.
    pub(super) fn try_wait(&self) -> Option<SemaphorePermit<'_>> {
        self.places.try_acquire().ok().filter(|_| self.is_quorum_near.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_reads_wait_and_only_for_a_near_quorum_with_frequent_heartbeats() {
        for (heartbeat_ms, trip_ms, waiting) in [(250, 1, WAITING_MAX), (250, 80, 0), (5_000, 1, 0)] {
            let reads = LazyReads::new(Duration::from_millis(heartbeat_ms));
            reads.note_confirmation(Duration::from_millis(trip_ms));
            let places: Vec<_> = std::iter::from_fn(|| reads.try_wait()).collect();
            assert_eq!(places.len(), waiting, "{heartbeat_ms}, {trip_ms}");
        }
    }
}

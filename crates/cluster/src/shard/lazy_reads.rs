//! Decides which reads of a shard wait for its next heartbeat, instead of asking the quorum themselves.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};

/// Most reads that wait. The next one asks the quorum, and so ends their wait too.
const WAITING_MAX: u32 = 4;
/// A longer wait would reach the timeouts of lists.
const HEARTBEAT_MAX: Duration = Duration::from_secs(1);
/// A quorum is near if it has answered within this time. Where it is far, clients already wait long enough.
const NEAR_MAX: Duration = Duration::from_millis(20);

/// The lazy reads of one ownership.
pub(super) struct LazyReads {
    places: Semaphore,
    place_count: u32,
    is_quorum_near: AtomicBool,
}

impl LazyReads {
    pub(super) fn new(heartbeat: Duration) -> Self {
        let place_count = if heartbeat <= HEARTBEAT_MAX { WAITING_MAX } else { 0 };
        let places = Semaphore::new(place_count as usize);
        Self { places, place_count, is_quorum_near: AtomicBool::new(false) }
    }

    /// Notes how long the quorum took to confirm an ordinary read.
    pub(super) fn note_confirmation(&self, took: Duration) {
        self.is_quorum_near.fetch_or(took <= NEAR_MAX, Ordering::Relaxed);
    }

    /// `None`: the read must ask the quorum.
    pub(super) fn try_wait(&self) -> Option<SemaphorePermit<'_>> {
        self.places.try_acquire().ok().filter(|_| self.is_quorum_near.load(Ordering::Relaxed))
    }

    /// Returns once no read waits, and none does while the permit is held. `ask_quorum` runs only if it can end a wait.
    pub(super) async fn suspend(&self, ask_quorum: impl Future) -> SemaphorePermit<'_> {
        let mut all_places = pin!(self.places.acquire_many(self.place_count));
        let permit = tokio::select! {
            biased;
            permit = &mut all_places => permit,
            // Without a quorum, the waiting reads fail too.
            _ = ask_quorum => all_places.await,
        };
        permit.expect("it is never closed")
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
            assert_eq!(places.len(), waiting as usize, "{heartbeat_ms}, {trip_ms}");
        }
    }

    #[tokio::test]
    async fn suspension_asks_the_quorum_for_a_waiting_read_and_lets_no_other_wait() {
        let reads = LazyReads::new(Duration::from_millis(250));
        reads.note_confirmation(Duration::ZERO);
        drop(reads.suspend(async { unreachable!("no read waits") }).await);

        let waiting = reads.try_wait().unwrap();
        let confirm = async {
            assert!(reads.try_wait().is_none());
            drop(waiting);
        };
        let suspension = reads.suspend(confirm).await;
        assert!(reads.try_wait().is_none());
        drop(suspension);
        assert!(reads.try_wait().is_some());
    }
}

//! Sends few large requests at a time, so that a slow line completes the first ones instead of delaying all.
//!
//! The callers bound the number of waiting requests: each transfer has reserved its memory.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tokio::sync::{Semaphore, broadcast};
use tokio::time::Instant;

use crate::error::Error;
use crate::s3::CONNECT_TIMEOUT;

/// Objects up to the size of a thumbnail do not wait behind larger ones.
const SMALL_BYTES_MAX: usize = 256 << 10;
const SMALL_REQUESTS_MAX: usize = 64;
const LARGE_REQUESTS_MAX: usize = 8;

/// The requests of one direction.
pub(crate) struct Queue {
    small: Semaphore,
    large: Semaphore,
    answered: AtomicU64,
    /// From an outage until the next answer.
    is_silent: AtomicBool,
    /// Each waiting or running request is subscribed.
    outages: broadcast::Sender<Error>,
}

impl Default for Queue {
    fn default() -> Self {
        Self {
            small: Semaphore::new(SMALL_REQUESTS_MAX),
            large: Semaphore::new(LARGE_REQUESTS_MAX),
            answered: AtomicU64::new(0),
            is_silent: AtomicBool::new(false),
            outages: broadcast::Sender::new(SMALL_REQUESTS_MAX + LARGE_REQUESTS_MAX),
        }
    }
}

impl Queue {
    /// Whether it has requests, and S3 has not fallen silent.
    pub(crate) fn is_moving(&self) -> bool {
        self.outages.receiver_count() > 0 && !self.is_silent.load(Ordering::Relaxed)
    }

    /// Runs a request for about `bytes` in its turn. If one times out while S3 answers no other, all waiting ones fail with it.
    pub(crate) async fn run<T>(
        &self,
        bytes: usize,
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let turns = if bytes <= SMALL_BYTES_MAX { &self.small } else { &self.large };
        let mut outages = self.outages.subscribe();
        let _turn = tokio::select! {
            biased;
            Ok(error) = outages.recv() => return Err(error),
            turn = turns.acquire() => turn.map_err(|_| Error::Interrupted)?,
        };
        let begun = Instant::now();
        let answered = self.answered.load(Ordering::Relaxed);
        let result = request.await;
        match &result {
            Err(error @ Error::Unavailable { .. }) => {
                if begun.elapsed() >= CONNECT_TIMEOUT && self.answered.load(Ordering::Relaxed) == answered {
                    self.is_silent.store(true, Ordering::Relaxed);
                    self.outages.send(error.clone()).expect("this request is subscribed");
                }
            }
            Ok(_) | Err(_) => {
                self.is_silent.store(false, Ordering::Relaxed);
                self.answered.fetch_add(1, Ordering::Relaxed);
            }
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::future::join_all;

    use super::*;

    const LARGE: usize = SMALL_BYTES_MAX + 1;

    /// The second in which a request ends, as a success or a failure.
    async fn ask(queue: &Queue, bytes: usize, seconds: u64, is_answered: bool) -> Result<u64, u64> {
        let begun = Instant::now();
        let request = async {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            is_answered
                .then_some(())
                .ok_or(Error::Unavailable { place: String::new(), reason: String::new() })
        };
        let result = queue.run(bytes, request).await;
        let ended = begun.elapsed().as_secs();
        result.map(|()| ended).map_err(|_| ended)
    }

    #[tokio::test(start_paused = true)]
    async fn large_requests_wait_for_any_time_and_a_small_one_passes_them() {
        let queue = Queue::default();
        let large = join_all((0..17).map(|_| ask(&queue, LARGE, 100, true)));
        let (large, small, lost) = tokio::join!(large, ask(&queue, 1, 1, true), ask(&queue, 1, 15, false));
        assert_eq!([large[7], large[8], large[16], small, lost], [Ok(100), Ok(200), Ok(300), Ok(1), Err(15)]);
    }

    #[tokio::test(start_paused = true)]
    async fn silence_fails_the_waiting_requests_but_no_later_one() {
        let queue = Queue::default();
        assert_eq!(join_all((0..20).map(|_| ask(&queue, LARGE, 15, false))).await, [Err(15); 20]);
        assert_eq!(ask(&queue, LARGE, 1, true).await, Ok(1));
    }

    #[tokio::test(start_paused = true)]
    async fn queue_moves_during_a_request_unless_the_last_one_met_silence() {
        let queue = Queue::default();
        for is_answered in [false, true] {
            assert_eq!(ask(&queue, LARGE, 15, is_answered).await.is_ok(), is_answered);
            assert!(!queue.is_moving());
            assert_eq!(queue.run(LARGE, async { Ok(queue.is_moving()) }).await, Ok(is_answered));
        }
    }
}

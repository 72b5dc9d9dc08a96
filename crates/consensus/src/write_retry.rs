//! Retries writes of rows that the disk does not accept yet.
//!
//! A disk that is slower than the load gets all the time it needs. A full disk gets some seconds, because the node
//! deletes its ballast and operators make room: then the same write succeeds, see [`Error::NoSpace`]. Meanwhile the
//! replica applies nothing, so its node counts as one whose disk hangs, and other nodes take over its shards.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_net::{Backoff, Jitter};
use roomkeeper_storage::Error;
use tokio::time::{Instant, sleep};

use crate::disk_threads;

/// A disk that is full for longer takes the replica down.
const FULL_MAX: Duration = Duration::from_secs(30);
/// For this long, a write stop of RocksDB counts as load, which another owner would suffer too. A hung disk shows sooner in the log.
const WRITE_STOP_GRACE: Duration = Duration::from_secs(30);
/// The first pause between two attempts, which doubles each time, and the longest.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// The writes of this node that wait for the disk. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct WriteRetry {
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    /// Waiting callers by start time, longest wait first.
    waiting: BTreeSet<(Instant, u64)>,
    /// The next caller's ticket, since two may begin at the same instant.
    responder: u64,
    over: bool,
    /// Operators know that the disk is full.
    told: bool,
}

impl WriteRetry {
    /// The longest current wait; zero if nobody is waiting. Overlapping waits do not add
    /// up: a disk that takes everybody's rows after a moment is busy, not hung.
    pub(crate) fn strained_for(&self) -> Duration {
        self.state.lock().waiting.first().map_or(Duration::ZERO, |(since, _)| since.elapsed())
    }

    /// Ends all waits, because the node stops.
    pub(crate) fn end(&self) {
        self.state.lock().over = true;
    }

    /// Retries until the write succeeds, or fails in a way that a retry does not help.
    ///
    /// # Errors
    /// The last attempt's.
    pub(crate) async fn retry<T, Attempt>(&self, mut attempt: impl FnMut() -> Attempt) -> Result<T, Error>
    where
        Attempt: Future<Output = Result<T, Error>>,
    {
        let mut waiting = None;
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX, Jitter::None);
        let mut full: Option<Instant> = None;
        let mut refused: Option<Instant> = None;
        loop {
            let error = match attempt().await {
                Err(error) if error.may_pass() => error,
                other => {
                    if full.is_some() && other.is_ok() && std::mem::take(&mut self.state.lock().told) {
                        tracing::warn!("the database accepts writes again");
                    }
                    return other;
                }
            };
            if error.is_no_space() || refused.get_or_insert_with(Instant::now).elapsed() >= WRITE_STOP_GRACE {
                waiting.get_or_insert_with(|| self.wait());
            }
            if self.state.lock().over {
                return Err(error);
            }
            if error.is_no_space() {
                let begun = full.get_or_insert_with(|| {
                    self.tell_full(&error);
                    Instant::now()
                });
                if begun.elapsed() >= FULL_MAX {
                    return Err(error);
                }
            }
            sleep(backoff.next_pause()).await;
        }
    }

    /// Like `retry`, for work that blocks.
    pub(crate) async fn retry_blocking<T: Send + 'static>(
        &self,
        action: &'static str,
        work: impl Fn() -> Result<T, Error> + Clone + Send + 'static,
    ) -> Result<T, Error> {
        self.retry(|| {
            let working = disk_threads::run(work.clone());
            async move {
                working.await.unwrap_or_else(|error| Err(Error::Io { action, reason: error.to_string() }))
            }
        })
        .await
    }

    /// Once for all who wait.
    fn tell_full(&self, error: &Error) {
        if !std::mem::replace(&mut self.state.lock().told, true) {
            tracing::error!(%error, "writes are waiting for disk space");
        }
    }

    fn wait(&self) -> Waiting {
        let mut state = self.state.lock();
        let place = (Instant::now(), state.responder);
        state.responder += 1;
        state.waiting.insert(place);
        Waiting { state: self.state.clone(), place }
    }
}

/// A write is waiting as long as this exists.
struct Waiting {
    state: Arc<Mutex<State>>,
    place: (Instant, u64),
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.state.lock().waiting.remove(&self.place);
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    fn full() -> Error {
        Error::NoSpace { action: "writing", reason: "no block is free".to_owned() }
    }

    #[tokio::test(start_paused = true)]
    async fn attempt_without_room_is_repeated_and_shows_until_it_succeeds() {
        let (write_retry, begun) = (WriteRetry::default(), Instant::now());
        let attempt = || {
            let there_is = begun.elapsed() >= Duration::from_secs(6);
            ready(if there_is { Ok(7) } else { Err(full()) })
        };
        let watching = async {
            sleep(Duration::from_secs(3)).await;
            write_retry.strained_for()
        };
        let (result, strained) = tokio::join!(write_retry.retry(attempt), watching);
        assert_eq!(result.unwrap(), 7);
        assert_eq!(strained.as_secs(), 3);
        assert_eq!(write_retry.strained_for(), Duration::ZERO);
        assert_eq!(begun.elapsed().as_secs(), 6);
    }

    /// Five wait for a second each, every one from half a second after the one before.
    #[tokio::test(start_paused = true)]
    async fn waits_that_overlap_do_not_add_up() {
        let (write_retry, begun) = (WriteRetry::default(), Instant::now());
        let wait = |nth: u32| {
            let (write_retry, from) = (write_retry.clone(), Duration::from_millis(500) * nth);
            async move {
                sleep(from).await;
                let slow = || match begun.elapsed() >= from + Duration::from_secs(1) {
                    true => ready(Ok(())),
                    false => ready(Err(full())),
                };
                write_retry.retry(slow).await
            }
        };
        let watching = async {
            sleep(Duration::from_millis(1900)).await;
            write_retry.strained_for()
        };
        let (.., strained) = tokio::join!(wait(0), wait(1), wait(2), wait(3), wait(4), watching);
        assert_eq!(strained.as_millis(), 900, "of the third; the first began 1.9 s before");
        assert_eq!(write_retry.strained_for(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn disk_that_stays_full_is_an_error_after_a_while() {
        let (write_retry, begun) = (WriteRetry::default(), Instant::now());
        let result: Result<(), Error> = write_retry.retry(|| ready(Err(full()))).await;
        assert!(result.unwrap_err().is_no_space());
        assert!((FULL_MAX..=FULL_MAX + PAUSE_MAX).contains(&begun.elapsed()));
    }

    #[tokio::test(start_paused = true)]
    async fn write_stop_is_waited_for_without_limit_and_counts_as_a_hang_only_after_the_grace() {
        let (write_retry, begun) = (WriteRetry::default(), Instant::now());
        let slow = || match begun.elapsed() > FULL_MAX * 3 {
            true => ready(Ok(())),
            false => ready(Err(Error::Stalled { action: "writing" })),
        };
        let watching = async {
            sleep(WRITE_STOP_GRACE - PAUSE_MAX).await;
            assert_eq!(write_retry.strained_for(), Duration::ZERO);
            sleep(Duration::from_millis(3500)).await;
            assert_eq!(write_retry.strained_for().as_secs(), 3);
        };
        tokio::join!(write_retry.retry(slow), watching).0.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn other_errors_are_not_waited_for() {
        let (write_retry, mut attempts) = (WriteRetry::default(), 0);
        let result: Result<(), Error> = write_retry
            .retry(|| {
                attempts += 1;
                ready(Err(Error::Io { action: "writing", reason: "gone".to_owned() }))
            })
            .await;
        assert!(matches!(result, Err(Error::Io { .. })));
        assert_eq!(attempts, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn node_that_stops_does_not_wait() {
        let (write_retry, begun) = (WriteRetry::default(), Instant::now());
        write_retry.end();
        let result: Result<(), Error> = write_retry.retry(|| ready(Err(full()))).await;
        assert!(result.unwrap_err().is_no_space());
        let stalled = || ready(Err::<(), _>(Error::Stalled { action: "writing" }));
        assert!(matches!(write_retry.retry(stalled).await, Err(Error::Stalled { .. })));
        assert_eq!(begun.elapsed(), Duration::ZERO);
    }
}

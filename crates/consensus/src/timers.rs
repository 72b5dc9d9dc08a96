//! Makes the timers of all groups go off together.
//!
//! Every group has a timer that ticks several times per heartbeat, at a phase of its own. On an idle node with 32 groups
//! that is 660 wake-ups a second, and a third of what it computes. Here a tick waits for the next point of a
//! grid that all groups share: one wake-up serves them all.

use std::sync::LazyLock;
use std::time::Duration;

use openraft::OptionalSend;
use openraft::async_runtime::{AsyncRuntime, Instant};
use openraft::impls::TokioRuntime as Tokio;

/// Distance between two points of the grid. A timer is late by less than that.
const GRID: Duration = Duration::from_millis(20);

/// openraft drops the answer to a heartbeat after one heartbeat interval, so a leader would hear nobody over a link with a longer round
/// trip. A late answer is safe: it counts from the time at which the heartbeat was sent.
const ANSWER_WAIT_MIN: Duration = Duration::from_millis(500);

/// Tokio with aligned timers.
#[derive(Debug)]
pub(crate) struct AlignedTimers(Tokio);

type InstantOfTokio = <Tokio as AsyncRuntime>::Instant;

/// The next point of the grid. Waits that are shorter than half its distance are left as they are.
fn align(deadline: InstantOfTokio) -> InstantOfTokio {
    static ORIGIN: LazyLock<InstantOfTokio> = LazyLock::new(InstantOfTokio::now);
    let origin = *ORIGIN;
    if deadline < InstantOfTokio::now() + GRID / 2 {
        return deadline;
    }
    let since = (deadline - origin).as_micros();
    let late = since % GRID.as_micros();
    let missing = if late == 0 { 0 } else { GRID.as_micros() - late };
    deadline + Duration::from_micros(missing as u64)
}

impl AsyncRuntime for AlignedTimers {
    type JoinError = <Tokio as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <Tokio as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <Tokio as AsyncRuntime>::Sleep;
    type Instant = InstantOfTokio;
    type TimeoutError = <Tokio as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <Tokio as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <Tokio as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <Tokio as AsyncRuntime>::Mpsc;
    type Watch = <Tokio as AsyncRuntime>::Watch;
    type Oneshot = <Tokio as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <Tokio as AsyncRuntime>::Mutex<T>;

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        Tokio::sleep_until(align(deadline))
    }

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        Tokio::spawn(future)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Tokio::sleep(duration)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        Tokio::timeout(duration.max(ANSWER_WAIT_MIN), future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        Tokio::timeout_at(deadline, future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        Tokio::is_panic(join_error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        Tokio::thread_rng()
    }

    fn new(threads: usize) -> Self {
        Self(Tokio::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.0.block_on(future)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_of_all_phases_go_off_at_a_few_points_and_never_early() {
        let now = InstantOfTokio::now();
        let later = now + Duration::from_secs(3_600);
        let deadlines: Vec<_> = (0..50).map(|phase| later + Duration::from_millis(phase)).collect();
        let mut points: Vec<_> = deadlines.iter().map(|deadline| align(*deadline)).collect();
        for (deadline, point) in deadlines.iter().zip(&points) {
            assert!(*point >= *deadline && *point - *deadline < GRID);
        }
        points.dedup();
        assert!((3..=4).contains(&points.len()), "{points:?}");
        let soon = now + Duration::from_millis(1);
        assert_eq!(align(soon), soon);
    }
}

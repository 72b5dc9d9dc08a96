//! Bounds the work in flight by the rate at which it finishes.
//!
//! A fixed bound is too small for a fast service, or too large for a slow one. A window instead holds as much as has finished in a
//! second, so by Little's law its work waits for about a second. While work finishes sooner, the window doubles with each round trip.

use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::STEP_UNITS;
use crate::keyed::Keys;

/// A tenth of a command's default timeout, so the rate may suddenly fall to nearly a tenth.
const PERIOD: Duration = Duration::from_secs(1);
/// What every window holds besides. At 200 ms for each commit, these steps finish within a third of that timeout.
const BASE_UNITS: u32 = 8 * STEP_UNITS;

/// A window for each key, first come, first served.
pub struct Windows<K>(Mutex<Keys<K, Window>>);

struct Window {
    free: Semaphore,
    state: Mutex<State>,
}

struct State {
    /// The permits that are free or in flight.
    issued: usize,
    period_began: Instant,
    /// The units that have finished in this period, and in the one before.
    finished: usize,
    finished_before: usize,
}

/// A place in a window, until this is dropped.
pub struct WindowPermit {
    window: Arc<Window>,
    units: u32,
    has_finished: bool,
}

impl<K> Default for Windows<K> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Hash + Eq> Windows<K> {
    /// Waits for a place. Work that exceeds a new window takes all of that. Cancel-safe.
    pub async fn acquire(&self, key: K, units: u32) -> WindowPermit {
        let units = units.min(BASE_UNITS);
        let window = self.0.lock().get(key, Window::new);
        // An idle window shrinks first.
        window.release(0, 0);
        match window.free.try_acquire_many(units) {
            Ok(permits) => permits.forget(),
            // Boxed, because an idle client's task is as large as its largest future.
            Err(_) => Box::pin(window.free.acquire_many(units)).await.expect("it is never closed").forget(),
        }
        WindowPermit { window, units, has_finished: false }
    }
}

impl Window {
    fn new() -> Self {
        let state = State { issued: 0, period_began: Instant::now(), finished: 0, finished_before: 0 };
        Self { free: Semaphore::new(0), state: Mutex::new(state) }
    }

    /// Takes units back, and resizes the window. It shrinks only by permits that are free.
    fn release(&self, units: u32, finished: u32) {
        let mut state = self.state.lock();
        state.advance(Instant::now());
        state.issued -= units as usize;
        state.finished += finished as usize;
        let size = BASE_UNITS as usize + state.finished.max(state.finished_before);
        if size > state.issued {
            self.free.add_permits(size - state.issued);
            state.issued = size;
        } else if size < state.issued {
            state.issued -= self.free.forget_permits(state.issued - size);
        }
    }
}

impl State {
    fn advance(&mut self, now: Instant) {
        let elapsed = now - self.period_began;
        if elapsed >= PERIOD {
            self.finished_before = if elapsed < 2 * PERIOD { self.finished } else { 0 };
            self.finished = 0;
            self.period_began = now;
        }
    }
}

impl WindowPermit {
    /// Frees the place of work that has succeeded. A refusal or a timeout says nothing about the rate, so it only drops the permit.
    pub fn finish(mut self) {
        self.has_finished = true;
    }
}

impl Drop for WindowPermit {
    fn drop(&mut self) {
        self.window.release(self.units, if self.has_finished { self.units } else { 0 });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use futures::FutureExt;
    use tokio::time::advance;

    use super::*;

    const UNITS: u32 = 128;
    const BASE: usize = (BASE_UNITS / UNITS) as usize;
    const COMMIT: Duration = Duration::from_millis(50);

    /// A writer that always has more to send.
    #[derive(Default)]
    struct Writer {
        windows: Windows<char>,
        in_flight: VecDeque<(Instant, WindowPermit)>,
    }

    impl Writer {
        /// Returns how many commands are in flight then.
        fn fill(&mut self) -> usize {
            while let Some(permit) = self.windows.acquire('a', UNITS).now_or_never() {
                self.in_flight.push_back((Instant::now(), permit));
            }
            self.in_flight.len()
        }

        /// Runs commits of up to `commands` each, and returns the longest wait.
        async fn run(&mut self, commits: u32, commands: usize) -> Duration {
            let mut longest = Duration::ZERO;
            for _ in 0..commits {
                let count = self.fill().min(commands);
                advance(COMMIT).await;
                for (sent, permit) in self.in_flight.drain(..count) {
                    longest = longest.max(sent.elapsed());
                    permit.finish();
                }
            }
            longest
        }
    }

    #[tokio::test(start_paused = true)]
    async fn work_waits_for_about_a_period_at_any_rate_and_also_after_the_rate_has_fallen() {
        let mut writer = Writer::default();
        for commands in [2, 40] {
            let longest = writer.run(100, commands).await;
            assert!((PERIOD..2 * PERIOD).contains(&longest), "{commands}: {longest:?}");
        }
        assert!(writer.run(200, 5).await < 10 * PERIOD);
        assert!(writer.run(100, 5).await < 2 * PERIOD);
    }

    #[tokio::test(start_paused = true)]
    async fn window_doubles_with_each_commit_and_shrinks_while_it_is_idle() {
        let mut writer = Writer::default();
        writer.run(4, usize::MAX).await;
        assert_eq!(writer.fill(), 16 * BASE);
        writer.in_flight.clear();
        advance(2 * PERIOD).await;
        assert_eq!(writer.fill(), BASE);
    }

    #[tokio::test(start_paused = true)]
    async fn failures_widen_no_window_and_a_full_one_holds_up_no_other_key() {
        let mut writer = Writer::default();
        writer.fill();
        assert!(writer.windows.acquire('b', u32::MAX).now_or_never().is_some());
        let mut waiting = Box::pin(writer.windows.acquire('a', u32::MAX));
        assert!(waiting.as_mut().now_or_never().is_none());
        writer.in_flight.clear();
        assert!(waiting.now_or_never().is_some());
        assert_eq!(writer.fill(), BASE);
    }
}

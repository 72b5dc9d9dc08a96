//! How long the code of apps may run. All of it is CPU time, so that a busy machine makes no event fail.

use std::cell::Cell;
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use tokio::time::Instant;

/// An event or view is stopped after this time.
pub(crate) const EVENT_MAX: Duration = Duration::from_millis(50);
/// The node kills the worker after this time at one event or view: some built-in functions cannot be stopped.
pub(crate) const KILL_AFTER: Duration = Duration::from_millis(250);
/// An app must load within this time before it is deployed, not counting the removal of its types. Ordinary apps need a thirtieth,
/// because CPU time varies too: a busy virtual machine can run at a third of its speed for seconds.
pub(crate) const TRIAL_LOAD_MAX: Duration = Duration::from_secs(1);
/// A deployed version must load within this time. It is longer, because the version must keep loading on a slower node.
pub(crate) const LOAD_MAX: Duration = Duration::from_secs(3);
/// The node kills the worker after this time at one load.
pub(crate) const KILL_LOAD_AFTER: Duration = Duration::from_secs(5);
/// What each further event adds to the time of its publish.
const PER_EVENT: Duration = Duration::from_millis(2);
/// What each further event adds in development, where each event loads the app again.
const PER_FRESH_EVENT: Duration = Duration::from_millis(20);
/// How far [`time_used`] may be ahead.
const PRECISION: Duration = Duration::from_millis(1);

/// The time for all events of one publish.
#[derive(Clone, Copy)]
pub(crate) struct PublishLimit {
    /// After this time the worker begins no further event, and the publish fails.
    pub(crate) stop: Duration,
    /// After this time the node kills the worker.
    pub(crate) kill: Duration,
}

impl PublishLimit {
    pub(crate) fn new(events: usize, is_fresh: bool) -> Self {
        let further = u32::try_from(events.saturating_sub(1)).unwrap_or(u32::MAX);
        let kill = KILL_AFTER + further * if is_fresh { PER_FRESH_EVENT } else { PER_EVENT };
        Self { stop: kill - 2 * EVENT_MAX, kill }
    }
}

/// Measures this thread's CPU time, and the time on the clock.
#[derive(Clone, Copy)]
pub(crate) struct Stopwatch {
    begun: Instant,
    used: Duration,
}

impl Stopwatch {
    pub(crate) fn start() -> Self {
        Self { begun: Instant::now(), used: time_used() }
    }

    pub(crate) fn used(self) -> Duration {
        time_used().saturating_sub(self.used)
    }

    pub(crate) fn elapsed(self) -> Duration {
        self.begun.elapsed()
    }
}

/// This thread's CPU time. Reading it is a system call, so for [`PRECISION`] after each one the thread is assumed to have run.
pub(crate) fn time_used() -> Duration {
    thread_local!(static LAST_READ: Cell<Option<(Instant, Duration)>> = const { Cell::new(None) });
    let now = Instant::now();
    if let Some((at, used)) = LAST_READ.get()
        && now - at < PRECISION
    {
        return used + (now - at);
    }
    let used = clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map(Duration::from).unwrap_or_default();
    LAST_READ.set(Some((now, used)));
    used
}

//! The paused clock of these tests. It advances only while every thread of the process waits, so computing takes no time,
//! and a slow or stalled machine changes no result.
//!
//! Tokio's own auto-advance would jump to the next timer while bytes are in a socket or an app's worker thread computes. This
//! clock also runs no faster than real time, because the kernel's TCP timers do not pause.

use std::fs;
use std::time::Duration;

use roomkeeper_cluster::Clock;
use roomkeeper_types::Timestamp;
use tokio::sync::mpsc;

const TICK: Duration = Duration::from_millis(5);
/// The wall time at which each test starts.
const START: Timestamp = Timestamp(1_800_000_000_000);

thread_local! {
    // Each test has its own thread.
    static CLOCK: Clock = start();
}

/// The wall clock of this test's nodes. The first call starts it, on a runtime with `start_paused = true`.
pub(crate) fn clock() -> Clock {
    CLOCK.with(Clock::clone)
}

/// The wall time of this test.
pub(crate) fn now() -> Timestamp {
    clock().now()
}

fn start() -> Clock {
    let (idle, mut ticks) = mpsc::channel(1);
    // Tokio does not auto-advance while a blocking task runs. This task ends with the runtime.
    tokio::task::spawn_blocking(move || {
        while !idle.is_closed() {
            std::thread::sleep(TICK);
            if other_threads_wait() && idle.blocking_send(()).is_err() {
                return;
            }
        }
    });
    tokio::spawn(async move {
        while ticks.recv().await.is_some() {
            tokio::time::advance(TICK).await;
        }
    });
    Clock::steady(START)
}

fn other_threads_wait() -> bool {
    let this = nix::unistd::gettid().to_string();
    let others =
        fs::read_dir("/proc/self/task").unwrap().flatten().filter(|thread| thread.file_name() != *this);
    // A thread that has ended meanwhile has no file. The state follows the name, which is in parentheses.
    let mut stats = others.filter_map(|thread| fs::read_to_string(thread.path().join("stat")).ok());
    stats.all(|stat| stat.rsplit_once(") ").is_some_and(|(_, state)| state.starts_with('S')))
}

//! A clock for tests that combine short timers with real sockets.

use std::time::Duration;

const STEP: Duration = Duration::from_millis(1);

/// Pauses tokio's clock and advances it by one millisecond whenever the runtime is idle, never faster than real time.
///
/// A clock that is only paused jumps to the next deadline while bytes are in flight. This one polls the sockets between
/// steps, and does not count time in which the process is stalled. It requires a current-thread runtime, which must run
/// both ends of every connection.
pub(crate) fn start() {
    tokio::time::pause();
    tokio::spawn(async {
        loop {
            tokio::time::sleep(STEP).await;
            std::thread::sleep(STEP);
        }
    });
}

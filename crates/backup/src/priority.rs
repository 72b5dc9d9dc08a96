//! Lets publishes have the CPU before a backup.

use std::io;
use std::thread::{Builder, scope};

/// Runs `work` on a new thread of low priority, and blocks until it ends. A pooled thread would not do: only root may raise a priority again.
pub(crate) fn with_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<T> {
    scope(|scope| {
        let thread = Builder::new().name("backup".to_owned()).spawn_scoped(scope, || {
            if let Err(error) = roomkeeper_platform::lower_thread_priority() {
                tracing::debug!(%error, "a backup runs with normal priority");
            }
            work()
        })?;
        Ok(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The 19th field. The second one is the thread's name, in parentheses.
    fn niceness() -> i32 {
        let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
        stat.rsplit_once(')').unwrap().1.split_whitespace().nth(16).unwrap().parse().unwrap()
    }

    #[test]
    fn only_the_work_has_a_low_priority() {
        let before = niceness();
        assert_eq!(with_low_priority(niceness).unwrap(), (before + 10).min(19));
        assert_eq!(niceness(), before);
    }
}

//! Finds out when a sender has left a room alone for a while.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep};

/// A backend may publish to any number of rooms, so what a node keeps for a sender and a room ends after this long without a command.
/// A customer's limit pauses a sender for no longer.
const IDLE_MAX: Duration = Duration::from_secs(3);

/// A command only notes its time. The timer is moved when it fires.
pub struct IdleTimer {
    timer: Pin<Box<Sleep>>,
    idle_at: Instant,
}

impl Default for IdleTimer {
    fn default() -> Self {
        let timer = Box::pin(sleep(IDLE_MAX));
        Self { idle_at: timer.deadline(), timer }
    }
}

impl IdleTimer {
    /// A command has arrived at this time.
    pub fn note_use(&mut self, at: Instant) {
        self.idle_at = self.idle_at.max(at + IDLE_MAX);
    }

    /// Begins the wait again.
    pub fn restart(&mut self) {
        self.note_use(Instant::now());
    }

    /// Ready until the next command or restart.
    pub fn poll_idle(&mut self, context: &mut Context<'_>) -> Poll<()> {
        loop {
            ready!(self.timer.as_mut().poll(context));
            if self.timer.deadline() >= self.idle_at {
                return Poll::Ready(());
            }
            self.timer.as_mut().reset(self.idle_at);
        }
    }
}

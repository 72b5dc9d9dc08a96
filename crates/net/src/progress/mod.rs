//! Tells a slow TCP connection from a dead one.
//!
//! A silent peer may be gone, or behind a slow link: a frame of 60 KB takes 12 s at 5 KB/s, and a pong cannot overtake
//! it. So socket deadlines limit the time without progress, never the total time. [`Tracked`] counts what a
//! connection reads and writes; [`Progress`] tells from that, and from what the other end has not acknowledged yet,
//! whether something moves.

#[cfg(test)]
mod tests;
mod tracked;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

pub use tracked::{Tracked, Traffic};

/// Checks a connection for signs of life.
///
/// Received bytes are one. Acknowledged bytes are one only until the other end has received the question that it has to
/// answer: after that, its kernel would acknowledge bytes even for a suspended process.
#[derive(Debug)]
pub struct Progress {
    traffic: Arc<Traffic>,
    /// Bytes read, and bytes that the other end had, at the last poll.
    read: u64,
    arrived: u64,
    /// Where the question ends, in bytes written.
    asked: u64,
}

impl Progress {
    /// Looks at the connection of this traffic, from now on.
    #[must_use]
    pub fn new(traffic: Arc<Traffic>) -> Self {
        let mut progress = Self { traffic, read: 0, arrived: 0, asked: 0 };
        progress.ask();
        progress
    }

    /// The other end owes a sign of life from now on, as soon as it has what was written so far.
    pub fn ask(&mut self) {
        self.read = self.traffic.read();
        self.arrived = self.traffic.arrived();
        self.asked = self.traffic.written();
    }

    /// Whether there was a sign of life, or the question came further, since the last poll or question.
    pub fn has_moved(&mut self) -> bool {
        let (read, arrived) = (self.traffic.read(), self.traffic.arrived());
        let was_heard = read != self.read;
        let is_on_its_way = self.arrived < self.asked && arrived > self.arrived;
        if was_heard || self.traffic.is_blocked() {
            // What it owes an answer to next is behind that, or not even written.
            self.asked = self.traffic.written();
        }
        (self.read, self.arrived) = (read, arrived);
        was_heard || is_on_its_way
    }

    /// Waits for something that depends on the other end. `None`: nothing has moved for `time_limit`, or up to twice as
    /// long.
    pub async fn wait<F: Future>(&mut self, time_limit: Duration, work: F) -> Option<F::Output> {
        tokio::pin!(work);
        self.ask();
        loop {
            match tokio::time::timeout(time_limit, &mut work).await {
                Ok(done) => return Some(done),
                Err(_) if self.has_moved() => {}
                Err(_) => return None,
            }
        }
    }
}

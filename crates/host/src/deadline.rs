//! The time that an operation has, from its arrival to its reply.

use std::time::Duration;

use roomkeeper_protocol::Error;
use tokio::time::{Instant, timeout_at};

use crate::config::GatewayConfig;
use crate::errors;

/// When an operation is given up. It is set once, when the operation arrives; retries and relays get the time that is left.
#[derive(Debug, Clone, Copy)]
pub struct Deadline {
    /// The end of the wait for a room's owner. Never after `reply`.
    pub owner: Instant,
    /// When the client is told `timeout`.
    pub reply: Instant,
}

impl Deadline {
    /// For a publish that arrived with this `timeout_ms`.
    #[must_use]
    pub fn of_publish(config: &GatewayConfig, arrived: Instant, timeout_ms: Option<u64>) -> Self {
        let reply = arrived + timeout_ms.map_or(config.command_timeout, Duration::from_millis);
        Self { owner: reply.min(arrived + config.hold), reply }
    }

    /// For any other command.
    #[must_use]
    pub fn of_command(config: &GatewayConfig, arrived: Instant) -> Self {
        let owner = arrived + config.hold;
        Self { owner, reply: owner + config.command_timeout }
    }

    /// Moves the deadline to `end`, if that is earlier.
    #[must_use]
    pub fn capped(self, end: Instant) -> Self {
        Self { owner: self.owner.min(end), reply: self.reply.min(end) }
    }

    /// Whether there is time to look for another owner.
    pub fn allows_retry(self) -> bool {
        Instant::now() < self.owner
    }

    /// Waits in a queue for up to two thirds of the time that is left; `None` after that. The wait is added to the time for reaching the
    /// owner, so that no admitted request is wasted.
    pub async fn queue<T>(&mut self, entering: impl Future<Output = T>) -> Option<T> {
        let queued = Instant::now();
        let entered = timeout_at(queued + (self.reply - queued) * 2 / 3, entering).await.ok()?;
        self.owner = self.reply.min(self.owner + queued.elapsed());
        Some(entered)
    }

    /// The error when no owner has served the operation in time.
    pub fn missed(self) -> Error {
        if Instant::now() >= self.reply { errors::timed_out() } else { errors::no_owner() }
    }
}

//! Paces the retries of all rooms and HTTP requests of a client. docs/sdk-connection.md has the rules.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_protocol::CommandKind;
use tokio::time::{Instant, sleep_until};

use super::at_least;
use super::queue::{Queue, Ticket};
use crate::Error;

/// Probes may keep hitting rooms without an owner, so a retry leaves its queue after this time and its jitter: within a call's
/// default deadline.
const QUEUE_WAIT: Duration = Duration::from_secs(15);
/// Lost connections that are retried without queueing. During a failover, nodes still redirect to the dead owner.
const FREE_LOSSES: u32 = 7;

/// What a failed request does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// Dials, joins, watches or reads.
    Read,
    Write,
}

impl Access {
    pub(crate) fn of(kind: CommandKind) -> Self {
        use CommandKind::*;
        match kind {
            Hello | Join | History | Page | Presence | Rooms | Watch | Summaries | Unwatch | Grants
            | Life | Unread | Search | Links => Self::Read,
            Leave | Publish | Signal | Commit | Credit | Heartbeat | Create | Delete | Confirm | Rollback
            | Grant | Revoke | Describe | Notify | Restrict => Self::Write,
        }
    }
}

/// A queue for each cause of failures, so that neither a shard without an owner nor refused joins delay a rate-limited publish.
#[derive(Debug, Default)]
pub(crate) struct Budget {
    failed_reads: Arc<Queue>,
    failed_writes: Arc<Queue>,
    throttled_reads: Arc<Queue>,
    throttled_writes: Arc<Queue>,
}

impl Budget {
    fn queue(&self, access: Access, error: &Error) -> &Arc<Queue> {
        match (access, error.retry_after()) {
            (Access::Read, None) => &self.failed_reads,
            (Access::Write, None) => &self.failed_writes,
            (Access::Read, Some(_)) => &self.throttled_reads,
            (Access::Write, Some(_)) => &self.throttled_writes,
        }
    }
}

/// The retries of one socket, of its commands, or of one HTTP request.
#[derive(Debug)]
pub(crate) struct Retry {
    budget: Arc<Budget>,
    /// Failures since the last answer, apart from the free losses.
    tries: u32,
    free_losses: u32,
    /// The queue of the last failure, which the next answer credits.
    queue: Option<Arc<Queue>>,
    wait: Option<Wait>,
}

#[derive(Debug)]
struct Wait {
    not_before: Instant,
    queued_max: Duration,
    /// `None` if the retry need not queue.
    ticket: Option<Ticket>,
}

impl Retry {
    pub(crate) fn new(budget: Arc<Budget>) -> Self {
        Self { budget, tries: 0, free_losses: FREE_LOSSES, queue: None, wait: None }
    }

    /// An attempt has failed. The next one waits for the server's delay, for `backoff`, and then for its turn.
    pub(crate) fn failed(&mut self, access: Access, error: &Error, backoff: Duration) {
        let asked = error.retry_after();
        let not_before = Instant::now() + at_least(asked.unwrap_or_default()) + backoff;
        if let Some(wait) = &mut self.wait {
            // Commands that were refused together share their turn.
            wait.not_before = wait.not_before.max(not_before);
            return;
        }
        let queue = self.budget.queue(access, error);
        let is_refusal = matches!(error, Error::Server(_) | Error::Refused { .. });
        let ticket = if !is_refusal && self.free_losses > 0 {
            self.free_losses -= 1;
            None
        } else {
            // An ordinary failover causes at most one refusal.
            let is_free = is_refusal && asked.is_none() && self.tries == 0;
            self.tries = self.tries.saturating_add(1);
            (!is_free).then(|| queue.enter(self.tries))
        };
        self.queue = Some(queue.clone());
        self.wait = Some(Wait { not_before, queued_max: at_least(QUEUE_WAIT), ticket });
    }

    /// An attempt has had a definite answer. That says nothing while a refused command still waits.
    pub(crate) fn answered(&mut self) {
        if !self.is_waiting()
            && let Some(queue) = self.queue.take()
        {
            self.tries = 0;
            self.free_losses = FREE_LOSSES;
            queue.answered();
        }
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.wait.is_some()
    }

    /// Waits until the next attempt may start. Cancel-safe; a caller that stops polling must [`Retry::leave_queue`].
    pub(crate) async fn ready(&mut self) {
        let Some(wait) = &self.wait else { return };
        if wait.not_before > Instant::now() {
            sleep_until(wait.not_before).await;
        }
        if let Some(ticket) = &wait.ticket {
            tokio::select! {
                () = ticket.released() => {}
                () = sleep_until(wait.not_before + wait.queued_max) => {}
            }
        }
        self.wait = None;
    }

    /// Gives up the place in the queue. The delay still applies.
    pub(crate) fn leave_queue(&mut self) {
        if let Some(wait) = &mut self.wait {
            wait.ticket = None;
        }
    }
}

#[cfg(test)]
#[path = "budget_test.rs"]
mod tests;

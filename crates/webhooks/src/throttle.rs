//! Limits a webhook's requests on one node, and computes the delay before a retry.

use std::time::Duration;

use roomkeeper_net::{Backoff, Jitter};
use roomkeeper_outbound::retry::RETRY_AFTER_MAX;
use tokio::time::Instant;

use crate::transport::Failure;

const REQUESTS_MAX: usize = 32;
/// Retries get only half of the requests, so that rooms whose requests hang cannot block the others.
const RETRIES_MAX: usize = REQUESTS_MAX / 2;
/// After this many failures without a success, the receiver counts as down. It then gets one request per [`PROBE_EVERY`], however
/// many rooms wait.
const DOWN_AFTER: u32 = 16;
const PROBE_EVERY: Duration = Duration::from_millis(100);

const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60), Jitter::Half);

/// Whether a room's last attempt failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lane {
    Healthy,
    Retry,
}

#[derive(Debug, Default)]
pub(crate) struct Throttle {
    requests: usize,
    retries: usize,
    failures_in_a_row: u32,
    last_start: Option<Instant>,
}

impl Throttle {
    /// The lanes that may start a request now, by priority. While the receiver is down, a healthy room is the better probe.
    pub(crate) fn open_lanes(&self, now: Instant) -> &'static [Lane] {
        if self.requests >= REQUESTS_MAX || self.paused_until(now).is_some() {
            &[]
        } else if self.retries >= RETRIES_MAX {
            &[Lane::Healthy]
        } else if self.is_down() {
            &[Lane::Healthy, Lane::Retry]
        } else {
            &[Lane::Retry, Lane::Healthy]
        }
    }

    /// The time of the next probe, if requests have to wait for it.
    pub(crate) fn paused_until(&self, now: Instant) -> Option<Instant> {
        self.last_start.map(|start| start + PROBE_EVERY).filter(|until| self.is_down() && *until > now)
    }

    pub(crate) fn start(&mut self, lane: Lane, now: Instant) {
        self.requests += 1;
        self.retries += usize::from(lane == Lane::Retry);
        self.last_start = Some(now);
    }

    /// `response` is `None` if nothing was sent.
    pub(crate) fn finish(&mut self, lane: Lane, response: Option<&Result<(), Failure>>) {
        self.requests -= 1;
        self.retries -= usize::from(lane == Lane::Retry);
        self.failures_in_a_row = match response {
            None => self.failures_in_a_row,
            Some(Ok(())) => 0,
            // The receiver or its proxy is overloaded.
            Some(Err(Failure::Status { code: 429 | 502 | 504, .. })) => DOWN_AFTER,
            Some(Err(_)) => self.failures_in_a_row.saturating_add(1),
        };
    }

    /// An attempt had nobody to notify, so it does not count as a probe of the receiver.
    pub(crate) fn return_probe(&mut self) {
        self.last_start = None;
    }

    pub(crate) fn is_down(&self) -> bool {
        self.failures_in_a_row >= DOWN_AFTER
    }
}

/// The delay after a failure that follows `earlier` ones in the same room: doubling, with jitter, or what the receiver asks for.
pub(crate) fn backoff(earlier: u32, failure: &Failure) -> Duration {
    match failure {
        Failure::Status { retry_after, .. } => {
            BACKOFF.pause_after(earlier).max(retry_after.unwrap_or_default().min(RETRY_AFTER_MAX))
        }
        Failure::Timeout | Failure::Network(_) | Failure::Storage(_) => BACKOFF.pause_after(earlier),
    }
}

//! Retries that back off together. The queue releases one probe at growing intervals, and two more retries for each one that the
//! server answers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_net::{Backoff, Jitter};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::{LONGEST, at_least};

/// Up to this many retries are independent: their refusals say little about the cluster.
const INDEPENDENT_MAX: usize = 4;
/// The intervals between probes.
const PROBE_BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), LONGEST, Jitter::None);
/// Above 1, recovery is exponential. With 2, it stalls while the server refuses more than half.
const CREDIT_PER_ANSWER: usize = 2;

/// Holds at most one entry for each room handle or HTTP request.
#[derive(Debug, Default)]
pub(super) struct Queue(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    waiting: BTreeSet<Rank>,
    /// The waiting retries whose own backoff has ended. Only the first watches the credit and the clock.
    due: BTreeMap<Rank, Arc<Notify>>,
    arrivals: u64,
    /// Retries that may start now.
    credit: usize,
    /// Probes scheduled since the last answer.
    probes: u32,
    next_probe: Option<Instant>,
}

/// The order of release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    tries: u32,
    arrival: u64,
}

/// A place in a queue, until it is dropped.
#[derive(Debug)]
pub(super) struct Ticket {
    queue: Arc<Queue>,
    rank: Rank,
    wake: Arc<Notify>,
}

impl Queue {
    /// Adds a request that has been retried `tries` times.
    pub(super) fn enter(self: &Arc<Self>, tries: u32) -> Ticket {
        let mut state = self.0.lock();
        state.arrivals += 1;
        let rank = Rank { tries, arrival: state.arrivals };
        state.waiting.insert(rank);
        Ticket { queue: self.clone(), rank, wake: Arc::default() }
    }

    /// A retry has had a definite answer.
    pub(super) fn answered(&self) {
        let mut state = self.0.lock();
        state.credit = (state.credit + CREDIT_PER_ANSWER).min(state.waiting.len());
        state.probes = 0;
        state.schedule_probe();
        state.wake_first();
    }
}

impl State {
    /// Requests that have failed more often do not count: their trouble began earlier.
    fn is_independent(&self, rank: Rank) -> bool {
        self.waiting.iter().nth(INDEPENDENT_MAX).is_none_or(|other| other.tries > rank.tries)
    }

    /// Takes a credit or the probe, or else returns the time of the next probe.
    fn spend(&mut self) -> Result<(), Instant> {
        match self.next_probe {
            _ if self.credit > 0 => self.credit -= 1,
            Some(at) if at > Instant::now() => return Err(at),
            Some(_) | None => self.schedule_probe(),
        }
        Ok(())
    }

    fn schedule_probe(&mut self) {
        self.next_probe = Some(Instant::now() + at_least(PROBE_BACKOFF.pause_after(self.probes)));
        self.probes = self.probes.saturating_add(1);
    }

    fn wake_first(&self) {
        if let Some(wake) = self.due.values().next() {
            wake.notify_one();
        }
    }
}

impl Ticket {
    /// Waits until the queue releases this retry. Cancel-safe, but the ticket blocks others until it is polled again or dropped.
    pub(super) async fn released(&self) {
        loop {
            let turn = {
                let mut state = self.queue.0.lock();
                let is_new = state.due.insert(self.rank, self.wake.clone()).is_none();
                if is_new && state.is_independent(self.rank) {
                    return;
                }
                let is_first = state.due.keys().next() == Some(&self.rank);
                is_first.then(|| state.spend())
            };
            match turn {
                Some(Ok(())) => return,
                Some(Err(next_probe)) => tokio::select! {
                    () = sleep_until(next_probe) => {}
                    () = self.wake.notified() => {}
                },
                None => self.wake.notified().await,
            }
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut state = self.queue.0.lock();
        state.waiting.remove(&self.rank);
        state.due.remove(&self.rank);
        state.wake_first();
    }
}

//! Sends the heartbeats of all groups together, and stops openraft's ticks while a group has a leader.
//!
//! Left alone, every replica wakes five times per heartbeat, and every leader sends at a phase of its own. Here all replicas wake once
//! per heartbeat, at the same instant, so their requests and answers share writes.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Weak};
use std::time::Duration;

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{Instant, sleep_until};

use crate::machine::MachineAdapter;
use crate::raft_types::Types;

/// The next multiple of `period` on a clock that the whole process shares. Timers that end there share a wake-up.
#[must_use]
pub fn next_shared_tick(period: Duration) -> Instant {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    let (origin, now) = (*ORIGIN, Instant::now());
    let elapsed = (now - origin).as_nanos() % period.as_nanos().max(1);
    now + period - Duration::from_nanos_u128(elapsed)
}

/// Whether a follower has accepted a heartbeat since its last check.
#[derive(Default)]
pub(crate) struct LeaderContact(AtomicBool);

impl LeaderContact {
    pub(crate) fn note(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn take(&self) -> bool {
        self.0.swap(false, Ordering::Relaxed)
    }
}

/// Starts the heartbeats of a replica. They end when the replica stops, or when the returned value is dropped.
pub(crate) fn start(raft: Raft<Types, MachineAdapter>, interval: Duration) -> Arc<LeaderContact> {
    let contact = Arc::default();
    tokio::spawn(run(raft, interval, Arc::downgrade(&contact)));
    contact
}

/// A follower's ticks resume within two intervals of the last heartbeat. That is before its election timeout can end, so elections
/// begin when they would with constant ticks.
async fn run(raft: Raft<Types, MachineAdapter>, interval: Duration, contact: Weak<LeaderContact>) {
    let mut role = raft.server_metrics();
    loop {
        tokio::select! {
            biased;
            changed = role.changed() => match changed {
                Ok(()) => raft.runtime_config().tick(true),
                Err(_) => return,
            },
            () = sleep_until(next_shared_tick(interval)) => {
                let Some(follows) = contact.upgrade().map(|contact| contact.take()) else { return };
                let leads = raft.is_leader();
                raft.runtime_config().tick(!leads && !follows);
                if leads && raft.trigger().heartbeat().await.is_err() {
                    return;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn timers_that_start_at_different_times_end_together() {
        const PERIOD: Duration = Duration::from_millis(250);
        // The origin may have been set by another test, on another clock.
        sleep_until(next_shared_tick(PERIOD) + Duration::from_secs(3_600)).await;
        tokio::time::advance(next_shared_tick(PERIOD) - Instant::now()).await;
        let next = Instant::now() + PERIOD;
        for _ in 0..5 {
            assert_eq!(next_shared_tick(PERIOD), next);
            tokio::time::advance(PERIOD / 5).await;
        }
        assert_eq!(next_shared_tick(PERIOD), next + PERIOD);
    }
}

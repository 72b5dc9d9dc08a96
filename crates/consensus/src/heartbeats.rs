//! Sends the heartbeats of all groups together.
//!
//! With openraft's own timer, every leader sends at a different phase. Here all leaders send at the same instant, so their requests
//! and answers share writes.

use std::sync::LazyLock;
use std::time::Duration;

use openraft::Raft;
use tokio::task::JoinSet;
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

/// Sends heartbeats whenever the replica leads, until the returned task is dropped.
pub(crate) fn start(raft: Raft<Types, MachineAdapter>, interval: Duration) -> JoinSet<()> {
    let mut task = JoinSet::new();
    task.spawn(async move {
        loop {
            sleep_until(next_shared_tick(interval)).await;
            if raft.is_leader() && raft.trigger().heartbeat().await.is_err() {
                return;
            }
        }
    });
    task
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

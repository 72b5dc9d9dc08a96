//! Aligns the polls of a process. An idle node spends its CPU time on wake-ups, and timers that end together share one.

use std::sync::LazyLock;
use std::time::{Duration, UNIX_EPOCH};

use tokio::time::{Instant, Interval, MissedTickBehavior, Sleep, interval_at, sleep_until};

/// The next multiple of `period` on a clock that the whole process shares.
///
/// It begins at a full second of the wall clock, so that other nodes' pings and heartbeats arrive while this node is awake for its own.
/// It is monotonic: a wrong wall clock costs only wake-ups.
#[must_use]
pub fn next_shared_tick(period: Duration) -> Instant {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(|| {
        let nanos = UNIX_EPOCH.elapsed().unwrap_or_default().subsec_nanos();
        Instant::now() - Duration::from_nanos(nanos.into())
    });
    let origin = *ORIGIN;
    let now = Instant::now();
    let elapsed = (now - origin).as_nanos() % period.as_nanos().max(1);
    now + period - Duration::from_nanos_u128(elapsed)
}

/// The time until [`next_shared_tick`].
#[must_use]
pub fn until_shared_tick(period: Duration) -> Duration {
    next_shared_tick(period) - Instant::now()
}

/// Sleeps until [`next_shared_tick`], so for at most `period`.
pub fn shared_tick(period: Duration) -> Sleep {
    sleep_until(next_shared_tick(period))
}

/// All further shared ticks, for a loop that also waits for other events.
#[must_use]
pub fn shared_ticks(period: Duration) -> Interval {
    let mut ticks = interval_at(next_shared_tick(period), period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn timers_that_start_at_different_times_end_together() {
        const PERIOD: Duration = Duration::from_millis(250);
        tokio::time::advance(next_shared_tick(PERIOD) - Instant::now()).await;
        let next = Instant::now() + PERIOD;
        for _ in 0..5 {
            assert_eq!(next_shared_tick(PERIOD), next);
            tokio::time::advance(PERIOD / 5).await;
        }
        assert_eq!(next_shared_tick(PERIOD), next + PERIOD);
    }
}

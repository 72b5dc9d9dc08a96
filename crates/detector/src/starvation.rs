//! Whether this node gets enough CPU, by how late its ping thread wakes. Pure: the time that passed is an argument.
//!
//! A container's CPU limit stops all threads of the process for most of each tenth of a second. The node still answers
//! every ping, but its groups fall behind. Neighbours that compete for the CPU do not have this effect: the thread needs
//! so little that it is scheduled nearly at once.

use std::time::Duration;

/// How long the thread sleeps while it wakes on time. Its wake-ups must not keep their phase within a CPU limit's period.
const CALM_SLEEP: Duration = Duration::from_millis(70);
/// After a delay of this length, the thread takes [`SHORT_SLEEPS`] sleeps of this length, which miss less of each pause.
const SHORT_SLEEP: Duration = Duration::from_millis(20);
const SHORT_SLEEPS: u32 = 15;
/// Delays fade from memory with this time constant.
const MEMORY: Duration = Duration::from_secs(2);
/// Longer delays count as this one, so that a single pause is no lack of CPU. Others notice it as silence.
const DELAY_MAX: Duration = Duration::from_millis(250);
/// A node is throttled once it loses this share of its time, and until it loses less than the second one.
const THROTTLED_FROM: f64 = 0.5;
const THROTTLED_UNTIL: f64 = 0.25;

/// How much of its time the node has lost lately.
#[derive(Debug, Default)]
pub(crate) struct Starvation {
    lost: f64,
    throttled: bool,
    short_sleeps_left: u32,
    /// For how long `lost` has been at [`THROTTLED_FROM`] or above.
    starved_for: Duration,
    /// How much of that time is tolerated.
    grace: Duration,
}

impl Starvation {
    /// A node that may be silent for `silence_max` may also be slow for about that long.
    pub(crate) fn new(silence_max: Duration) -> Self {
        // `lost` needs about `MEMORY` to rise.
        Self { grace: silence_max.saturating_sub(MEMORY), ..Self::default() }
    }

    pub(crate) fn next_sleep(&self) -> Duration {
        if self.short_sleeps_left > 0 { SHORT_SLEEP } else { CALM_SLEEP }
    }

    /// The thread woke from that sleep after `passed`. Returns whether the node is throttled.
    pub(crate) fn woke(&mut self, passed: Duration) -> bool {
        let planned = self.next_sleep();
        let passed = passed.max(planned);
        let delay = (passed - planned).min(DELAY_MAX);
        self.short_sleeps_left =
            if delay >= SHORT_SLEEP { SHORT_SLEEPS } else { self.short_sleeps_left.saturating_sub(1) };
        let weight = 1.0 - (-passed.div_duration_f64(MEMORY)).exp();
        self.lost += (delay.div_duration_f64(passed) - self.lost) * weight;
        self.starved_for =
            if self.lost >= THROTTLED_FROM { self.starved_for + passed } else { Duration::ZERO };
        self.throttled =
            if self.throttled { self.lost >= THROTTLED_UNTIL } else { self.starved_for > self.grace };
        self.throttled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Naps for so many seconds while the process runs for `run` ms, then is paused for `pause` ms, and so on. Returns
    /// when the node became throttled, or stopped being so.
    fn changes(pace: &mut Starvation, seconds: u64, (run, pause): (u64, u64)) -> Option<u64> {
        let (mut now, mut changed) = (0, None);
        while now < seconds * 1_000 {
            let due = now + pace.next_sleep().as_millis() as u64;
            let in_cycle = due % (run + pause);
            let woken = if in_cycle < run { due } else { due - in_cycle + run + pause };
            let before = pace.throttled;
            if pace.woke(Duration::from_millis(woken - now)) != before {
                changed = Some(woken);
            }
            now = woken;
        }
        changed
    }

    #[test]
    fn node_that_runs_an_eighth_of_the_time_is_throttled_until_it_runs_freely() {
        for cycle in [(20, 150), (10, 150), (12, 88), (30, 200)] {
            let mut pace = Starvation::new(Duration::from_millis(500));
            let noticed = changes(&mut pace, 10, cycle).unwrap();
            assert!(pace.throttled && noticed < 4_000, "{cycle:?}: after {noticed} ms");
            let forgotten = changes(&mut pace, 10, (1_000, 0)).unwrap();
            assert_eq!(pace.next_sleep(), CALM_SLEEP);
            assert!(
                !pace.throttled && (1_000..4_000).contains(&forgotten),
                "{cycle:?}: after {forgotten} ms"
            );
        }
    }

    #[test]
    fn node_may_be_slow_for_as_long_as_it_may_be_silent() {
        let mut pace = Starvation::new(Duration::from_secs(60));
        assert_eq!(changes(&mut pace, 50, (20, 150)), None);
        assert_eq!(changes(&mut pace, 5, (1_000, 0)), None);
        let noticed = changes(&mut pace, 70, (20, 150)).unwrap();
        assert!((58_000..62_000).contains(&noticed), "after {noticed} ms");
    }

    #[test]
    fn node_on_a_busy_machine_or_with_single_pauses_is_not_throttled() {
        for cycle in [(20, 8), (100, 60), (3_000, 900), (9_000, 60_000)] {
            let mut pace = Starvation::default();
            assert_eq!(changes(&mut pace, 200, cycle), None, "{cycle:?}");
        }
    }
}

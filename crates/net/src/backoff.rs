//! Exponential backoff.

use std::time::Duration;

use rand::{Rng, RngExt};

/// How much of a pause is random, so that callers who fail together do not retry together.
#[derive(Debug, Clone, Copy)]
pub enum Jitter {
    /// A pause equals its ceiling.
    None,
    /// A pause is at least half of its ceiling.
    Half,
    /// A pause is anywhere from zero to its ceiling.
    Full,
}

/// The pauses of one series of attempts. Their ceiling begins at `first`, and doubles with each failure up to `max`.
#[derive(Debug, Clone)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    jitter: Jitter,
    failures: u32,
}

impl Backoff {
    /// A series without failures.
    #[must_use]
    pub const fn new(first: Duration, max: Duration, jitter: Jitter) -> Self {
        Self { first, max, jitter, failures: 0 }
    }

    /// Counts a failure, and returns the pause before the next attempt.
    pub fn next_pause(&mut self) -> Duration {
        self.next_pause_with(&mut rand::rng())
    }

    /// As [`Backoff::next_pause`], for a state machine with its own generator.
    pub fn next_pause_with(&mut self, rng: &mut impl Rng) -> Duration {
        let pause = self.draw(self.failures, rng);
        self.failures = self.failures.saturating_add(1);
        pause
    }

    /// The pause after a failure that follows `earlier` ones, for a caller that counts them itself.
    #[must_use]
    pub fn pause_after(&self, earlier: u32) -> Duration {
        self.draw(earlier, &mut rand::rng())
    }

    /// Starts over after a success.
    pub fn reset(&mut self) {
        self.failures = 0;
    }

    fn draw(&self, earlier: u32, rng: &mut impl Rng) -> Duration {
        let ceiling = self.first.saturating_mul(2_u32.saturating_pow(earlier)).min(self.max);
        match self.jitter {
            Jitter::None => ceiling,
            Jitter::Half => rng.random_range(ceiling / 2..=ceiling),
            Jitter::Full => rng.random_range(Duration::ZERO..=ceiling),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;
    use rand::rngs::SmallRng;

    use super::*;

    const FIRST: Duration = Duration::from_millis(100);
    const MAX: Duration = Duration::from_secs(1);

    #[test]
    fn pauses_double_up_to_the_maximum_until_a_success() {
        let mut backoff = Backoff::new(FIRST, MAX, Jitter::None);
        assert_eq!([(); 6].map(|()| backoff.next_pause().as_millis()), [100, 200, 400, 800, 1_000, 1_000]);
        assert_eq!(backoff.pause_after(u32::MAX), MAX);
        backoff.reset();
        assert_eq!(backoff.next_pause(), FIRST);
    }

    #[test]
    fn jitter_spreads_pauses_over_its_whole_range() {
        let mut rng = SmallRng::seed_from_u64(7);
        for (jitter, tenths) in [(Jitter::Half, 5..10), (Jitter::Full, 0..10)] {
            let tenth = |_| Backoff::new(FIRST, MAX, jitter).next_pause_with(&mut rng).as_millis() / 10;
            assert_eq!(BTreeSet::from_iter((0..400).map(tenth)), BTreeSet::from_iter(tenths));
        }
    }
}

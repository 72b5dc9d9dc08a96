//! The time that a shard's owner stamps on entries.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::Clock;
use roomkeeper_types::Timestamp;

/// A shard whose time is further ahead of the cluster's than this is set right. Owners' clocks differ by less.
const AHEAD_MS_MAX: u64 = 60_000;

/// Time as one shard replica sees it: the cluster's, or the last stamp if that is later. So a room's times do not run
/// backwards when ownership goes to a node whose clock is a little behind.
#[derive(Default)]
pub struct Stamps {
    clock: Clock,
    last: AtomicU64,
    /// How many runs were applied.
    runs: AtomicU64,
}

impl Stamps {
    /// The stamps of a shard that has applied nothing yet.
    pub fn new(clock: Clock) -> Self {
        Self { clock, ..Self::default() }
    }

    /// A run of entries was applied and can be read; its newest stamp is this.
    pub fn applied(&self, time: Timestamp) {
        self.last.fetch_max(time.millis(), Ordering::AcqRel);
        self.runs.fetch_add(1, Ordering::AcqRel);
    }

    /// A number that changes with every run that is applied.
    pub fn runs(&self) -> u64 {
        self.runs.load(Ordering::Acquire)
    }

    /// The stamp of the next entry.
    pub fn next(&self) -> Timestamp {
        self.next_at(self.clock.entry_time().millis())
    }

    fn next_at(&self, now: u64) -> Timestamp {
        let last = self.last.fetch_max(now, Ordering::AcqRel);
        Timestamp(last.max(now))
    }

    /// How long ago an entry was stamped; zero if its owner's clock is ahead of this node's.
    pub fn age(&self, time: Timestamp) -> Duration {
        Duration::from_millis(self.clock.now().millis().saturating_sub(time.millis()))
    }

    /// Whether the shard's time was far ahead once. It would stand still until the cluster's has caught up.
    pub fn is_ahead(&self) -> bool {
        self.is_ahead_at(self.clock.entry_time().millis())
    }

    fn is_ahead_at(&self, now: u64) -> bool {
        self.last.load(Ordering::Acquire) > now.saturating_add(AHEAD_MS_MAX)
    }

    /// While the shard's time may be wrong: what is due at the returned time or before must wait. After a correction, that time stays
    /// ahead until the next ownership.
    pub fn unconfirmed_until(&self) -> Option<Timestamp> {
        self.clock.unconfirmed_jump().or_else(|| self.is_ahead().then_some(Timestamp(u64::MAX)))
    }

    /// Sets the shard's time back to the cluster's. Only between two ownerships, as an owner relies on time that does not run
    /// backwards.
    pub fn set_right(&self) {
        self.last.store(self.clock.entry_time().millis(), Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamp_with_the_clock_behind_repeats_the_last() {
        let stamps = Stamps::default();
        assert_eq!(stamps.next_at(10), Timestamp(10));
        stamps.applied(Timestamp(50));
        assert_eq!(stamps.next_at(20), Timestamp(50));
        assert_eq!(stamps.next_at(60), Timestamp(60));
        assert_eq!(stamps.next_at(59), Timestamp(60));
    }

    #[test]
    fn time_that_was_far_ahead_is_set_right() {
        let stamps = Stamps::default();
        let now = stamps.next().millis();
        stamps.applied(Timestamp(now + AHEAD_MS_MAX));
        assert!(!stamps.is_ahead_at(now));
        stamps.applied(Timestamp(now + 10 * 365 * 24 * 3_600_000));
        assert!(stamps.is_ahead() && stamps.unconfirmed_until().is_some());
        stamps.set_right();
        assert_eq!(stamps.unconfirmed_until(), None);
        assert!(!stamps.is_ahead() && stamps.next().millis() < now + AHEAD_MS_MAX);
    }
}

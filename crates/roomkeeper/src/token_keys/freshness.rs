//! Whether this node may have missed a change of the cluster's token keys.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tokio::time::Instant;

/// A longer time between two checks means that the process did not run.
const PAUSE_MS_MIN: u64 = 2_000;

#[derive(Debug)]
pub(super) struct Freshness {
    begun: Instant,
    /// The latest check, in milliseconds after `begun`.
    checked_ms: AtomicU64,
    /// Whether a majority has sent its rings since this node was last away.
    is_current: AtomicBool,
    /// Whether the process has paused since it last asked the other nodes.
    has_paused: AtomicBool,
}

impl Freshness {
    pub(super) fn new(begun: Instant) -> Self {
        Self {
            begun,
            checked_ms: AtomicU64::new(0),
            is_current: AtomicBool::new(false),
            has_paused: AtomicBool::new(false),
        }
    }

    /// Returns whether the keys are current. Call it at least once a second: a longer pause counts as an absence, because a frozen
    /// node gets no chance to notice that it is cut off.
    pub(super) fn check(&self, now: Instant) -> bool {
        let now_ms = u64::try_from(now.saturating_duration_since(self.begun).as_millis()).unwrap_or(u64::MAX);
        if now_ms.saturating_sub(self.checked_ms.load(Ordering::Acquire)) > PAUSE_MS_MIN {
            self.has_paused.store(true, Ordering::Release);
            self.note_absence();
        }
        // Last, so that a concurrent check sees either the pause or its result.
        self.checked_ms.fetch_max(now_ms, Ordering::AcqRel);
        self.is_current.load(Ordering::Acquire)
    }

    pub(super) fn has_paused(&self) -> bool {
        self.has_paused.load(Ordering::Acquire)
    }

    pub(super) fn note_absence(&self) {
        self.is_current.store(false, Ordering::Release);
    }

    /// Ends a round of questions.
    pub(super) fn note_answers(&self, is_majority: bool) {
        self.has_paused.store(false, Ordering::Release);
        self.is_current.fetch_or(is_majority, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn keys_are_stale_from_a_pause_until_a_majority_has_answered() {
        let begun = Instant::now();
        let freshness = Freshness::new(begun);
        let is_current_at = |seconds: u64| freshness.check(begun + Duration::from_secs(seconds));
        assert!(!is_current_at(0));
        freshness.note_answers(true);
        assert!((1..=5).all(is_current_at) && !freshness.has_paused());
        assert!(!is_current_at(9));
        assert!(!is_current_at(10) && freshness.has_paused());
        freshness.note_answers(false);
        assert!(!is_current_at(11) && !freshness.has_paused());
        freshness.note_answers(true);
        assert!(is_current_at(12));
    }
}

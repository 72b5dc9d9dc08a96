//! Finds how many items a receiver takes in one request. A failure does not say whether the size caused it, so every failure halves it.

/// The most successes before a larger batch is tried.
const PROBE_AFTER_MAX: u32 = 256;

/// One room's limit.
#[derive(Debug)]
pub(crate) struct BatchSize {
    items_max: usize,
    /// Successes since the limit last doubled, and the number at which it doubles again.
    successes: u32,
    probe_after: u32,
    /// Whether no request has ended since it doubled.
    is_probing: bool,
}

impl Default for BatchSize {
    fn default() -> Self {
        Self { items_max: usize::MAX, successes: 0, probe_after: 1, is_probing: false }
    }
}

impl BatchSize {
    pub(crate) fn items_max(&self) -> usize {
        self.items_max
    }

    pub(crate) fn failed(&mut self, items: usize) {
        self.items_max = (items / 2).max(1);
        if std::mem::take(&mut self.is_probing) {
            self.probe_after = PROBE_AFTER_MAX.min(self.probe_after * 4);
        }
    }

    pub(crate) fn succeeded(&mut self, items: usize) {
        // A smaller batch says nothing about the limit.
        if items < self.items_max {
            return;
        }
        if self.is_probing {
            self.probe_after = 1;
        }
        self.successes += 1;
        self.is_probing = self.successes >= self.probe_after;
        if self.is_probing {
            self.successes = 0;
            self.items_max *= 2;
        }
    }
}

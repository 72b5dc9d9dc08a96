//! Controls which threads may block on disk reads, and measures those reads.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocksdb::{ReadOptions, ReadTier};
use tokio::time::Instant;

thread_local! {
    static MEMORY_ONLY: Cell<bool> = const { Cell::new(false) };
}

/// Runs `action` without waiting for the disk: a read of rows that are neither in a memtable nor in the block cache,
/// and a write that would have to wait, are [`Error::NotInMemory`](crate::Error::NotInMemory).
///
/// For the threads of a runtime. On that error the same is to be done again where blocking is allowed.
pub fn from_memory<T>(action: impl FnOnce() -> T) -> T {
    /// Puts back what was there before, also after a panic.
    struct Before(bool);
    impl Drop for Before {
        fn drop(&mut self) {
            MEMORY_ONLY.set(self.0);
        }
    }
    let _before = Before(MEMORY_ONLY.replace(true));
    action()
}

/// Whether this thread is in [`from_memory`].
#[must_use]
pub fn is_memory_only() -> bool {
    MEMORY_ONLY.get()
}

/// The reads of a database that may wait for the disk, while they are in flight.
pub(crate) struct Reads {
    base: Instant,
    /// When each of them made its last step, in microseconds since `base`.
    steps: Mutex<Vec<Arc<AtomicU64>>>,
}

impl Default for Reads {
    fn default() -> Self {
        Self { base: Instant::now(), steps: Mutex::default() }
    }
}

impl Reads {
    /// How long the slowest step in flight has taken so far; zero without any. A disk whose reads hang shows
    /// here.
    pub(crate) fn stalled_for(&self) -> Duration {
        let oldest = self.steps.lock().iter().map(|step| step.load(Ordering::Relaxed)).min();
        oldest.map_or(Duration::ZERO, |oldest| Duration::from_micros(self.now().saturating_sub(oldest)))
    }

    /// A read begins, and lasts until the value is dropped. `None`: it stays in memory, as the thread wants it.
    pub(crate) fn begin(&self, options: &mut ReadOptions) -> Option<Reading<'_>> {
        if is_memory_only() {
            options.set_read_tier(ReadTier::BlockCache);
            return None;
        }
        let step = Arc::new(AtomicU64::new(self.now()));
        self.steps.lock().push(step.clone());
        Some(Reading { reads: self, step })
    }

    fn now(&self) -> u64 {
        u64::try_from(self.base.elapsed().as_micros()).unwrap_or(u64::MAX)
    }
}

/// A read that may wait for the disk.
pub(crate) struct Reading<'r> {
    reads: &'r Reads,
    step: Arc<AtomicU64>,
}

impl Reading<'_> {
    /// The disk has answered, and is asked for more.
    pub(crate) fn step(&self) {
        self.step.store(self.reads.now(), Ordering::Relaxed);
    }
}

impl Drop for Reading<'_> {
    fn drop(&mut self) {
        self.reads.steps.lock().retain(|other| !Arc::ptr_eq(other, &self.step));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_is_stalled_since_its_last_step() {
        let reads = Reads::default();
        assert_eq!(reads.stalled_for(), Duration::ZERO);
        let reading = reads.begin(&mut ReadOptions::default()).unwrap();
        let other = reads.begin(&mut ReadOptions::default()).unwrap();
        std::thread::sleep(Duration::from_millis(30));
        assert!(reads.stalled_for() >= Duration::from_millis(30));
        let before_step = Instant::now();
        reading.step();
        assert!(reads.stalled_for() >= Duration::from_millis(30), "the other one has made no step");
        drop(other);
        // Both times of a step are whole microseconds.
        assert!(reads.stalled_for() <= before_step.elapsed() + Duration::from_micros(1));
        drop(reading);
        assert_eq!(reads.stalled_for(), Duration::ZERO);
    }

    #[test]
    fn read_from_memory_is_never_under_way() {
        let reads = Reads::default();
        from_memory(|| {
            assert!(from_memory(|| reads.begin(&mut ReadOptions::default()).is_none()));
            assert!(reads.begin(&mut ReadOptions::default()).is_none(), "the inner one ended only itself");
        });
        assert!(reads.begin(&mut ReadOptions::default()).is_some());
    }
}

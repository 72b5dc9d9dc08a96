//! A queue for each key.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Unused keys are forgotten when the number of keys has doubled, and is at least this.
const PRUNE_AT_MIN: usize = 16;

/// Gives each key the same number of permits, first come, first served. Cheap to clone.
#[derive(Clone)]
pub struct KeyedSemaphore<K> {
    permits: u32,
    keys: Arc<Mutex<Keys<K, Semaphore>>>,
}

/// A shared value for each key that is in use.
pub(crate) struct Keys<K, V> {
    values: HashMap<K, Arc<V>>,
    prune_at: usize,
}

impl<K, V> Default for Keys<K, V> {
    fn default() -> Self {
        Self { values: HashMap::new(), prune_at: PRUNE_AT_MIN }
    }
}

impl<K: Hash + Eq, V> Keys<K, V> {
    pub(crate) fn get(&mut self, key: K, new_value: impl FnOnce() -> V) -> Arc<V> {
        if self.values.len() >= self.prune_at {
            self.values.retain(|_, value| Arc::strong_count(value) > 1);
            self.prune_at = PRUNE_AT_MIN.max(2 * self.values.len());
            self.values.shrink_to(self.prune_at);
        }
        self.values.entry(key).or_insert_with(|| Arc::new(new_value())).clone()
    }
}

/// Permits of a [`KeyedSemaphore`], until this is dropped.
pub type KeyedPermit = OwnedSemaphorePermit;

impl<K: Hash + Eq> KeyedSemaphore<K> {
    /// Each key has this many permits.
    #[must_use]
    pub fn new(permits: u32) -> Self {
        Self { permits, keys: Arc::default() }
    }

    /// Waits for permits of a key. A request for more than it has takes all. Cancel-safe.
    pub async fn acquire(&self, key: K, permits: u32) -> KeyedPermit {
        let acquired = self.semaphore(key).acquire_many_owned(permits.min(self.permits)).await;
        acquired.expect("the semaphore is never closed")
    }

    /// Takes permits of a key if they are free now.
    pub fn try_acquire(&self, key: K, permits: u32) -> Option<KeyedPermit> {
        self.semaphore(key).try_acquire_many_owned(permits.min(self.permits)).ok()
    }

    fn semaphore(&self, key: K) -> Arc<Semaphore> {
        self.keys.lock().get(key, || Semaphore::new(self.permits as usize))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_their_own_permits_and_only_unused_keys_are_forgotten() {
        let semaphore = KeyedSemaphore::new(2);
        let held = semaphore.try_acquire(0, 9).unwrap();
        assert!((1..100).all(|key| semaphore.try_acquire(key, 2).is_some()));
        assert!(semaphore.keys.lock().values.len() <= PRUNE_AT_MIN);
        assert!(semaphore.try_acquire(0, 1).is_none());
        drop(held);
        assert!(semaphore.try_acquire(0, 1).is_some());
    }
}

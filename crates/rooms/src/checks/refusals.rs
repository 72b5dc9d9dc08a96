//! Remembers recent refusals, so that a late copy of a refused publish is not stored if its check answers otherwise the second time.
//!
//! Only this node remembers them. The room's next owner asks the check again.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use lru::LruCache;
use parking_lot::Mutex;
use roomkeeper_protocol::RefusedItem;
use roomkeeper_room::NewMessage;
use roomkeeper_types::MessageId;
use tokio::time::Instant;

use super::job::QueueKey;

/// Twice the longest time for which a node tries a publish.
const REMEMBERED: Duration = Duration::from_secs(120);
const REFUSALS_MAX: usize = 16_384;

pub(super) struct Refusals {
    /// Random, so that no client can choose ids whose hash is that of another publish.
    hasher: RandomState,
    /// The first refused message of each publish, by the hash of its room, sender and ids. In the order of their times.
    recent: Mutex<LruCache<u64, (Instant, RefusedItem)>>,
}

impl Refusals {
    pub(super) fn new() -> Self {
        Self { hasher: RandomState::new(), recent: Mutex::new(LruCache::unbounded()) }
    }

    pub(super) fn find(&self, key: &QueueKey, messages: &[NewMessage]) -> Option<RefusedItem> {
        let hash = self.hash(key, messages);
        let mut recent = self.recent.lock();
        while recent.peek_lru().is_some_and(|(_, (time, _))| time.elapsed() >= REMEMBERED) {
            recent.pop_lru();
        }
        recent.peek(&hash).map(|(_, item)| item.clone())
    }

    /// A repeated refusal does not extend the time.
    pub(super) fn add(&self, key: &QueueKey, messages: &[NewMessage], item: &RefusedItem) {
        let hash = self.hash(key, messages);
        let mut recent = self.recent.lock();
        if !recent.contains(&hash) {
            recent.put(hash, (Instant::now(), item.clone()));
        }
        if recent.len() > REFUSALS_MAX {
            recent.pop_lru();
        }
    }

    fn hash(&self, key: &QueueKey, messages: &[NewMessage]) -> u64 {
        let ids: Vec<MessageId> = messages.iter().map(|new| new.id).collect();
        self.hasher.hash_one((&key.room, &key.from, ids))
    }
}

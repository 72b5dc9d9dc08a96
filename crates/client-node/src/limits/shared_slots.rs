//! Admits the watches of one `summaries` once for each shard. The owner reads one user's rooms of a shard in turn, so they are one read.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use roomkeeper_owner::limits::Slot;
use roomkeeper_types::ShardId;

/// The slots of one command. Each is freed with the last watch that holds it.
#[derive(Default)]
pub(crate) struct SharedSlots {
    shards: Mutex<HashMap<ShardId, Arc<tokio::sync::Mutex<Weak<Slot>>>>>,
}

impl SharedSlots {
    /// The shard's slot. If it has none, one watch waits for `entering`, and the others wait for that watch. Cancel-safe.
    pub(crate) async fn enter(&self, shard: ShardId, entering: impl Future<Output = Slot>) -> Arc<Slot> {
        let shared = self.shards.lock().entry(shard).or_default().clone();
        let mut shared = shared.lock().await;
        if let Some(slot) = shared.upgrade() {
            return slot;
        }
        let slot = Arc::new(entering.await);
        *shared = Arc::downgrade(&slot);
        slot
    }
}

//! Admits the watches of one `summaries` once for each owning node.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use roomkeeper_limits::{Priority, Queue, Slot};
use roomkeeper_types::UserId;

/// The slots of one command. Each is freed with the last watch that holds it.
#[derive(Default)]
pub(crate) struct SharedSlots {
    queues: Mutex<Vec<(Arc<Queue>, SharedSlot)>>,
}

type SharedSlot = Arc<tokio::sync::Mutex<Weak<Slot>>>;

impl SharedSlots {
    /// The command's slot in this queue. If it has none, one watch enters the queue, and the others wait for that watch. Cancel-safe.
    pub(crate) async fn enter(&self, queue: &Arc<Queue>, user: UserId) -> Arc<Slot> {
        let shared = self.slot_in(queue);
        let mut shared = shared.lock().await;
        if let Some(slot) = shared.upgrade() {
            return slot;
        }
        let slot = Arc::new(queue.enter(Priority::Low, Some(user)).await);
        *shared = Arc::downgrade(&slot);
        slot
    }

    fn slot_in(&self, queue: &Arc<Queue>) -> SharedSlot {
        let mut queues = self.queues.lock();
        if let Some((_, slot)) = queues.iter().find(|(known, _)| Arc::ptr_eq(known, queue)) {
            return slot.clone();
        }
        let slot = SharedSlot::default();
        queues.push((queue.clone(), slot.clone()));
        slot
    }
}

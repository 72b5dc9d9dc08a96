//! Bounds each user's share of a shard's queue.
//!
//! A shard stores commands in the order in which they arrive. Each socket bounds its own publishes, but a user with many sockets could
//! still queue seconds of work ahead of everybody else. So the excess waits here, behind that user's own publishes only.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_protocol::Publish;
use roomkeeper_types::{ShardId, UserId};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The units of one user's publishes that a shard has in progress. That is 2 MiB, which fills one entry while another replicates.
const UNITS_MAX: u32 = 4_096;
/// A publish takes one unit for each message, and one for each of these bytes.
const UNIT_BYTES: usize = 512;

/// The shares of the users who have published recently.
#[derive(Default)]
pub(super) struct QueueShares(Mutex<HashMap<(ShardId, UserId), QueueShare>>);

/// One user's share of one shard's queue.
#[derive(Clone)]
pub(crate) struct QueueShare(Arc<Semaphore>);

impl QueueShares {
    pub(super) fn of(&self, shard: ShardId, user: &UserId) -> QueueShare {
        let new_share = || QueueShare(Semaphore::new(UNITS_MAX as usize).into());
        self.0.lock().entry((shard, user.clone())).or_insert_with(new_share).clone()
    }

    /// Forgets the shares that nobody uses.
    pub(super) fn sweep(&self) {
        let mut shares = self.0.lock();
        shares.retain(|_, share| Arc::strong_count(&share.0) > 1);
        shares.shrink_to_fit();
    }
}

impl QueueShare {
    /// Waits for a place, which is held until the log has decided. Cancel-safe.
    pub(crate) async fn enter(&self, publish: &Publish) -> OwnedSemaphorePermit {
        let bytes: usize = publish.messages.iter().map(roomkeeper_protocol::NewMessage::content_size).sum();
        self.enter_sized((publish.messages.len(), bytes)).await
    }

    /// The same for a publish of this many messages and bytes.
    pub(crate) async fn enter_sized(&self, (messages, bytes): (usize, usize)) -> OwnedSemaphorePermit {
        let units = u32::try_from(messages + bytes / UNIT_BYTES).unwrap_or(UNITS_MAX);
        self.0.clone().acquire_many_owned(units.min(UNITS_MAX)).await.expect("the semaphore is never closed")
    }
}

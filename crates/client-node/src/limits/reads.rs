//! Bounds the reads of one connection. Only the read itself waits here, so the connection is still read meanwhile.

use roomkeeper_fair::{KeyedPermit, KeyedSemaphore};
use roomkeeper_owner::units::{READ_UNITS, UNITS_MAX};
use roomkeeper_types::NodeId;
use tokio::sync::Semaphore;

/// Joins of one connection that may be in the queues at once, so that a connection with many rooms leaves places to others.
const QUEUED_JOINS_MAX: usize = 32;

/// Additional units that a page takes of a multiplexed connection. So 32 pages may wait or run.
pub(crate) const QUEUED_PAGE_UNITS: u32 = UNITS_MAX / 32 - 1;

/// One connection's share of the queues.
///
/// Replies that may be long have units for each owner, so that a frozen owner holds up only its own rooms. The key `None` is for reads
/// across rooms, and for rooms without an owner.
pub(crate) struct ReadShare {
    pub(crate) joins: Semaphore,
    values: KeyedSemaphore<Option<NodeId>>,
    pages: KeyedSemaphore<Option<NodeId>>,
}

impl Default for ReadShare {
    fn default() -> Self {
        Self {
            joins: Semaphore::new(QUEUED_JOINS_MAX),
            values: KeyedSemaphore::new(UNITS_MAX),
            // Pages must not fill the channel to their owner.
            pages: KeyedSemaphore::new(UNITS_MAX - READ_UNITS),
        }
    }
}

impl ReadShare {
    /// Waits for the units of a view's first value.
    pub(crate) async fn reserve_value(&self, owner: Option<NodeId>) -> KeyedPermit {
        self.values.acquire(owner, READ_UNITS).await
    }

    /// Waits for the units of a page.
    pub(crate) async fn reserve_page(&self, owner: Option<NodeId>) -> KeyedPermit {
        self.pages.acquire(owner, READ_UNITS).await
    }
}

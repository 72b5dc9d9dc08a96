//! Bounds the publishes that all sockets of a node have in flight.
//!
//! With a bound for each socket alone, many busy sockets would queue more than the cluster can store within the timeout, and most
//! publishes would end unknown. A socket that gets no place is not read, so the excess waits at the client.
//!
//! A shard may also be far slower than the node, so each user has a [window](Windows) for each shard.

use std::sync::Arc;

use roomkeeper_fair::{WindowPermit, Windows};
use roomkeeper_types::{ShardId, UserId};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Publishes that a socket may have in flight even if other sockets have used up the shared budget.
const RESERVED_PER_SOCKET: usize = 8;
/// A publish in such a place bypasses its user's window if it costs at most this.
const SMALL_COST: u32 = 8;

/// The budget that a node's sockets share, in the [units](roomkeeper_limits::units) of their commands.
#[derive(Clone)]
pub(crate) struct PublishBudget {
    units: Arc<Semaphore>,
    units_max: u32,
    windows: Arc<Windows<(UserId, ShardId)>>,
}

/// One socket's access to the budget.
pub(crate) struct PublishAllowance {
    reserved: Arc<Semaphore>,
    shared: PublishBudget,
}

/// What a publish holds until it is answered.
pub(crate) struct BacklogPlace {
    _of_node: OwnedSemaphorePermit,
    of_user: Option<WindowPermit>,
}

impl BacklogPlace {
    /// Frees the place of a publish that has succeeded.
    pub(crate) fn finish(self) {
        if let Some(place) = self.of_user {
            place.finish();
        }
    }
}

impl PublishBudget {
    pub(crate) fn new(units_max: u32) -> Self {
        Self { units: Arc::new(Semaphore::new(units_max as usize)), units_max, windows: Arc::default() }
    }

    pub(crate) fn for_socket(&self) -> PublishAllowance {
        PublishAllowance { reserved: Arc::new(Semaphore::new(RESERVED_PER_SOCKET)), shared: self.clone() }
    }
}

impl PublishAllowance {
    /// Waits for a place. `cost` is the publish's [cost](roomkeeper_fair::cost), and `window` names its user and shard. Cancel-safe.
    pub(crate) async fn acquire(
        &self,
        units: u32,
        cost: u32,
        window: impl FnOnce() -> (UserId, ShardId),
    ) -> BacklogPlace {
        let of_node = self.acquire_of_node(units).await;
        let needs_window = cost > SMALL_COST || !Arc::ptr_eq(of_node.semaphore(), &self.reserved);
        let of_user =
            if needs_window { Some(self.shared.windows.acquire(window(), cost).await) } else { None };
        BacklogPlace { _of_node: of_node, of_user }
    }

    async fn acquire_of_node(&self, units: u32) -> OwnedSemaphorePermit {
        let units = units.min(self.shared.units_max);
        let reserved = || self.reserved.clone();
        let shared = || self.shared.units.clone();
        if let Ok(place) = reserved().try_acquire_owned().or_else(|_| shared().try_acquire_many_owned(units))
        {
            return place;
        }
        // Boxed, because an idle client's task is as large as its largest future.
        let first_free = Box::pin(async {
            tokio::select! {
                biased;
                place = reserved().acquire_owned() => place,
                place = shared().acquire_many_owned(units) => place,
            }
        });
        first_free.await.expect("the semaphores are never closed")
    }
}

//! Bounds the searches in progress at a node, because each holds a thread of the reads and a snapshot.
//!
//! Each [account](Account) has one at a time. They share the cores in [steps](roomkeeper_fair::Steps), like all long reads.
//! Each waiting search holds a part of the budget for unread replies, which bounds their number.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_fair::{KeyedPermit, KeyedSemaphore};
use roomkeeper_host::metrics::{Limit, Limited};
use roomkeeper_limits::{Account, Bound, Exceeded};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

const SLOTS: u32 = 8;
/// How long a search waits for its user's turn, and then for a slot.
const WAIT_MAX: Duration = Duration::from_secs(1);

const OF_USER: Bound = Bound::new(Limit::ConcurrentSearches, "searches of one user in progress");
const OF_NODE: Bound =
    Bound::of_busy_node(Limit::ConcurrentSearches, "the node is busy; searches in progress");

pub(crate) struct SearchQueue {
    slots: Arc<Semaphore>,
    turns: KeyedSemaphore<Account>,
    limited: Limited,
}

impl SearchQueue {
    pub(crate) fn new(limited: Limited) -> Self {
        Self { slots: Arc::new(Semaphore::new(SLOTS as usize)), turns: KeyedSemaphore::new(1), limited }
    }

    /// Waits until the account's earlier searches have ended.
    pub(crate) async fn take_turn(&self, account: Account) -> Result<KeyedPermit, Exceeded> {
        let turn = timeout(WAIT_MAX, self.turns.acquire(account, 1)).await;
        turn.map_err(|_| OF_USER.refuse(&self.limited, 1, WAIT_MAX))
    }

    /// Waits for a slot. The caller has its user's turn.
    pub(crate) async fn take_slot(&self) -> Result<OwnedSemaphorePermit, Exceeded> {
        match timeout(WAIT_MAX, self.slots.clone().acquire_owned()).await {
            Ok(slot) => Ok(slot.expect("the semaphore is never closed")),
            Err(_) => Err(OF_NODE.refuse(&self.limited, SLOTS, WAIT_MAX)),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn long_wait_for_the_account_or_for_a_slot_is_refused() {
        let queue = SearchQueue::new(Limited::default());
        let account = |is_heavy| Account { user: "ann".parse().unwrap(), is_heavy };
        let _running = queue.take_turn(account(true)).await.unwrap();
        assert!(queue.take_turn(account(true)).await.is_err());
        assert!(queue.take_turn(account(false)).await.is_ok());
        let slots = join_all((0..=SLOTS).map(|_| queue.take_slot())).await;
        assert_eq!(slots.iter().filter(|slot| slot.is_err()).count(), 1);
    }
}

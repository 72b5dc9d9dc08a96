//! Bounds the searches that run at a node, because each keeps a core busy.
//!
//! Only one search of each [account](Account) waits for a slot, so users take turns, and heavy visitors do not hold up the others.
//! Each waiting search holds a part of the budget for unread replies, which bounds their number.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::work::Account;
use super::{Bound, Exceeded};
use crate::metrics::{Limit, Limited};

const CORES_PER_SLOT: usize = 4;
/// How long a search waits for its user's turn, and then for a slot.
const WAIT_MAX: Duration = Duration::from_secs(1);

const OF_USER: Bound = Bound { kind: Limit::ConcurrentSearches, what: "searches of one user in progress" };
const OF_NODE: Bound =
    Bound { kind: Limit::ConcurrentSearches, what: "the node is busy; searches in progress" };

pub(crate) struct SearchQueue {
    slots: Arc<Semaphore>,
    slots_max: usize,
    /// One permit for each account.
    turns: Mutex<HashMap<Account, Arc<Semaphore>>>,
    limited: Limited,
}

impl SearchQueue {
    pub(crate) fn new(limited: Limited) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self::with_slots((cores / CORES_PER_SLOT).max(1), limited)
    }

    fn with_slots(slots_max: usize, limited: Limited) -> Self {
        Self { slots: Arc::new(Semaphore::new(slots_max)), slots_max, turns: Mutex::default(), limited }
    }

    /// Waits until the account's earlier searches have ended.
    pub(crate) async fn take_turn(&self, account: Account) -> Result<OwnedSemaphorePermit, Exceeded> {
        self.acquire(self.turns_of(account), OF_USER, 1).await
    }

    /// Waits for a slot. The caller has its user's turn.
    pub(crate) async fn take_slot(&self) -> Result<OwnedSemaphorePermit, Exceeded> {
        self.acquire(self.slots.clone(), OF_NODE, self.slots_max).await
    }

    fn turns_of(&self, account: Account) -> Arc<Semaphore> {
        let mut turns = self.turns.lock();
        turns.retain(|_, turn| Arc::strong_count(turn) > 1);
        turns.entry(account).or_insert_with(|| Arc::new(Semaphore::new(1))).clone()
    }

    async fn acquire(
        &self,
        permits: Arc<Semaphore>,
        bound: Bound,
        most: usize,
    ) -> Result<OwnedSemaphorePermit, Exceeded> {
        if let Ok(Ok(permit)) = timeout(WAIT_MAX, permits.acquire_owned()).await {
            return Ok(permit);
        }
        self.limited.of(bound.kind).inc();
        Err(Exceeded { bound, most: u32::try_from(most).unwrap_or(u32::MAX), wait: Some(WAIT_MAX) })
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use tokio::time::sleep;

    use super::*;

    /// Starts one search for each letter, which names its user. A capital is a heavy connection. Returns those that ran, in their order.
    async fn run(users: &str, ms: u64) -> String {
        let queue = SearchQueue::with_slots(1, Limited::default());
        let order = Mutex::new(String::new());
        let search = async |name: char| {
            let user = name.to_ascii_lowercase().to_string().parse().unwrap();
            let account = Account { user, is_heavy: name.is_ascii_uppercase() };
            let _turn = queue.take_turn(account).await.ok()?;
            let _slot = queue.take_slot().await.ok()?;
            order.lock().push(name);
            sleep(Duration::from_millis(ms)).await;
            Some(())
        };
        join_all(users.chars().map(search)).await;
        order.lock().clone()
    }

    #[tokio::test(start_paused = true)]
    async fn users_take_turns_and_a_long_wait_is_refused() {
        assert_eq!(run("aaabbc", 100).await, "abcaba");
        assert_eq!(run("aaaaaa", 400).await, "aaa");
        assert_eq!(run("abcdef", 400).await, "abc");
    }

    #[tokio::test(start_paused = true)]
    async fn heavy_visitors_do_not_hold_up_the_others() {
        assert_eq!(run("AAAa", 100).await, "AaAA");
    }
}

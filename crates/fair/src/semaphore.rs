//! Shared permits, whose waiters stand in a [`FairQueue`].

use std::hash::Hash;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::queue::{FairQueue, Ticket};

/// A semaphore that serves the key which has taken the fewest permits. While permits are free, it looks up no key. Cheap to clone.
#[derive(Clone)]
pub struct FairSemaphore<K> {
    state: Arc<Mutex<State<K>>>,
    permits: u32,
    overdraft: u32,
}

struct State<K> {
    /// Negative while it is overdrawn.
    free: i64,
    waiters: FairQueue<K, Waiter>,
}

struct Waiter {
    permits: u32,
    /// Dropping it wakes the waiter.
    _waiting: oneshot::Sender<()>,
}

/// Permits of a [`FairSemaphore`], until this is dropped.
pub struct FairPermit<K: Hash + Eq + Clone> {
    state: Arc<Mutex<State<K>>>,
    permits: u32,
    /// Set while they are only requested.
    request: Option<(K, Ticket)>,
}

impl<K: Hash + Eq + Clone> FairSemaphore<K> {
    /// A semaphore with this many permits.
    #[must_use]
    pub fn new(permits: u32) -> Self {
        let state = State { free: permits.into(), waiters: FairQueue::default() };
        Self { state: Arc::new(Mutex::new(state)), permits, overdraft: 0 }
    }

    /// Lets each key take this many permits ahead of its share without waiting. All keys together hold at most twice the permits.
    #[must_use]
    pub fn with_overdraft(self, overdraft: u32) -> Self {
        Self { overdraft, ..self }
    }

    /// Waits for permits. A request for more than exist takes all. Cancel-safe.
    pub async fn acquire(&self, key: &K, permits: u32) -> FairPermit<K> {
        let permits = permits.min(self.permits);
        let (ticket, granted) = {
            let mut state = self.state.lock();
            if self.may_pass(&mut state, key, permits) {
                state.free -= i64::from(permits);
                return FairPermit { state: self.state.clone(), permits, request: None };
            }
            let (waiting, granted) = oneshot::channel();
            let ticket = state.waiters.push(key.clone(), permits, Waiter { permits, _waiting: waiting });
            state.grant();
            (ticket, granted)
        };
        let mut permit =
            FairPermit { state: self.state.clone(), permits, request: Some((key.clone(), ticket)) };
        granted.await.ok();
        permit.request = None;
        permit
    }

    /// Takes permits at once, even if none are free.
    #[must_use]
    pub fn force(&self, permits: u32) -> FairPermit<K> {
        let permits = permits.min(self.permits);
        self.state.lock().free -= i64::from(permits);
        FairPermit { state: self.state.clone(), permits, request: None }
    }

    /// How many requests wait.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.state.lock().waiters.len()
    }

    fn may_pass(&self, state: &mut State<K>, key: &K, permits: u32) -> bool {
        let left = state.free - i64::from(permits);
        if left >= 0 && state.waiters.is_empty() {
            return true;
        }
        permits <= self.overdraft
            && left >= -i64::from(self.permits)
            && state.waiters.try_bypass(key.clone(), permits, self.overdraft)
    }
}

impl<K: Hash + Eq + Clone> State<K> {
    fn grant(&mut self) {
        while let Some((waiter, _)) = self.waiters.peek()
            && i64::from(waiter.permits) <= self.free
        {
            self.free -= i64::from(waiter.permits);
            self.waiters.pop();
        }
    }
}

impl<K: Hash + Eq + Clone> Drop for FairPermit<K> {
    fn drop(&mut self) {
        let mut state = self.state.lock();
        let withdrawn = self.request.as_ref().and_then(|(key, ticket)| state.waiters.remove(key, *ticket));
        if withdrawn.is_none() {
            state.free += i64::from(self.permits);
        }
        state.grant();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt;
    use futures::future::join_all;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn waiting_keys_take_turns() {
        let semaphore = FairSemaphore::new(1);
        let order = Mutex::new(String::new());
        let run = async |key: char| {
            let _permit = semaphore.acquire(&key, 9).await;
            order.lock().push(key);
            tokio::time::sleep(Duration::from_millis(1)).await;
        };
        join_all("aaaabbc".chars().map(run)).await;
        assert_eq!(*order.lock(), "aabcaba");
    }

    #[test]
    fn cancelled_request_blocks_nobody_and_returns_what_it_was_granted() {
        let semaphore = FairSemaphore::new(2);
        let held = semaphore.force(1);
        let mut large = Box::pin(semaphore.acquire(&'a', 2));
        let mut small = Box::pin(semaphore.acquire(&'a', 1));
        assert!(large.as_mut().now_or_never().is_none() && small.as_mut().now_or_never().is_none());
        drop(large);
        assert_eq!(semaphore.state.lock().free, 0);
        drop(small);
        drop(held);
        assert_eq!(semaphore.state.lock().free, 2);
    }

    #[test]
    fn overdraft_is_bounded_for_each_key_and_for_all() {
        let semaphore = FairSemaphore::new(3).with_overdraft(2);
        let _held = semaphore.force(3);
        let mut waiting = Box::pin(semaphore.acquire(&'a', 3));
        assert!(waiting.as_mut().now_or_never().is_none());
        let permits = ['a', 'b', 'b', 'b', 'c', 'd'].map(|key| semaphore.acquire(&key, 1).now_or_never());
        assert_eq!(permits.map(|permit| permit.is_some()), [false, true, true, false, true, false]);
    }
}

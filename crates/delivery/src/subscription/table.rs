//! The subscriptions of one client or mirror, and the order of their turns.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_types::{IdMap, RoomName};
use tokio::time::{Instant, sleep_until};

use super::{LogGap, Subscription, Turn};
use crate::fanout::{Ready, SubscriptionId};

/// Pause before a subscription whose ownership is in doubt is checked again. Usually that ownership is over.
pub const SUSPENDED_CHECK: Duration = Duration::from_millis(100);

/// Subscriptions that take turns.
pub struct Subscriptions {
    ready: Arc<Ready>,
    /// Boxed, because the table has spare slots.
    all: IdMap<SubscriptionId, Box<Subscription>>,
    /// Subscriptions that have something to send, in order. Each is here or in `suspended`, at most once.
    due: VecDeque<SubscriptionId>,
    /// Turns until newly woken subscriptions are added to `due`.
    turns_left: usize,
    woken: Vec<SubscriptionId>,
    /// Subscriptions that wait for their ownership or for a budget, and when they are checked again.
    suspended: Vec<SubscriptionId>,
    suspended_until: Instant,
}

impl Subscriptions {
    /// For subscriptions whose waiters use `ready`.
    pub fn new(ready: Arc<Ready>) -> Self {
        Self {
            ready,
            all: IdMap::default(),
            due: VecDeque::new(),
            turns_left: 0,
            woken: Vec::new(),
            suspended: Vec::new(),
            suspended_until: Instant::now(),
        }
    }

    /// Adds a subscription, and gives it a turn.
    pub fn insert(&mut self, subscription: Box<Subscription>) {
        let id = subscription.id;
        self.all.insert(id, subscription);
        // Its waiters may have fired before it arrived, and they fire only once until its turn.
        self.update(id, |_| {});
    }

    /// Ends a subscription.
    pub fn remove(&mut self, id: SubscriptionId) {
        self.all.remove(&id);
    }

    /// `None`: it has ended.
    pub fn get_mut(&mut self, id: SubscriptionId) -> Option<&mut Subscription> {
        self.all.get_mut(&id).map(Box::as_mut)
    }

    /// Changes a subscription, and gives it a turn.
    pub fn update(&mut self, id: SubscriptionId, change: impl FnOnce(&mut Subscription)) {
        let Some(subscription) = self.all.get_mut(&id) else { return };
        change(subscription);
        if !std::mem::replace(&mut subscription.is_due, true) {
            self.due.push_back(id);
        }
    }

    /// Repeats the last heartbeat of each subscription whose room is not `named` in this one.
    pub fn repeat_beats(&mut self, named: &HashSet<RoomName>) {
        for (id, subscription) in &mut self.all {
            let has_work = !named.contains(subscription.room()) && subscription.repeat_beat();
            if has_work && !std::mem::replace(&mut subscription.is_due, true) {
                self.due.push_back(*id);
            }
        }
    }

    /// Resolves when [`Subscriptions::next_due`] may have one again. Cancel-safe.
    pub async fn wait(&mut self) {
        tokio::select! {
            biased;
            () = self.ready.notified() => {}
            () = sleep_until(self.suspended_until), if !self.suspended.is_empty() => {}
        }
    }

    /// Whose turn it is. It may have ended since it was queued. Otherwise [`Subscriptions::requeue`] must follow.
    pub fn next_due(&mut self) -> Option<SubscriptionId> {
        if self.turns_left == 0 {
            self.ready.take(&mut self.woken);
            for at in 0..self.woken.len() {
                self.update(self.woken[at], |_| {});
            }
            self.woken.clear();
            if !self.suspended.is_empty() && Instant::now() >= self.suspended_until {
                self.due.extend(self.suspended.drain(..));
            }
            self.turns_left = self.due.len();
        }
        self.turns_left = self.turns_left.saturating_sub(1);
        self.due.pop_front()
    }

    /// Plans a subscription's next turn by the result of this one. The caller removes a subscription that has ended.
    pub fn requeue(&mut self, id: SubscriptionId, turn: &Result<Turn, LogGap>) {
        let subscription = self.all.get_mut(&id).expect("it has just had its turn");
        match turn {
            Ok(Turn::Push(_)) if subscription.is_caught_up => subscription.is_due = false,
            Ok(Turn::Push(_) | Turn::Page(..) | Turn::MissedHolds) => self.due.push_back(id),
            Ok(Turn::Suspended) => {
                if self.suspended.is_empty() {
                    self.suspended_until = Instant::now() + SUSPENDED_CHECK;
                }
                self.suspended.push(id);
            }
            Ok(Turn::Wait | Turn::Ended | Turn::Deleted | Turn::Rejoin | Turn::Dropped) | Err(_) => {
                subscription.is_due = false;
            }
        }
    }
}

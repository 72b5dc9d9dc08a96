//! Wakes the subscribers of a large and busy room a few at a time.
//!
//! Woken all at once, their tasks would fill the runtime's queues, and every other task would wait behind them: also those that replicate
//! the room's next messages. With short queues, messages are committed while a pass is under way, and share its writes.

use std::sync::Arc;

use super::feed::Feed;
use super::{Hub, Waiter};

/// Subscribers of one room that are woken together.
pub(super) const STEP: usize = 16;

/// The passes that are under way. A feed has one at most, and stays dirty until its end.
#[derive(Default)]
pub(super) struct Passes(Vec<Pass>);

struct Pass {
    feed: Arc<Feed>,
    /// Subscribers that have yet to be woken.
    left: Vec<Arc<Waiter>>,
    step: usize,
}

impl Pass {
    fn new(feed: Arc<Feed>) -> Self {
        let (left, messages) = feed.take_waiters();
        // Steps would only delay a lone message.
        let step = if messages > 1 { STEP } else { left.len() };
        Self { feed, left, step }
    }
}

impl Passes {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Begins a pass for each dirty feed, and wakes the next subscribers of each pass.
    pub(super) fn step(&mut self, hub: &Hub) {
        let dirty = std::mem::take(&mut *hub.dirty.lock());
        self.0.extend(dirty.into_iter().map(Pass::new));
        self.0.retain_mut(|Pass { feed, left, step }| {
            left.drain(left.len().saturating_sub(*step)..).for_each(|waiter| waiter.wake());
            if left.is_empty() && feed.end_pass() {
                hub.mark_dirty(feed);
            }
            !left.is_empty()
        });
    }
}

//! Moves a subscription to its room's next owner. Its position, credit, heartbeats and guard stay.
//!
//! The guard therefore meets each revocation that was stored during the change, in the order of the log.

use std::sync::Arc;

use roomkeeper_types::RoomName;

use super::{Source, Subscription};
use crate::fanout::{Subscriber, SubscriptionId, Waiter};

/// A subscription's access to the messages of one owner.
pub(crate) struct Attachment {
    pub(crate) id: SubscriptionId,
    pub(crate) subscriber: Subscriber,
    pub(crate) waiter: Arc<Waiter>,
    pub(crate) source: Source,
}

impl Attachment {
    pub(crate) fn room(&self) -> &RoomName {
        self.subscriber.room()
    }
}

impl Subscription {
    /// Reads on at another owner. Events have no offsets, so they pause until that owner has checked the user's grant.
    pub(crate) fn reattach(&mut self, Attachment { id, subscriber, waiter, source }: Attachment) {
        assert_eq!(subscriber.life(), self.life(), "a position belongs to one life");
        self.id = id;
        self.is_due = false;
        self.events = None;
        self.watch = None;
        self.unchecked = self.position..self.position;
        self.subscriber = subscriber;
        self.waiter = waiter;
        self.source = source;
    }

    /// Reads on at the owner that has answered a new join, and takes the events from that join.
    pub(crate) fn resume(&mut self, joined: Self) {
        let Self { id, subscriber, waiter, source, events, watch, unchecked, retain_ms, at_join, .. } =
            joined;
        self.reattach(Attachment { id, subscriber, waiter, source });
        if watch.is_some() {
            self.events_from = at_join.end;
        }
        self.events = events;
        self.watch = watch;
        self.unchecked = unchecked;
        self.must_rejoin |= retain_ms != self.retain_ms;
    }
}

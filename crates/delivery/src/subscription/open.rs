//! What a join gives its subscription: a recipient, and the client's choices.

use std::sync::Arc;

use roomkeeper_protocol::{Isolation, Join, JoinOk};

use super::{Credit, Events, Holds, Subscription};
use crate::fanout::{EventKind, MemberId, Newcomer, Ready, SubscriptionId, Waiter};

/// A subscription that is about to begin, and who is woken for it.
#[derive(Clone)]
pub struct Recipient {
    /// The subscription's number.
    pub id: SubscriptionId,
    /// The list of its connection or mirror.
    pub ready: Arc<Ready>,
}

impl Recipient {
    /// Puts the subscription on that list.
    pub fn waiter(&self) -> Arc<Waiter> {
        Waiter::new(self.id, self.ready.clone())
    }
}

impl Subscription {
    /// Applies a client's choices, and adds the events of its mirror's feed from now on. The owner counts the client as this member.
    pub fn for_client(self, recipient: &Recipient, member: MemberId, join: &Join, ok: &JoinOk) -> Self {
        let credit = join.credit.map(|ahead| Credit::new(ahead, self.position, join.consumer.clone()));
        let newcomer = Box::new(Newcomer { id: member, count: ok.members });
        let events = Events::new(&self.subscriber, recipient.waiter())
            .with_presence(Some(newcomer), join.presence == Some(true));
        let holds = (join.isolation == Isolation::Uncommitted)
            .then(|| Box::new(Holds::new(self.subscriber.next_event(EventKind::Hold))));
        Self { credit, skips_items: join.skip_items, holds, ..self }.with_events(events, ok)
    }

    /// Adds the events of holds to the subscription of a mirror, from now on.
    pub fn forward_holds(&mut self) {
        self.forwarded_holds.get_or_insert_with(|| self.subscriber.next_event(EventKind::Hold));
    }
}

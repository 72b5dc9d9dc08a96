//! What a join gives its subscription: a recipient, and the client's choices.

use std::sync::Arc;

use roomkeeper_protocol::{Join, JoinOk};

use super::{Attendance, Credit, Events, Subscription};
use crate::fanout::{MemberId, Newcomer, Ready, SubscriptionId, Waiter};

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
    /// Applies a client's choice of credit and of items.
    pub fn with_choices(self, join: &Join) -> Self {
        let credit = join.credit.map(|ahead| Credit::new(ahead, self.position, join.consumer.clone()));
        Self { credit, skips_items: join.skip_items, ..self }
    }

    /// Adds the events of a mirror's feed to the deliveries, from now on. The owner counts the client as this member.
    pub fn with_mirrored_events(
        self,
        recipient: &Recipient,
        member: MemberId,
        join: &Join,
        ok: &JoinOk,
    ) -> Self {
        let newcomer = Box::new(Newcomer { id: member, count: ok.members });
        let events = Events::new(&self.subscriber, recipient.waiter(), join.isolation)
            .with_presence(Attendance::Relayed(Some(newcomer)), join.presence == Some(true));
        self.with_events(events, ok)
    }
}

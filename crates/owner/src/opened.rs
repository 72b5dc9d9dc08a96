//! Begins a subscription at the feed of a room that this node owns, for a mirror.

use std::sync::Arc;

use roomkeeper_auth::Identity;
use roomkeeper_delivery::fanout::{Subscriber, SubscriptionId, Waiter};
use roomkeeper_delivery::subscription::{Events, PresenceRules, Recipient, Source, Subscription};
use roomkeeper_identity::node_identity;
use roomkeeper_protocol::{Error, From, JoinOk};
use roomkeeper_types::{ConsumerId, LifeId, Offset};

use crate::local::{LocalRoom, Start};

/// A join to a room of this node, with all that it has read. The feed has whatever follows that.
pub(crate) struct Opened {
    pub(crate) start: Start,
    pub(crate) subscriber: Subscriber,
    room: LocalRoom,
    id: SubscriptionId,
    waiter: Arc<Waiter>,
    events: Events,
}

/// Where a join asks to begin.
pub(crate) struct Position {
    pub(crate) life: LifeId,
    pub(crate) from: From,
    pub(crate) consumer: Option<ConsumerId>,
}

impl Opened {
    /// Registers with the room's feed, and only then reads its rows, so that no message falls between the two.
    ///
    /// # Errors
    /// As [`LocalRoom::read_start`].
    pub(crate) async fn new(
        room: LocalRoom,
        identity: &Identity,
        Position { life, from, consumer }: Position,
        recipient: &Recipient,
    ) -> Result<Self, Error> {
        let waiter = recipient.waiter();
        let subscriber = room.rooms.hub.subscribe(&room.name, life, waiter.clone());
        let events = Events::new(&subscriber, recipient.waiter());
        let start = room.read_start(identity, life, from, consumer).await?;
        subscriber.reached(start.ok.next);
        Ok(Self { start, subscriber, room, id: recipient.id, waiter, events })
    }

    /// `None`: the room has no presence.
    pub(crate) fn presence(&self) -> Option<PresenceRules> {
        let info = &self.start.room.info;
        let rules =
            || PresenceRules { counting: self.room.counting(info), max_members: info.options.max_members };
        info.options.presence.then(rules)
    }

    /// The reply to the join, with the members as they are now.
    pub(crate) fn reply(&self) -> JoinOk {
        JoinOk { members: self.room.member_count(&self.start.room), ..self.start.ok.clone() }
    }

    /// Serves a mirror from this offset on, with all events. Its node guards each of its clients.
    pub(crate) fn serve_mirror(self, from: Offset) -> Subscription {
        let presence = self.presence();
        let Self { start, subscriber, room, id, waiter, mut events } = self;
        if let Some(rules) = presence {
            subscriber.count_members(rules.counting);
            events = events.with_presence(None, true);
        }
        let ok = JoinOk { from, actions: None, ..start.ok };
        let identity = node_identity(ok.owner);
        let source = Source::Local(room.owned);
        Subscription::new(id, subscriber, waiter, source, (&ok, None), &identity).with_events(events, &ok)
    }
}

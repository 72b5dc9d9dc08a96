//! Begins a subscription at the feed of a room that this node owns, for a client or a mirror.

use std::sync::Arc;

use roomkeeper_auth::Identity;
use roomkeeper_delivery::fanout::{MemberId, Subscriber, SubscriptionId, Waiter};
use roomkeeper_delivery::subscription::{
    Attendance, Counted, Events, PAGE_BYTES, PresenceRules, Recipient, Source, Subscription, open_holds,
};
use roomkeeper_host::errors;
use roomkeeper_identity::node_identity;
use roomkeeper_protocol::{Error, From, Isolation, Join, JoinOk};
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
    pub(crate) isolation: Isolation,
}

impl Opened {
    /// Registers with the room's feed, and only then reads its rows, so that no message falls between the two.
    ///
    /// # Errors
    /// As [`LocalRoom::read_start`].
    pub(crate) async fn new(
        room: LocalRoom,
        identity: &Identity,
        Position { life, from, consumer, isolation }: Position,
        recipient: &Recipient,
    ) -> Result<Self, Error> {
        let waiter = recipient.waiter();
        let subscriber = room.rooms.hub.subscribe(&room.name, life, waiter.clone());
        let events = Events::new(&subscriber, recipient.waiter(), isolation);
        let start = room.read_start(identity, life, from, consumer).await?;
        subscriber.reached(start.ok.next);
        Ok(Self { start, subscriber, room, id: recipient.id, waiter, events })
    }

    /// Like `new`, for a client's `join`.
    ///
    /// # Errors
    /// As [`LocalRoom::life_to_join`] too.
    pub(crate) async fn of_join(
        room: &LocalRoom,
        identity: &Identity,
        join: &Join,
        recipient: &Recipient,
    ) -> Result<Self, Error> {
        let life = room.life_to_join(identity, join.room.life, join.from).await?;
        let position =
            Position { life, from: join.from, consumer: join.consumer.clone(), isolation: join.isolation };
        Self::new(room.clone(), identity, position, recipient).await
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

    /// Serves the client straight from the room's feed, until this node loses the room.
    ///
    /// # Errors
    /// `rate_limited`: the room is full; the open holds cannot be read.
    pub(crate) async fn serve_client(
        mut self,
        identity: &Identity,
        member: MemberId,
        join: &Join,
    ) -> Result<(JoinOk, Subscription), Error> {
        // Clients are members unless they say otherwise, but hear of others only if they ask.
        if let Some(rules) = self.presence().filter(|_| join.presence != Some(false)) {
            let now = self.room.rooms.access.now();
            let counted = Counted::new(rules, &self.subscriber, member, now)
                .map_err(|full| errors::room_full(&full))?;
            let counted = Attendance::Counted(Box::new(counted));
            self.events = self.events.with_presence(counted, join.presence == Some(true));
        }
        let ok = self.reply();
        let Self { start: Start { to, rows, .. }, subscriber, room, id, waiter, mut events } = self;
        if join.isolation == Isolation::Uncommitted {
            let name = room.name.clone();
            let read = move || open_holds(&rows, (&name, ok.life), None, PAGE_BYTES);
            events.read_open(room.wait_for_rows(read).await?);
        }
        let source = Source::Local(room.owned.clone());
        let subscription = Subscription::new(id, subscriber, waiter, source, (&ok, to), identity);
        let subscription = subscription.with_choices(join).with_events(events, &ok);
        Ok((ok, subscription))
    }

    /// Serves a mirror from this offset on, with all events. Its node guards each of its clients.
    pub(crate) fn serve_mirror(self, from: Offset) -> Subscription {
        let presence = self.presence();
        let Self { start, subscriber, room, id, waiter, mut events } = self;
        if let Some(rules) = presence {
            subscriber.count_members(rules.counting);
            events = events.with_presence(Attendance::Mirror, true);
        }
        let ok = JoinOk { from, actions: None, ..start.ok };
        let identity = node_identity(ok.owner);
        let source = Source::Local(room.owned);
        Subscription::new(id, subscriber, waiter, source, (&ok, start.to), &identity).with_events(events, &ok)
    }
}

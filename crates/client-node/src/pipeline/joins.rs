//! A client's join to the pipeline's room, its credit, and its end.
//!
//! Most subscriptions read this node's [mirror](crate::mirrors), and need neither the pipeline nor an upstream once they have begun. A
//! range, a reader of held messages and a room socket at the owner are served through the upstream, and end with it.

use std::sync::{Arc, Weak};

use roomkeeper_delivery::mirror_wire::JoinAsk;
use roomkeeper_delivery::subscription::{DeliveredFrom, Grant, Subscription};
use roomkeeper_host::metrics::ServedBy;
use roomkeeper_host::{Deadline, Route, errors};
use roomkeeper_limits::{Counted, Exceeded};
use roomkeeper_owner::Call;
use roomkeeper_protocol::{Command, Credit, Error, Heartbeat, Join, Reply, RoomRef, Seen};
use roomkeeper_types::ShardId;
use tokio::time::{Instant, timeout, timeout_at};

use super::Pipeline;
use super::machine::JoinRoute;
use super::upstream::{Joining, Notice, Unanswered};
use crate::client::{Outgoing, Responder};
use crate::mirrors::{self, Followed, NewJoin};

/// A client's last join to a room. It lasts until the client leaves, so it outlasts an idle pipeline.
pub(super) struct Joined {
    /// Counting earlier subscriptions on this connection. Commands without a `life` mean this one.
    pub(super) delivered: DeliveredFrom,
    has_credit: bool,
    /// `None`: the client was told `moved`.
    pub(super) served: Option<Served>,
    /// Among the joins of its user.
    counted: Option<Counted>,
}

/// Where a subscription's messages come from.
pub(super) enum Served {
    Mirror(Weak<Followed>),
    Upstream,
}

/// A subscription that the owner has accepted, and whose reply is queued.
struct Begun {
    delivered: DeliveredFrom,
    served: Served,
}

impl Pipeline {
    pub(super) fn served(&self) -> Option<&Served> {
        self.joined.as_ref()?.served.as_ref()
    }

    /// Joins without an upstream, at whichever node owns the room.
    pub(super) async fn join_anywhere(&mut self, join: &Join, mut responder: Responder, deadline: Deadline) {
        self.await_earlier_commands().await;
        let counted = match self.count_join() {
            Ok(counted) => counted,
            Err(exceeded) => return responder.answer(Err(exceeded.into())),
        };
        let rooms = self.client.rooms.clone();
        let room = self.room.clone();
        let taken = responder.taken();
        let mut call = Call { shard: join.room.life.map(|life| life.shard), ..Call::new(&room, deadline) };
        loop {
            let route = rooms.route(&call).await;
            if matches!(route, Route::Electing(_)) {
                return responder.answer(Err(errors::no_owner()));
            }
            match self.join_mirror(route.tenure().shard, join, responder, deadline).await {
                Ok(begun) => return self.note_join(begun, join, taken, counted),
                Err(unanswered) if deadline.allows_retry() => responder = unanswered,
                Err(unanswered) => return unanswered.answer(Err(errors::no_owner())),
            }
            call.stale = Some(route.tenure());
        }
    }

    /// Joins at the upstream's owner.
    pub(super) async fn join(&mut self, join: &Join, responder: Responder, deadline: Deadline) -> Unanswered {
        let counted = match self.count_join() {
            Ok(counted) => counted,
            Err(exceeded) => {
                responder.answer(Err(exceeded.into()));
                return None;
            }
        };
        let taken = responder.taken();
        let past = self.past();
        let route = self.machine.route(join);
        let joining = match &mut self.upstream {
            Some(upstream) if route == JoinRoute::MirrorIfLinked && upstream.owner() != ServedBy::Here => {
                let shard = upstream.status().tenure.shard;
                self.await_earlier_commands().await;
                let joining = self.join_mirror(shard, join, responder, deadline).await;
                joining.inspect_err(|_| self.tell(Notice::Superseded))
            }
            Some(upstream) => {
                let joining = upstream.join(join, past, responder).await;
                joining.map(|joined| joined.map(|delivered| Begun { delivered, served: Served::Upstream }))
            }
            None => Err(responder),
        };
        joining.map(|begun| self.note_join(begun, join, taken, counted)).err()
    }

    #[expect(clippy::result_large_err, reason = "the error gives the responder back")]
    async fn join_mirror(
        &mut self,
        shard: ShardId,
        join: &Join,
        responder: Responder,
        deadline: Deadline,
    ) -> Joining<Begun> {
        let client = self.client.clone();
        let rooms = &client.rooms;
        // Read once: if the owner sees a token that needs no grant, the subscription must know that.
        let identity = client.identity();
        let recipient = client.new_recipient();
        let waiter = recipient.waiter();
        let ask = JoinAsk {
            room: self.room.clone(),
            life: join.room.life,
            from: join.from,
            consumer: join.consumer.clone(),
            identity: identity.clone().without_end_in(&self.room),
            member: (join.presence != Some(false)).then(|| client.member()),
        };
        let new =
            NewJoin { ask, waiter: waiter.clone(), is_bound: client.is_bound, hold: rooms.config().hold };
        let joining = timeout_at(deadline.reply, client.node.mirrors.join(shard, new));
        let error = match joining.await {
            Ok(Ok(mirrors::Joined { ok, followed, subscriber })) => {
                self.tell(Notice::Mirrored(followed.stops()));
                let followed = Arc::new(followed);
                let delivered = DeliveredFrom { life: ok.life, from: ok.from };
                let begun = Begun { delivered, served: Served::Mirror(Arc::downgrade(&followed)) };
                let source = followed.into_source();
                let subscription =
                    Subscription::new(recipient.id, subscriber, waiter, source, (&ok, None), &identity)
                        .with_choices(join)
                        .with_mirrored_events(&recipient, client.member(), join, &ok);
                client.subscribe(responder, ok, subscription.with_past(self.past()));
                return Ok(Some(begun));
            }
            Ok(Err(refusal)) if refusal.has_moved => return Err(responder),
            Ok(Err(refusal)) => refusal.error,
            Err(_) => errors::timed_out(),
        };
        responder.answer(Err(error));
        Ok(None)
    }

    /// Where an earlier subscription began. A client that joins again without having been sent away starts afresh.
    fn past(&self) -> Option<DeliveredFrom> {
        let was_sent_away = match self.served() {
            Some(Served::Mirror(followed)) => followed.strong_count() == 0,
            Some(Served::Upstream) => false,
            None => true,
        };
        self.joined.as_ref().filter(|_| was_sent_away).map(|joined| joined.delivered)
    }

    /// Counts a join against its user's limit. `None`: it replaces one that is counted.
    fn count_join(&self) -> Result<Option<Counted>, Exceeded> {
        self.joined.is_none().then(|| self.client.rooms.limiter().join(&self.client.user())).transpose()
    }

    fn note_join(&mut self, begun: Option<Begun>, join: &Join, taken: Instant, counted: Option<Counted>) {
        let Some(Begun { mut delivered, served }) = begun else { return };
        if let Some(past) = self.past().filter(|past| past.life == delivered.life) {
            delivered.from = delivered.from.min(past.from);
        }
        let counted = counted.or_else(|| self.joined.take()?.counted);
        self.joined =
            Some(Joined { delivered, has_credit: join.credit.is_some(), served: Some(served), counted });
        if self.machine.on_join(self.window.status(), taken) {
            self.window.reopen();
        }
    }

    /// Passes on what the client says it has received. A client that has not joined misses nothing.
    pub(crate) async fn beat(&mut self, seen: Seen) {
        if self.is_relayed() {
            let heartbeat = Heartbeat { rooms: vec![(Some(self.room.clone()), seen)] };
            // Boxed, because an idle pipeline's task is as large as its largest future.
            Box::pin(
                self.relay(Command::Heartbeat(heartbeat), Responder::internal(self.client.clone(), drop)),
            )
            .await;
        } else if self.served().is_some() {
            self.client.send(Outgoing::Beat(self.room.clone(), Box::new(seen)));
        }
    }

    /// Whether another node keeps the subscription, and sends its messages over the client's channel.
    fn is_relayed(&self) -> bool {
        matches!(self.served(), Some(Served::Upstream)) && matches!(self.owner(), ServedBy::Other(_))
    }

    /// Sends that node a command about the subscription.
    async fn relay(&mut self, command: Command, responder: Responder) {
        let deadline = Deadline::of_command(&self.client.rooms.config(), responder.taken());
        let upstream = self.upstream.as_mut().expect("a relayed subscription has an upstream");
        // A responder that comes back answers as it is dropped.
        drop(upstream.execute(command, responder, deadline).await);
    }

    pub(super) async fn leave(&mut self, responder: Responder) {
        let is_relayed = self.is_relayed();
        let joined = self.joined.take();
        if self.machine.on_leave(joined.is_some(), self.window.status(), responder.taken()) {
            self.window.reopen();
        }
        let served = joined.and_then(|joined| joined.served);
        let followed = match &served {
            Some(Served::Mirror(followed)) => followed.upgrade(),
            Some(Served::Upstream) | None => None,
        };
        self.client.send(Outgoing::Unsubscribe(self.room.clone()));
        if let Some(followed) = followed {
            // An owner that does not answer is about to lose all its members.
            let hold = self.client.rooms.config().hold;
            drop(timeout(hold, followed.leave()).await);
        }
        if is_relayed {
            return self.relay(Command::Leave(RoomRef::default()), responder).await;
        }
        if matches!(served, Some(Served::Mirror(_))) {
            self.tell(Notice::Mirrored(None));
            self.await_earlier_commands().await;
        }
        responder.answer(Ok(Reply::Leave));
    }

    /// Adds credit where the client's messages come from: at this node, unless the owner sends them to this client alone.
    pub(super) async fn credit(&mut self, credit: Credit, responder: Responder) {
        let Some(joined) = &self.joined else {
            return responder.answer(Err(Error::bad_request("credit: join the room first")));
        };
        if joined.served.is_none() {
            // The command crossed `moved` in transit, which is not the client's mistake. The next join has its own credit.
            return responder.answer(Ok(Reply::Credit));
        }
        if credit.room.life.is_some_and(|meant| meant != joined.delivered.life) {
            return responder.answer(Err(errors::recreated(joined.delivered.life)));
        }
        if !joined.has_credit {
            return responder.answer(Err(Error::bad_request("credit: the room was joined without credit")));
        }
        if self.is_relayed() {
            return self.relay(Command::Credit(credit), responder).await;
        }
        responder.answer(Ok(Reply::Credit));
        self.client.send(Outgoing::Grant(self.room.clone(), Grant::More(credit.more)));
    }
}

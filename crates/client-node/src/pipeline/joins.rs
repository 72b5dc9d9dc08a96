//! A client's join to the pipeline's room, its credit, and its end.
//!
//! A subscription reads this node's [mirror](crate::mirrors), and needs neither the pipeline nor an upstream once it has begun.

use std::sync::{Arc, Weak};

use roomkeeper_delivery::mirror_wire::JoinAsk;
use roomkeeper_delivery::subscription::{DeliveredFrom, Grant, Subscription};
use roomkeeper_host::{Deadline, Route, errors};
use roomkeeper_limits::Counted;
use roomkeeper_owner::Call;
use roomkeeper_protocol::{Credit, Error, From, Join, JoinOk, Reply};
use roomkeeper_types::ShardId;
use tokio::time::{timeout, timeout_at};

use super::Pipeline;
use crate::client::{Outgoing, Responder};
use crate::mirrors::{self, Followed, NewJoin};

/// A client's last join to a room. It lasts until the client leaves, so it outlasts an idle pipeline.
pub(super) struct Joined {
    /// Counting earlier subscriptions on this connection. Commands without a `life` mean this one.
    pub(super) delivered: DeliveredFrom,
    has_credit: bool,
    /// `None`: the pipeline has told the client `moved`.
    pub(super) followed: Option<Weak<Followed>>,
    /// Among the joins of its user.
    counted: Option<Counted>,
}

/// A join that the owner has accepted.
struct Begun {
    ok: JoinOk,
    followed: Weak<Followed>,
    subscription: Subscription,
}

/// Why a join has not begun.
enum NotJoined {
    Refused(Error),
    /// The room's next owner should be asked.
    Moved,
}

impl Pipeline {
    pub(super) fn followed(&self) -> Option<&Weak<Followed>> {
        self.joined.as_ref()?.followed.as_ref()
    }

    /// Joins at whichever node owns the room.
    pub(super) async fn join(&mut self, join: &Join, responder: Responder, deadline: Deadline) {
        self.await_earlier_commands().await;
        let rooms = self.client.rooms.clone();
        // A join that replaces another is counted already.
        let counted = match self.joined.is_none().then(|| rooms.limiter().join(&self.client.user())) {
            Some(Err(exceeded)) => return responder.answer(Err(exceeded.into())),
            counted => counted.and_then(Result::ok),
        };
        let room = self.room.clone();
        let mut call = Call { shard: join.room.life.map(|life| life.shard), ..Call::new(&room, deadline) };
        let Begun { ok, followed, subscription } = loop {
            let route = rooms.route(&call).await;
            if matches!(route, Route::Electing(_)) {
                return responder.answer(Err(errors::no_owner()));
            }
            match self.join_mirror(route.tenure().shard, join, deadline).await {
                Ok(begun) => break begun,
                Err(NotJoined::Moved) if deadline.allows_retry() => call.stale = Some(route.tenure()),
                Err(NotJoined::Moved) => return responder.answer(Err(errors::no_owner())),
                Err(NotJoined::Refused(error)) => return responder.answer(Err(error)),
            }
        };
        let past = self.past();
        let since = past.filter(|past| past.life == ok.life).map_or(ok.from, |past| past.from.min(ok.from));
        self.joined = Some(Joined {
            delivered: DeliveredFrom { life: ok.life, from: since },
            has_credit: join.credit.is_some(),
            followed: Some(followed),
            counted: counted.or_else(|| self.joined.take()?.counted),
        });
        if self.machine.on_join(self.window.status(), responder.taken()) {
            self.window.reopen();
        }
        self.client.subscribe(responder, ok, subscription.with_past(past));
    }

    async fn join_mirror(
        &mut self,
        shard: ShardId,
        join: &Join,
        deadline: Deadline,
    ) -> Result<Begun, NotJoined> {
        let client = self.client.clone();
        // Read once: if the owner sees a token that needs no grant, the subscription must know that.
        let identity = client.identity();
        let recipient = client.new_recipient();
        let waiter = recipient.waiter();
        // A range ends here, because the feed goes on for other subscribers.
        let (from, to) = match join.from {
            From::Range(from, to) => (From::Offset(from), Some(to)),
            from => (from, None),
        };
        let ask = JoinAsk {
            room: self.room.clone(),
            life: join.room.life,
            from,
            consumer: join.consumer.clone(),
            identity: identity.clone().without_end_in(&self.room),
            member: (join.presence != Some(false)).then(|| client.member()),
        };
        let new = NewJoin { ask, waiter: waiter.clone(), hold: client.rooms.config().hold };
        let joining = timeout_at(deadline.reply, client.node.mirrors.join(shard, new));
        let mirrors::Joined { ok, followed, subscriber } = match joining.await {
            Ok(Ok(joined)) => joined,
            Ok(Err(refusal)) if refusal.has_moved => return Err(NotJoined::Moved),
            Ok(Err(refusal)) => return Err(NotJoined::Refused(refusal.error)),
            Err(_) => return Err(NotJoined::Refused(errors::timed_out())),
        };
        followed.check_isolation(join.isolation).map_err(NotJoined::Refused)?;
        let followed = Arc::new(followed);
        let weak = Arc::downgrade(&followed);
        let source = followed.into_source();
        let subscription = Subscription::new(recipient.id, subscriber, waiter, source, (&ok, to), &identity)
            .for_client(&recipient, client.member(), join, &ok);
        Ok(Begun { ok, followed: weak, subscription })
    }

    /// Where an earlier subscription began. A client that joins again without having been sent away starts afresh.
    fn past(&self) -> Option<DeliveredFrom> {
        let was_sent_away = self.followed().is_none_or(|followed| followed.strong_count() == 0);
        self.joined.as_ref().filter(|_| was_sent_away).map(|joined| joined.delivered)
    }

    /// Passes on what the client's last heartbeat says it has received. A client that has not joined misses nothing.
    pub(super) fn beat(&mut self) {
        let seen = self.shared.beat.lock().take().expect("it was stored before its entry");
        if self.followed().is_some() {
            self.client.send(Outgoing::Beat(self.room.clone(), seen));
        }
    }

    pub(super) async fn leave(&mut self, responder: Responder) {
        let joined = self.joined.take();
        if self.machine.on_leave(joined.is_some(), self.window.status(), responder.taken()) {
            self.window.reopen();
        }
        // Before the subscription ends, which would take the member out without a wait.
        let followed = joined.and_then(|joined| joined.followed).map(|followed| followed.upgrade());
        self.client.send(Outgoing::Unsubscribe(self.room.clone()));
        if let Some(followed) = followed {
            if let Some(followed) = followed {
                // An owner that does not answer is about to lose all its members.
                drop(timeout(self.client.rooms.config().hold, followed.leave()).await);
            }
            self.await_earlier_commands().await;
        }
        responder.answer(Ok(Reply::Leave));
    }

    pub(super) fn credit(&mut self, credit: &Credit, responder: Responder) {
        let Some(joined) = &self.joined else {
            return responder.answer(Err(Error::bad_request("credit: join the room first")));
        };
        if joined.followed.is_none() {
            // The command crossed `moved` in transit, which is not the client's mistake. The next join has its own credit.
            return responder.answer(Ok(Reply::Credit));
        }
        if credit.room.life.is_some_and(|meant| meant != joined.delivered.life) {
            return responder.answer(Err(errors::recreated(joined.delivered.life)));
        }
        if !joined.has_credit {
            return responder.answer(Err(Error::bad_request("credit: the room was joined without credit")));
        }
        responder.answer(Ok(Reply::Credit));
        self.client.send(Outgoing::Grant(self.room.clone(), Grant::More(credit.more)));
    }
}

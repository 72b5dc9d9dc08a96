//! Everything that a client receives, in order: replies, pushes, and the messages of its subscriptions.
//!
//! Subscriptions are pulled, so a slow client costs a position and no queue. They take turns, and the client's queue is emptied
//! between any two turns. A reply therefore waits for one batch at most, however far the client lags.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use futures::StreamExt;
use futures::channel::mpsc::{self, UnboundedReceiver};
use roomkeeper_delivery::fanout::{SharedPush, SubscriptionId};
use roomkeeper_delivery::subscription::{SUSPENDED_CHECK, Subscriptions, Turn};
use roomkeeper_delivery::watches::Unwritten;
use roomkeeper_identity::Principal;
use roomkeeper_limits::{Charge, Peer};
use roomkeeper_protocol::{CloseCode, CommandId, Error, ErrorCode, OwnerHint, Push, Reply};
use roomkeeper_types::{LifeId, RoomName};
use tokio::time::{Instant, sleep, timeout_at};

use super::pairing::{self, Pairing};
use super::{Claim, Client, Outgoing, Scope, compact};
use crate::node::ClientNode;

/// One thing for a transport to send.
pub enum Delivery {
    /// The reply to a command. Drop the claim once the reply is written.
    Reply(CommandId, Box<Result<Reply, Error>>, Claim),
    /// Messages, or any other push.
    Push(Arc<SharedPush>),
    /// The connection has to end, for this reason.
    Close(CloseCode, Cow<'static, str>),
}

/// The receiving side of a [`Client`]. Call [`Deliveries::next`] until it returns `None`, flush, and wait for [`Deliveries::ready`].
pub struct Deliveries {
    client: Arc<Client>,
    queue: UnboundedReceiver<Outgoing>,
    /// Taken from the queue by `ready`.
    received: Option<Outgoing>,
    subscriptions: Subscriptions,
    rooms: HashMap<RoomName, SubscriptionId>,
    /// The charges of the last two pages of the log. A transport may have queued one, and wait with the other.
    unwritten: [Option<Box<Charge>>; 2],
    pairing: Pairing,
    /// Set while a write waits for the other half of a pair.
    write_by: Option<Instant>,
}

impl Deliveries {
    /// A new client, and its deliveries.
    pub(crate) fn open(
        node: Arc<ClientNode>,
        principal: Principal,
        peer: Option<Peer>,
        scope: &Scope,
    ) -> (Arc<Client>, Box<Self>) {
        let (out, queue) = mpsc::unbounded();
        let client = Arc::new(Client::new(node, principal, peer, scope, out));
        let deliveries = Self {
            client: client.clone(),
            queue,
            received: None,
            subscriptions: Subscriptions::new(client.ready.clone()),
            rooms: HashMap::new(),
            unwritten: [None, None],
            pairing: Pairing::default(),
            write_by: None,
        };
        // Boxed: it is passed through several async functions, and each would reserve room for it.
        (client, Box::new(deliveries))
    }

    /// Resolves when [`Deliveries::next`] may have something again. Cancel-safe.
    pub async fn ready(&mut self) {
        // The transport has flushed.
        self.unwritten = [None, None];
        self.changed().await;
    }

    async fn changed(&mut self) {
        tokio::select! {
            biased;
            received = self.queue.next(), if self.received.is_none() => self.received = received,
            () = self.subscriptions.wait() => {}
        }
    }

    /// The next delivery, or `None` if there is nothing now. May read the log, and is not cancel-safe.
    pub async fn next(&mut self) -> Option<Delivery> {
        loop {
            let delivery = match self.received.take().or_else(|| self.queue.try_recv().ok()) {
                Some(outgoing) => self.apply(outgoing),
                None => {
                    let id = self.subscriptions.next_due()?;
                    self.turn(id).await
                }
            };
            let delivery = match delivery {
                Some(Delivery::Push(push)) => self.adapt(push).map(Delivery::Push),
                other => other,
            };
            if delivery.is_some() {
                return delivery;
            }
        }
    }

    /// As [`Deliveries::next`], but lets an ack and the sender's copy share a write.
    pub async fn next_of_write(&mut self) -> Option<Delivery> {
        loop {
            if let Some(mut delivery) = self.next().await {
                self.pairing.add(&mut delivery, &self.client);
                return Some(delivery);
            }
            let is_next = |room: &RoomName, offset| {
                let subscription = self.rooms.get(room).and_then(|id| self.subscriptions.get_mut(*id));
                subscription.is_some_and(|subscription| subscription.will_deliver(offset))
            };
            if self.pairing.lacks_half(&self.client, is_next) {
                let until = *self.write_by.get_or_insert_with(|| Instant::now() + pairing::WAIT_MAX);
                // Boxed, because an idle client's task is as large as its largest future.
                if Instant::now() < until && Box::pin(timeout_at(until, self.changed())).await.is_ok() {
                    continue;
                }
            }
            self.pairing.end_write();
            self.write_by = None;
            return None;
        }
    }

    /// Waits for the next delivery. Not cancel-safe.
    pub async fn wait(&mut self) -> Delivery {
        loop {
            match self.next().await {
                Some(delivery) => return delivery,
                None => self.ready().await,
            }
        }
    }

    /// Whether the node's budget for unread bytes has room for so many more of this client's.
    #[must_use]
    pub fn has_room(&self, bytes: usize) -> bool {
        self.client.rooms.limiter().has_room(&self.client.user(), bytes)
    }

    /// Counts a transport's own copy of pushes against that budget.
    #[must_use]
    pub fn charge(&self, bytes: usize) -> Charge {
        self.client.rooms.limiter().overdraw(&self.client.user(), bytes)
    }

    /// The push as this client gets it, if at all.
    fn adapt(&self, mut push: Arc<SharedPush>) -> Option<Arc<SharedPush>> {
        if let Some(socket) = &self.client.room_socket {
            push = socket.pass(push)?;
        }
        if self.client.is_compact() { compact::shorten(&self.client, push) } else { Some(push) }
    }

    fn apply(&mut self, outgoing: Outgoing) -> Option<Delivery> {
        let client = &self.client;
        let may_receive = |room| !client.is_cut_off() && client.may_receive(room) && !client.has_lost(room);
        match outgoing {
            // Without the pushes before it, this reply would say that nothing has changed.
            Outgoing::Reply(id, result, claim)
                if client.is_cut_off() && matches!(*result, Ok(Reply::Summaries(_))) =>
            {
                let error = Error::new(ErrorCode::Unavailable, "the connection ends; connect again");
                return Some(Delivery::Reply(id, Box::new(Err(error)), claim));
            }
            Outgoing::Reply(id, result, claim) => return Some(Delivery::Reply(id, result, claim)),
            Outgoing::Close(code, reason) => return Some(Delivery::Close(code, reason)),
            Outgoing::Push(push) => return (!client.is_cut_off()).then_some(Delivery::Push(push)),
            Outgoing::View(view, ticket) => match client.watches.take(&view, ticket) {
                Unwritten::Value(push) => return may_receive(&view.room).then_some(Delivery::Push(push)),
                Unwritten::Nothing => {}
                Unwritten::Doubtful => {
                    let client = Arc::downgrade(client);
                    tokio::spawn(async move {
                        sleep(SUSPENDED_CHECK).await;
                        if let Some(client) = client.upgrade() {
                            client.send(Outgoing::View(view, ticket));
                        }
                    });
                }
            },
            // A new token forbade this join while it was in flight. Its pipeline is about to learn that.
            Outgoing::Subscribe(it) if !client.may_receive(it.room()) => self.unsubscribe(it.room()),
            Outgoing::Subscribe(mut subscription) => {
                subscription.note_token(client.principal().identity());
                let (id, room) = (subscription.id, subscription.room().clone());
                self.unsubscribe(&room);
                self.client.note_deleted(&room, false);
                self.rooms.insert(room, id);
                self.subscriptions.insert(subscription);
            }
            Outgoing::Unsubscribe(room) => {
                self.unsubscribe(&room);
                self.client.note_deleted(&room, false);
            }
            // The pipelines tell the client.
            Outgoing::Recheck => {
                let identity = client.identity();
                for (_, id) in self.rooms.extract_if(|room, _| !client.may_receive(room)) {
                    self.subscriptions.remove(id);
                }
                for id in self.rooms.values() {
                    self.subscriptions.update(*id, |subscription| subscription.note_token(&identity));
                }
            }
            Outgoing::Grant(room, grant) => {
                self.subscriptions.update(*self.rooms.get(&room)?, |it| it.grant(&grant))
            }
            Outgoing::Beat(room, seen) => {
                let resumed = client.resumed();
                self.subscriptions.update(*self.rooms.get(&room)?, |it| it.beat(*seen, resumed));
            }
            Outgoing::RepeatBeats(named) => self.subscriptions.repeat_beats(&named),
        }
        None
    }

    fn unsubscribe(&mut self, room: &RoomName) {
        if let Some(id) = self.rooms.remove(room) {
            self.subscriptions.remove(id);
        }
    }

    async fn turn(&mut self, id: SubscriptionId) -> Option<Delivery> {
        let client = &self.client;
        let subscription = self.subscriptions.get_mut(id).filter(|_| !client.is_cut_off())?;
        let turn = match client.has_lost(subscription.room()) {
            // The join is refused, unless a fresh token arrives first.
            true => Ok(Turn::Rejoin),
            false => subscription.turn(&*client.rooms).await,
        };
        self.subscriptions.requeue(id, &turn);
        match turn {
            Ok(Turn::Push(push)) => Some(Delivery::Push(push)),
            Ok(Turn::Page(push, charge)) => {
                self.unwritten = [self.unwritten[1].take(), charge];
                Some(Delivery::Push(push))
            }
            Ok(Turn::Wait | Turn::Suspended | Turn::MissedHolds) => None,
            Ok(Turn::Ended) => self.end(id, |_, _, _| None),
            Ok(Turn::Deleted) => self.end(id, |client, room, life| {
                client.note_deleted(&room, true);
                Some(Push::Deleted { room, life })
            }),
            // The client joins again and learns what is wrong, so it misses no message unknowingly.
            Ok(Turn::Rejoin) => self.end(id, |_, room, _| Some(Push::Moved(OwnerHint::unknown(room)))),
            Ok(Turn::Dropped) => self.end(id, |client, room, life| {
                // `moved` ends these too.
                client.watches.end_lines(&room);
                client.unserved.notify_one();
                let route = client.rooms.host().route(life.shard);
                Some(Push::Moved(client.rooms.owner_hint(&room, &route)))
            }),
            Err(gap) => self.end(id, |_, room, _| {
                tracing::warn!(%room, %gap, "a subscription cannot go on");
                Some(Push::Moved(OwnerHint::unknown(room)))
            }),
        }
    }

    /// Removes a subscription, and returns its last push.
    fn end(
        &mut self,
        id: SubscriptionId,
        last_push: impl FnOnce(&Client, RoomName, LifeId) -> Option<Push>,
    ) -> Option<Delivery> {
        let subscription = self.subscriptions.get_mut(id)?;
        let room = subscription.room().clone();
        let life = subscription.life();
        self.unsubscribe(&room);
        last_push(&self.client, room, life).map(|push| Delivery::Push(SharedPush::new(push)))
    }
}

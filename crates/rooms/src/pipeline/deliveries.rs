//! Everything that a client receives, in order: replies, pushes, and the messages of its subscriptions.
//!
//! Subscriptions are pulled, so a slow client costs a position and no queue. They take turns, and the client's queue is emptied
//! between any two turns. A reply therefore waits for one batch at most, however far the client lags.

use std::borrow::Cow;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::channel::mpsc::{self, UnboundedReceiver};
use roomkeeper_identity::Principal;
use roomkeeper_protocol::{CloseCode, CommandId, Error, OwnerHint, Push, Reply};
use roomkeeper_types::RoomName;
use tokio::time::{Instant, sleep, sleep_until};

use super::client::{Claim, Client, Outgoing, Scope};
use super::watches::Unwritten;
use crate::fanout::{SharedPush, SubscriptionId};
use crate::limits::{Charge, Peer};
use crate::rooms::Rooms;
use crate::subscription::{Subscription, Turn};

/// Pause before a subscription whose ownership is in doubt is checked again. Usually that ownership is over.
const SUSPENDED_CHECK: Duration = Duration::from_millis(100);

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
    /// Boxed, because the table has spare slots.
    subscriptions: HashMap<SubscriptionId, Box<Subscription>>,
    rooms: HashMap<RoomName, SubscriptionId>,
    /// Subscriptions that have something to send, in order. Each is here or in `suspended`, at most once.
    due: VecDeque<SubscriptionId>,
    /// Turns until newly woken subscriptions are added to `due`.
    turns_left: usize,
    woken: Vec<SubscriptionId>,
    /// Subscriptions that wait for their ownership or for a budget, and when they are checked again.
    suspended: Vec<SubscriptionId>,
    suspended_until: Instant,
    /// The charges of the last two pages of the log. A transport may have queued one, and wait with the other.
    unwritten: [Option<Box<Charge>>; 2],
}

impl Deliveries {
    /// A new client, and its deliveries.
    pub(crate) fn open(
        rooms: Arc<Rooms>,
        principal: Principal,
        peer: Option<Peer>,
        scope: &Scope,
    ) -> (Arc<Client>, Box<Self>) {
        let (out, queue) = mpsc::unbounded();
        let client = Arc::new(Client::new(rooms, principal, peer, scope, out));
        let deliveries = Self {
            client: client.clone(),
            queue,
            received: None,
            subscriptions: HashMap::new(),
            rooms: HashMap::new(),
            due: VecDeque::new(),
            turns_left: 0,
            woken: Vec::new(),
            suspended: Vec::new(),
            suspended_until: Instant::now(),
            unwritten: [None, None],
        };
        // Boxed: it is passed through several async functions, and each would reserve room for it.
        (client, Box::new(deliveries))
    }

    /// Resolves when [`Deliveries::next`] may have something again. Cancel-safe.
    pub async fn ready(&mut self) {
        // The transport has flushed.
        self.unwritten = [None, None];
        tokio::select! {
            biased;
            received = self.queue.next(), if self.received.is_none() => self.received = received,
            () = self.client.ready.notified() => {}
            () = sleep_until(self.suspended_until), if !self.suspended.is_empty() => {}
        }
    }

    /// The next delivery, or `None` if there is nothing now. May read the log, and is not cancel-safe.
    pub async fn next(&mut self) -> Option<Delivery> {
        loop {
            let delivery = match self.received.take().or_else(|| self.queue.try_recv().ok()) {
                Some(outgoing) => self.apply(outgoing),
                None => {
                    let id = self.next_due()?;
                    self.turn(id).await
                }
            };
            if delivery.is_some() {
                return delivery;
            }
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
        self.client.rooms.limiter.has_room(&self.client.user(), bytes)
    }

    /// Counts a transport's own copy of pushes against that budget.
    #[must_use]
    pub fn charge(&self, bytes: usize) -> Charge {
        self.client.rooms.limiter.overdraw(&self.client.user(), bytes)
    }

    fn next_due(&mut self) -> Option<SubscriptionId> {
        if self.turns_left == 0 {
            self.client.ready.take(&mut self.woken);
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

    fn apply(&mut self, outgoing: Outgoing) -> Option<Delivery> {
        let client = &self.client;
        let may_receive = |room| !client.is_cut_off() && client.may_receive(room) && !client.has_lost(room);
        match outgoing {
            Outgoing::Reply(id, result, claim) => return Some(Delivery::Reply(id, result, claim)),
            Outgoing::Close(code, reason) => return Some(Delivery::Close(code, reason)),
            Outgoing::Push(push) => return (!client.is_cut_off()).then_some(Delivery::Push(push)),
            Outgoing::Relayed(room, push, _permit) => {
                let subscription = self.rooms.get(&room).and_then(|id| self.subscriptions.get(id));
                let is_unchecked = subscription.is_some_and(|it| it.has_lost_exemption());
                return (may_receive(&room) && !is_unchecked).then_some(Delivery::Push(push));
            }
            Outgoing::View(view) => match client.watches.take(&view) {
                Unwritten::Value(push) => return may_receive(&view.room).then_some(Delivery::Push(push)),
                Unwritten::Nothing => {}
                Unwritten::Doubtful => {
                    let client = Arc::downgrade(client);
                    tokio::spawn(async move {
                        sleep(SUSPENDED_CHECK).await;
                        if let Some(client) = client.upgrade() {
                            client.send(Outgoing::View(view));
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
                self.subscriptions.insert(id, subscription);
                // Its waiters may have fired before it arrived, and they fire only once until its turn.
                self.update(id, |_| {});
            }
            Outgoing::Reattach(to) => self.transfer(to.room().clone(), |it| it.reattach(*to)),
            Outgoing::Resume(joined) => self.transfer(joined.room().clone(), |it| it.resume(*joined)),
            Outgoing::Unsubscribe(room) => {
                self.unsubscribe(&room);
                self.client.note_deleted(&room, false);
            }
            // The pipelines tell the client.
            Outgoing::Recheck => {
                let identity = client.identity();
                self.subscriptions.values_mut().for_each(|subscription| subscription.note_token(&identity));
                self.subscriptions.retain(|_, subscription| client.may_receive(subscription.room()));
                self.rooms.retain(|_, id| self.subscriptions.contains_key(id));
            }
            Outgoing::Grant(room, grant) => self.update(*self.rooms.get(&room)?, |it| it.grant(&grant)),
            Outgoing::Beat(room, seen) => {
                let resumed = client.resumed();
                self.update(*self.rooms.get(&room)?, |it| it.beat(*seen, resumed));
            }
        }
        None
    }

    /// Changes a subscription, and gives it a turn.
    fn update(&mut self, id: SubscriptionId, change: impl FnOnce(&mut Subscription)) {
        let Some(subscription) = self.subscriptions.get_mut(&id) else { return };
        change(subscription);
        if !std::mem::replace(&mut subscription.is_due, true) {
            self.due.push_back(id);
        }
    }

    /// Moves the room's subscription to another owner, which gives it a new id. One that has ended meanwhile stays ended.
    fn transfer(&mut self, room: RoomName, change: impl FnOnce(&mut Subscription)) {
        let Some(mut subscription) = self.rooms.get(&room).and_then(|id| self.subscriptions.remove(id))
        else {
            return;
        };
        change(&mut subscription);
        let id = subscription.id;
        self.rooms.insert(room, id);
        self.subscriptions.insert(id, subscription);
        self.update(id, |_| {});
    }

    fn unsubscribe(&mut self, room: &RoomName) {
        if let Some(id) = self.rooms.remove(room) {
            self.subscriptions.remove(&id);
        }
    }

    async fn turn(&mut self, id: SubscriptionId) -> Option<Delivery> {
        // It may have ended since it was queued.
        let subscription = self.subscriptions.get_mut(&id).filter(|_| !self.client.is_cut_off())?;
        let turn = match self.client.has_lost(subscription.room()) {
            // The join is refused, unless a fresh token arrives first.
            true => Ok(Turn::Rejoin),
            false => subscription.turn(&self.client.rooms).await,
        };
        subscription.is_due = matches!(turn, Ok(Turn::Push(_) | Turn::Page(..) | Turn::Suspended));
        let room = || subscription.room().clone();
        let last_push = match turn {
            Ok(Turn::Push(push)) => {
                self.due.push_back(id);
                return Some(Delivery::Push(push));
            }
            Ok(Turn::Page(push, charge)) => {
                self.unwritten = [self.unwritten[1].take(), charge];
                self.due.push_back(id);
                return Some(Delivery::Push(push));
            }
            Ok(Turn::Wait) => return None,
            Ok(Turn::Suspended) => {
                if self.suspended.is_empty() {
                    self.suspended_until = Instant::now() + SUSPENDED_CHECK;
                }
                self.suspended.push(id);
                return None;
            }
            Ok(Turn::Ended) => None,
            Ok(Turn::Deleted) => {
                self.client.note_deleted(&room(), true);
                Some(Push::Deleted { room: room(), life: subscription.life() })
            }
            // The client joins again and learns what is wrong, so it misses no message unknowingly.
            ended @ (Ok(Turn::Rejoin) | Err(_)) => {
                if let Err(gap) = &ended {
                    tracing::warn!(room = %room(), %gap, "a subscription cannot go on");
                }
                match ended {
                    _ if !self.client.is_bound => {}
                    // The reply to the user's own `revoke` may still be on its way.
                    Ok(_) => self.client.end(CloseCode::Moved, "join again"),
                    Err(_) => self.client.close_with(CloseCode::Moved, "join again"),
                }
                Some(Push::Moved(OwnerHint::unknown(room())))
            }
        };
        let room = room();
        self.unsubscribe(&room);
        last_push.map(|push| Delivery::Push(SharedPush::new(push)))
    }
}

//! A client's place in a room that another node owns.
//!
//! Each client has its own socket to each owner that it needs. It carries the client's commands in order, and brings
//! back what is for this client alone. The owner knows the subscription and decides where it begins, but grants it no
//! credit: messages come to this node once, over its link, and go from here to all its clients. Clients that also
//! read held messages get everything over their own socket, since a held message must arrive before its confirmation,
//! and two sockets keep no common order.

use std::collections::HashMap;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use roomkeeper_auth::Behalf;
use roomkeeper_protocol::{
    Codec, Command, Error, ErrorCode, From, Heartbeat, Hello, Isolation, Join, JoinOk, OwnerHint, Publish,
    Push, Reply, RoomRef, Seen, SignalPush, ViewPush, Watch,
};
use roomkeeper_types::{LifeId, NodeId, RoomName};
use tokio::sync::{OnceCell, Semaphore, oneshot, watch};
use tokio_tungstenite::tungstenite::Message;

use super::conn::{Conn, Outgoing};
use super::watches::{Attempt, NewValue};
use super::window::{Answer, Ticket};
use crate::app::ViewId;
use crate::host::{Owner, Tenure};
use crate::hub::{Event, Waiter, to_message};
use crate::identity::Way;
use crate::metrics::RelayKind;
use crate::relay::{DialError, Done, Followed, Listener, Wire};
use crate::room::Span;
use crate::route::route_after;
use crate::subscription::{Credit, Handed, Source, Subscription};

/// A client's place in a room that another node owns.
pub(crate) struct RemoteSeat {
    conn: Arc<Conn>,
    upstream: Arc<Upstream>,
    room: RoomName,
    owner: Owner,
    place: watch::Receiver<Place>,
    /// The room's messages, while the client is subscribed.
    followed: Option<Arc<Followed>>,
    /// Whether the owner was last told that the client is present.
    here: bool,
    /// Resolves when the room has a newer owner, as this one may have died silently.
    overtaken: BoxFuture<'static, ()>,
    /// Known to be lost.
    is_over: bool,
}

impl RemoteSeat {
    pub(crate) fn new(conn: Arc<Conn>, upstream: Arc<Upstream>, room: RoomName, owner: Owner) -> Self {
        let place = upstream.places.add(&room);
        let (host, tenure) = (conn.edge.host.clone(), owner.tenure());
        let overtaken = Box::pin(async move { route_after(host.as_ref(), tenure.shard, tenure.epoch).await });
        Self { conn, upstream, room, owner, place, followed: None, here: true, overtaken, is_over: false }
    }

    /// The ownership that the seat depends on.
    pub(crate) fn tenure(&self) -> Tenure {
        self.owner.tenure()
    }

    /// The node that owns the room.
    pub(crate) fn owner(&self) -> NodeId {
        self.owner.node
    }

    /// Loses the seat, as the room is in another shard.
    pub(crate) fn give_up(&mut self) {
        self.is_over = true;
    }

    /// Whether the seat is usable, as far as this node knows.
    pub(crate) fn is_current(&self) -> bool {
        !self.is_over
            && !self.upstream.is_gone()
            && !matches!(*self.place.borrow(), Place::Moved(_))
            && self.followed.as_ref().is_none_or(|followed| !followed.is_lost())
    }

    /// Resolves when it is lost.
    pub(crate) async fn lost(&mut self) {
        if self.is_over {
            return;
        }
        let messages_lost = async {
            match &self.followed {
                Some(followed) => followed.lost().await,
                None => pending().await,
            }
        };
        tokio::select! {
            // The owner says so, or its socket has ended.
            _ = self.place.wait_for(|place| matches!(place, Place::Moved(_))) => {}
            () = messages_lost => {}
            () = &mut self.overtaken => {}
        }
        self.is_over = true;
    }

    /// What the former owner said about the new one.
    pub(crate) fn hint(&self) -> Option<OwnerHint> {
        match &*self.place.borrow() {
            Place::Moved(hint) if hint.node.is_some() => Some(hint.clone()),
            _ => None,
        }
    }

    /// Joins and answers, as [`LocalSeat::join`](super::seat::LocalSeat::join).
    pub(crate) async fn join(
        &mut self,
        join: Join,
        past: Option<Handed>,
        ticket: Ticket,
    ) -> Result<Option<Handed>, Ticket> {
        let whole = join.isolation == Isolation::Uncommitted;
        let (joined, outcome) = oneshot::channel();
        let (conn, places, room) = (self.conn.clone(), self.upstream.places.clone(), self.room.clone());
        // The reply is passed on where it arrives, before the pushes that follow it.
        let done = move |reply: Result<Reply, Error>| {
            let outcome = match reply {
                Err(error) if error.code == ErrorCode::Unavailable => Err((error, ticket)),
                reply => {
                    let ok = reply.as_ref().ok().and_then(joined_with);
                    if ok.is_some() {
                        places.set(&room, Place::Joined { whole });
                        // Only messages of the new subscription follow the reply.
                        conn.send(Outgoing::Unsubscribe(room));
                    }
                    ticket.answer(reply);
                    Ok(ok)
                }
            };
            // If nobody waits for it, the client's socket is gone.
            drop(joined.send(outcome));
        };
        let credit = if whole { join.credit } else { Some(0) };
        let upstream = Join { room: self.named(join.room.life), credit, ..join.clone() };
        self.upstream.call(Command::Join(upstream), Box::new(done)).await;
        match outcome.await {
            Ok(Ok(Some(ok))) => {
                self.here = true;
                if whole {
                    self.followed = None;
                } else {
                    self.subscribe(&join, past, &ok);
                }
                Ok(Some(Handed { life: ok.life, from: ok.from }))
            }
            // The owner sent `moved` before its reply.
            Ok(Err((_, ticket))) if !self.is_current() => Err(ticket),
            Ok(Err((error, ticket))) => {
                ticket.answer(Err(error));
                Ok(None)
            }
            // Answered: the join was refused, or the ticket dropped.
            Ok(Ok(None)) | Err(_) => Ok(None),
        }
    }

    /// Serves the client, which the owner has joined, from this node's link.
    fn subscribe(&mut self, join: &Join, past: Option<Handed>, ok: &JoinOk) {
        let id = self.conn.next_subscription();
        let waiter = Waiter::new(id, self.conn.ready.clone());
        let (followed, subscriber) = self.conn.edge.links.follow(&self.owner, ok, &waiter);
        let followed = Arc::new(followed);
        self.followed = Some(followed.clone());
        let to = match join.from {
            From::Range(_, to) => Some(to),
            _ => None,
        };
        let (source, span) = (Source::Remote(followed, None), Span { from: ok.from, to });
        // Credit is kept here. Everything but messages comes from the owner.
        let credit = join.credit.map(|ahead| Credit::new(ahead, ok.from, join.consumer.clone()));
        let subscription = Subscription::new(id, subscriber, waiter, source, span).with_credit(credit);
        self.conn.send(Outgoing::Subscribe(Box::new(subscription.with_past(past))));
    }

    /// Whether the owner sends the client's messages over the client's own socket.
    pub(crate) fn is_served_whole(&self) -> bool {
        matches!(*self.place.borrow(), Place::Joined { whole: true })
    }

    /// Passes on what the client has received to where its messages come from, and to the owner whether it is
    /// present, if that has changed.
    pub(crate) async fn beat(&mut self, seen: Seen) {
        let changed = std::mem::replace(&mut self.here, seen.here) != seen.here;
        let told = if self.is_served_whole() {
            Some(seen)
        } else {
            let here = changed.then(|| Seen { here: seen.here, seen: Vec::new(), upto: None });
            self.conn.send(Outgoing::Beat(self.room.clone(), Box::new(seen)));
            here
        };
        if let Some(told) = told {
            let heartbeat = Heartbeat { rooms: vec![(Some(self.room.clone()), told)] };
            // Nobody waits for the reply.
            self.send(Command::Heartbeat(heartbeat), Box::new(drop)).await;
        }
    }

    /// Ends the subscription, and answers.
    pub(crate) async fn leave(&mut self, ticket: Ticket) {
        self.followed = None;
        self.conn.send(Outgoing::Unsubscribe(self.room.clone()));
        self.ask(Command::Leave(RoomRef::default()), ticket).await;
    }

    /// Has the owner show a view. `ticket` gets the first value; the others come as pushes.
    pub(crate) async fn begin_view(
        &mut self,
        view: Arc<ViewId>,
        attempt: Attempt,
        watch: Watch,
        ticket: Ticket,
    ) {
        let conn = self.conn.clone();
        let command = self.name(Command::Watch(watch));
        let done = move |reply: Result<Reply, Error>| {
            if reply.is_err() {
                conn.watches.fail(&view, attempt);
            }
            ticket.answer(reply);
        };
        self.send(command, Box::new(done)).await;
    }

    /// Ends a view at the owner. Does not wait.
    pub(crate) fn end_view(&self, view: &ViewId) {
        let ViewId { view, args, .. } = view.clone();
        self.upstream.wire.tell(Command::Unwatch(Watch { room: self.named(None), view, args }));
    }

    /// Ends the subscription but keeps the seat.
    pub(crate) fn unsubscribe(&mut self) {
        self.followed = None;
        // The client must not get what is already on its way.
        self.upstream.places.set(&self.room, Place::Idle);
        self.upstream.leave(self.named(None));
    }

    /// Ends the subscription, if there is one. The client is told that the room has moved.
    pub(crate) fn abandon(&mut self) {
        self.followed = None;
        let was_joined = self.upstream.places.remove(&self.room);
        if was_joined && !self.upstream.is_gone() {
            self.upstream.leave(self.named(None));
        }
    }

    /// Lets the owner take publishes again: after an earlier seat in the same room it may be waiting for a join.
    pub(crate) fn begin_anew(&self) {
        self.upstream.leave(self.named(None));
    }

    /// Sends a command. Waits while too many are waiting to be written. If the seat is lost meanwhile, the command is
    /// not sent and `done` is dropped.
    async fn send(&mut self, command: Command, done: Done) {
        let upstream = self.upstream.clone();
        tokio::select! {
            biased;
            () = upstream.call(command, done) => {}
            () = self.lost() => {}
        }
    }

    /// Sends a publish. `answer` gets its outcome.
    pub(crate) async fn publish(&mut self, publish: Publish, life: Option<LifeId>, answer: Answer) {
        let publish = Publish { room: self.named(life), ..publish };
        self.send(Command::Publish(publish), Box::new(move |reply| answer.give(reply))).await;
    }

    /// Sends a command and waits for the answer.
    ///
    /// # Errors
    /// As the command; `unavailable` if the socket to the owner ends.
    pub(crate) async fn call(&mut self, command: Command) -> Result<Reply, Error> {
        let (done, reply) = oneshot::channel();
        let command = self.name(command);
        self.send(command, Box::new(move |reply| drop(done.send(reply)))).await;
        reply.await.unwrap_or_else(|_| Err(Error::new(ErrorCode::Unavailable, "the owner gave no answer")))
    }

    /// Sends any other command. `ticket` gets its reply.
    pub(crate) async fn ask(&mut self, command: Command, ticket: Ticket) {
        let command = self.name(command);
        self.send(command, Box::new(move |reply| ticket.answer(reply))).await;
    }

    /// Names the room in a command, as the socket to the owner is not bound to one.
    fn name(&self, mut command: Command) -> Command {
        if let Command::Create(create) = &mut command {
            create.room = Some(self.room.clone());
        } else if let Some(room) = command.room_mut() {
            room.room = Some(self.room.clone());
        }
        command
    }

    fn named(&self, life: Option<LifeId>) -> RoomRef {
        RoomRef { room: Some(self.room.clone()), life }
    }
}

fn joined_with(reply: &Reply) -> Option<JoinOk> {
    match reply {
        Reply::Join(ok) => Some(ok.clone()),
        _ => None,
    }
}

/// Most pushes of an owner that wait to be written to the client. Then that owner's socket is not read.
const PUSHES_MAX: usize = 64;

/// A client's sockets to other owners: one to each node it needs.
pub(crate) struct Upstreams {
    conn: Arc<Conn>,
    nodes: Mutex<HashMap<NodeId, Arc<OnceCell<Arc<Upstream>>>>>,
}

impl Upstreams {
    pub(crate) fn new(conn: Arc<Conn>) -> Arc<Self> {
        Arc::new(Self { conn, nodes: Mutex::default() })
    }

    /// Takes a seat in a room at its owner.
    ///
    /// # Errors
    /// `unavailable`: the owner cannot be reached.
    pub(crate) async fn seat(&self, room: &RoomName, owner: Owner) -> Result<RemoteSeat, Error> {
        let cell = self.cell(owner.node);
        let opened = cell.get_or_try_init(|| Upstream::open(&self.conn, &owner)).await;
        let upstream = opened.map_err(|error| {
            tracing::info!(node = owner.node.0, %error, "cannot relay");
            Error::new(ErrorCode::Unavailable, "the room's owner cannot be reached; try again")
        })?;
        Ok(RemoteSeat::new(self.conn.clone(), upstream.clone(), room.clone(), owner))
    }

    /// The cell of the node's socket, emptied if the socket has ended.
    fn cell(&self, node: NodeId) -> Arc<OnceCell<Arc<Upstream>>> {
        let mut nodes = self.nodes.lock();
        let cell = nodes.entry(node).or_default();
        if cell.get().is_some_and(|upstream| upstream.wire.is_gone()) {
            *cell = Arc::default();
        }
        cell.clone()
    }
}

/// A client's socket to an owner.
pub(crate) struct Upstream {
    conn: Arc<Conn>,
    node: NodeId,
    wire: Wire,
    pub(crate) places: Arc<Places>,
    /// The last change of the client's rights that the owner knows of.
    vouched: AtomicU64,
    /// Held while the owner is told, so that it hears of changes in order.
    vouching: tokio::sync::Mutex<()>,
}

impl Upstream {
    async fn open(conn: &Arc<Conn>, owner: &Owner) -> Result<Arc<Self>, DialError> {
        // In this order: what changes in between is vouched for anew.
        let (changes, identity) = (conn.changes(), conn.identity());
        let behalf = Behalf::Of(identity.clone().without_end());
        let places = Arc::new(Places {
            conn: conn.clone(),
            rooms: Mutex::default(),
            pushes: Arc::new(Semaphore::new(PUSHES_MAX)),
        });
        // The owner uses the same names for this client.
        let user = Some(identity.user().clone());
        let hello = Hello { user, device: conn.device(), session: conn.taken_up(), ..Hello::default() };
        let wire = Wire::open(&conn.edge.peers, owner, behalf, hello, places.clone()).await?;
        conn.edge.metrics.relayed(if conn.single { RelayKind::Room } else { RelayKind::Session });
        let (conn, vouched, vouching) = (conn.clone(), AtomicU64::new(changes), Default::default());
        Ok(Arc::new(Self { conn, node: owner.node, wire, places, vouched, vouching }))
    }

    /// Sends a command. `done` gets the reply, or `unavailable` if the socket ends first. Waits while too many are
    /// waiting to be written.
    pub(crate) async fn call(&self, command: Command, done: Done) {
        self.keep_vouching().await;
        self.wire.call(command, done).await;
    }

    /// Leaves a room after what was sent before. Does not wait.
    pub(crate) fn leave(&self, room: RoomRef) {
        self.wire.tell(Command::Leave(room));
    }

    /// Whether the socket has ended.
    pub(crate) fn is_gone(&self) -> bool {
        self.wire.is_gone()
    }

    /// Tells the owner about changes of the client's rights before anything else is sent.
    async fn keep_vouching(&self) {
        if self.vouched.load(Ordering::Acquire) == self.conn.changes() {
            return;
        }
        let _turn = self.vouching.lock().await;
        // In this order: what changes in between is vouched for anew.
        let changes = self.conn.changes();
        if self.vouched.load(Ordering::Acquire) == changes {
            return;
        }
        let identity = self.conn.identity();
        let way = Way { from: self.conn.edge.host.identity().node, to: self.node };
        let token = self.conn.edge.access.vouch_hello(way, identity);
        self.wire.call(Command::Hello(Hello { token, ..Hello::default() }), Box::new(drop)).await;
        self.vouched.store(changes, Ordering::Release);
    }
}

/// What an owner says about a client's subscription.
#[derive(Debug, Clone)]
pub(crate) enum Place {
    /// Not subscribed. Pushes that still arrive belong to an earlier subscription.
    Idle,
    /// Subscribed. `whole`: messages come over this socket too.
    Joined { whole: bool },
    /// The node does not own the room.
    Moved(OwnerHint),
}

/// The rooms that have a seat over the socket.
pub(crate) struct Places {
    conn: Arc<Conn>,
    rooms: Mutex<HashMap<RoomName, watch::Sender<Place>>>,
    pushes: Arc<Semaphore>,
}

impl Places {
    /// Adds a room's seat, replacing an earlier one.
    pub(crate) fn add(&self, room: &RoomName) -> watch::Receiver<Place> {
        let (sender, receiver) = watch::channel(Place::Idle);
        self.rooms.lock().insert(room.clone(), sender);
        receiver
    }

    /// Tells the room's seat, if there is one.
    pub(crate) fn set(&self, room: &RoomName, place: Place) {
        if let Some(sender) = self.rooms.lock().get(room) {
            sender.send_replace(place);
        }
    }

    /// Removes a room's seat. Returns whether the client was subscribed through it.
    pub(crate) fn remove(&self, room: &RoomName) -> bool {
        let place = self.rooms.lock().remove(room);
        place.is_some_and(|place| matches!(*place.borrow(), Place::Joined { .. }))
    }

    /// Whether a push of the room is for the client; `messages`: it needs a `whole` subscription.
    fn takes(&self, room: &RoomName, messages: bool) -> bool {
        let takes = |place: &Place| matches!(place, Place::Joined { whole } if *whole || !messages);
        self.rooms.lock().get(room).is_some_and(|place| takes(&place.borrow()))
    }
}

impl Listener for Places {
    async fn push(&self, push: Push, frame: Bytes) {
        if let Push::View(ViewPush { room, view, args, .. }) = &push {
            // It takes the place of an older value, so that nothing has to wait.
            if self.rooms.lock().contains_key(room) {
                let id = ViewId { room: room.clone(), view: view.clone(), args: args.clone() };
                self.conn.show(&Arc::new(id), NewValue { event: Event::new(push), owned: None });
            }
            return;
        }
        let room = match &push {
            Push::Moved(hint) => {
                self.conn.edge.whereabouts.learn_hint(hint);
                return self.set(&hint.room, Place::Moved(hint.clone()));
            }
            Push::Deleted { room, life } => {
                // Others hear of it over the node's link, after the last message.
                if self.takes(room, true) {
                    self.conn.note_deleted(room, true);
                    self.conn.push(Push::Deleted { room: room.clone(), life: *life });
                }
                return;
            }
            Push::Messages { room, .. }
            | Push::Sync { room, .. }
            | Push::Signal(SignalPush { room, .. })
            | Push::Held { room, .. }
            | Push::RolledBack { room, .. } => room,
            Push::Presence(presence) => &presence.room,
            Push::Redirect(_) | Push::View(_) => return,
        };
        if !self.takes(room, matches!(push, Push::Messages { .. })) {
            return;
        }
        // Never closed.
        let Ok(permit) = self.pushes.clone().acquire_owned().await else { return };
        let message = match self.conn.codec {
            Codec::Proto => Message::Binary(frame),
            Codec::Json => to_message(Codec::Json.encode_push(&push)),
        };
        self.conn.send(Outgoing::Relayed(Box::new((room.clone(), message)), permit));
    }

    fn end(&self) {
        // Dropping the senders tells the seats.
        self.rooms.lock().clear();
    }
}

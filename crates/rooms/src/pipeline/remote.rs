//! The upstream of a room that another node owns.
//!
//! Each client has its own channel to each owner that it needs. The channel carries the client's commands in order, and brings
//! back pushes for this client alone. The owner decides where the subscription begins but grants it no credit: messages reach this node
//! once, over its mirror, and fan out from here. A client that reads held messages gets everything over its own channel, because a held
//! message must arrive before its confirmation and two channels keep no common order.

use std::collections::HashMap;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use roomkeeper_auth::{Behalf, Identity};
use roomkeeper_identity::Hop;
use roomkeeper_protocol::{
    Command, Error, ErrorCode, From, Heartbeat, Hello, Isolation, Join, JoinOk, OwnerHint, Publish, Push,
    Reply, RoomRef, Seen, SignalPush, ViewPush, Watch,
};
use roomkeeper_relay::link::Lane;
use roomkeeper_relay::{Channel, Done, Listener, Protobuf, Relayed};
use roomkeeper_types::{LifeId, NodeId, RoomName};
use tokio::sync::{OnceCell, Semaphore, oneshot, watch};
use tokio::time::Instant;

use super::client::{Client, Outgoing};
use super::watches::{Attempt, NewValue};
use super::window::{InFlight, Responder};
use crate::app_runtime::ViewId;
use crate::fanout::{SharedPush, Waiter};
use crate::host::{Owner, Tenure};
use crate::metrics::RelayKind;
use crate::mirrors::Followed;
use crate::router::route_after;
use crate::subscription::{Credit, DeliveredFrom, Source, Subscription};

/// The longest `timeout_ms` that a publish may have.
const TIMEOUT_MS_MAX: u64 = 60_000;

/// A client's upstream for a room that another node owns.
pub(crate) struct RemoteUpstream {
    client: Arc<Client>,
    relay: Arc<Relay>,
    room: RoomName,
    owner: Owner,
    state: watch::Receiver<RelayState>,
    /// The room's messages, while the client is subscribed.
    followed: Option<Arc<Followed>>,
    /// Whether the owner was last told that the client is present.
    here: bool,
    /// Resolves when the room has a newer owner, as this one may have died silently.
    overtaken: BoxFuture<'static, ()>,
    /// Known to be lost.
    is_over: bool,
}

impl RemoteUpstream {
    pub(crate) fn new(client: Arc<Client>, relay: Arc<Relay>, room: RoomName, owner: Owner) -> Self {
        let state = relay.rooms.add(&room);
        let (host, tenure) = (client.rooms.host.clone(), owner.tenure());
        let overtaken = Box::pin(async move { route_after(host.as_ref(), tenure.shard, tenure.epoch).await });
        Self { client, relay, room, owner, state, followed: None, here: true, overtaken, is_over: false }
    }

    /// The ownership that the upstream depends on.
    pub(crate) fn tenure(&self) -> Tenure {
        self.owner.tenure()
    }

    /// The node that owns the room.
    pub(crate) fn owner(&self) -> NodeId {
        self.owner.node
    }

    /// Marks the upstream as lost, because the room is in another shard.
    pub(crate) fn give_up(&mut self) {
        self.is_over = true;
    }

    /// Whether the upstream is usable, as far as this node knows.
    pub(crate) fn is_current(&self) -> bool {
        !self.is_over
            && !self.relay.is_gone()
            && !matches!(*self.state.borrow(), RelayState::Moved(_))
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
            // The owner says so, or its channel has ended.
            _ = self.state.wait_for(|state| matches!(state, RelayState::Moved(_))) => {}
            () = messages_lost => {}
            () = &mut self.overtaken => {}
        }
        self.is_over = true;
    }

    /// What the former owner said about the new one.
    pub(crate) fn hint(&self) -> Option<OwnerHint> {
        match &*self.state.borrow() {
            RelayState::Moved(hint) if hint.node.is_some() => Some(hint.clone()),
            _ => None,
        }
    }

    /// Joins and answers, as [`LocalUpstream::join`](super::upstream::LocalUpstream::join).
    pub(crate) async fn join(
        &mut self,
        join: Join,
        past: Option<DeliveredFrom>,
        responder: Responder,
    ) -> Result<Option<DeliveredFrom>, Responder> {
        let whole = join.isolation == Isolation::Uncommitted;
        let (joined, outcome) = oneshot::channel();
        let (client, rooms, room) = (self.client.clone(), self.relay.rooms.clone(), self.room.clone());
        // The reply is passed on where it arrives, before the pushes that follow it.
        let done = move |reply: Result<Reply, Error>| {
            let outcome = match reply {
                Err(error) if error.code == ErrorCode::Unavailable => Err((error, responder)),
                reply => {
                    let ok = reply.as_ref().ok().and_then(joined_with);
                    if ok.is_some() {
                        rooms.set(&room, RelayState::Joined { whole });
                        // Only messages of the new subscription follow the reply.
                        client.send(Outgoing::Unsubscribe(room));
                    }
                    responder.answer(reply);
                    Ok(ok)
                }
            };
            // If the receiver is dropped, the client is gone.
            drop(joined.send(outcome));
        };
        let credit = if whole { join.credit } else { Some(0) };
        let relayed = Join { room: self.named(join.room.life), credit, ..join.clone() };
        // Read first: if the owner sees a token that needs no grant, the subscription must know that.
        let identity = self.client.identity();
        self.relay.call(Command::Join(relayed), Box::new(done)).await;
        match outcome.await {
            Ok(Ok(Some(ok))) => {
                self.here = true;
                if whole {
                    self.followed = None;
                } else {
                    self.subscribe(&join, past, &ok, &identity);
                }
                Ok(Some(DeliveredFrom { life: ok.life, from: ok.from }))
            }
            // The owner sent `moved` before its reply.
            Ok(Err((_, responder))) if !self.is_current() => Err(responder),
            Ok(Err((error, responder))) => {
                responder.answer(Err(error));
                Ok(None)
            }
            // Answered: the join was refused, or the responder dropped.
            Ok(Ok(None)) | Err(_) => Ok(None),
        }
    }

    /// Serves the client, which the owner has joined, from this node's mirror.
    fn subscribe(&mut self, join: &Join, past: Option<DeliveredFrom>, ok: &JoinOk, identity: &Identity) {
        let id = self.client.next_subscription();
        let waiter = Waiter::new(id, self.client.ready.clone());
        let (followed, subscriber) =
            self.client.rooms.mirrors.follow(&self.owner, self.relay.channel.carrier(), ok, &waiter);
        let followed = Arc::new(followed);
        self.followed = Some(followed.clone());
        let to = match join.from {
            From::Range(_, to) => Some(to),
            _ => None,
        };
        let source = Source::Remote(followed, None);
        // Credit is kept here. Everything but messages comes from the owner.
        let credit = join.credit.map(|ahead| Credit::new(ahead, ok.from, join.consumer.clone()));
        let subscription =
            Subscription::new(id, subscriber, waiter, source, (ok, to), identity).with_credit(credit);
        self.client.send(Outgoing::Subscribe(Box::new(subscription.with_past(past))));
    }

    /// Whether the owner sends the client's messages over the client's own channel.
    pub(crate) fn is_served_whole(&self) -> bool {
        matches!(*self.state.borrow(), RelayState::Joined { whole: true })
    }

    /// Passes on what the client has received to where its messages come from, and to the owner whether it is
    /// present, if that has changed.
    pub(crate) async fn beat(&mut self, seen: Seen) {
        let changed = std::mem::replace(&mut self.here, seen.here) != seen.here;
        let told = if self.is_served_whole() {
            Some(seen)
        } else {
            let here = changed.then(|| Seen { here: seen.here, seen: Vec::new(), upto: None });
            self.client.send(Outgoing::Beat(self.room.clone(), Box::new(seen)));
            here
        };
        if let Some(told) = told {
            let heartbeat = Heartbeat { rooms: vec![(Some(self.room.clone()), told)] };
            // The reply is ignored.
            self.send(Command::Heartbeat(heartbeat), Box::new(drop)).await;
        }
    }

    /// Ends the subscription, and answers.
    pub(crate) async fn leave(&mut self, responder: Responder) {
        self.followed = None;
        self.client.send(Outgoing::Unsubscribe(self.room.clone()));
        self.ask(Command::Leave(RoomRef::default()), responder).await;
    }

    /// Has the owner show a view. `responder` gets the first value; the others come as pushes.
    pub(crate) async fn begin_view(
        &mut self,
        view: Arc<ViewId>,
        attempt: Attempt,
        watch: Watch,
        responder: Responder,
    ) {
        let client = self.client.clone();
        let command = self.name(Command::Watch(watch));
        let done = move |reply: Result<Reply, Error>| {
            if reply.is_err() {
                client.watches.fail(&view, attempt);
            }
            responder.answer(reply);
        };
        self.send(command, Box::new(done)).await;
    }

    /// Ends a view at the owner. Does not wait.
    pub(crate) fn end_view(&self, view: &ViewId) {
        let ViewId { view, args, .. } = view.clone();
        self.relay.channel.tell(Command::Unwatch(Watch { room: self.named(None), view, args }));
    }

    /// Ends the subscription but keeps the upstream.
    pub(crate) fn unsubscribe(&mut self) {
        self.followed = None;
        // The client must not get what is already on its way.
        self.relay.rooms.set(&self.room, RelayState::Idle);
        self.relay.leave(self.named(None));
    }

    /// Ends the subscription, if there is one. The client is told that the room has moved.
    pub(crate) fn abandon(&mut self) {
        self.followed = None;
        let was_joined = self.relay.rooms.remove(&self.room);
        if was_joined && !self.relay.is_gone() {
            self.relay.leave(self.named(None));
        }
    }

    /// Makes the relay forget a room that the client is not subscribed to.
    pub(crate) fn release(self) {
        self.relay.rooms.remove(&self.room);
    }

    /// Lets the owner take publishes again: after an earlier upstream in the same room it may be waiting for a join.
    pub(crate) fn begin_anew(&self) {
        self.relay.leave(self.named(None));
    }

    /// Sends a command. Waits while too many are waiting to be written. If the upstream is lost meanwhile, the command is
    /// not sent and `done` is dropped.
    async fn send(&mut self, command: Command, done: Done) {
        let relay = self.relay.clone();
        tokio::select! {
            biased;
            () = relay.call(command, done) => {}
            () = self.lost() => {}
        }
    }

    /// Sends a publish. `answer` gets its outcome.
    pub(crate) async fn publish(&mut self, publish: Publish, answer: InFlight) {
        // The owner gets the time that is left, rounded up. Beyond the protocol's limit it uses its own `command_timeout`.
        let left = answer.deadline.saturating_duration_since(Instant::now());
        let timeout_ms =
            u64::try_from(left.as_nanos().div_ceil(1_000_000).max(1)).ok().filter(|ms| *ms <= TIMEOUT_MS_MAX);
        let publish = Publish { room: self.named(publish.room.life), timeout_ms, ..publish };
        self.send(Command::Publish(publish), Box::new(move |reply| answer.give(reply))).await;
    }

    /// Sends a command and waits for the answer.
    ///
    /// # Errors
    /// As the command; `unavailable` if the channel to the owner ends.
    pub(crate) async fn call(&mut self, command: Command) -> Result<Reply, Error> {
        let (done, reply) = oneshot::channel();
        let command = self.name(command);
        self.send(command, Box::new(move |reply| drop(done.send(reply)))).await;
        reply.await.unwrap_or_else(|_| Err(Error::new(ErrorCode::Unavailable, "the owner gave no answer")))
    }

    /// Sends any other command. `responder` gets its reply.
    pub(crate) async fn ask(&mut self, command: Command, responder: Responder) {
        let command = self.name(command);
        self.send(command, Box::new(move |reply| responder.answer(reply))).await;
    }

    /// Names the room in a command, as the channel to the owner is not bound to one.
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

/// Most pushes of an owner that wait for delivery to the client. Beyond that, the channel is not read.
const PUSHES_MAX: usize = 64;

/// A client's channels: one to each node it needs.
pub(crate) struct RelayPool {
    client: Arc<Client>,
    nodes: Mutex<HashMap<NodeId, Arc<OnceCell<Arc<Relay>>>>>,
}

impl RelayPool {
    pub(crate) fn new(client: Arc<Client>) -> Arc<Self> {
        Arc::new(Self { client, nodes: Mutex::default() })
    }

    /// Connects to a room's owner, unless the client has a channel to that node already.
    ///
    /// # Errors
    /// The owner cannot be reached.
    pub(crate) async fn upstream(&self, room: &RoomName, owner: Owner) -> Relayed<RemoteUpstream> {
        let cell = self.cell(owner.node);
        let relay = cell.get_or_try_init(|| Relay::open(&self.client, &owner)).await?;
        Ok(RemoteUpstream::new(self.client.clone(), relay.clone(), room.clone(), owner))
    }

    /// The cell of the node's channel, emptied if the channel has ended.
    fn cell(&self, node: NodeId) -> Arc<OnceCell<Arc<Relay>>> {
        let mut nodes = self.nodes.lock();
        let cell = nodes.entry(node).or_default();
        if cell.get().is_some_and(|relay| relay.channel.is_gone()) {
            *cell = Arc::default();
        }
        cell.clone()
    }
}

/// A client's channel to an owner.
pub(crate) struct Relay {
    client: Arc<Client>,
    node: NodeId,
    channel: Channel,
    pub(crate) rooms: Arc<RelayedRooms>,
    /// The last change of the client's rights that the owner knows of.
    vouched: AtomicU64,
    /// Held while the owner is told, so that it hears of changes in order.
    vouching: tokio::sync::Mutex<()>,
}

impl Relay {
    async fn open(client: &Arc<Client>, owner: &Owner) -> Relayed<Arc<Self>> {
        // In this order: what changes in between is vouched for anew.
        let (changes, identity) = (client.changes(), client.identity());
        let behalf = Behalf::Of(identity.clone().without_end());
        let rooms = Arc::new(RelayedRooms {
            client: client.clone(),
            rooms: Mutex::default(),
            pushes: Arc::new(Semaphore::new(PUSHES_MAX)),
        });
        // The owner uses the same names for this client.
        let user = Some(identity.user().clone());
        let hello =
            Hello { user, device: client.device(), session: client.resumed_connection(), ..Hello::default() };
        let peers = &client.rooms.peers;
        let channel = Channel::open(peers, peers.carrier(), owner, behalf, hello, rooms.clone()).await?;
        client.rooms.metrics.relayed(if client.is_bound { RelayKind::Room } else { RelayKind::Session });
        let (client, vouched, vouching) = (client.clone(), AtomicU64::new(changes), Default::default());
        Ok(Arc::new(Self { client, node: owner.node, channel, rooms, vouched, vouching }))
    }

    /// Sends a command. `done` gets the reply, or `unavailable` if the channel ends first. Waits while too many are
    /// waiting to be written.
    pub(crate) async fn call(&self, command: Command, done: Done) {
        self.keep_vouching().await;
        self.channel.call(command, done).await;
    }

    /// Leaves a room after what was sent before. Does not wait.
    pub(crate) fn leave(&self, room: RoomRef) {
        self.channel.tell(Command::Leave(room));
    }

    /// Whether the channel has ended.
    pub(crate) fn is_gone(&self) -> bool {
        self.channel.is_gone()
    }

    /// Tells the owner about changes of the client's rights before anything else is sent.
    async fn keep_vouching(&self) {
        if self.vouched.load(Ordering::Acquire) == self.client.changes() {
            return;
        }
        let _turn = self.vouching.lock().await;
        // In this order: what changes in between is vouched for anew.
        let changes = self.client.changes();
        if self.vouched.load(Ordering::Acquire) == changes {
            return;
        }
        let identity = self.client.identity();
        let hop = Hop { from: self.client.rooms.host.identity().node, to: self.node };
        let token = self.client.rooms.access.vouch_hello(hop, identity);
        self.channel.call(Command::Hello(Hello { token, ..Hello::default() }), Box::new(drop)).await;
        self.vouched.store(changes, Ordering::Release);
    }
}

/// What an owner says about a client's subscription.
#[derive(Debug, Clone)]
pub(crate) enum RelayState {
    /// Not subscribed. Pushes that still arrive belong to an earlier subscription.
    Idle,
    /// Subscribed. `whole`: messages come over this channel too.
    Joined { whole: bool },
    /// The node does not own the room.
    Moved(OwnerHint),
}

/// The rooms that have an upstream over the channel.
pub(crate) struct RelayedRooms {
    client: Arc<Client>,
    rooms: Mutex<HashMap<RoomName, watch::Sender<RelayState>>>,
    pushes: Arc<Semaphore>,
}

impl RelayedRooms {
    /// Adds a room's upstream, replacing an earlier one.
    pub(crate) fn add(&self, room: &RoomName) -> watch::Receiver<RelayState> {
        let (sender, receiver) = watch::channel(RelayState::Idle);
        self.rooms.lock().insert(room.clone(), sender);
        receiver
    }

    /// Tells the room's upstream, if there is one.
    pub(crate) fn set(&self, room: &RoomName, state: RelayState) {
        if let Some(sender) = self.rooms.lock().get(room) {
            sender.send_replace(state);
        }
    }

    /// Removes a room's upstream. Returns whether the client was subscribed through it.
    pub(crate) fn remove(&self, room: &RoomName) -> bool {
        let state = self.rooms.lock().remove(room);
        state.is_some_and(|state| matches!(*state.borrow(), RelayState::Joined { .. }))
    }

    /// Whether a push of the room is for the client; `messages`: it needs a `whole` subscription.
    fn takes(&self, room: &RoomName, messages: bool) -> bool {
        let takes = |state: &RelayState| matches!(state, RelayState::Joined { whole } if *whole || !messages);
        self.rooms.lock().get(room).is_some_and(|state| takes(&state.borrow()))
    }
}

impl Listener for RelayedRooms {
    const LANE: Lane = Lane::Clients;

    async fn push(&self, push: Push, encoded: Protobuf) {
        if let Push::View(ViewPush { room, view, args, .. }) = &push {
            // It takes the place of an older value, so that nothing has to wait.
            if self.rooms.lock().contains_key(room) {
                let id = ViewId { room: room.clone(), view: view.clone(), args: args.clone() };
                self.client.show(&Arc::new(id), NewValue { event: SharedPush::new(push), owned: None });
            }
            return;
        }
        let room = match &push {
            Push::Moved(hint) => {
                self.client.rooms.router.learn_hint(hint);
                return self.set(&hint.room, RelayState::Moved(hint.clone()));
            }
            Push::Deleted { room, life } => {
                // Others hear of it over the node's mirror, after the last message.
                if self.takes(room, true) {
                    self.client.note_deleted(room, true);
                    self.client.push(Push::Deleted { room: room.clone(), life: *life });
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
        let room = room.clone();
        self.client.send(Outgoing::Relayed(room, SharedPush::relayed(push, encoded), permit));
    }

    fn end(&self) {
        // Dropping the senders tells the upstreams.
        self.rooms.lock().clear();
    }
}

//! A connected client: its identity, the bound on its commands in flight, and the queue to its [`Deliveries`].
//!
//! Nothing here depends on a pipeline, so a client that only listens needs none.
//!
//! - `responder`: the reply to one command.
//! - `lines`: the summaries that it watches.
//! - `deliveries`: all that it receives, in order.
//! - `pairing`: an ack and the sender's copy share a write.
//! - `room_socket`: the connection that serves one room.
//! - `compact`: leaves out of its pushes what it already knows.

mod compact;
mod deliveries;
mod lines;
mod outstanding;
mod pairing;
mod responder;
mod room_socket;

use std::borrow::Cow;
use std::collections::HashSet;
use std::net::IpAddr;
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::channel::mpsc::UnboundedSender;
use futures::future::OptionFuture;
use roomkeeper_auth::{Action, Identity};
use roomkeeper_delivery::fanout::{MemberId, Ready, SharedPush};
use roomkeeper_delivery::subscription::{Grant, Recipient, Subscription};
use roomkeeper_delivery::views::{CurrentReader, ViewId};
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_delivery::watches::{Ticket, Watches};
use roomkeeper_fair::Mutex;
use roomkeeper_host::metrics::{Asked, Limit};
use roomkeeper_host::{Route, errors};
use roomkeeper_identity::{HelloError, Principal};
use roomkeeper_limits::units::{UNIT_BYTES, UNITS_MAX};
use roomkeeper_limits::{Charge, Exceeded, Meter, Peer, reply_size};
use roomkeeper_net::Party;
use roomkeeper_owner::Rooms;
use roomkeeper_protocol::{
    CloseCode, Command, CommandId, Commit, Error, ErrorCode, Heartbeat, Hello, JoinOk, Limits, Push, Reply,
    ReplySize, Seen,
};
use roomkeeper_types::{ReadMark, RoomName, UserId};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::limits::{BacklogPlace, PageUnits, PublishAllowance};
use crate::node::ClientNode;
use room_socket::RoomSocket;

pub use deliveries::{Deliveries, Delivery};
pub(crate) use lines::LineStart;
pub(crate) use outstanding::{Outstanding, Returned, Sent};
pub(crate) use responder::Responder;
pub(crate) use roomkeeper_delivery::watches::{Attempt, NewValue};

/// Joins of one connection that may be in the queues at once, so that a connection with many rooms leaves places to others.
const QUEUED_JOINS_MAX: usize = 32;

/// Longest time between two checks whether a token has expired.
const EXPIRY_CHECK_EVERY: Duration = Duration::from_secs(60);

/// An entry of a client's queue.
pub(crate) enum Outgoing {
    /// The reply to a command. Its claim is released when it is written.
    Reply(CommandId, Box<Result<Reply, Error>>, Claim),
    /// A push of this node's own.
    Push(Arc<SharedPush>),
    /// A view that the client watches has a new value, which is in [`Watches`].
    View(Arc<ViewId>, Ticket),
    /// Serves a subscription, in place of an earlier one to the same room.
    Subscribe(Box<Subscription>),
    /// Ends the room's subscription.
    Unsubscribe(RoomName),
    /// The client's rights have changed: ends the subscriptions that it may not have any more.
    Recheck,
    /// Grants more of the room's messages.
    Grant(RoomName, Grant),
    /// What the client has received of the room.
    Beat(RoomName, Box<Seen>),
    /// A heartbeat has named only these rooms. For the others, the last report still holds.
    RepeatBeats(HashSet<RoomName>),
    /// Ends the connection. Nothing is delivered after it.
    Close(CloseCode, Cow<'static, str>),
}

/// A command's share of its client's limits, held until its reply is written.
#[derive(Default)]
pub struct Claim {
    /// Units of its connection.
    units: Option<OwnedSemaphorePermit>,
    /// More of them, until a page is made.
    page_units: Option<PageUnits>,
    /// A watch's units for its first value.
    value_units: Option<OwnedSemaphorePermit>,
    /// A publish's place in the node's backlog. Freed with the reply, so that a client that does not read holds none.
    backlog: Option<BacklogPlace>,
    /// Whether its reply may be long.
    is_long: bool,
    /// If so, its share of the node's budget for unread replies.
    charge: Option<Box<Charge>>,
    echo: Option<Echo>,
}

/// Marks a publish to a room that the client has joined.
struct Echo {
    room: RoomName,
    /// Shared with the client, which counts them.
    _unacked: Arc<()>,
}

/// Where a publish goes, and its [cost](roomkeeper_fair::cost) there.
pub(crate) struct PublishLoad<'r> {
    pub(crate) room: &'r RoomName,
    pub(crate) cost: u32,
}

impl Claim {
    /// Sets the size of the command's reply.
    pub(crate) fn with_reply(mut self, reply: ReplySize) -> Self {
        self.is_long = reply != ReplySize::Short;
        if reply == ReplySize::Page {
            self.page_units = self.units.as_mut().map(PageUnits::split_from);
        }
        self
    }

    /// Hands one unit to a part of the command.
    fn split_unit(&mut self) -> Self {
        Self { units: self.units.as_mut().and_then(|units| units.split(1)), ..Self::default() }
    }

    /// Adds the charge for its reply.
    fn add_charge(&mut self, charge: Charge) {
        self.charge = Some(Box::new(charge));
    }

    /// The reply is made. A reply that could have been long now claims its real size.
    pub(crate) fn settle(&mut self, reply: &Result<Reply, Error>) {
        if let Some(place) = self.backlog.take().filter(|_| reply.is_ok()) {
            place.finish();
        }
        if !self.is_long {
            return;
        }
        if let Some((page_units, units)) = self.page_units.take().zip(self.units.as_mut()) {
            page_units.merge_into(units);
        }
        let bytes = reply.as_ref().map_or(0, reply_size);
        if let Some(charge) = &mut self.charge {
            charge.settle(bytes);
        }
        for units in [&mut self.units, &mut self.value_units].into_iter().flatten() {
            let surplus = units.num_permits().saturating_sub(1 + bytes / UNIT_BYTES);
            drop(units.split(surplus));
        }
    }
}

/// One connection's share of the queues.
pub(crate) struct ReadShare {
    pub(crate) joins: Semaphore,
    /// Units for the first values of views, which may be long. Unlike for the connection's own units, only the watch waits for these.
    values: Arc<Semaphore>,
}

impl Default for ReadShare {
    fn default() -> Self {
        Self { joins: Semaphore::new(QUEUED_JOINS_MAX), values: Semaphore::new(UNITS_MAX as usize).into() }
    }
}

impl ReadShare {
    pub(crate) async fn reserve_value(&self, units: u32) -> Option<OwnedSemaphorePermit> {
        // It is never closed.
        self.values.clone().acquire_many_owned(units).await.ok()
    }
}

/// Which rooms a connection serves.
pub enum Scope {
    /// Any rooms.
    Multiplexed,
    /// One room. The connection ends when that room moves.
    Room {
        /// The room.
        room: RoomName,
        /// Its owner at the time of the handshake.
        route: Route,
    },
}

/// Why a client is disconnected.
#[derive(Debug, Clone, PartialEq)]
pub struct Refusal {
    /// The reply, under the id 0.
    pub error: Error,
    /// The close code.
    pub code: CloseCode,
    /// The text beside that code.
    pub reason: Cow<'static, str>,
}

/// Why this node ends a connection.
#[derive(Clone, Copy)]
struct EndReason {
    code: CloseCode,
    text: &'static str,
    /// Whether the node works well, and only wants the client at another node.
    is_planned: bool,
}

impl EndReason {
    const STOPPING: Self = Self { code: CloseCode::Draining, text: "the node stops", is_planned: true };
    const CROWDED: Self = Self { text: "other nodes have fewer clients", ..Self::STOPPING };
}

/// One connected client, whatever its transport.
pub struct Client {
    pub(crate) node: Arc<ClientNode>,
    pub(crate) rooms: Arc<Rooms>,
    /// Names the connection to a client that wants to resume it. The protocol calls it `session`.
    pub(crate) id: u128,
    /// See [`Scope::Room`].
    pub(crate) room_socket: Option<Box<RoomSocket>>,
    /// Cancelled when this node ends the connection, which then takes no more commands and calls [`Client::close`].
    pub(crate) stop: CancellationToken,
    /// The limits of the moment when it connected: the client is told them only once, so a reload must not change them.
    limits: Limits,
    sends_heartbeats: AtomicBool,
    is_in_background: AtomicBool,
    /// Whether any `hello` has named the feature `compact`.
    is_compact: AtomicBool,
    /// With that feature: its last read mark, which needs no echo. One is enough, because a user reads one room at a time.
    last_mark: Mutex<Option<compact::Mark>>,
    /// The subscriptions that have something to deliver.
    pub(crate) ready: Arc<Ready>,
    pub(crate) watches: Watches,
    who: Arc<Mutex<Principal>>,
    /// Whether a `hello` has named an earlier connection.
    is_resumed: AtomicBool,
    /// Rooms that were deleted while the client was joined, until it joins or leaves them. Replies to heartbeats name them.
    deleted: Mutex<HashSet<RoomName>>,
    /// Notified by each successful `hello`.
    renewed: Notify,
    /// Notified when a command, a subscription or a line has found no owner.
    unserved: Notify,
    /// Why the connection ends, unless the node stops.
    end_reason: OnceLock<EndReason>,
    /// Unbounded by type. `units` bounds replies, and each room or reply adds only a few other entries.
    out: UnboundedSender<Outgoing>,
    units: Arc<Semaphore>,
    publishes: PublishAllowance,
    /// Shared with each [`Echo`].
    echoes: Arc<()>,
    /// Its share of the queues for admission.
    pub(crate) reads: ReadShare,
    pub(crate) meter: Meter,
    peer: Option<Peer>,
    subscriptions: AtomicU64,
    opened: Instant,
}

impl Client {
    fn new(
        node: Arc<ClientNode>,
        principal: Principal,
        peer: Option<Peer>,
        scope: &Scope,
        out: UnboundedSender<Outgoing>,
    ) -> Self {
        let rooms = node.rooms.clone();
        Self {
            id: rand::random(),
            limits: rooms.config().limits,
            sends_heartbeats: AtomicBool::new(false),
            is_in_background: AtomicBool::new(false),
            is_compact: AtomicBool::new(false),
            last_mark: Mutex::new(None),
            stop: rooms.stop().child_token(),
            publishes: node.publishes.for_socket(),
            echoes: Arc::default(),
            node,
            rooms,
            room_socket: match scope {
                Scope::Room { room, .. } => Some(Box::new(RoomSocket::new(room.clone()))),
                Scope::Multiplexed => None,
            },
            ready: Arc::default(),
            watches: Watches::default(),
            who: Arc::new(Mutex::new(principal)),
            deleted: Mutex::default(),
            renewed: Notify::new(),
            unserved: Notify::new(),
            end_reason: OnceLock::new(),
            is_resumed: AtomicBool::new(false),
            out,
            units: Arc::new(Semaphore::new(UNITS_MAX as usize)),
            reads: ReadShare::default(),
            meter: Meter::default(),
            peer,
            subscriptions: AtomicU64::new(0),
            opened: Instant::now(),
        }
    }

    /// The limits for decoding the client's frames.
    #[must_use]
    pub fn limits(&self) -> Limits {
        self.limits
    }

    /// Whether the client sends heartbeats, so that a transport can ping it less often.
    #[must_use]
    pub fn sends_heartbeats(&self) -> bool {
        self.sends_heartbeats.load(Ordering::Relaxed)
    }

    /// Whether the client's last `hello` has asked for slower heartbeats.
    #[must_use]
    pub fn is_in_background(&self) -> bool {
        self.is_in_background.load(Ordering::Relaxed)
    }

    /// Whether a publish to a joined room has yet to have its reply delivered.
    fn awaits_acks(&self) -> bool {
        Arc::strong_count(&self.echoes) > 1
    }

    /// The room of a room socket.
    pub(crate) fn only_room(&self) -> Option<&RoomName> {
        self.room_socket.as_ref().map(|socket| &socket.room)
    }

    /// Ends a room socket whose new token does not allow its subscription or views. Returns whether it is one.
    pub(crate) fn end_if_room_socket(&self) -> bool {
        if self.room_socket.is_some() {
            self.end(CloseCode::Forbidden, "the new token does not allow this subscription");
        }
        self.room_socket.is_some()
    }

    /// Whether the client has named the feature `compact`.
    pub(crate) fn is_compact(&self) -> bool {
        self.is_compact.load(Ordering::Relaxed)
    }

    /// Notes a commit of one of the user's own cursors, before it runs: its summary may overtake the reply.
    pub(crate) fn note_mark(&self, room: &RoomName, commit: &Commit) {
        if self.is_compact() && commit.consumer == ReadMark::Room.consumer() {
            *self.last_mark.lock() = Some(compact::Mark { room: room.clone(), offset: commit.offset });
        }
    }

    /// Counts a command against the connection's rates, for a transport that translates its client's commands.
    ///
    /// # Errors
    /// A rate is exceeded.
    pub fn count_command(&self, bytes: usize, now: Instant) -> Result<(), Exceeded> {
        self.check_rates(bytes, now).inspect_err(|exceeded| self.note_error(&(*exceeded).into()))
    }

    /// Names the client to the operator if a limit has refused it.
    pub(crate) fn note_error(&self, error: &roomkeeper_protocol::Error) {
        self.rooms.customers().note_error(&self.user(), error);
        if error.code.is_unknown() {
            self.unserved.notify_one();
        }
    }

    /// Resolves when this node has failed the client, and the client should try another node.
    pub(crate) async fn stranded(&self) {
        let rooms = &self.rooms;
        loop {
            self.unserved.notified().await;
            // Boxed: a connection's task is as large as its largest future.
            let must_leave = Box::pin(async {
                // A client that finds no better node reconnects at most once in this time.
                let earliest = self.opened + rooms.config().hold;
                tokio::time::sleep_until(earliest).await;
                self.node.isolation.must_leave(self.opened, self.node.draining.spread()).await
            });
            if must_leave.await {
                return;
            }
        }
    }

    /// As [`Client::count_command`], for a command whose reply notes the refusal.
    pub(crate) fn check_rates(&self, bytes: usize, now: Instant) -> Result<(), Exceeded> {
        self.rooms.limiter().command(&self.meter, bytes, now)
    }

    /// See [`Principal::offer`].
    pub fn offer_identity(&self, identity: Identity) {
        self.who.lock().offer(identity.with_visit(self.id as u32));
    }

    /// Waits for the units of the next command; the connection reads nothing meanwhile. This bounds what a client has in flight, including
    /// replies that it does not read, to 1,024 small commands or 4 MiB. [Overdue pages](PageUnits) count less.
    /// A publish also waits for a place in the node's backlog. Cancel-safe.
    pub(crate) async fn admit(&self, units: u32, publish: Option<PublishLoad<'_>>) -> Claim {
        // It is never closed.
        let own = self.units.clone().acquire_many_owned(units).await.ok();
        let Some(PublishLoad { room, cost }) = publish else {
            return Claim { units: own, ..Claim::default() };
        };
        // Pinned rooms are rare, and only share another shard's window.
        let window = || (self.user(), self.rooms.host().hash_shard(room));
        let backlog = self.publishes.acquire(units, cost, window).await;
        Claim { units: own, backlog: Some(backlog), ..Claim::default() }
    }

    /// Applies a `hello`. The connection ends if the token is not valid, or if the user has too many connections. Calls
    /// `rights_changed` if the client may now do more or less than before.
    ///
    /// # Errors
    /// `unauthorized`, `bad_request`, `rate_limited`.
    pub(crate) fn hello(&self, hello: &Hello, rights_changed: impl FnOnce()) -> Result<(), Error> {
        let before = self.changes();
        let greeted = self.who.lock().hello(hello, self.rooms.access(), self.rooms.host().identity().node);
        greeted.map_err(|refusal| match refusal {
            HelloError::Refused(error) => error,
            HelloError::Invalid(error) if error.code.is_retryable() => {
                self.end(CloseCode::Draining, "the token cannot be checked here now");
                error
            }
            HelloError::Invalid(error) => {
                self.end(CloseCode::Unauthorized, "the token is not valid");
                error
            }
        })?;
        if self.changes() != before {
            // Nothing that the new token forbids may follow the reply.
            self.send(Outgoing::Recheck);
            rights_changed();
        }
        self.is_resumed.fetch_or(hello.session.is_some(), Ordering::Relaxed);
        self.is_in_background.store(hello.background, Ordering::Relaxed);
        self.is_compact.fetch_or(hello.features.compact, Ordering::Relaxed);
        self.renewed.notify_one();
        let Some(peer) = &self.peer else { return Ok(()) };
        peer.authenticated(Party::Client, &self.user()).inspect_err(|error| match error.code {
            ErrorCode::RateLimited => {
                self.end(CloseCode::TooManySockets, "too many connections of this user")
            }
            _ => self.end(CloseCode::Draining, "this node has no free connection slot"),
        })
    }

    /// The client's present identity.
    pub(crate) fn principal(&self) -> impl Deref<Target = Principal> {
        self.who.lock()
    }

    /// Charges the client for bytes that wait to be read.
    ///
    /// # Errors
    /// Too much is unread.
    pub(crate) fn charge(&self, bytes: usize) -> Result<Charge, Exceeded> {
        self.rooms.limiter().unread(&self.user(), bytes)
    }

    /// The client's address, if it has a network connection.
    pub(crate) fn address(&self) -> Option<IpAddr> {
        self.peer.as_ref().map(|peer| peer.address.ip())
    }

    /// The user in whose name commands are carried out.
    pub(crate) fn user(&self) -> UserId {
        self.who.lock().identity().user().clone()
    }

    /// Whether the client resumes an earlier connection.
    pub(crate) fn resumed(&self) -> bool {
        self.is_resumed.load(Ordering::Relaxed)
    }

    /// The client's name in presence.
    pub(crate) fn member(&self) -> MemberId {
        let who = self.who.lock();
        MemberId { user: who.identity().user().clone(), device: who.device().map(str::to_owned) }
    }

    /// The identity under which commands run.
    #[must_use]
    pub fn identity(&self) -> Identity {
        self.who.lock().identity().clone()
    }

    /// Follows the client's tokens without keeping the client alive.
    pub(crate) fn current_reader(&self, room: RoomName) -> CurrentReader {
        let who = self.who.clone();
        Box::new(move || Reader::new(who.lock().identity(), &room))
    }

    /// How often the client's rights have changed.
    pub(crate) fn changes(&self) -> u64 {
        self.who.lock().changes()
    }

    /// Whether the client may send this command now. Does not tell whether the room exists. The command is carried out under the client's
    /// present name: a later `hello` cannot change the name of a client that has sent a command.
    ///
    /// # Errors
    /// `unauthorized`, `forbidden`.
    pub(crate) fn check(&self, command: &Command) -> Result<(), Error> {
        if matches!(command, Command::Hello(_)) {
            return Ok(());
        }
        let bound = self.only_room();
        let mut who = self.who.lock();
        let identity = who.current_in(command.room().or(bound), self.rooms.access())?;
        roomkeeper_identity::check(&identity, command, bound)?;
        // These are carried out at once, so the name may still change.
        if !matches!(command, Command::Rooms(_) | Command::Heartbeat(_)) {
            who.settle();
        }
        Ok(())
    }

    /// Whether the client's present token allows it to receive the room's messages.
    pub(crate) fn may_receive(&self, room: &RoomName) -> bool {
        let who = self.who.lock();
        // Without a change, every subscription is allowed.
        who.changes() == 0 || who.identity().allows(Action::Subscribe, room)
    }

    /// Whether the token that opened this one room has ended. The client's transport may not have noticed that yet.
    pub(crate) fn has_lost(&self, room: &RoomName) -> bool {
        self.who.lock().has_lost(room, self.rooms.access())
    }

    /// Whether the connection is ending with a revoked token, so that its waiting commands must not reach an owner.
    pub(crate) fn is_revoked(&self) -> bool {
        self.end_reason.get().is_some() && self.rooms.access().is_revoked(self.who.lock().identity())
    }

    /// Resolves when the client has not identified itself in time, or its token has expired, was revoked or lost its key; with the reason.
    pub(crate) async fn expired(&self) -> &'static str {
        let mut revocations = self.rooms.access().revocations();
        let mut keys = self.rooms.access().key_changes();
        loop {
            let renewed = self.renewed.notified();
            let left = self.who.lock().time_left(self.rooms.access(), self.opened);
            let changed = async {
                tokio::select! {
                    () = renewed => {}
                    Ok(()) = revocations.changed() => {}
                    Some(Ok(())) = OptionFuture::from(keys.as_mut().map(watch::Receiver::changed)) => {}
                }
            };
            match left {
                None => changed.await,
                Some(left) if left.is_zero() => {
                    let who = self.who.lock();
                    if who.awaits_token() {
                        self.rooms.metrics().limited(Limit::TokenTime);
                    }
                    return match self.rooms.access().is_revoked(who.identity()) {
                        // A close has no field for the cause.
                        true => "the token was revoked: get a new one [token_revoked]",
                        false => "the token is missing or no longer valid",
                    };
                }
                // In steps, as timers do not run while a machine sleeps.
                Some(left) => drop(tokio::time::timeout(left.min(EXPIRY_CHECK_EVERY), changed).await),
            }
        }
    }

    /// Ends the connection for this reason, once everything in flight is answered.
    pub(crate) fn end(&self, code: CloseCode, reason: &'static str) {
        self.end_for(EndReason { code, text: reason, is_planned: false });
    }

    /// As [`Client::end`], because other nodes have fewer clients.
    pub(crate) fn shed(&self) {
        self.end_for(EndReason::CROWDED);
    }

    fn end_for(&self, reason: EndReason) {
        // The first reason counts.
        self.end_reason.get_or_init(|| reason);
        self.stop.cancel();
    }

    /// Whether the transport has ended, so that nothing reaches the client any more.
    pub(crate) fn is_gone(&self) -> bool {
        self.out.is_closed()
    }

    /// Whether the client must receive only replies from now on.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.end_reason.get().is_some()
    }

    /// Resolves when every admitted command has its reply written. Each holds units until then.
    pub(crate) async fn all_answered(&self) {
        drop(self.units.acquire_many(UNITS_MAX).await);
    }

    /// Ends the deliveries when every reply is written, or else at `deadline`, for the reason that was given to [`Client::end`]. The
    /// caller must not admit commands any more, because a planned close promises that the unanswered ones have not run.
    pub(crate) async fn close(&self, deadline: Instant) {
        let has_answered_all = timeout_at(deadline, self.all_answered()).await.is_ok();
        let EndReason { code, text, is_planned } = *self.end_reason.get().unwrap_or(&EndReason::STOPPING);
        if is_planned && has_answered_all {
            self.close_with(code, format!("{text} {}", CloseCode::ALL_ANSWERED));
        } else {
            self.close_with(code, text);
        }
    }

    /// Ends the deliveries behind everything that is queued.
    pub(crate) fn close_with(&self, code: CloseCode, reason: impl Into<Cow<'static, str>>) {
        self.send(Outgoing::Close(code, reason.into()));
    }

    /// For a new subscription of the client.
    pub(crate) fn new_recipient(&self) -> Recipient {
        Recipient { id: self.subscriptions.fetch_add(1, Ordering::Relaxed), ready: self.ready.clone() }
    }

    /// Answers a join. Only messages of the new subscription follow the reply.
    pub(crate) fn subscribe(&self, responder: Responder, ok: JoinOk, subscription: Subscription) {
        self.send(Outgoing::Unsubscribe(ok.room.clone()));
        responder.answer(Ok(Reply::Join(ok)));
        self.send(Outgoing::Subscribe(Box::new(subscription)));
    }

    /// Adds to the queue. No effect once the deliveries are dropped.
    pub(crate) fn send(&self, outgoing: Outgoing) {
        drop(self.out.unbounded_send(outgoing));
    }

    /// Queues a view's new value in place of an older one that is not delivered yet.
    pub(crate) fn show(&self, view: &Arc<ViewId>, value: NewValue) {
        if let Some(ticket) = self.watches.put(view, value, |bytes| self.charge(bytes).map(Some)) {
            self.send(Outgoing::View(view.clone(), ticket));
        }
    }

    /// Queues a view's first value as a push. Call it where a reply would be queued, so that it cannot replace a newer value.
    pub(crate) fn show_first(&self, view: &Arc<ViewId>, value: bytes::Bytes) {
        self.show(view, NewValue { event: view.event(&Ok(value)), owned: None });
    }

    /// Queues a push for this client alone.
    pub(crate) fn push(&self, push: Push) {
        self.send(Outgoing::Push(SharedPush::new(push)));
    }

    /// Tells the client why it is disconnected, and ends the deliveries.
    pub(crate) fn refuse(&self, Refusal { error, code, reason }: Refusal) {
        self.rooms.metrics().answered(Asked::Unreadable, Some(&error));
        self.send(Outgoing::Reply(0, Box::new(Err(error)), Claim::default()));
        self.close_with(code, reason);
    }

    /// Notes that a room was deleted while the client was joined, or that this does not matter any more.
    pub(crate) fn note_deleted(&self, room: &RoomName, deleted: bool) {
        let mut rooms = self.deleted.lock();
        if deleted {
            rooms.insert(room.clone());
        } else if !rooms.is_empty() {
            rooms.remove(room);
        }
    }

    /// The answer to a heartbeat. Also handles the rooms that it leaves out.
    ///
    /// # Errors
    /// `not_found`: a room of it was deleted since the client joined it.
    pub(crate) fn answer_beat(&self, heartbeat: &Heartbeat) -> Result<Reply, Error> {
        self.sends_heartbeats.store(true, Ordering::Relaxed);
        let named = heartbeat.rooms.iter().filter_map(|(room, _)| room.as_ref());
        // Such a heartbeat comes out of turn, so it says nothing about the other rooms.
        let is_only_presence = matches!(heartbeat.rooms[..], [(_, Seen { here: false, upto: None, .. })]);
        if self.is_compact() && !is_only_presence {
            // The heartbeat's units bound these entries.
            self.send(Outgoing::RepeatBeats(named.clone().cloned().collect()));
        }
        let deleted = self.deleted.lock();
        match named.filter(|_| !deleted.is_empty()).find(|room| deleted.contains(*room)) {
            Some(room) => Err(errors::deleted(room)),
            None => Ok(Reply::Heartbeat),
        }
    }
}

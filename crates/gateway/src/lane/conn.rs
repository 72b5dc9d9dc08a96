//! One client's socket: what its reader, its writer and its lanes share.

use std::borrow::Cow;
use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::OptionFuture;
use parking_lot::Mutex;
use roomkeeper_auth::{Action, Identity};
use roomkeeper_net::Party;
use roomkeeper_protocol::{
    CloseCode, Codec, Command, CommandId, Error, ErrorCode, Heartbeat, Hello, HelloOk, Push, Reply, Seen,
};
use roomkeeper_types::{RoomName, UserId};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::Message;
use tokio_util::sync::CancellationToken;

use crate::app::ViewId;
use crate::edge::Edge;
use crate::hub::Ready;
use crate::identity::{HelloError, Who};
use crate::limits::{Charge, Exceeded, Meter, Peer, REPLY_BYTES, reply_size};
use crate::metrics::{Asked, Limit};
use crate::subscription::{Grant, Subscription};
use crate::{failure, identity};

use super::watches::{NewValue, Watches};

/// Units of work that one socket may have under way; see [`Conn::admit`].
const UNITS_MAX: u32 = 1024;
/// A command takes one unit, and one more for each of these bytes of its frame.
const UNIT_BYTES: usize = 4 << 10;
/// Additional units of a command whose reply may be long, until the reply is made.
const READ_UNITS: u32 = (REPLY_BYTES / UNIT_BYTES) as u32;

/// Longest time between two checks whether a token has expired.
const LOOK_EVERY: Duration = Duration::from_secs(60);

/// Something for the socket's writer. Kept small, as the queue allocates in blocks.
pub(crate) enum Outgoing {
    /// The reply to a command. Its claim is released when it is written.
    Reply(CommandId, Box<Result<Reply, Error>>, Claim),
    /// A command without a reply is done. Its claim is released.
    Done(Claim),
    /// A push of this node's own.
    Push(Box<Push>),
    /// An encoded push of another node to this client alone, and its room. The permit bounds how many wait.
    Relayed(Box<(RoomName, Message)>, OwnedSemaphorePermit),
    /// A view that the client watches has a new value, which [`Watches`] have.
    View(Arc<ViewId>),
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
    /// Closes the socket. Nothing is written after it.
    Close(CloseCode, Cow<'static, str>),
}

/// What a command takes of its client's limits until its reply is written.
#[derive(Default)]
pub(crate) struct Claim {
    /// Units of its socket.
    units: Option<OwnedSemaphorePermit>,
    /// Whether its reply may be long.
    is_long: bool,
    /// Then, its part of what this node's clients may leave unread.
    charge: Option<Box<Charge>>,
}

impl Claim {
    pub(crate) fn new(units: Option<OwnedSemaphorePermit>) -> Self {
        Self { units, ..Self::default() }
    }

    /// For a command whose reply may be long.
    pub(crate) fn of_long(units: Option<OwnedSemaphorePermit>, charge: Option<Charge>) -> Self {
        Self { units, is_long: true, charge: charge.map(Box::new) }
    }

    /// The reply is made. A reply that could have been long now claims its real size.
    pub(crate) fn settle(&mut self, reply: &Result<Reply, Error>) {
        if !self.is_long {
            return;
        }
        let bytes = reply.as_ref().map_or(0, reply_size);
        if let Some(charge) = &mut self.charge {
            charge.settle(bytes);
        }
        if let Some(units) = &mut self.units {
            let surplus = units.num_permits().saturating_sub(1 + bytes / UNIT_BYTES);
            drop(units.split(surplus));
        }
    }
}

/// What the parts of one socket share.
pub(crate) struct Conn {
    pub(crate) edge: Arc<Edge>,
    pub(crate) codec: Codec,
    /// A room socket, which ends when its room moves. Else a session socket.
    pub(crate) single: bool,
    /// Opened by another node for its clients. Nothing is relayed any further.
    pub(crate) relayed: bool,
    /// Cancelled when the socket must be closed from this side.
    pub(crate) stop: CancellationToken,
    /// The subscriptions that have something to send.
    pub(crate) ready: Arc<Ready>,
    /// The views that the client watches.
    pub(crate) watches: Watches,
    session: String,
    who: Mutex<Who>,
    /// The former session that the client takes up.
    resumed: OnceLock<String>,
    /// Rooms that were deleted while the client was joined, until it joins or leaves them. Replies to heartbeats name
    /// them.
    deleted: Mutex<HashSet<RoomName>>,
    /// Notified by each successful `hello`.
    renewed: Notify,
    /// Why it is closed, unless the node stops.
    last_word: OnceLock<(CloseCode, &'static str)>,
    /// Unbounded by type. Replies are bounded by `units`, relayed pushes by permits, and there are only a few others
    /// for each room or reply.
    out: UnboundedSender<Outgoing>,
    units: Arc<Semaphore>,
    /// What the client has asked for.
    meter: Meter,
    /// Its connection.
    peer: Option<Peer>,
    subscriptions: AtomicU64,
    opened: Instant,
    /// The client's last sign of life, in milliseconds after `opened`.
    alive_ms: AtomicU64,
    /// Whether it sends heartbeats.
    beats: AtomicBool,
}

/// The result of a handshake.
pub(crate) struct ConnSetup {
    pub(crate) codec: Codec,
    pub(crate) single: bool,
    pub(crate) relayed: bool,
    pub(crate) who: Who,
    pub(crate) peer: Option<Peer>,
}

impl Conn {
    /// A socket's shared part, and the receiving end for its writer.
    pub(crate) fn new(edge: Arc<Edge>, setup: ConnSetup) -> (Arc<Self>, UnboundedReceiver<Outgoing>) {
        let (out, queue) = mpsc::unbounded_channel();
        let conn = Self {
            stop: edge.stop.child_token(),
            edge,
            codec: setup.codec,
            single: setup.single,
            relayed: setup.relayed,
            ready: Arc::default(),
            watches: Watches::default(),
            session: format!("{:032x}", rand::random::<u128>()),
            who: Mutex::new(setup.who),
            deleted: Mutex::default(),
            renewed: Notify::new(),
            last_word: OnceLock::new(),
            resumed: OnceLock::new(),
            out,
            units: Arc::new(Semaphore::new(UNITS_MAX as usize)),
            meter: Meter::default(),
            peer: setup.peer,
            subscriptions: AtomicU64::new(0),
            opened: Instant::now(),
            alive_ms: AtomicU64::new(0),
            beats: AtomicBool::new(false),
        };
        (Arc::new(conn), queue)
    }

    /// Waits for the units of the next command; the socket is not read meanwhile. This bounds what a client has under
    /// way, including replies that it does not read, to 1,024 small commands or 4 MiB.
    pub(crate) async fn admit(&self, units: u32) -> Option<OwnedSemaphorePermit> {
        // It is never closed.
        self.units.clone().acquire_many_owned(units).await.ok()
    }

    /// Waits until every command is answered and its reply written.
    pub(crate) async fn answered(&self) {
        drop(self.units.acquire_many(UNITS_MAX).await);
    }

    /// Handles a `hello`. The socket ends if the token is not valid, or if the user has too many connections.
    ///
    /// # Errors
    /// `unauthorized`, `bad_request`, `rate_limited`.
    pub(crate) fn hello(&self, hello: &Hello) -> Result<HelloOk, Error> {
        let identity = self.edge.host.identity();
        let (user, expires, hint) = {
            let mut who = self.who.lock();
            who.hello(hello, &self.edge.access, identity.node).map_err(|refusal| match refusal {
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
            let user = who.identity().user().clone();
            let hint = if who.is_at_its_word() { hint(hello, &user) } else { None };
            (user, who.identity().expires(), hint)
        };
        if let Some(session) = &hello.session {
            // The first one counts.
            self.resumed.get_or_init(|| session.clone());
        }
        self.renewed.notify_one();
        let party = if self.relayed { Party::Relay } else { Party::Client };
        if let Some(peer) = &self.peer
            && let Err(error) = peer.authenticated(party, &user)
        {
            match error.code {
                ErrorCode::RateLimited => {
                    self.end(CloseCode::TooManySockets, "too many connections of this user")
                }
                _ => self.end(CloseCode::Draining, "this node has no place for more clients"),
            }
            return Err(error);
        }
        Ok(HelloOk {
            node: identity.node,
            cluster: identity.cluster,
            user,
            session: self.session.clone(),
            time: self.edge.access.now(),
            heartbeat_ms: HEARTBEAT_MS,
            limits: self.edge.config.limits,
            features: vec!["apps".to_owned(), "views".to_owned()],
            expires,
            hint,
        })
    }

    /// Charges the client for a reply that may be long, if its limits are kept here.
    ///
    /// # Errors
    /// Too much is unread.
    pub(crate) fn charge(&self) -> Result<Option<Charge>, Exceeded> {
        if !self.is_measured_here() {
            return Ok(None);
        }
        self.edge.limiter.reply(self.who.lock().identity().user()).map(Some)
    }

    /// The client's address, unless another node relays for it.
    pub(crate) fn address(&self) -> Option<IpAddr> {
        self.peer.as_ref().filter(|_| !self.relayed).map(|peer| peer.address.ip())
    }

    /// What the client has asked for, if its limits are kept here.
    pub(crate) fn meter(&self) -> Option<&Meter> {
        self.is_measured_here().then_some(&self.meter)
    }

    /// Whether its client's limits are kept here, not by a node that relays for it.
    pub(crate) fn is_measured_here(&self) -> bool {
        !self.relayed
    }

    /// The user in whose name commands are carried out.
    pub(crate) fn user(&self) -> UserId {
        self.who.lock().identity().user().clone()
    }

    /// Whether the client resumes a session.
    pub(crate) fn resumed(&self) -> bool {
        self.resumed.get().is_some()
    }

    /// The session that the client resumes.
    pub(crate) fn taken_up(&self) -> Option<String> {
        self.resumed.get().cloned()
    }

    /// The user's device, if it has a name.
    pub(crate) fn device(&self) -> Option<String> {
        self.who.lock().device().map(str::to_owned)
    }

    /// Who commands are carried out for.
    pub(crate) fn identity(&self) -> Identity {
        self.who.lock().identity().clone()
    }

    /// How often the client's rights have changed.
    pub(crate) fn changes(&self) -> u64 {
        self.who.lock().changes()
    }

    /// Whether the client may send this command now, on a socket that is bound to `bound`. Does not tell whether the
    /// room exists. The command is carried out under the client's present name: a later `hello` cannot change the
    /// name of a client that has sent a command.
    ///
    /// # Errors
    /// `unauthorized`, `forbidden`.
    pub(crate) fn check(&self, command: &Command, bound: Option<&RoomName>) -> Result<(), Error> {
        if matches!(command, Command::Hello(_)) {
            return Ok(());
        }
        let now = self.edge.access.now();
        let mut who = self.who.lock();
        identity::check(who.current(now)?, command, bound)?;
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

    /// Resolves when the client has not identified itself in time, or its token has expired, was revoked or lost its key; with the reason.
    pub(crate) async fn unproven(&self) -> &'static str {
        let (mut revocations, mut keys) = (self.edge.access.revocations(), self.edge.access.key_changes());
        loop {
            let renewed = self.renewed.notified();
            let left = self.who.lock().time_left(&self.edge.access, self.opened);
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
                    if who.is_nobody() {
                        self.edge.metrics.limited(Limit::TokenTime);
                    }
                    return match self.edge.access.is_revoked(who.identity()) {
                        true => "the token was revoked: get a new one",
                        false => "no token that is still valid",
                    };
                }
                // In steps, as timers do not run while a machine sleeps.
                Some(left) => drop(tokio::time::timeout(left.min(LOOK_EVERY), changed).await),
            }
        }
    }

    /// Closes the socket for this reason, once everything under way is answered.
    pub(crate) fn end(&self, code: CloseCode, reason: &'static str) {
        // The first reason counts.
        self.last_word.get_or_init(|| (code, reason));
        self.stop.cancel();
    }

    /// Whether the client must get nothing more but replies.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.last_word.get().is_some()
    }

    /// Queues the close frame.
    pub(crate) fn close(&self) {
        let (code, reason) = self.last_word.get().copied().unwrap_or((CloseCode::Draining, "the node stops"));
        self.send(Outgoing::Close(code, reason.into()));
    }

    /// A fresh id for a subscription.
    pub(crate) fn next_subscription(&self) -> u64 {
        self.subscriptions.fetch_add(1, Ordering::Relaxed)
    }

    /// Hands something to the writer. No effect after the writer has ended.
    pub(crate) fn send(&self, outgoing: Outgoing) {
        drop(self.out.send(outgoing));
    }

    /// Has the writer send a view's new value, and no older one that it has not written yet.
    pub(crate) fn show(&self, view: &Arc<ViewId>, value: NewValue) {
        if self.watches.put(view, value) {
            self.send(Outgoing::View(view.clone()));
        }
    }

    pub(crate) fn push(&self, push: Push) {
        self.send(Outgoing::Push(Box::new(push)));
    }

    /// Replies to something that is no command. A close frame follows.
    pub(crate) fn refuse(&self, error: Error) {
        self.edge.metrics.answered(Asked::Unreadable, Some(&error));
        self.send(Outgoing::Reply(0, Box::new(Err(error)), Claim::default()));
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

    /// The answer to a heartbeat.
    ///
    /// # Errors
    /// `not_found`: a room of it was deleted since the client joined it.
    pub(crate) fn answer_beat(&self, heartbeat: &Heartbeat) -> Result<Reply, Error> {
        let deleted = self.deleted.lock();
        let named = heartbeat.rooms.iter().filter_map(|(room, _)| room.as_ref());
        match named.filter(|_| !deleted.is_empty()).find(|room| deleted.contains(*room)) {
            Some(room) => Err(failure::deleted(room)),
            None => Ok(Reply::Heartbeat),
        }
    }

    /// The client gave a sign of life.
    pub(crate) fn note_alive(&self) {
        let ms = u64::try_from(self.opened.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.alive_ms.store(ms, Ordering::Relaxed);
    }

    /// Notes that the client sends heartbeats. Relayed ones say nothing about the relaying node.
    pub(crate) fn note_beat(&self) {
        self.beats.store(!self.relayed, Ordering::Relaxed);
    }

    /// How long the client may be silent.
    pub(crate) fn patience(&self) -> Patience {
        Patience::with(self.edge.config.ping_interval, self.beats.load(Ordering::Relaxed))
    }

    /// When the client last gave a sign of life, in milliseconds since the socket was opened.
    pub(crate) fn alive_ms(&self) -> u64 {
        self.alive_ms.load(Ordering::Relaxed)
    }

    /// How long ago the client gave its last sign of life.
    pub(crate) fn silent_for(&self) -> Duration {
        self.opened.elapsed().saturating_sub(Duration::from_millis(self.alive_ms()))
    }
}

/// Tells a developer which part of a `hello` has no effect.
fn hint(hello: &Hello, user: &UserId) -> Option<String> {
    let mut hints = Vec::new();
    if let Some(unknown) = &hello.unknown {
        let unknown = unknown.join(", ");
        hints.push(format!("hello has no field {unknown}: expected user, device, session, client or token"));
    }
    if hello.user.is_none() && *user == UserId::anonymous() {
        hints.push("without `user` you are anonymous".to_owned());
    }
    (!hints.is_empty()).then(|| hints.join("; "))
}

/// Units that a command takes.
pub(crate) fn units(frame_bytes: usize, reads: bool) -> u32 {
    let bytes = u32::try_from(frame_bytes / UNIT_BYTES).unwrap_or(UNITS_MAX);
    let units = 1 + bytes + if reads { READ_UNITS } else { 0 };
    units.min(UNITS_MAX)
}

/// Shortest and longest time between a client's heartbeats, milliseconds.
pub(crate) const HEARTBEAT_MS: [u32; 2] = [3_500, 7_000];

/// A heartbeat is overdue this long after the one before.
const BEAT_OVERDUE: Duration = Duration::from_millis(HEARTBEAT_MS[1] as u64 + 250);

/// How long a client may be silent before it is pinged, and before it is given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Patience {
    /// Silence after which it is pinged.
    pub(crate) quiet: Duration,
    /// Further silence after which it is given up.
    pub(crate) answer: Duration,
}

impl Patience {
    /// A client that sends heartbeats is pinged only when the next one is overdue, unless pings are more frequent
    /// than heartbeats anyway.
    pub(crate) fn with(interval: Duration, beats: bool) -> Self {
        let shortest = Duration::from_millis(HEARTBEAT_MS[0].into());
        if beats && (shortest..BEAT_OVERDUE).contains(&interval) {
            return Self { quiet: BEAT_OVERDUE, answer: interval / 2 };
        }
        Self { quiet: interval, answer: interval }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_that_sends_heartbeats_is_asked_when_one_is_overdue_and_given_up_in_ten_seconds() {
        let (default, short, long) =
            (Duration::from_secs(4), Duration::from_millis(200), Duration::from_secs(60));
        for interval in [default, short, long] {
            assert_eq!(Patience::with(interval, false), Patience { quiet: interval, answer: interval });
        }
        let Patience { quiet, answer } = Patience::with(default, true);
        assert!(quiet > Duration::from_millis(HEARTBEAT_MS[1].into()), "{quiet:?}");
        assert!(quiet + answer < Duration::from_secs(10), "{quiet:?} {answer:?}");
        for interval in [short, long] {
            assert_eq!(Patience::with(interval, true), Patience::with(interval, false));
        }
    }
}

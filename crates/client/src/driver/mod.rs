//! The task behind a room's handle or a shared socket: it connects, and does what its session says.
//!
//! It is always in one of three states: idle (nothing to do, no connection), connecting (waiting for a backoff
//! or a handshake) and serving a connection, which is a `socket` or a `channel` of a `shared` one. Calls are taken in all three; the
//! session knows what is sent when.

mod channel;
mod shared;
mod socket;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_net::Backoff;
use roomkeeper_protocol::{ErrorCode, OwnerHint};
use roomkeeper_types::{LifeId, RoomName};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::connection::{Connection, ConnectionState};
use crate::dial::Targets;
use crate::handle::{Handle, Op, Outlet, Reader, Waiter};
use crate::retry::{Access, BACKOFF, Retry, at_least};
use crate::session::{Effect, Session, Settings};
use crate::silence::{Looks, Silence};
use crate::token::{Refusals, Renewal};
use crate::{Client, Error, Route};
use shared::{Message, Multiplexer, Recheck, Slot};
pub(crate) use shared::{Pool, SharedSocket};

/// Calls taken, and frames read, before the other gets its turn.
const BATCH: usize = 256;

/// Which lives of its room a handle takes part in.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Lives {
    /// This one, or else the one that it joins first, and those that continue it after a restore.
    Continuing(Option<LifeId>),
    /// Only this one, or else the one that it joins first.
    One(Option<LifeId>),
}

/// What a task serves.
pub(crate) enum Role {
    Room(RoomName, Lives),
    /// A shared socket, to which rooms send these messages.
    Socket(mpsc::UnboundedReceiver<(RoomName, Message)>),
}

/// Starts the task of a room, or of a shared socket.
pub(crate) fn spawn(client: Client, role: Role, connection: watch::Sender<Connection>) -> Handle {
    let config = client.config();
    let hello = roomkeeper_protocol::Hello {
        user: config.user.clone(),
        device: config.device.clone(),
        client: Some(concat!("roomkeeper-rust/", env!("CARGO_PKG_VERSION")).into()),
        ..Default::default()
    };
    let settings =
        Settings { patience: config.deadline, fill_holes: config.fill_holes, seed: rand::random() };
    let (session, room, messages) = match role {
        Role::Room(room, Lives::Continuing(life)) => {
            (Session::new(hello, life, settings).following_restores(), Some(room), None)
        }
        Role::Room(room, Lives::One(life)) => (Session::new(hello, life, settings), Some(room), None),
        Role::Socket(messages) => (Session::new(hello, None, settings).multiplexed(), None, Some(messages)),
    };
    // The rooms that the client's budget releases must not find their socket still in its queue.
    let redial_budget = if room.is_some() { client.budget.clone() } else { Arc::default() };
    let (handle, ops) = Handle::new(config.window, session.shared());
    let driver = Driver {
        session,
        renewal: Renewal::new(config.token.clone()),
        refusals: Refusals::new(config),
        silence: Silence::new(config, Instant::now()),
        targets: Targets::new(client.seeds.to_vec(), &mut rand::rng()),
        shares_socket: config.route == Route::Shared,
        slot: None,
        recheck: Recheck::default(),
        channels: Multiplexer::new(messages),
        room,
        ops,
        taken: Vec::with_capacity(BATCH),
        closing: false,
        outlet: Outlet::default(),
        backoff: BACKOFF,
        redial: Retry::new(redial_budget),
        resend: Retry::new(client.budget.clone()),
        hints: 0,
        looks: Looks::new(),
        sockets: 0,
        connection,
        client,
    };
    tokio::spawn(driver.run());
    handle
}

struct Driver {
    client: Client,
    targets: Targets,
    /// `None` for a shared socket.
    room: Option<RoomName>,
    /// Whether the room's next connection is a channel.
    shares_socket: bool,
    /// The room's place on a shared socket, from its first channel on.
    slot: Option<Arc<Slot>>,
    recheck: Recheck,
    /// The rooms on this socket, if it is a shared one.
    channels: Multiplexer,
    session: Session<Waiter>,
    ops: mpsc::Receiver<Op>,
    /// Scratch space for the calls just taken.
    taken: Vec<Op>,
    /// The last handle is gone.
    closing: bool,
    outlet: Outlet,
    renewal: Renewal,
    refusals: Refusals,
    backoff: Backoff,
    /// Paces the connections.
    redial: Retry,
    /// Paces the commands that were refused on an open socket.
    resend: Retry,
    silence: Silence,
    /// Hints of an owner followed since a command last succeeded.
    hints: usize,
    looks: Looks,
    /// Sockets opened so far.
    sockets: u64,
    connection: watch::Sender<Connection>,
}

/// Why a connection ended.
enum Outcome {
    /// Try again, there if the hint says where.
    Reconnect(Error, Option<OwnerHint>),
    /// The session has failed for good.
    Failed,
    /// Everything was given up before there was a connection.
    Unneeded,
    /// The handle is gone and everything is answered.
    Finished,
}

impl Driver {
    async fn run(mut self) {
        loop {
            if !self.idle().await {
                return;
            }
            if !matches!(self.connection.borrow().state, ConnectionState::Waiting(_)) {
                self.show(ConnectionState::Connecting);
            }
            let outcome = match self.room.clone().filter(|_| self.shares_socket) {
                Some(room) => self.run_channel(room).await,
                None => self.run_socket().await,
            };
            self.resend.leave_queue();
            self.recheck.abandon();
            match outcome.unwrap_or_else(|error| Outcome::Reconnect(error, None)) {
                Outcome::Reconnect(cause, hint) => {
                    let backoff = self.lost(cause.clone(), hint);
                    self.redial.failed(Access::Read, &cause, backoff);
                }
                Outcome::Failed | Outcome::Unneeded => {}
                Outcome::Finished => return self.show(ConnectionState::Offline),
            }
        }
    }

    /// Waits until a connection is needed; `false` when none will be any more.
    async fn idle(&mut self) -> bool {
        loop {
            drop(self.perform());
            if let Some(failure) = self.session.failure() {
                self.channels.disconnected(failure);
                self.slot = None;
            }
            if self.has_work() {
                return true;
            }
            self.redial.leave_queue();
            if self.session.failure().is_none() {
                self.show(ConnectionState::Offline);
            }
            if self.closing {
                return false;
            }
            tokio::select! {
                reader = self.outlet.changed() => self.read_by(reader),
                () = self.channels.changed(false) => {}
                taken = self.ops.recv_many(&mut self.taken, BATCH) => self.take(taken),
            }
            // A refusal that came while this room had nothing to do is not its failure.
            self.slot.take_if(|slot| slot.has_failed());
        }
    }

    /// Waits for the backoff and then for `opening`, and takes calls meanwhile; `None` if nobody needs a connection any more.
    async fn connect<T>(
        &mut self,
        opening: impl Future<Output = Result<T, Error>>,
    ) -> Result<Option<T>, Error> {
        let mut opening = pin!(opening);
        loop {
            self.looks.set_busy(true);
            let is_waiting = self.redial.is_waiting();
            tokio::select! {
                () = self.redial.ready(), if is_waiting => {}
                result = &mut opening, if !is_waiting => return result.map(Some),
                reader = self.outlet.changed() => self.read_by(reader),
                () = self.channels.changed(false) => {}
                taken = self.ops.recv_many(&mut self.taken, BATCH), if !self.closing => self.take(taken),
                now = self.looks.next(None) => self.session.tick(now),
            }
            drop(self.perform());
            if !self.has_work() {
                return Ok(None);
            }
        }
    }

    fn has_work(&self) -> bool {
        self.session.has_work() || self.channels.has_work()
    }

    /// Starts the session on a new connection.
    fn connected(&mut self, token: Option<String>) {
        self.session.connected(token);
        self.client.metrics().republished(self.session.take_republished());
    }

    /// A connection ended or could not be made: how long to wait before the next one.
    fn lost(&mut self, error: Error, hint: Option<OwnerHint>) -> Duration {
        tracing::debug!(room = self.room.as_ref().map(RoomName::as_str), %error, "connection lost");
        if !error.is_retryable() {
            self.session.fail(error);
            return Duration::ZERO;
        }
        self.connection.send_modify(|connection| {
            connection.state = ConnectionState::Waiting(error.clone());
            connection.losses += 1;
        });
        let jitter = self.backoff.next_pause();
        if let Error::Disconnected { url, .. } | Error::Unreachable { url, .. } = &error {
            self.targets.failed(url);
        }
        self.channels.disconnected(&error);
        self.session.disconnected(error);
        self.renewal.stop();
        let Some(OwnerHint { url, retry_after_ms, .. }) = hint else { return jitter };
        let route = self.client.config().route;
        let asked = Duration::from_millis(retry_after_ms.into());
        // It moved, but nobody knows where to, or the client stays at its node.
        let Some(url) = url.filter(|_| route != Route::Shared) else { return jitter.max(asked) };
        self.hints += 1;
        if self.hints > self.client.config().hops_max {
            // Two nodes that name each other: back to the seeds.
            return jitter.max(asked);
        }
        if route == Route::Proxy && !self.targets.is_seed(&url) {
            return jitter.max(asked);
        }
        if let Err(error) = self.targets.learn(&url) {
            tracing::debug!(room = self.room.as_ref().map(RoomName::as_str), %error, "the owner's address is unusable");
            return jitter;
        }
        self.client.metrics().redirected();
        if self.hints == 1 { asked } else { asked.max(jitter) }
    }

    fn read_by(&mut self, reader: Reader) {
        match reader {
            Reader::Took => {}
            Reader::Read(offset) => self.session.read(offset),
            Reader::Gone => self.session.unsubscribe(),
        }
    }

    fn show(&self, state: ConnectionState) {
        self.connection.send_modify(|connection| connection.state = state);
    }

    /// The calls that wait already, without waiting for more.
    fn take_ready(&mut self) {
        for _ in 0..BATCH {
            match self.ops.try_recv() {
                Ok(op) => self.start(op),
                Err(_) => break,
            }
        }
    }

    /// The calls that `recv_many` has put into `taken`.
    fn take(&mut self, count: usize) {
        self.closing |= count == 0;
        let mut taken = std::mem::take(&mut self.taken);
        for op in taken.drain(..) {
            self.start(op);
        }
        self.taken = taken;
    }

    fn start(&mut self, op: Op) {
        let now = Instant::now();
        let deadline = now + self.client.config().deadline;
        match op {
            Op::Call { command, waiter, once } => self.session.call(command, waiter, deadline, once),
            Op::Subscribe { options, way, waiter } => {
                if self.session.subscribe(options, waiter, deadline) {
                    self.outlet.open(way);
                }
            }
            Op::Watch { watch, shown, waiter } => self.session.watch(watch, shown, waiter, deadline),
            Op::Connect { waiter } => self.session.greet(waiter, now, deadline),
            Op::Close => {
                self.closing = true;
                self.session.fail(Error::Stopped);
            }
        }
    }

    /// Does what the session wants done; `Some` if that ends the connection.
    fn perform(&mut self) -> Option<Outcome> {
        let mut outcome = None;
        while let Some(effect) = self.session.effect() {
            match effect {
                Effect::Answer(waiter, result) => waiter.answer(result),
                Effect::Event(event) => {
                    if !self.outlet.push(Ok(event)) {
                        self.client.metrics().signal_dropped();
                    }
                }
                Effect::Unsubscribed(error) => {
                    if let Some(error) = error {
                        self.outlet.push(Err(error));
                    }
                    self.outlet.finish();
                }
                Effect::Healthy => {
                    self.backoff.reset();
                    self.redial.answered();
                    self.hints = 0;
                }
                Effect::Throttled { kind, error, pause } => {
                    self.session.suspend(kind);
                    self.resend.failed(Access::of(kind), &error, at_least(pause));
                    if self.slot.is_some() && may_be_socket_limit(&error) {
                        self.shares_socket = false;
                        outcome.get_or_insert(Outcome::Reconnect(error, None));
                    }
                }
                Effect::Admitted => self.resend.answered(),
                Effect::Expires(at) => self.renewal.expires(at),
                Effect::Hole(offset) => {
                    tracing::warn!(room = self.room.as_ref().map(RoomName::as_str), %offset, "the server skipped a message");
                    self.client.metrics().hole();
                }
                // Behind the answers that end a connection there is often a word about the new owner.
                Effect::Reconnect(cause, hint) => {
                    if !matches!(outcome, Some(Outcome::Failed | Outcome::Reconnect(_, Some(_)))) {
                        outcome = Some(Outcome::Reconnect(cause, hint));
                    }
                }
                Effect::Failed => {
                    outcome = Some(Outcome::Failed);
                    match self.session.failure() {
                        None | Some(Error::Stopped) => self.show(ConnectionState::Offline),
                        Some(error) => self.show(ConnectionState::Failed(error.clone())),
                    }
                }
            }
        }
        outcome
    }
}

/// Whether the node may have refused a command because its socket has too many rooms or views. No field tells those limits from others.
fn may_be_socket_limit(error: &Error) -> bool {
    error.code() == Some(ErrorCode::RateLimited) && error.retry_after().is_none()
}

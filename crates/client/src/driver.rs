//! The task behind a room's handle: it owns the socket and does what the session says.
//!
//! It is always in one of three states: idle (nothing to do, no socket), connecting (waiting for a backoff
//! or a handshake) and serving a socket. Calls are taken in all three; the session knows what is sent when.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_net::Backoff;
use roomkeeper_protocol::{CloseCode, DecodeError, ErrorCode, OwnerHint, ServerFrame};
use roomkeeper_types::{LifeId, RoomName};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::connection::{Connection, ConnectionState};
use crate::dial::{Dialer, Targets};
use crate::handle::{Handle, Op, Outlet, Reader, Waiter};
use crate::link::{Io, Link};
use crate::retry::{Access, BACKOFF, Budget, Retry, at_least, hedge};
use crate::session::{Effect, Session, Settings};
use crate::silence::{Looks, Silence, Verdict};
use crate::token::{Refusals, Renewal, blame_source};
use crate::{ClientConfig, Error, Metrics, Route};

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

/// Starts the task of a room, or of a multiplexed socket.
pub(crate) fn spawn(
    config: Arc<ClientConfig>,
    metrics: Arc<Metrics>,
    budget: Arc<Budget>,
    targets: Targets,
    room: Option<RoomName>,
    lives: Lives,
    connection: watch::Sender<Connection>,
) -> Handle {
    let hello = roomkeeper_protocol::Hello {
        user: config.user.clone(),
        device: config.device.clone(),
        client: Some(concat!("roomkeeper-rust/", env!("CARGO_PKG_VERSION")).into()),
        features: roomkeeper_protocol::Features { files: true, compact: false },
        ..Default::default()
    };
    let settings =
        Settings { patience: config.deadline, fill_holes: config.fill_holes, seed: rand::random() };
    let session = match lives {
        _ if room.is_none() => Session::new(hello, None, settings).multiplexed(),
        Lives::Continuing(life) => Session::new(hello, life, settings).following_restores(),
        Lives::One(life) => Session::new(hello, life, settings),
    };
    let (handle, ops) = Handle::new(config.window, session.shared());
    let driver = Driver {
        session,
        renewal: Renewal::new(config.token.clone()),
        refusals: Refusals::new(&config),
        silence: Silence::new(&config, Instant::now()),
        config,
        metrics,
        targets,
        room,
        ops,
        taken: Vec::with_capacity(BATCH),
        closing: false,
        outlet: Outlet::default(),
        backoff: BACKOFF,
        redial: Retry::new(budget.clone()),
        resend: Retry::new(budget),
        hints: 0,
        looks: Looks::new(),
        sockets: 0,
        connection,
    };
    tokio::spawn(driver.run());
    handle
}

struct Driver {
    config: Arc<ClientConfig>,
    metrics: Arc<Metrics>,
    targets: Targets,
    room: Option<RoomName>,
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
    /// Paces the sockets.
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
            let outcome = match self.connect().await {
                Ok(Some((link, token))) => self.serve(link, token).await,
                // Everything was given up before there was a connection.
                Ok(None) => continue,
                Err(error) => Outcome::Reconnect(error, None),
            };
            self.resend.leave_queue();
            match outcome {
                Outcome::Reconnect(cause, hint) => {
                    let backoff = self.lost(cause.clone(), hint);
                    self.redial.failed(Access::Read, &cause, backoff);
                }
                Outcome::Failed => {}
                Outcome::Finished => return self.show(ConnectionState::Offline),
            }
        }
    }

    /// Waits until a connection is needed; `false` when none will be any more.
    async fn idle(&mut self) -> bool {
        loop {
            drop(self.perform());
            if self.session.has_work() {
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
                taken = self.ops.recv_many(&mut self.taken, BATCH) => self.take(taken),
            }
        }
    }

    /// Waits, then opens a socket to the next node, with the token for it; `None` if nobody needs it any more.
    async fn connect(&mut self) -> Result<Option<(Link, Option<String>)>, Error> {
        let base = self.targets.next().ok_or(Error::NoUrl)?;
        let other = self.targets.peek(&base);
        let route = match self.config.route {
            // The owner that was named first did not serve the room: its URL may be of no use here.
            Route::Frame if self.hints > 1 => Route::Proxy,
            route => route,
        };
        let (config, metrics, room) = (self.config.clone(), self.metrics.clone(), self.room.clone());
        let dialer = Dialer { config, metrics, seeds: self.targets.seeds().to_vec(), room, route };
        let dialing = async move {
            let token = match &dialer.config.token {
                Some(source) => Some(source.get().await?),
                None => None,
            };
            let first = dialer.dial(&base);
            let link = match &other {
                Some(other) => hedge(first, dialer.dial(other)).await?,
                None => first.await?,
            };
            Ok((link, token))
        };
        let mut dialing = pin!(dialing);
        loop {
            self.looks.set_busy(true);
            let is_waiting = self.redial.is_waiting();
            tokio::select! {
                () = self.redial.ready(), if is_waiting => {}
                result = &mut dialing, if !is_waiting => return result.map(Some),
                reader = self.outlet.changed() => self.read_by(reader),
                taken = self.ops.recv_many(&mut self.taken, BATCH), if !self.closing => self.take(taken),
                now = self.looks.next(None) => self.session.tick(now),
            }
            drop(self.perform());
            if !self.session.has_work() {
                return Ok(None);
            }
        }
    }

    /// Serves one socket until it ends.
    async fn serve(&mut self, mut link: Link, token: Option<String>) -> Outcome {
        self.metrics.connected(self.sockets > 0);
        self.sockets += 1;
        self.session.connected(token);
        self.metrics.republished(self.session.take_republished());
        self.silence.connected(link.url(), Instant::now());
        let mut greeted = false;
        loop {
            if let Err(error) = self.transmit(&mut link) {
                return Outcome::Reconnect(error, None);
            }
            if let Some(outcome) = self.perform() {
                return outcome;
            }
            if !greeted && self.session.is_greeted() {
                greeted = true;
                self.refusals.reset();
                self.show(ConnectionState::Online);
            }
            if self.closing && !self.session.has_work() {
                link.close().await;
                return Outcome::Finished;
            }
            let read = !self.outlet.is_full();
            if let Some(now) = self.looks.set_busy(self.session.is_busy()) {
                self.silence.settle(now);
            }
            // In this order, so that a busy socket starves neither the deadlines nor the subscriber; calls
            // get their turn because a read is bounded.
            tokio::select! {
                biased;
                now = self.looks.next(self.session.next_beat()) => {
                    self.session.tick(now);
                    let awaits = self.session.awaits_answer();
                    // A frame may take longer than a server may be silent, either way. A socket that is not read says
                    // nothing about its server.
                    if link.has_moved(awaits) || !read {
                        self.silence.heard(now);
                    }
                    let verdict = self.silence.look(now, awaits, self.session.next_beat());
                    if let Err(error) = self.act_on(verdict, &mut link, now) {
                        return Outcome::Reconnect(error, None);
                    }
                }
                reader = self.outlet.changed() => self.read_by(reader),
                () = self.resend.ready(), if self.resend.is_waiting() => self.session.resume(),
                token = self.renewal.next() => self.session.renew(token),
                io = link.io(read) => {
                    let now = Instant::now();
                    if !matches!(io, Ok(Io::Writable)) {
                        self.silence.heard(now);
                    }
                    if let Some(outcome) = self.arrived(&mut link, io, now) {
                        return outcome;
                    }
                    self.take_ready();
                }
                taken = self.ops.recv_many(&mut self.taken, BATCH), if !self.closing => self.take(taken),
            }
        }
    }

    /// Does what a server's silence asks for.
    fn act_on(&mut self, verdict: Verdict, link: &mut Link, now: Instant) -> Result<(), Error> {
        match verdict {
            Verdict::Fine => Ok(()),
            Verdict::Ping => link.ping(),
            Verdict::Gone(silence) => {
                self.silence.gave_up(link.url(), now);
                Err(Error::disconnected(link.url(), format!("the server was silent for {silence:?}")))
            }
        }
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
        self.session.disconnected(error);
        self.renewal.stop();
        let Some(OwnerHint { url, retry_after_ms, .. }) = hint else { return jitter };
        let asked = Duration::from_millis(retry_after_ms.into());
        // It moved, but nobody knows where to.
        let Some(url) = url else { return jitter.max(asked) };
        self.hints += 1;
        if self.hints > self.config.hops_max {
            // Two nodes that name each other: back to the seeds.
            return jitter.max(asked);
        }
        if self.config.route == Route::Proxy && !self.targets.is_seed(&url) {
            return jitter.max(asked);
        }
        if let Err(error) = self.targets.learn(&url) {
            tracing::debug!(room = self.room.as_ref().map(RoomName::as_str), %error, "the owner's address is unusable");
            return jitter;
        }
        self.metrics.redirected();
        if self.hints == 1 { asked } else { asked.max(jitter) }
    }

    /// Hands the session's requests to the socket, as many as it takes.
    fn transmit(&mut self, link: &mut Link) -> Result<(), Error> {
        let now = Instant::now();
        while link.is_writable()? {
            let Some(request) = self.session.transmit(now) else { break };
            let (id, frame) = (request.id, link.encode(request));
            match self.session.check_size(frame.bytes().len()) {
                Ok(()) => link.write(frame)?,
                Err(error) => self.session.refuse(id, error),
            }
        }
        Ok(())
    }

    /// Takes in what arrived, and what else has arrived by now; `Some` if that ends the connection.
    fn arrived(&mut self, link: &mut Link, first: Result<Io, Error>, now: Instant) -> Option<Outcome> {
        let mut next = Some(first);
        let mut left = BATCH;
        while let Some(io) = next {
            match io {
                Ok(Io::Frame(frame)) => {
                    match link.codec().decode_server(&frame, |id| self.session.kind_of(id)) {
                        // The commands behind it are refused too. All are sent again with the next token.
                        Ok(Some(ServerFrame::Reply(_, Err(error))))
                            if error.code == ErrorCode::Unauthorized && self.renewal.is_possible() =>
                        {
                            return Some(self.perform().unwrap_or_else(|| self.token_refused(error.into())));
                        }
                        Ok(Some(frame)) => self.session.received(frame, now),
                        Ok(None) => {}
                        Err(error) => self.unreadable(link, error),
                    }
                }
                Ok(Io::Alive | Io::Writable) => {}
                Ok(Io::Closed { code, reason }) => return Some(self.closed(link, code, reason)),
                // What came before the end counts, a hint of the new owner above all.
                Err(error) => return Some(self.perform().unwrap_or(Outcome::Reconnect(error, None))),
            }
            left -= 1;
            // Whatever is taken from the link must be handled, so it is not asked for more than that.
            next = if left > 0 { link.next_ready() } else { None };
        }
        None
    }

    /// A frame that makes no sense: its command fails, or everything where it has none.
    fn unreadable(&mut self, link: &Link, DecodeError { id, error }: DecodeError) {
        let error = Error::Unreadable { url: link.url().to_owned(), reason: error.message };
        if id == 0 {
            self.session.fail(error);
        } else {
            self.session.refuse(id, error);
        }
    }

    /// The server closed the socket: the code's range says what to do.
    fn closed(&mut self, link: &Link, code: u16, reason: String) -> Outcome {
        if code == CloseCode::Draining.number() && reason.ends_with(CloseCode::ALL_ANSWERED) {
            self.session.note_not_run();
        }
        if let Some(outcome) = self.perform() {
            return outcome;
        }
        // A token that ran out, or was taken back, and there may be another one.
        let was_token = code == CloseCode::Unauthorized.number() && self.renewal.is_possible();
        if was_token && !self.session.is_healthy() {
            return self.token_refused(Error::Closed { code, reason });
        }
        if CloseCode::should_reconnect(code) || was_token {
            let error = Error::disconnected(link.url(), format!("closed with {code} {reason}"));
            return Outcome::Reconnect(error, None);
        }
        self.session.fail(Error::Closed { code, reason });
        Outcome::Failed
    }

    /// The server has refused a token of the source.
    fn token_refused(&mut self, error: Error) -> Outcome {
        if let Some(failure) = self.session.token().and_then(|token| blame_source(&self.config, token)) {
            return Outcome::Reconnect(failure, None);
        }
        if self.refusals.may_pass() {
            return Outcome::Reconnect(
                Error::Token { reason: format!("the server refused the last one: {error}") },
                None,
            );
        }
        self.session.fail(error);
        Outcome::Failed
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
        let deadline = now + self.config.deadline;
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
                        self.metrics.signal_dropped();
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
                }
                Effect::Admitted => self.resend.answered(),
                Effect::Expires(at) => self.renewal.expires(at),
                Effect::Hole(offset) => {
                    tracing::warn!(room = self.room.as_ref().map(RoomName::as_str), %offset, "the server skipped a message");
                    self.metrics.hole();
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

//! One room for one client: its commands in their order.
//!
//! A lane knows nothing of frames. Commands come in with a [`Ticket`], which answers each of them once. They go to the lane's
//! seat: a room of this node, or the way to the room's owner. A room socket has one lane, which ends the socket soon
//! after the room has moved. A session socket has one for each room, each a task of its own, so that a room without an
//! owner holds up no other; there the socket stays, and only the lane's seat changes.
//!
//! - `window`: publishes under way, and the rule that keeps their order.
//! - `seat`, `remote_seat`: where the commands go.
//! - `moves`: how a lane finds its room's owner, and what it does when the room moves.
//! - `views`, `watches`: the views that a client watches.
//! - `conn`: what all lanes of a client share.

mod conn;
mod moves;
mod remote_seat;
mod seat;
mod views;
mod watches;
mod window;

use std::future::pending;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_protocol::{
    CloseCode, Command, Credit, Error, Join, OwnerHint, Publish, Push, Reply, RoomRef, Seen,
};
use roomkeeper_types::{LifeId, RoomName};
use tokio::time::{Instant, Sleep};
use tokio_util::sync::CancellationToken;

use crate::failure;
use crate::identity::is_of_another;
use crate::limits::{Exceeded, Publisher};
use crate::room::{LocalRoom, is_repeatable};
use crate::subscription::{Grant, Handed};
use seat::{LocalSeat, Seat};
use window::{Answer, Window};

pub(crate) use conn::{Claim, Conn, ConnSetup, Outgoing, Patience, units};
pub(crate) use remote_seat::Upstreams;
pub(crate) use watches::Unwritten;
pub(crate) use window::Ticket;

/// Whether the socket stays open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flow {
    /// It does.
    On,
    /// It was a room socket, and its close frame is queued.
    End,
}

/// What can happen to a lane between two commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Event {
    /// The seat is lost, or a publish ended unknown.
    Over,
    /// A publish may be overdue.
    Deadline,
    /// The room has moved, and everything sent on this room socket is answered.
    Left,
}

/// One room for one client.
pub(crate) struct Lane {
    room: RoomName,
    conn: Arc<Conn>,
    /// Where the room's commands go. `None`: the next command looks for the owner.
    seat: Option<Seat>,
    /// Whether the client is subscribed through the seat.
    joined: bool,
    /// The life that the client joined. Commands without a `life` mean this one, also under a new owner.
    life: Option<LifeId>,
    /// From where the client receives messages, or did before the room moved.
    handed: Option<Handed>,
    /// Whether the client joined with credit.
    has_credit: bool,
    window: Arc<Window>,
    /// Whether the client was told that the window is fenced.
    fence_told: bool,
    /// Sockets to other owners. A room socket whose room was here opens them when the room moves.
    upstreams: Option<Arc<Upstreams>>,
    /// The client of this room socket knows that the room has moved. The socket is closed at this time, and after
    /// everything under way is answered.
    leaving: Option<Instant>,
    /// The limit that refused a publish, and until when. Later publishes are refused too, so that none overtakes it.
    limited: Option<(Exceeded, Instant)>,
    timer: Pin<Box<Sleep>>,
    armed: Option<Instant>,
}

impl Lane {
    /// The lane of a room socket, whose room this node owns.
    pub(crate) fn of_room(conn: Arc<Conn>, room: LocalRoom) -> Self {
        let name = room.name.clone();
        Self::new(conn, name, Some(Seat::Local(LocalSeat::new(room))), None)
    }

    /// A lane of a session socket.
    pub(crate) fn of_session(conn: Arc<Conn>, room: RoomName, upstreams: Arc<Upstreams>) -> Self {
        Self::new(conn, room, None, Some(upstreams))
    }

    fn new(conn: Arc<Conn>, room: RoomName, seat: Option<Seat>, upstreams: Option<Arc<Upstreams>>) -> Self {
        Self {
            room,
            conn,
            seat,
            joined: false,
            life: None,
            handed: None,
            has_credit: false,
            window: Arc::default(),
            fence_told: false,
            upstreams,
            leaving: None,
            limited: None,
            timer: Box::pin(tokio::time::sleep(Duration::ZERO)),
            armed: None,
        }
    }

    /// The room.
    pub(crate) fn room(&self) -> &RoomName {
        &self.room
    }

    /// Whether the lane can end without losing anything.
    pub(crate) fn is_idle(&self) -> bool {
        self.life.is_none() && self.is_unused()
    }

    /// Whether the client is not joined, and nothing that it sent depends on the seat.
    fn is_unused(&self) -> bool {
        !self.joined && self.window.is_clear() && !self.conn.watches.has(&self.room)
    }

    /// Carries out a command. Returns when the lane can take the next one: publishes may still be under way, every
    /// other command is answered.
    pub(crate) async fn handle(&mut self, command: Command, ticket: Ticket) -> Flow {
        if self.is_over() && Box::pin(self.lose()).await == Flow::End {
            // Before the close frame.
            ticket.answer(Err(failure::no_owner()));
            return self.close();
        }
        match command {
            Command::Publish(publish) => self.publish(publish, ticket).await,
            // Boxed, as are the other rare ones: an idle socket's task is as large as its largest future.
            Command::Join(join) => Box::pin(self.join(join, ticket)).await,
            Command::Leave(_) => Box::pin(self.leave(ticket)).await,
            Command::Credit(credit) => Box::pin(self.credit(credit, ticket)).await,
            Command::Watch(watch) => Box::pin(self.begin_view(watch, ticket)).await,
            Command::Unwatch(watch) => self.end_view(&watch, ticket),
            other => Box::pin(self.ask(other, ticket)).await,
        }
        if self.is_over() { self.let_go().await } else { Flow::On }
    }

    /// Passes on what the client says it has received. A client that has not joined misses nothing.
    pub(crate) async fn beat(&mut self, seen: Seen) {
        if self.joined
            && let Some(seat) = &mut self.seat
        {
            Box::pin(seat.beat(&self.conn, &self.room, seen)).await;
        }
    }

    /// Ends the subscription and the views, as the client's new token does not allow them. The next join is refused and says
    /// why.
    pub(crate) fn forbid(&mut self) {
        let has_views = self.seat.as_ref().is_some_and(|seat| self.end_views(seat));
        if !std::mem::take(&mut self.joined) && !has_views {
            return;
        }
        (self.life, self.handed) = (None, None);
        self.conn.send(Outgoing::Unsubscribe(self.room.clone()));
        if !self.conn.relayed {
            // The relaying node has checked the token itself.
            self.conn.push(Push::Moved(OwnerHint::unknown(self.room.clone())));
        }
        if let Some(Seat::Remote(seat)) = &mut self.seat {
            seat.unsubscribe();
        }
    }

    /// The same for a room socket, which is closed.
    pub(crate) fn forbid_socket(&self) {
        let receives = self.joined || self.conn.watches.has(&self.room);
        if receives && !self.conn.may_receive(&self.room) {
            self.conn.end(CloseCode::Forbidden, "the fresh token does not allow to be subscribed");
        }
    }

    /// Whether a room socket still takes commands. After its room has moved it does so only briefly, or a client that
    /// ignores `moved` would stay.
    pub(crate) fn takes_commands(&self) -> bool {
        self.leaving.is_none_or(|until| Instant::now() < until)
    }

    /// Whether the seat must be given up: it is lost, or a publish was refused or has an unknown outcome.
    fn is_over(&self) -> bool {
        let Some(seat) = &self.seat else { return false };
        !seat.is_current() || self.window.is_broken() || (!self.fence_told && self.window.is_fenced())
    }

    /// Waits for the next event. Cancel-safe.
    pub(crate) async fn watch(&mut self) -> Event {
        let lost = async {
            match &mut self.seat {
                Some(seat) => tokio::select! {
                    () = seat.lost() => {}
                    () = self.window.over(!self.fence_told) => {}
                },
                // Nothing is under way.
                None => pending().await,
            }
        };
        let left = async {
            match self.leaving {
                Some(at) => {
                    tokio::time::sleep_until(at).await;
                    self.window.idle().await;
                }
                None => pending().await,
            }
        };
        let timer = async {
            match self.armed {
                Some(_) => self.timer.as_mut().await,
                None => pending().await,
            }
        };
        tokio::select! {
            () = lost => Event::Over,
            () = timer => Event::Deadline,
            () = left => Event::Left,
        }
    }

    /// Does what an event asks for.
    pub(crate) async fn react(&mut self, event: Event) -> Flow {
        if event == Event::Left {
            return self.close();
        }
        if event == Event::Deadline {
            let next = self.window.expire(Instant::now());
            self.arm(next);
            if !self.window.is_fenced() {
                return Flow::On;
            }
        }
        self.let_go().await
    }

    /// Gives the seat up, and closes a room socket that has nothing left to do.
    async fn let_go(&mut self) -> Flow {
        match Box::pin(self.lose()).await {
            Flow::On => Flow::On,
            Flow::End => self.close(),
        }
    }

    /// Waits until no publish is under way. If the room moves meanwhile, they follow it; those of a room socket do not.
    pub(crate) async fn settle(&mut self) {
        let window = self.window.clone();
        if self.conn.single {
            return window.idle().await;
        }
        loop {
            let event = tokio::select! {
                biased;
                () = window.idle() => return,
                event = self.watch() => event,
            };
            self.react(event).await;
        }
    }

    /// Answers publishes under way as unknown.
    pub(crate) fn give_up(&self) {
        self.window.give_up();
    }

    /// Cancelled when the socket is to be closed because the node stops.
    pub(crate) fn stop(&self) -> &CancellationToken {
        &self.conn.stop
    }

    async fn publish(&mut self, publish: Publish, mut ticket: Ticket) {
        let timeout = publish.timeout_ms.map_or(self.conn.edge.config.command_timeout, Duration::from_millis);
        let deadline = ticket.taken() + timeout;
        if self.seat.is_none()
            && let Err(error) = Box::pin(self.seat_publish(ticket.taken(), deadline)).await
        {
            return ticket.answer(Err(error));
        }
        if let Some(seat) = &self.seat {
            ticket.note_owner(seat.owner());
        }
        if let Err(exceeded) = self.admit(publish.messages.len(), Instant::now()) {
            return ticket.answer(Err(exceeded.into()));
        }
        let life = publish.room.life.or(self.life);
        let publish = Publish { room: RoomRef { life, ..publish.room }, ..publish };
        let entered = self.window.enter(ticket, deadline, publish.clone());
        if self.armed.is_none_or(|armed| deadline < armed) {
            self.arm(Some(deadline));
        }
        if let Some(answer) = entered {
            self.submit(publish, answer).await;
        }
    }

    /// Checks the rates for `messages` more messages. Not called when publishes go to the next owner: the former one
    /// may have stored them, so a definite refusal would be wrong.
    fn admit(&mut self, messages: usize, now: Instant) -> Result<(), Exceeded> {
        let limiter = &self.conn.edge.limiter;
        if !limiter.limits_messages() {
            return Ok(());
        }
        if let Some((exceeded, until)) = self.limited.filter(|(_, until)| now < *until) {
            return Err(limiter.still(exceeded, until - now));
        }
        let meter = self.conn.meter();
        let user = meter.map(|_| self.conn.user());
        let room = matches!(self.seat, Some(Seat::Local(_))).then_some(&self.room);
        let by = Publisher { meter, user: user.as_ref(), room };
        let admitted = limiter.publish(by, messages, now);
        self.limited = admitted.err().and_then(|exceeded| Some((exceeded, exceeded.until(now)?)));
        admitted
    }

    /// Finds a seat for a publish. If there is no owner in time, the outcome is unknown and the client has to join
    /// or leave. Until it does, no publish is taken, as none may overtake this one.
    async fn seat_publish(&mut self, taken: Instant, deadline: Instant) -> Result<(), Error> {
        if self.window.is_fenced() {
            return Err(failure::fenced());
        }
        let hold = self.hold(taken);
        let Err(error) = self.take_seat(None, hold.min(deadline)).await else { return Ok(()) };
        self.window.fence();
        // A relay, and the client of a room socket that moved, were told where to go.
        let is_told =
            std::mem::replace(&mut self.fence_told, true) || self.leaving.is_some() || self.conn.relayed;
        if !is_told {
            self.conn.push(Push::Moved(OwnerHint::unknown(self.room.clone())));
        }
        if self.conn.single {
            self.leaving.get_or_insert_with(Instant::now);
        }
        Err(if deadline < hold { failure::timed_out() } else { error })
    }

    /// Hands a publish to the seat. Waits while the owner's queue is full, until a publish under way is overdue.
    async fn submit(&mut self, publish: Publish, answer: Answer) {
        let Self { seat, conn, window, timer, armed, .. } = self;
        let life = publish.room.life;
        let submitting = async {
            match seat {
                Some(Seat::Local(seat)) => seat.publish(conn, publish, life, answer).await,
                Some(Seat::Remote(seat)) => seat.publish(publish, life, answer).await,
                // Unreachable: `take_seat` found a seat.
                None => answer.give(Err(failure::no_owner())),
            }
        };
        tokio::pin!(submitting);
        loop {
            let overdue = async {
                match armed {
                    Some(_) => timer.as_mut().await,
                    None => pending().await,
                }
            };
            tokio::select! {
                biased;
                () = &mut submitting => return,
                () = overdue => {}
            }
            *armed = window.expire(Instant::now());
            // `None`: everything is answered, including this publish.
            let Some(at) = *armed else { return };
            timer.as_mut().reset(at);
        }
    }

    async fn join(&mut self, join: Join, mut ticket: Ticket) {
        if !self.conn.relayed && self.window.is_fenced_since(ticket.taken()) {
            // The client sent this before it knew that a publish is unknown, and may have sent more behind it.
            return ticket.answer(Err(failure::fenced()));
        }
        let deadline = self.hold(ticket.taken());
        let mut stale = None;
        // A client that joins again without having been sent away starts afresh.
        let past = self.handed.filter(|_| !self.joined);
        loop {
            if self.leaving.is_some() {
                // The client was told where to go.
                return ticket.answer(Err(failure::no_owner()));
            }
            if let Err(error) = self.take_seat(stale, deadline).await {
                return ticket.answer(Err(error));
            }
            let joined = match &mut self.seat {
                Some(Seat::Local(seat)) => seat.join(&self.conn, join.clone(), past, ticket).await,
                Some(Seat::Remote(seat)) => seat.join(join.clone(), past, ticket).await,
                None => return ticket.answer(Err(failure::no_owner())),
            };
            let joined = match joined {
                Ok(joined) => joined,
                Err(unanswered) if Instant::now() < deadline => {
                    // It does not own the room, or is gone: wait for the next owner.
                    stale = self.seat.as_ref().map(Seat::tenure);
                    ticket = unanswered;
                    Box::pin(self.lose()).await;
                    continue;
                }
                Err(unanswered) => return unanswered.answer(Err(failure::no_owner())),
            };
            if let Some(Handed { life, from }) = joined {
                let past = past.filter(|past| past.life == life);
                self.handed = Some(Handed { life, from: past.map_or(from, |past| past.from.min(from)) });
                self.joined = true;
                self.life = Some(life);
                self.has_credit = join.credit.is_some();
                self.window.reopen();
                self.fence_told = false;
            }
            return;
        }
    }

    async fn leave(&mut self, ticket: Ticket) {
        let joined = std::mem::take(&mut self.joined);
        // A client that had not joined has only one reason to leave: it starts afresh, as others do with a join.
        let starts_afresh =
            self.life.is_none() && !self.conn.single && !self.window.is_fenced_since(ticket.taken());
        (self.life, self.handed) = (None, None);
        // A relaying node keeps its client's order itself.
        if starts_afresh || self.conn.relayed {
            self.window.reopen();
            self.fence_told = false;
        }
        match &mut self.seat {
            Some(Seat::Remote(seat)) if joined => seat.leave(ticket).await,
            _ => {
                self.conn.send(Outgoing::Unsubscribe(self.room.clone()));
                ticket.answer(Ok(Reply::Leave));
            }
        }
    }

    /// Adds credit where the client's messages come from: at this node, unless the owner sends them to this client
    /// alone.
    async fn credit(&mut self, credit: Credit, ticket: Ticket) {
        if !self.joined && self.life.is_some() {
            // It has crossed `moved`, which is no mistake of the client. The next join has its own credit.
            return ticket.answer(Ok(Reply::Credit));
        }
        let refusal = match (credit.room.life, self.life) {
            _ if !self.joined => Some(Error::bad_request("credit: join the room first")),
            (Some(meant), Some(joined)) if meant != joined => Some(failure::recreated(joined)),
            _ if !self.has_credit => Some(Error::bad_request("credit: the room was joined without credit")),
            _ => None,
        };
        if let Some(refusal) = refusal {
            return ticket.answer(Err(refusal));
        }
        if let Some(Seat::Remote(seat)) = &mut self.seat
            && seat.is_served_whole()
        {
            return seat.ask(Command::Credit(credit), ticket).await;
        }
        ticket.answer(Ok(Reply::Credit));
        self.conn.send(Outgoing::Grant(self.room.clone(), Grant::More(credit.more)));
    }

    async fn ask(&mut self, command: Command, ticket: Ticket) {
        let deadline = self.hold(ticket.taken());
        let Some((command, mut ticket)) = self.place(command, ticket, deadline).await else { return };
        let command = self.bind(command);
        if let Command::Commit(commit) = &command
            && !is_of_another(commit, &self.conn.user())
        {
            ticket.note_commit(self.room.clone(), commit);
        }
        let reads = matches!(command, Command::History(_));
        let is_repeatable = is_repeatable(&command) && !self.conn.relayed;
        let mut stale = None;
        loop {
            if let Err(error) = self.take_seat(stale, deadline).await {
                return ticket.answer(Err(error));
            }
            if matches!(command, Command::Signal(_))
                && let Err(exceeded) = self.admit(1, Instant::now())
            {
                return ticket.answer(Err(exceeded.into()));
            }
            let seat = match &mut self.seat {
                Some(Seat::Local(seat)) => seat,
                Some(Seat::Remote(seat)) => return seat.ask(command, ticket).await,
                None => return ticket.answer(Err(failure::no_owner())),
            };
            let mut answer = seat.ask(&self.conn, command.clone()).await;
            if reads && answer.is_ok() && !seat.is_current() {
                // This node may have been stopped since it read.
                answer = Err(failure::no_owner());
            }
            let has_moved = match &answer {
                Err(error) if Instant::now() < deadline => seat.has_moved(error, is_repeatable).await,
                _ => false,
            };
            if !has_moved {
                return ticket.answer(answer);
            }
            stale = Some(seat.tenure());
            Box::pin(self.lose()).await;
        }
    }

    /// Binds a command to the life that the client joined, unless it names one.
    fn bind(&self, mut command: Command) -> Command {
        if let Some(room) = command.room_mut() {
            room.life = room.life.or(self.life);
        }
        command
    }

    /// Closes a room socket.
    fn close(&self) -> Flow {
        self.conn.send(Outgoing::Close(CloseCode::Moved, "the room has another owner".into()));
        Flow::End
    }

    /// How long a command that arrived at `taken` waits for an owner.
    fn hold(&self, taken: Instant) -> Instant {
        taken + self.conn.edge.config.hold
    }

    fn arm(&mut self, at: Option<Instant>) {
        self.armed = at;
        if let Some(at) = at {
            self.timer.as_mut().reset(at);
        }
    }
}

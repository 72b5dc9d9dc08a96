//! Hands a socket's commands to its lanes: a room socket has one, a session socket one for each room.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::Stream;
use roomkeeper_protocol::{Command, Error, ErrorCode, Heartbeat, Reply, Rooms, Seen};
use roomkeeper_types::{RoomName, Token};
use tokio::sync::mpsc;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_tungstenite::tungstenite;
use tokio_tungstenite::tungstenite::Message;
use tokio_util::task::TaskTracker;

use super::inbox::{Inbox, Input};
use crate::lane::{Conn, Flow, Lane, Outgoing, Ticket, Upstreams};
use crate::metrics::Limit;
use crate::room::list_rooms;

/// How long a socket that is closed waits for the outcomes under way.
const LAST_OUTCOMES: Duration = Duration::from_secs(2);

/// Whether the socket still has something to say to its client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadEnd {
    /// The client is gone.
    Gone,
    /// A close frame is queued.
    Closing,
}

/// Serves a room socket's commands until its end.
pub(crate) async fn serve_room<S>(conn: &Arc<Conn>, inbox: &mut Inbox<S>, lane: &mut Lane) -> ReadEnd
where
    S: Stream<Item = Result<Message, tungstenite::Error>> + Unpin,
{
    let stop = &conn.stop;
    while !stop.is_cancelled() {
        // In no order: a client that keeps the socket busy must not hold up the timeout of an earlier publish.
        let flow = tokio::select! {
            input = inbox.next(), if lane.takes_commands() => match input {
                Input::Command(command, ticket) => match aim(conn, command, Some(lane.room())) {
                    Aim::Room(_, command) => lane.handle(command, ticket).await,
                    Aim::Socket(Command::Heartbeat(heartbeat)) => {
                        answer_beat(conn, &heartbeat, ticket);
                        for (_, seen) in heartbeat.rooms {
                            lane.beat(seen).await;
                        }
                        Flow::On
                    }
                    Aim::Socket(command) => {
                        find_key(conn, &command).await;
                        serve_socket(conn, command, ticket, || lane.forbid_socket());
                        Flow::On
                    }
                    Aim::Nowhere(error) => {
                        ticket.answer(Err(error));
                        Flow::On
                    }
                },
                Input::Gone => return ReadEnd::Gone,
                Input::Refused => return ReadEnd::Closing,
            },
            event = lane.watch() => lane.react(event).await,
            () = stop.cancelled() => Flow::On,
        };
        if flow == Flow::End {
            return ReadEnd::Closing;
        }
    }
    let until = Instant::now() + LAST_OUTCOMES;
    drop(timeout_at(until, lane.settle()).await);
    lane.give_up();
    drop(timeout_at(until, conn.answered()).await);
    conn.close();
    ReadEnd::Closing
}

/// Serves a session socket's commands until its end.
pub(crate) async fn serve_session<S>(conn: &Arc<Conn>, inbox: &mut Inbox<S>) -> ReadEnd
where
    S: Stream<Item = Result<Message, tungstenite::Error>> + Unpin,
{
    let mut lanes = Lanes::new(conn.clone());
    let stop = conn.stop.clone();
    loop {
        let input = tokio::select! {
            // First, or a client without a valid token could go on for as long as it sends without a pause.
            biased;
            () = stop.cancelled() => {
                let until = Instant::now() + LAST_OUTCOMES;
                lanes.finish().await;
                // Other owners may still have to answer what the lanes asked them.
                drop(timeout_at(until, conn.answered()).await);
                conn.close();
                return ReadEnd::Closing;
            }
            input = inbox.next() => input,
        };
        match input {
            Input::Command(command, ticket) => match aim(conn, command, None) {
                Aim::Room(room, command) => lanes.hand(room, command, ticket),
                Aim::Socket(Command::Heartbeat(heartbeat)) => {
                    answer_beat(conn, &heartbeat, ticket);
                    lanes.beat(heartbeat);
                }
                Aim::Socket(command) => {
                    find_key(conn, &command).await;
                    serve_socket(conn, command, ticket, || lanes.forbid());
                }
                Aim::Nowhere(error) => ticket.answer(Err(error)),
            },
            Input::Gone => return ReadEnd::Gone,
            Input::Refused => return ReadEnd::Closing,
        }
    }
}

/// What a command is about.
enum Aim {
    Room(RoomName, Command),
    Socket(Command),
    Nowhere(Error),
}

/// Finds out what a command is about, if the client may send it.
fn aim(conn: &Conn, command: Command, bound: Option<&RoomName>) -> Aim {
    match conn.check(&command, bound) {
        Ok(()) => for_room(command, bound),
        Err(error) => Aim::Nowhere(error),
    }
}

/// Finds out what a command is about, on a socket that is bound to `bound`.
fn for_room(command: Command, bound: Option<&RoomName>) -> Aim {
    let mut command = command;
    let named = match &mut command {
        Command::Heartbeat(heartbeat) => {
            return match heard_of(heartbeat, bound) {
                Ok(()) => Aim::Socket(command),
                Err(error) => Aim::Nowhere(error),
            };
        }
        Command::Hello(_) | Command::Rooms(_) => return Aim::Socket(command),
        Command::Create(create) => create.room.clone(),
        other => other.room_mut().and_then(|room| room.room.clone()),
    };
    match (named, bound) {
        (Some(named), Some(bound)) if named != *bound => {
            Aim::Nowhere(Error::bad_request(format!("room: this socket is bound to room {bound}")))
        }
        (Some(room), _) => Aim::Room(room, command),
        (None, Some(bound)) => Aim::Room(bound.clone(), command),
        (None, None) => Aim::Nowhere(Error::bad_request("room: required on a session socket")),
    }
}

/// Names the room in a heartbeat, on a socket that is bound to `bound`.
///
/// # Errors
/// `bad_request`: it names another room, or none on a session socket.
fn heard_of(heartbeat: &mut Heartbeat, bound: Option<&RoomName>) -> Result<(), Error> {
    for (room, _) in &mut heartbeat.rooms {
        match (&room, bound) {
            (Some(named), Some(bound)) if named != bound => {
                return Err(Error::bad_request(format!("rooms: this socket is bound to room {bound}")));
            }
            (None, None) => {
                return Err(Error::bad_request("rooms: expected names, as this socket is bound to none"));
            }
            (None, Some(bound)) => *room = Some(bound.clone()),
            (Some(_), _) => {}
        }
    }
    Ok(())
}

/// Waits for the key of a `hello`'s token, if its provider has to be asked for it.
async fn find_key(conn: &Conn, command: &Command) {
    if let Command::Hello(hello) = command {
        conn.edge.access.find_key(hello.token.as_ref().map(Token::secret)).await;
    }
}

/// Carries out a command that is not about a room. Calls `changed` before the reply if the client's rights have
/// changed.
fn serve_socket(conn: &Arc<Conn>, command: Command, ticket: Ticket, changed: impl FnOnce()) {
    match command {
        Command::Hello(hello) => {
            let before = conn.changes();
            let greeted = conn.hello(&hello);
            if conn.changes() != before {
                // Nothing that the new token does not allow may follow the reply.
                conn.send(Outgoing::Recheck);
                changed();
            }
            ticket.answer(greeted.map(Reply::Hello));
        }
        Command::Rooms(rooms) => spawn_list(conn, rooms, ticket),
        other => ticket.answer(Err(crate::failure::not_yet(other.name()))),
    }
}

/// Answers a heartbeat. Messages that the client misses follow the reply.
fn answer_beat(conn: &Conn, heartbeat: &Heartbeat, ticket: Ticket) {
    conn.note_beat();
    ticket.answer(conn.answer_beat(heartbeat));
}

/// Lists rooms in a task, as it asks many shards and must not hold up other commands.
fn spawn_list(conn: &Arc<Conn>, rooms: Rooms, ticket: Ticket) {
    let (edge, reader) = (conn.edge.clone(), conn.identity());
    conn.edge.spawn_for_client(async move {
        ticket.answer(list_rooms(&edge, &reader, &rooms).await.map(Reply::Rooms));
    });
}

/// The lanes of a session socket, each a task of its own.
struct Lanes {
    conn: Arc<Conn>,
    upstreams: Arc<Upstreams>,
    rooms: HashMap<RoomName, LaneHandle>,
    running: TaskTracker,
}

/// The way into a lane.
struct LaneHandle {
    /// Unbounded by type; the socket's units bound the commands in all lanes together.
    work: UnboundedSender<Work>,
    /// Whether a heartbeat is waiting. One at most does.
    has_beat: Arc<AtomicBool>,
    /// Whether the lane was last told that its client may not have the room's messages.
    is_forbidden: bool,
}

/// What a lane is handed.
enum Work {
    Command(Command, Ticket),
    Beat(Seen),
    /// The client may not have the room's messages any more.
    Forbidden,
}

impl Lanes {
    fn new(conn: Arc<Conn>) -> Self {
        let upstreams = Upstreams::new(conn.clone());
        Self { conn, upstreams, rooms: HashMap::new(), running: TaskTracker::new() }
    }

    /// Hands a command to its room's lane.
    fn hand(&mut self, room: RoomName, command: Command, ticket: Ticket) {
        let work = Work::Command(command, ticket);
        let work = match self.rooms.get_mut(&room) {
            None => work,
            Some(lane) => match lane.work.send(work) {
                Ok(()) => return lane.is_forbidden = false,
                // The lane ended after a leave.
                Err(mpsc::error::SendError(work)) => work,
            },
        };
        self.rooms.remove(&room);
        if self.rooms.len() >= self.conn.edge.config.max_rooms_per_socket {
            self.rooms.retain(|_, lane| !lane.work.is_closed());
        }
        // A relaying node limits its clients itself; its link has the rooms of all of them.
        if self.rooms.len() >= self.conn.edge.config.max_rooms_per_socket && self.conn.is_measured_here() {
            self.conn.edge.metrics.limited(Limit::SocketRooms);
            let text = "too many rooms on one socket: leave some first";
            if let Work::Command(_, ticket) = work {
                ticket.answer(Err(Error::new(ErrorCode::RateLimited, text)));
            }
            return;
        }
        let (sender, receiver) = mpsc::unbounded_channel();
        // Cannot fail: the receiver is still here.
        drop(sender.send(work));
        let lane = Lane::of_session(self.conn.clone(), room.clone(), self.upstreams.clone());
        let has_beat = Arc::<AtomicBool>::default();
        let running = self.running.track_future(run_lane(lane, receiver, has_beat.clone()));
        self.conn.edge.spawn_for_client(running);
        self.rooms.insert(room, LaneHandle { work: sender, has_beat, is_forbidden: false });
    }

    /// Tells the lanes of rooms whose messages the client may not have any more. Once after each command is enough,
    /// as only commands subscribe.
    fn forbid(&mut self) {
        for (room, lane) in &mut self.rooms {
            if !lane.is_forbidden && !self.conn.may_receive(room) {
                lane.is_forbidden = true;
                // A lane that has ended is not joined.
                drop(lane.work.send(Work::Forbidden));
            }
        }
    }

    /// Passes a heartbeat on to the rooms' lanes. A busy lane gets the next one.
    fn beat(&self, heartbeat: Heartbeat) {
        for (room, seen) in heartbeat.rooms {
            // A room without a lane is not joined: nothing can be missing.
            if let Some(lane) = room.and_then(|room| self.rooms.get(&room))
                && !lane.has_beat.swap(true, Ordering::AcqRel)
            {
                // A lane that has ended is not joined either.
                drop(lane.work.send(Work::Beat(seen)));
            }
        }
    }

    /// Takes no more commands, and waits until the lanes have carried out those that they have.
    async fn finish(&mut self) {
        self.rooms.clear();
        self.running.close();
        self.running.wait().await;
    }
}

/// A lane of a session socket: ends with the socket, or after a leave that leaves nothing behind. If the socket is
/// closed by this node, what was handed to the lane before is still served, for up to [`LAST_OUTCOMES`].
async fn run_lane(mut lane: Lane, mut work: UnboundedReceiver<Work>, has_beat: Arc<AtomicBool>) {
    let stop = lane.stop().clone();
    {
        let serving = serve_lane(&mut lane, &mut work, &has_beat);
        tokio::pin!(serving);
        tokio::select! {
            () = &mut serving => {}
            () = stop.cancelled() => drop(timeout(LAST_OUTCOMES, serving).await),
        }
    }
    if stop.is_cancelled() {
        lane.give_up();
    }
}

/// Serves a lane until it is handed nothing more.
async fn serve_lane(lane: &mut Lane, work: &mut UnboundedReceiver<Work>, has_beat: &AtomicBool) {
    let mut has_left = false;
    loop {
        // In no order, as in `serve_room`.
        tokio::select! {
            next = work.recv() => match next {
                Some(Work::Command(command, ticket)) => {
                    let leaves = matches!(command, Command::Leave(_) | Command::Unwatch(_));
                    lane.handle(command, ticket).await;
                    if leaves && lane.is_idle() && work.is_empty() {
                        // Commands that are already queued are still served.
                        work.close();
                        has_left = true;
                    }
                }
                Some(Work::Beat(seen)) => {
                    has_beat.store(false, Ordering::Release);
                    lane.beat(seen).await;
                }
                Some(Work::Forbidden) => lane.forbid(),
                None => break,
            },
            event = lane.watch() => {
                lane.react(event).await;
            }
        }
    }
    if lane.stop().is_cancelled() {
        lane.settle().await;
    } else if has_left {
        // If a join came at that moment, the client has to join again.
        lane.forbid();
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_protocol::{Hello, RoomRef};

    use super::*;

    fn aim(command: Command, bound: Option<&str>) -> Result<Option<String>, ErrorCode> {
        let bound = bound.map(|name| name.parse().unwrap());
        match for_room(command, bound.as_ref()) {
            Aim::Room(room, _) => Ok(Some(room.into())),
            Aim::Socket(_) => Ok(None),
            Aim::Nowhere(error) => Err(error.code),
        }
    }

    #[test]
    fn command_goes_to_the_room_it_names_or_the_socket_is_bound_to() {
        let leave = |room: Option<&str>| {
            Command::Leave(RoomRef { room: room.map(|name| name.parse().unwrap()), life: None })
        };
        assert_eq!(aim(leave(Some("a")), None), Ok(Some("a".to_owned())));
        assert_eq!(aim(leave(Some("a")), Some("a")), Ok(Some("a".to_owned())));
        assert_eq!(aim(leave(None), Some("a")), Ok(Some("a".to_owned())));
        assert_eq!(aim(leave(Some("b")), Some("a")), Err(ErrorCode::BadRequest));
        assert_eq!(aim(leave(None), None), Err(ErrorCode::BadRequest));
        assert_eq!(aim(Command::Hello(Hello::default()), Some("a")), Ok(None));
    }
}

//! The owner's end of a channel, on which another node sends one identity's commands.
//!
//! That node has the client. It authenticates and limits it, keeps copies of its publishes, and finds the next owner. This end only runs
//! commands in their order, and pushes `moved` when it cannot go on with a room.
//!
//! - `room`: one room, and its publishes. `requests`: all other commands.
//! - `replier`: the reply to one command. `output`: all that goes back, in order.

mod output;
mod replier;
mod requests;
mod room;

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::channel::mpsc::{self, UnboundedSender};
use futures::stream::BoxStream;
use roomkeeper_auth::Identity;
use roomkeeper_delivery::watches::Watches;
use roomkeeper_fair::{Actor, Mutex};
use roomkeeper_identity::{HelloError, Principal};
use roomkeeper_limits::units::{UNITS_MAX, units};
use roomkeeper_protocol::{Codec, Command, Error, Frame, Hello, HelloOk, Push, Reply, ReplySize, Request};
use roomkeeper_types::RoomName;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::handle::Respond;
use crate::rooms::Rooms;
use output::Outgoing;
use replier::Replier;
use room::ChannelRoom;

/// How long a stopping node waits for the outcomes in flight.
const LAST_OUTCOMES: Duration = Duration::from_secs(2);

/// What the tasks of one channel share.
struct Channel {
    rooms: Arc<Rooms>,
    who: Arc<Mutex<Principal>>,
    /// `units` bounds their inputs together. A room locks this to end, so none runs under this lock.
    actors: Mutex<HashMap<RoomName, Actor<ChannelRoom>>>,
    units: Arc<Semaphore>,
    /// Unbounded by type. `units` bounds the replies, and each room or reply adds only a few other entries.
    out: UnboundedSender<Outgoing>,
    watches: Watches,
}

/// Ends a channel when it is dropped, also by a panic. The rooms still run what they have got.
struct Closing(Arc<Channel>);

impl Drop for Closing {
    fn drop(&mut self) {
        self.0.actors.lock().clear();
        self.0.send(Outgoing::Close);
    }
}

impl Rooms {
    /// Runs the commands in a channel's frames as `principal`. Returns the replies and pushes, in chunks of frames.
    pub fn serve_channel(
        self: &Arc<Self>,
        principal: Principal,
        frames: BoxStream<'static, io::Result<Bytes>>,
    ) -> BoxStream<'static, Bytes> {
        self.limiter().queue_tasks(principal.identity().user());
        let (out, outgoing) = mpsc::unbounded();
        let channel = Arc::new(Channel {
            rooms: self.clone(),
            who: Arc::new(Mutex::new(principal)),
            actors: Mutex::default(),
            units: Arc::new(Semaphore::new(UNITS_MAX as usize)),
            out,
            watches: Watches::default(),
        });
        self.spawn_for_client(channel.clone().serve(frames));
        channel.chunks(outgoing)
    }
}

impl Channel {
    async fn serve(self: Arc<Self>, frames: BoxStream<'static, io::Result<Bytes>>) {
        let _closing = Closing(self.clone());
        match self.rooms.stop.child_token().run_until_cancelled(self.read(frames)).await {
            Some(Ok(())) => {}
            Some(Err(error)) => tracing::debug!(%error, "a channel ended"),
            None => drop(timeout(LAST_OUTCOMES, self.units.acquire_many(UNITS_MAX)).await),
        }
    }

    /// Reads nothing while too much is in flight.
    async fn read(self: &Arc<Self>, mut frames: BoxStream<'static, io::Result<Bytes>>) -> io::Result<()> {
        while let Some(frame) = frames.next().await.transpose()? {
            let bytes = frame.len();
            let request = Codec::Proto.decode_request(&Frame::Binary(frame), &self.rooms.limits(true));
            let reply =
                request.as_ref().map_or(ReplySize::Short, |request| request.command.properties().reply);
            let units = self.units.clone().acquire_many_owned(units(bytes, reply, 0)).await;
            let units = units.expect("the semaphore is never closed");
            match request {
                Ok(Request { id, command }) => {
                    let replier = Replier::new(self.clone(), id, Some(command.kind()), units);
                    self.dispatch(command, replier).map_err(io::Error::other)?;
                }
                Err(unreadable) => {
                    Replier::new(self.clone(), unreadable.id, None, units).respond(Err(unreadable.error));
                }
            }
        }
        Ok(())
    }

    /// An error ends the channel, because the later commands would run with outdated rights.
    fn dispatch(self: &Arc<Self>, command: Command, replier: Replier) -> Result<(), Error> {
        match command {
            Command::Hello(hello) => {
                let greeted = self.greet(&hello);
                replier.respond(greeted.clone());
                greeted?;
            }
            Command::Heartbeat(_) => replier.respond(Ok(Reply::Heartbeat)),
            command => match self.authorise(&command) {
                Ok(room) => self.enqueue(room, command, replier),
                Err(error) => replier.respond(Err(error)),
            },
        }
        Ok(())
    }

    /// Each `hello` but the first vouches for new rights.
    fn greet(&self, hello: &Hello) -> Result<Reply, Error> {
        let node = self.rooms.host.identity();
        let greeted = self.who.lock().hello(hello, &self.rooms.access, node.node);
        greeted.map_err(|(HelloError::Refused(error) | HelloError::Invalid(error))| error)?;
        // The protocol requires these fields, and no node reads them.
        Ok(Reply::Hello(HelloOk {
            node: node.node,
            cluster: node.cluster,
            user: self.identity().user().clone(),
            session: String::new(),
            time: self.rooms.access.now(),
            heartbeat_ms: [0, 0],
            limits: self.rooms.config().limits.into(),
            features: Vec::new(),
            expires: None,
            erased: None,
            hint: None,
            nodes: Vec::new(),
        }))
    }

    /// The room of a command that the identity may send.
    fn authorise(&self, command: &Command) -> Result<RoomName, Error> {
        let mut who = self.who.lock();
        roomkeeper_identity::check(who.current(self.rooms.access.now())?, command, None)?;
        who.settle();
        command.room().cloned().ok_or_else(|| Error::bad_request("room: required on a channel"))
    }

    fn enqueue(self: &Arc<Self>, room: RoomName, command: Command, replier: Replier) {
        let start = |room: &RoomName| ChannelRoom::start(self.clone(), room.clone());
        let sent =
            self.actors.lock().entry(room).or_insert_with_key(start).send(Box::new((command, replier)));
        match sent {
            Ok(sent) => sent.run(),
            // The room has panicked, and the order of its publishes is lost.
            Err(_) => self.send(Outgoing::Close),
        }
    }

    fn identity(&self) -> Identity {
        self.who.lock().identity().clone()
    }

    fn push(&self, push: Push) {
        self.send(Outgoing::Frame { frame: Codec::Proto.encode_push(&push), _units: None });
    }

    /// No effect once the output is dropped.
    fn send(&self, outgoing: Outgoing) {
        drop(self.out.unbounded_send(outgoing));
    }
}

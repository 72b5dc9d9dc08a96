//! Sends translated commands to a connection, and finds who waits for each reply.

use std::collections::HashMap;

use futures::channel::{mpsc, oneshot};
use futures::future::try_join_all;
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use roomkeeper_centrifuge::Runner;
use roomkeeper_client_node::{Received, Refusal};
use roomkeeper_host::errors;
use roomkeeper_protocol::{Command, CommandId, DecodeError, Error, Limits, Reply, Request, validate};
use roomkeeper_types::{Lineage, RoomName};

/// A socket is not read while this many commands are unanswered …
const UNANSWERED_MAX: usize = 256;
/// … or they have this many bytes of data.
const BYTES_MAX: usize = 4 << 20;

/// Who waits for a reply.
pub(super) enum Waiter {
    /// [`Runner::run`].
    Caller(oneshot::Sender<Result<Reply, Error>>),
    /// The subscription to this room.
    Subscription(RoomName),
    /// The client's `connect`.
    Connect,
    /// The command is a `leave`, or a `hello` whose failure closes the connection.
    Nobody,
}

pub(super) struct Commands {
    /// Bounded through [`Commands::is_full`].
    queue: mpsc::UnboundedSender<Box<Received>>,
    limits: Limits,
    unanswered: Mutex<Unanswered>,
}

#[derive(Default)]
struct Unanswered {
    last_id: CommandId,
    /// Each with its command's bytes.
    waiters: HashMap<CommandId, (Waiter, usize)>,
    bytes: usize,
}

impl Commands {
    /// The sender, and the requests for its connection.
    pub(super) fn new(limits: Limits) -> (Self, impl Stream<Item = Result<Received, Refusal>> + Unpin) {
        let (queue, requests) = mpsc::unbounded();
        (Self { queue, limits, unanswered: Mutex::default() }, requests.map(|received| *received).map(Ok))
    }

    pub(super) fn is_full(&self) -> bool {
        let unanswered = self.unanswered.lock();
        unanswered.waiters.len() >= UNANSWERED_MAX || unanswered.bytes >= BYTES_MAX
    }

    pub(super) fn send(&self, command: Command, waiter: Waiter) -> CommandId {
        let bytes = match &command {
            Command::Publish(publish) => {
                publish.messages.iter().map(roomkeeper_protocol::NewMessage::content_size).sum()
            }
            Command::Signal(signal) => signal.data.bytes().len(),
            _ => 0,
        };
        let mut unanswered = self.unanswered.lock();
        let id = unanswered.last_id.checked_add(1).unwrap_or(1);
        unanswered.last_id = id;
        unanswered.bytes += bytes;
        unanswered.waiters.insert(id, (waiter, bytes));
        let request = match validate(&command, &self.limits) {
            Ok(()) => Ok(Request { id, command }),
            Err(error) => Err(DecodeError { id, error }),
        };
        // A connection that takes no more commands delivers the reason.
        drop(self.queue.unbounded_send(Box::new(Received { request, bytes, is_metered: false })));
        id
    }

    /// Takes the waiter of a command that is answered.
    pub(super) fn answered(&self, id: CommandId) -> Waiter {
        let mut unanswered = self.unanswered.lock();
        let (waiter, bytes) = unanswered.waiters.remove(&id).expect("each command has one reply");
        unanswered.bytes -= bytes;
        waiter
    }
}

impl Runner for Commands {
    async fn run(&self, command: Command) -> Result<Reply, Error> {
        let (caller, reply) = oneshot::channel();
        self.send(command, Waiter::Caller(caller));
        reply.await.unwrap_or_else(|_| Err(errors::no_owner()))
    }

    async fn run_all(&self, commands: Vec<Command>) -> Result<Vec<Reply>, Error> {
        try_join_all(commands.into_iter().map(|command| self.run(command))).await
    }

    fn epoch(&self, lineage: &Lineage) -> String {
        lineage.to_string()
    }
}

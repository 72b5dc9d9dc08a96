//! The commands, replies and pushes of one channel.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::Bytes;
use futures::channel::mpsc;
use parking_lot::Mutex;
use roomkeeper_protocol::{
    Codec, Command, CommandId, CommandKind, Error, ErrorCode, Frame, Push, Reply, Request, ServerFrame,
};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Frames of other nodes are trusted to be as long as our own replies get, and as their clients' commands may be: nodes may have
/// different `limits.max_frame`.
pub const FRAME_MAX: u32 = 16 << 20;

/// Called once, with a command's reply.
pub type Done = Box<dyn FnOnce(Result<Reply, Error>) + Send>;

/// A push in the protocol's binary encoding.
pub struct Protobuf(pub Bytes);

/// Receives everything that comes over a channel, except replies.
pub trait Listener: Send + Sync + 'static {
    /// Whose traffic the channel carries.
    const LANE: Lane;

    /// A push, and the bytes that it arrived as. The channel is not read while it waits.
    fn push(&self, push: Push, encoded: Protobuf) -> impl Future<Output = ()> + Send;

    /// The other node has answered a command that was sent at this time.
    fn answered(&self, _sent: Instant) {}

    /// The channel has ended. The last call.
    fn end(&self);
}

/// Which of the two links to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Lane {
    /// The channels of clients, and single requests.
    Clients,
    /// The node's own channel for the messages of all rooms. Apart, so that replies never queue behind them in TCP. Its streams
    /// share a small window, so each must always be read.
    Feeds,
}

impl Lane {
    /// Bytes that a stream may have sent and its receiver not yet taken.
    #[must_use]
    pub const fn window(self) -> u32 {
        match self {
            Self::Clients => 128 << 10,
            Self::Feeds => 4 << 20,
        }
    }
}

/// A command that waits to be written.
pub(crate) struct Call {
    pub(crate) command: Command,
    pub(crate) done: Done,
    /// Released when the command is written.
    pub(crate) _permit: Option<OwnedSemaphorePermit>,
}

/// Unlike Tokio's queue, it reserves no block of entries while it is empty.
pub(crate) type Queue = mpsc::UnboundedReceiver<Call>;

/// The owner, or the connection to it, is gone.
pub(crate) fn lost() -> Error {
    Error::new(ErrorCode::Unavailable, "the room's owner is gone; try again")
}

/// Numbers a channel's commands and matches their replies.
pub(crate) struct Exchange<L> {
    listener: Arc<L>,
    gone: CancellationToken,
    last_id: AtomicU32,
    /// Bounded by the sender: a client's units, or a mirror's rooms.
    unanswered: Mutex<HashMap<CommandId, Sent>>,
}

struct Sent {
    kind: CommandKind,
    done: Done,
    at: Instant,
}

impl<L: Listener> Exchange<L> {
    /// `gone` is cancelled when the channel ends.
    pub(crate) fn new(listener: Arc<L>, gone: CancellationToken) -> Self {
        Self { listener, gone, last_id: AtomicU32::new(0), unanswered: Mutex::default() }
    }

    /// The frame of a command that is written now.
    pub(crate) fn encode(&self, Call { command, done, .. }: Call) -> Bytes {
        let id = self.last_id.load(Ordering::Relaxed).checked_add(1).unwrap_or(1);
        self.last_id.store(id, Ordering::Relaxed);
        let sent = Sent { kind: command.kind(), done, at: Instant::now() };
        let forgotten = self.unanswered.lock().insert(id, sent);
        // Ids wrap after 2^32 commands. A command that still has this one was never answered.
        if let Some(forgotten) = forgotten {
            (forgotten.done)(Err(lost()));
        }
        Codec::Proto.encode_request(&Request { id, command }).into_bytes()
    }

    /// Handles a frame of the other node. Waits while the listener applies backpressure.
    pub(crate) async fn receive(&self, frame: Bytes) {
        if let Some(push) = self.decode(&frame) {
            // Boxed, because an idle channel's task is as large as its largest future.
            Box::pin(self.listener.push(*push, Protobuf(frame))).await;
        }
    }

    /// Passes on a reply, or returns a push.
    fn decode(&self, frame: &Bytes) -> Option<Box<Push>> {
        let kind = |id| self.unanswered.lock().get(&id).map(|sent| sent.kind);
        match Codec::Proto.decode_server(&Frame::Binary(frame.clone()), kind) {
            Ok(Some(ServerFrame::Push(push))) => return Some(Box::new(push)),
            Ok(Some(ServerFrame::Reply(id, result))) => self.reply(id, result),
            Ok(None) => {}
            Err(error) => {
                tracing::error!(%error, "an owner's frame is unreadable");
                self.reply(error.id, Err(Error::new(ErrorCode::Internal, "the owner's reply is unreadable")));
            }
        }
        None
    }

    fn reply(&self, id: CommandId, result: Result<Reply, Error>) {
        let sent = self.unanswered.lock().remove(&id);
        if let Some(Sent { done, at, .. }) = sent {
            self.listener.answered(at);
            done(result);
        }
    }

    /// The outcomes of all unanswered commands are unknown.
    pub(crate) fn end(&self, ended: Result<(), impl std::fmt::Display>) {
        if let Err(error) = ended {
            tracing::debug!(%error, "a channel to an owner ended");
        }
        self.gone.cancel();
        let unanswered: Vec<_> = self.unanswered.lock().drain().map(|(_, sent)| sent.done).collect();
        for done in unanswered {
            done(Err(lost()));
        }
        self.listener.end();
    }
}

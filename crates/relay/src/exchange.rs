//! The commands, replies and pushes of one channel.

use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use futures::task::AtomicWaker;
use parking_lot::Mutex;
use roomkeeper_protocol::{
    Codec, Command, CommandId, CommandKind, Error, ErrorCode, Frame, Push, Reply, Request, ServerFrame,
};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::IdMap;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::frames;

/// A sender waits while this many bytes are unwritten.
const UNWRITTEN_MAX: usize = Lane::Clients.window() as usize;

/// Called once, with a command's reply.
pub type Done = Box<dyn FnOnce(Result<Reply, Error>) + Send>;

/// Receives everything that comes over a channel, except replies.
pub trait Listener: Send + Sync + 'static {
    /// Whose traffic the channel carries.
    const LANE: Lane;

    /// Must not block.
    fn push(&self, push: Push);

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

/// Numbers and encodes a channel's commands, and matches their replies.
#[derive(Default)]
pub(crate) struct Exchange {
    state: Mutex<State>,
    writer: AtomicWaker,
    /// Notified when the senders no longer have to wait.
    drained: Notify,
}

#[derive(Default)]
struct State {
    /// The frames of the next chunk.
    unwritten: BytesMut,
    last_id: CommandId,
    /// Bounded by the sender's units.
    unanswered: IdMap<CommandId, Sent>,
    is_closed: bool,
    has_ended: bool,
}

struct Sent {
    kind: CommandKind,
    done: Done,
    at: Instant,
}

/// The owner, or the connection to it, is gone.
fn lost() -> Error {
    Error::new(ErrorCode::Unavailable, "the room's owner is gone; try again")
}

impl Exchange {
    pub(crate) fn has_room(&self) -> bool {
        self.state.lock().unwritten.len() < UNWRITTEN_MAX
    }

    pub(crate) async fn room(&self) {
        loop {
            let drained = self.drained.notified();
            if self.has_room() {
                return;
            }
            drained.await;
        }
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.state.lock().has_ended
    }

    pub(crate) fn send(&self, command: Command, done: Done) {
        let mut state = self.state.lock();
        if state.has_ended {
            drop(state);
            return done(Err(lost()));
        }
        let id = state.last_id.checked_add(1).unwrap_or(1);
        state.last_id = id;
        let forgotten = state.unanswered.insert(id, Sent { kind: command.kind(), done, at: Instant::now() });
        let overtaken = sabotage::is(Bug::ChannelOutOfOrder).then(|| state.unwritten.split());
        frames::encode(Codec::Proto.encode_request(&Request { id, command }).bytes(), &mut state.unwritten);
        state.unwritten.extend(overtaken.into_iter().flatten());
        drop(state);
        self.writer.wake();
        // Ids wrap after 2^32 commands. A command that still has this one was never answered.
        if let Some(forgotten) = forgotten {
            (forgotten.done)(Err(lost()));
        }
    }

    /// No further command is sent.
    pub(crate) fn close(&self) {
        self.state.lock().is_closed = true;
        self.writer.wake();
    }

    /// Ready when there is something to write, or with `false` when there never will be.
    pub(crate) fn poll_unwritten(&self, context: &Context<'_>) -> Poll<bool> {
        self.writer.register(context.waker());
        let state = self.state.lock();
        let has_frames = !state.unwritten.is_empty();
        if has_frames || state.is_closed { Poll::Ready(has_frames) } else { Poll::Pending }
    }

    /// The frames of all commands since the last call.
    pub(crate) fn take_chunk(&self) -> Bytes {
        let chunk = std::mem::take(&mut self.state.lock().unwritten);
        if chunk.len() >= UNWRITTEN_MAX {
            self.drained.notify_waiters();
        }
        chunk.freeze()
    }

    /// Handles a frame of the other node.
    pub(crate) fn receive(&self, frame: Bytes, listener: &impl Listener) {
        let kind = |id| self.state.lock().unanswered.get(&id).map(|sent| sent.kind);
        let (id, reply) = match Codec::Proto.decode_server(&Frame::Binary(frame), kind) {
            Ok(Some(ServerFrame::Push(push))) => return listener.push(push),
            Ok(Some(ServerFrame::Reply(id, reply))) => (id, reply),
            Ok(None) => return,
            Err(error) => {
                tracing::error!(%error, "an owner's frame is unreadable");
                (error.id, Err(Error::new(ErrorCode::Internal, "the owner's reply is unreadable")))
            }
        };
        let sent = self.state.lock().unanswered.remove(&id);
        if let Some(Sent { done, at, .. }) = sent {
            listener.answered(at);
            done(reply);
        }
    }

    /// The outcomes of all unanswered commands are unknown.
    pub(crate) fn end(&self, listener: &impl Listener) {
        let ended = State { has_ended: true, ..State::default() };
        let State { unanswered, .. } = std::mem::replace(&mut *self.state.lock(), ended);
        self.drained.notify_waiters();
        // First, so that a pipeline knows that the owner is lost when it gets such an outcome.
        listener.end();
        for sent in unanswered.into_values() {
            (sent.done)(Err(lost()));
        }
    }
}

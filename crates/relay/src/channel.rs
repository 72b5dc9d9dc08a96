//! An ordered stream of commands to another node, for one client or for this node itself. Replies and pushes come back over it.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use roomkeeper_auth::Behalf;
use roomkeeper_cluster::Owner;
use roomkeeper_protocol::{
    Codec, Command, CommandId, CommandKind, Error, ErrorCode, Frame, Hello, Push, Reply, Request, ServerFrame,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use crate::link::{ChannelStream, Lane};
use crate::peers::{Carrier, Peers, RelayError, Relayed};
use crate::released::Socket;

/// Frames of other nodes are trusted to be as long as our own replies get, and as their clients' commands may be: nodes may have
/// different `limits.max_frame`.
pub const FRAME_MAX: u32 = 16 << 20;
/// Most commands that wait to be written.
const CALLS_MAX: usize = 64;
/// A node of the cluster accepts a channel at once or is not there.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);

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

/// A channel to another node. Ends when it is dropped, or the node is gone.
pub struct Channel {
    carrier: Carrier,
    /// Unbounded by type; `permits` bounds the commands in it, but for those of [`Channel::tell`].
    calls: mpsc::UnboundedSender<Call>,
    permits: Arc<Semaphore>,
    gone: CancellationToken,
}

/// A command that waits to be written.
pub(crate) struct Call {
    /// Boxed, because even an empty queue has room for 32 calls.
    command: Box<Command>,
    done: Done,
    /// Released when the command is written.
    _permit: Option<OwnedSemaphorePermit>,
}

pub(crate) type Queue = mpsc::UnboundedReceiver<Call>;

impl Channel {
    /// Opens a channel to a node, marked as relayed for `behalf`. `hello` is the first command.
    ///
    /// # Errors
    /// The node cannot be reached, or refuses the channel.
    pub async fn open<L: Listener>(
        peers: &Peers,
        carrier: Carrier,
        owner: &Owner,
        behalf: Behalf,
        hello: Hello,
        listener: Arc<L>,
    ) -> Relayed<Self> {
        let (calls, queue) = mpsc::unbounded_channel();
        let permits = Arc::new(Semaphore::new(CALLS_MAX));
        let channel = Self { carrier, calls, permits, gone: CancellationToken::new() };
        channel.tell(Command::Hello(hello));
        let exchange = Exchange {
            listener,
            gone: channel.gone.clone(),
            last_id: AtomicU32::new(0),
            unanswered: Mutex::default(),
        };
        let opening = async {
            match carrier {
                Carrier::Link => {
                    let stream = ChannelStream::open(peers, owner, &behalf, L::LANE).await?;
                    peers.tasks.spawn(async move { exchange.end(stream.run(&exchange, queue).await) });
                }
                Carrier::Released => {
                    let socket = Socket::open(peers, owner, &behalf, L::LANE).await?;
                    peers.tasks.spawn(async move { exchange.end(socket.run(&exchange, queue).await) });
                }
            }
            Ok(channel)
        };
        let opened = timeout(OPEN_TIMEOUT, Box::pin(opening)).await;
        opened.unwrap_or_else(|_| Err(RelayError::Unsent("it took too long".to_owned())))
    }

    /// What carries it.
    #[must_use]
    pub fn carrier(&self) -> Carrier {
        self.carrier
    }

    /// Sends a command; `done` gets its reply, or `unavailable` when the channel ends before. Waits while too
    /// many commands wait already. Dropped while it waits, the command is not sent.
    pub async fn call(&self, command: Command, done: Done) {
        // Never closed.
        let permit = self.permits.clone().acquire_owned().await.ok();
        self.send(Call { command: Box::new(command), done, _permit: permit });
    }

    /// Queues a command behind the earlier ones, and ignores its reply. There is no backpressure, so use it only for commands that an
    /// upstream sends once, such as its last `leave`: the number of rooms then bounds the queue.
    pub fn tell(&self, command: Command) {
        self.send(Call { command: Box::new(command), done: Box::new(drop), _permit: None });
    }

    fn send(&self, call: Call) {
        if let Err(mpsc::error::SendError(call)) = self.calls.send(call) {
            (call.done)(Err(lost()));
        }
    }

    /// Whether the channel is over.
    #[must_use]
    pub fn is_gone(&self) -> bool {
        self.gone.is_cancelled()
    }

    /// Resolves when the channel is over.
    pub async fn gone(&self) {
        self.gone.cancelled().await;
    }
}

/// The owner, or the connection to it, is gone.
fn lost() -> Error {
    Error::new(ErrorCode::Unavailable, "the room's owner is gone; try again")
}

/// Numbers a channel's commands and matches their replies, whatever carries the frames.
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
        Codec::Proto.encode_request(&Request { id, command: *command }).into_bytes()
    }

    /// Whether the other node owes a reply.
    pub(crate) fn awaits_reply(&self) -> bool {
        !self.unanswered.lock().is_empty()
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
    fn end(&self, ended: Result<(), impl std::fmt::Display>) {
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

//! A socket to another node. Commands go over it under its own numbers, replies and pushes come back.

use std::collections::HashMap;
use std::future::{Future, poll_fn};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt, StreamExt};
use http::HeaderValue;
use http::header::SEC_WEBSOCKET_PROTOCOL;
use parking_lot::Mutex;
use roomkeeper_auth::Behalf;
use roomkeeper_cluster::Owner;
use roomkeeper_net::Connection;
use roomkeeper_net::Progress;
use roomkeeper_protocol::{
    Codec, Command, CommandId, CommandKind, Error, ErrorCode, Frame, Hello, Push, Reply, Request, ServerFrame,
};
use roomkeeper_types::NodeId;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config, tungstenite};
use tokio_util::sync::CancellationToken;

use super::connect::Directory;
use super::http::{Peers, RelayError, Relayed, reason};

/// Most commands that wait to be written.
const CALLS_MAX: usize = 64;
/// How often this node shows the other one that it is alive, also while it does not read.
const PONG_EVERY: Duration = Duration::from_secs(3);
/// Pause between two checks of a node that owes a sign of life. Each check pings it.
const CHECK_EVERY: Duration = Duration::from_millis(500);
/// A node is given up after this many checks without a sign of life.
const SILENT_CHECKS_MAX: u32 = 3;
/// The same for a node that answers pings. It is only busy, and giving it up would add the joins of all clients to its load.
const BUSY_CHECKS_MAX: u32 = 20;

/// Called once, with a command's reply.
pub type Done = Box<dyn FnOnce(Result<Reply, Error>) + Send>;

/// A push in the protocol's binary encoding.
pub struct Protobuf(pub Bytes);

/// Receives everything that comes over a socket, except replies.
pub trait Listener: Send + Sync + 'static {
    /// The size of the socket's read buffer. Most sockets serve one client, and are idle.
    const READ_BYTES: usize = 4 << 10;

    /// A push, and the bytes that it arrived as. The socket is not read while it waits.
    fn push(&self, push: Push, encoded: Protobuf) -> impl Future<Output = ()> + Send;

    /// The other node has answered something that was sent at this time.
    fn answered(&self, _sent: Instant) {}

    /// Whether the other node must give signs of life even if it owes no reply.
    fn watches(&self) -> bool {
        false
    }

    /// The socket has ended. The last call.
    fn end(&self);
}

/// A socket to another node. Ends when it is dropped, or the node is gone.
pub struct RelaySocket {
    /// Unbounded by type; `permits` bounds the commands in it, but for those of [`RelaySocket::tell`].
    calls: mpsc::UnboundedSender<Call>,
    permits: Arc<Semaphore>,
    /// Cancelled when the socket is over.
    gone: CancellationToken,
}

struct Call {
    /// Boxed, because even an empty queue has room for 32 calls.
    command: Box<Command>,
    done: Done,
    /// Released when the command is written.
    permit: Option<OwnedSemaphorePermit>,
}

impl RelaySocket {
    /// Opens a multiplexed socket to a node, marked as relayed for `behalf`. `hello` is the first command.
    ///
    /// # Errors
    /// The node cannot be reached, or refuses the handshake.
    pub async fn open<L: Listener>(
        peers: &Peers,
        owner: &Owner,
        behalf: Behalf,
        hello: Hello,
        listener: Arc<L>,
    ) -> Relayed<Self> {
        let stream = peers.dial(owner, &behalf, config(L::READ_BYTES)).await?;
        let (calls, queue) = mpsc::unbounded_channel();
        let socket =
            Self { calls, permits: Arc::new(Semaphore::new(CALLS_MAX)), gone: CancellationToken::new() };
        socket.tell(Command::Hello(hello));
        let task = Task {
            listener,
            node: owner.node,
            directory: peers.connector.directory.clone(),
            calls: Mutex::default(),
            opened: Instant::now(),
            ping: Notify::new(),
            is_paused: AtomicBool::new(false),
        };
        let gone = socket.gone.clone();
        peers.tasks.spawn(async move { task.run(stream, queue, gone).await });
        Ok(socket)
    }

    /// Sends a command; `done` gets its reply, or `unavailable` when the socket ends before. Waits while too
    /// many commands wait already. Dropped while it waits, the command is not sent.
    pub async fn call(&self, command: Command, done: Done) {
        // Never closed.
        let permit = self.permits.clone().acquire_owned().await.ok();
        self.send(Call { command: Box::new(command), done, permit });
    }

    /// Queues a command behind the earlier ones, and ignores its reply. There is no backpressure, so use it only for commands that an
    /// upstream sends once, such as its last `leave`: the number of rooms then bounds the queue.
    pub fn tell(&self, command: Command) {
        self.send(Call { command: Box::new(command), done: Box::new(drop), permit: None });
    }

    fn send(&self, call: Call) {
        if let Err(mpsc::error::SendError(call)) = self.calls.send(call) {
            (call.done)(Err(lost()));
        }
    }

    /// Whether the socket is over.
    pub fn is_gone(&self) -> bool {
        self.gone.is_cancelled()
    }

    /// Resolves when the socket is over.
    pub async fn gone(&self) {
        self.gone.cancelled().await;
    }
}

/// The owner, or the connection to it, is gone.
fn lost() -> Error {
    Error::new(ErrorCode::Unavailable, "the room's owner is gone; try again")
}

struct Task<L> {
    node: NodeId,
    directory: Directory,
    listener: Arc<L>,
    /// Sent and not answered. Bounded by the sender: a client's units, or a link's rooms.
    calls: Mutex<HashMap<CommandId, Sent>>,
    opened: Instant,
    /// The node is to be asked for a sign of life.
    ping: Notify,
    /// The listener applies backpressure, so the socket is not read and the node's silence does not count.
    is_paused: AtomicBool,
}

struct Sent {
    kind: CommandKind,
    done: Done,
    at: Instant,
}

/// Why a socket ends.
#[derive(Debug, thiserror::Error)]
enum Ended {
    #[error(transparent)]
    Socket(#[from] tungstenite::Error),
    #[error("the node gives no sign of life")]
    Silent,
}

impl<L: Listener> Task<L> {
    async fn run(self, socket: Dialled, queue: mpsc::UnboundedReceiver<Call>, gone: CancellationToken) {
        let progress = Progress::new(socket.get_ref().traffic());
        let (sink, stream) = socket.split();
        // All at once: the node may not read before it was read, and may be gone while it takes nothing.
        let ended = tokio::select! {
            // In this order, so that `check` sees at once what was sent.
            biased;
            ended = self.send(sink, queue) => ended,
            ended = self.receive(stream) => ended,
            ended = self.check(progress) => Err(ended),
        };
        if let Err(error) = ended {
            tracing::info!(%error, "the socket to an owner ended");
        }
        gone.cancel();
        let unanswered: Vec<_> = self.calls.lock().drain().map(|(_, sent)| sent.done).collect();
        for done in unanswered {
            done(Err(lost()));
        }
        self.listener.end();
    }

    async fn send(
        &self,
        mut sink: SplitSink<Dialled, Message>,
        mut queue: mpsc::UnboundedReceiver<Call>,
    ) -> Result<(), Ended> {
        let mut number: CommandId = 0;
        let mut pong = tokio::time::interval(PONG_EVERY);
        let mut next = None;
        loop {
            while let Some(call) = next {
                number = number.checked_add(1).unwrap_or(1);
                sink.feed(self.enter(number, call)).await?;
                next = queue.try_recv().ok();
            }
            sink.flush().await?;
            tokio::select! {
                call = queue.recv() => match call {
                    Some(call) => next = Some(call),
                    None => return Ok(sink.close().await?),
                },
                () = self.ping.notified() => sink.feed(Message::Ping(self.question())).await?,
                _ = pong.tick() => sink.feed(Message::Pong(Bytes::new())).await?,
            }
        }
    }

    /// Ends when the node owes a sign of life and stays silent, even while writes to it are blocked.
    async fn check(&self, mut progress: Progress) -> Ended {
        let mut check = tokio::time::interval(CHECK_EVERY);
        check.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut silent = 0;
        loop {
            if !self.owes() {
                // A socket that is idle costs nothing: whatever changes this is done in the same task, before this.
                poll_fn(|_| if self.owes() { Poll::Ready(()) } else { Poll::Pending }).await;
                silent = 0;
                progress.ask();
            }
            check.tick().await;
            if self.is_paused.load(Ordering::Relaxed) {
                silent = 0;
                progress.ask();
                continue;
            }
            silent = if progress.has_moved() { 0 } else { silent + 1 };
            let answers_pings = || (self.directory)(self.node).is_some_and(|peer| peer.answers_pings);
            if silent > BUSY_CHECKS_MAX || (silent > SILENT_CHECKS_MAX && !answers_pings()) {
                return Ended::Silent;
            }
            self.ping.notify_one();
        }
    }

    fn enter(&self, id: CommandId, Call { command, done, permit }: Call) -> Message {
        drop(permit);
        let sent = Sent { kind: command.kind(), done, at: Instant::now() };
        let forgotten = self.calls.lock().insert(id, sent);
        // Numbers wrap after 2^32 commands. A command that still has this one was never answered.
        if let Some(forgotten) = forgotten {
            (forgotten.done)(Err(lost()));
        }
        Message::Binary(Codec::Proto.encode_request(&Request { id, command: *command }).bytes().clone())
    }

    /// Whether the node is to give signs of life.
    fn owes(&self) -> bool {
        self.listener.watches() || !self.calls.lock().is_empty()
    }

    /// A ping's payload: when it is sent, microseconds after the socket was opened, big-endian.
    fn question(&self) -> Bytes {
        let sent = u64::try_from(self.opened.elapsed().as_micros()).unwrap_or(u64::MAX);
        Bytes::copy_from_slice(&sent.to_be_bytes())
    }

    async fn receive(&self, mut stream: SplitStream<Dialled>) -> Result<(), Ended> {
        while let Some(message) = stream.next().await {
            match message? {
                Message::Binary(bytes) => self.take(bytes).await,
                Message::Pong(payload) => {
                    if let Ok(sent) = <[u8; 8]>::try_from(&payload[..]) {
                        let sent = Duration::from_micros(u64::from_be_bytes(sent));
                        let sent = self.opened.checked_add(sent).filter(|sent| *sent <= Instant::now());
                        if let Some(sent) = sent {
                            self.listener.answered(sent);
                        }
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    async fn take(&self, frame: Bytes) {
        let kind = |id| self.calls.lock().get(&id).map(|sent| sent.kind);
        match Codec::Proto.decode_server(&Frame::Binary(frame.clone()), kind) {
            Ok(Some(ServerFrame::Reply(id, result))) => self.reply(id, result),
            Ok(Some(ServerFrame::Push(push))) => {
                self.is_paused.store(true, Ordering::Relaxed);
                self.listener.push(push, Protobuf(frame)).await;
                self.is_paused.store(false, Ordering::Relaxed);
            }
            Ok(None) => {}
            Err(error) => {
                tracing::error!(%error, "an owner's frame is unreadable");
                let unreadable = Error::new(ErrorCode::Internal, "the owner's reply is unreadable");
                self.reply(error.id, Err(unreadable));
            }
        }
    }

    fn reply(&self, id: CommandId, result: Result<Reply, Error>) {
        let sent = self.calls.lock().remove(&id);
        if let Some(Sent { done, at, .. }) = sent {
            self.listener.answered(at);
            done(result);
        }
    }
}

/// A node of the cluster answers a handshake at once or is not there.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
/// Frames of other nodes are trusted to be as long as our own replies get, and as their clients' commands may be: nodes may have
/// different `limits.max_frame`.
pub const FRAME_MAX: u32 = 16 << 20;

/// A socket to another node.
type Dialled = WebSocketStream<Connection>;

impl Peers {
    /// Opens a multiplexed socket to the node; the handshake is marked as relayed for `behalf`.
    ///
    /// # Errors
    /// The node cannot be reached, or refuses the handshake.
    async fn dial(&self, to: &Owner, behalf: &Behalf, config: WebSocketConfig) -> Relayed<Dialled> {
        match tokio::time::timeout(DIAL_TIMEOUT, self.open(to, behalf, config)).await {
            Ok(opened) => opened,
            Err(_) => Err(RelayError::Unsent("it took too long".to_owned())),
        }
    }

    async fn open(&self, to: &Owner, behalf: &Behalf, config: WebSocketConfig) -> Relayed<Dialled> {
        let unreachable = |error: &dyn std::fmt::Display| RelayError::Unsent(error.to_string());
        let url = format!("{}/v1/ws", socket_url(&to.url));
        let mut request = url.into_client_request().map_err(|error| unreachable(&error))?;
        let codec = HeaderValue::from_static(Codec::Proto.subprotocol());
        request.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, codec);
        self.mark(to.node, &mut request, behalf);
        let connected = self.connector.connect(to.node, request.uri()).await;
        let stream = connected.map_err(|error| unreachable(&reason(&error)))?;
        match client_async_with_config(request, stream, Some(config)).await {
            Ok((socket, _)) => Ok(socket),
            Err(tungstenite::Error::Http(response)) => {
                Err(RelayError::Unsent(format!("the node refused the socket with {}", response.status())))
            }
            Err(error) => Err(unreachable(&error)),
        }
    }
}

fn config(read_bytes: usize) -> WebSocketConfig {
    let frame_max = FRAME_MAX as usize;
    WebSocketConfig::default()
        .read_buffer_size(read_bytes)
        .write_buffer_size(16 << 10)
        .max_write_buffer_size(frame_max)
        .max_message_size(Some(frame_max))
        .max_frame_size(Some(frame_max))
}

/// The same address for a socket: `ws://` for `http://`, `wss://` for `https://`.
pub fn socket_url(url: &str) -> String {
    match url.strip_prefix("http") {
        Some(rest) => format!("ws{rest}"),
        None => url.to_owned(),
    }
}

//! A channel on its own WebSocket.

use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt, StreamExt};
use http::HeaderValue;
use http::header::SEC_WEBSOCKET_PROTOCOL;
use roomkeeper_auth::Behalf;
use roomkeeper_cluster::Owner;
use roomkeeper_net::{Connection, Progress};
use roomkeeper_protocol::Codec;
use roomkeeper_types::NodeId;
use tokio::sync::Notify;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config, tungstenite};

use crate::connect::{Connector, Directory, socket_url};
use crate::exchange::{Exchange, FRAME_MAX, Listener, Queue};
use crate::link::{CHECK_EVERY, Lane, is_lost};
use crate::outcome::{Relayed, reason, unsent};

/// How often this node shows the other one that it is alive, also while it does not read.
const PONG_EVERY: Duration = Duration::from_secs(3);

type Dialled = WebSocketStream<Connection>;

/// A multiplexed socket to another node.
pub(crate) struct Socket {
    socket: Box<Dialled>,
    node: NodeId,
    directory: Directory,
}

/// Why a socket ends.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Ended {
    #[error(transparent)]
    Socket(#[from] tungstenite::Error),
    #[error("the node gives no sign of life")]
    Silent,
}

impl Socket {
    pub(crate) async fn open(
        connector: &Connector,
        to: &Owner,
        behalf: &Behalf,
        lane: Lane,
    ) -> Relayed<Self> {
        let mut request = format!("{}/v1/ws", socket_url(&to.url)).into_client_request().map_err(unsent)?;
        let codec = HeaderValue::from_static(Codec::Proto.subprotocol());
        request.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, codec);
        connector.mark(to.node, &mut request, behalf);
        let connected = connector.connect(to.node, request.uri()).await;
        let stream = connected.map_err(|error| unsent(reason(&error)))?;
        match client_async_with_config(request, stream, Some(config(lane))).await {
            Ok((socket, _)) => {
                let directory = connector.directory.clone();
                Ok(Self { socket: Box::new(socket), node: to.node, directory })
            }
            Err(tungstenite::Error::Http(response)) => {
                Err(unsent(format!("the node refused the socket with {}", response.status())))
            }
            Err(error) => Err(unsent(error)),
        }
    }

    /// Carries frames until either end closes the socket.
    pub(crate) async fn run<L: Listener>(self, exchange: &Exchange<L>, queue: Queue) -> Result<(), Ended> {
        let Self { socket, node, directory } = self;
        let progress = Progress::new(socket.get_ref().traffic());
        let (sink, stream) = (*socket).split();
        let task = Task { exchange, ping: Notify::new(), is_paused: AtomicBool::new(false) };
        // All at once: the node may not read before it was read, and may be gone while it takes nothing.
        tokio::select! {
            // In this order, so that `check` sees at once what was sent.
            biased;
            ended = task.send(sink, queue) => ended,
            ended = task.receive(stream) => ended,
            () = task.check(progress, |silent| is_lost(&directory, node, silent)) => Err(Ended::Silent),
        }
    }
}

struct Task<'e, L> {
    exchange: &'e Exchange<L>,
    /// The node is to be asked for a sign of life.
    ping: Notify,
    /// The listener applies backpressure, so the socket is not read and the node's silence does not count.
    is_paused: AtomicBool,
}

impl<L: Listener> Task<'_, L> {
    async fn send(&self, mut sink: SplitSink<Dialled, Message>, mut queue: Queue) -> Result<(), Ended> {
        let mut pong = tokio::time::interval(PONG_EVERY);
        let mut next = None;
        loop {
            while let Some(call) = next {
                sink.feed(Message::Binary(self.exchange.encode(call))).await?;
                next = queue.try_recv().ok();
            }
            sink.flush().await?;
            tokio::select! {
                call = queue.next() => match call {
                    Some(call) => next = Some(call),
                    None => return Ok(sink.close().await?),
                },
                () = self.ping.notified() => sink.feed(Message::Ping(Bytes::new())).await?,
                _ = pong.tick() => sink.feed(Message::Pong(Bytes::new())).await?,
            }
        }
    }

    /// Ends when the node owes a reply and stays silent, even while writes to it are blocked.
    async fn check(&self, mut progress: Progress, is_too_long: impl Fn(Duration) -> bool) {
        let mut check = tokio::time::interval(CHECK_EVERY);
        check.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut silent = Duration::ZERO;
        loop {
            if !self.exchange.awaits_reply() {
                // A socket that is idle costs nothing: whatever changes this is done in the same task, before this.
                poll_fn(|_| if self.exchange.awaits_reply() { Poll::Ready(()) } else { Poll::Pending }).await;
                silent = Duration::ZERO;
                progress.ask();
            }
            check.tick().await;
            if self.is_paused.load(Ordering::Relaxed) {
                silent = Duration::ZERO;
                progress.ask();
                continue;
            }
            silent = if progress.has_moved() { Duration::ZERO } else { silent + CHECK_EVERY };
            if is_too_long(silent) {
                return;
            }
            self.ping.notify_one();
        }
    }

    async fn receive(&self, mut stream: SplitStream<Dialled>) -> Result<(), Ended> {
        while let Some(message) = stream.next().await {
            if let Message::Binary(frame) = message? {
                self.is_paused.store(true, Ordering::Relaxed);
                self.exchange.receive(frame).await;
                self.is_paused.store(false, Ordering::Relaxed);
            }
        }
        Ok(())
    }
}

fn config(lane: Lane) -> WebSocketConfig {
    let read_bytes = match lane {
        // Most of these sockets are idle.
        Lane::Clients => 4 << 10,
        Lane::Feeds => 16 << 10,
    };
    let frame_max = FRAME_MAX as usize;
    WebSocketConfig::default()
        .read_buffer_size(read_bytes)
        .write_buffer_size(16 << 10)
        .max_write_buffer_size(frame_max)
        .max_message_size(Some(frame_max))
        .max_frame_size(Some(frame_max))
}

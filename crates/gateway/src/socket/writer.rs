//! The writing half of a socket: deliveries become frames, many per flush. Also pings.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, Sink, SinkExt};
use roomkeeper_client_node::{Deliveries, Delivery};
use roomkeeper_delivery::fanout::SharedPush;
use roomkeeper_net::Progress;
use roomkeeper_protocol::{CloseCode, Codec, Frame};
use tokio::time::Instant;
use tokio_tungstenite::tungstenite;
use tokio_tungstenite::tungstenite::protocol::CloseFrame;
use tokio_tungstenite::tungstenite::{Message, Utf8Bytes};

use super::conn::{Conn, PingTimeouts};

/// The socket is flushed after this many bytes even if there is more to send.
const FLUSH_BYTES: usize = 256 << 10;
/// A client with this many unanswered bytes may still be reading them, with a ping behind them. It counts as slow,
/// not as dead.
const BACKLOG_BYTES: usize = 64 << 10;
/// A client is given up only after more silent checks than this in a row.
const SILENT_CHECKS: u32 = 2;

/// Checks of clients are delayed by up to this part of the ping interval, to share wake-ups.
const CHECKS_TOGETHER: u32 = 16;

/// Longest reason of a close frame.
const REASON_BYTES_MAX: usize = 123;

/// Writing cannot go on.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WriteError {
    /// The socket failed.
    #[error(transparent)]
    Socket(#[from] tungstenite::Error),
    /// The client read nothing for too long.
    #[error("the client has stopped reading")]
    Stalled,
    /// The client answers no ping.
    #[error("the client is silent")]
    Silent,
}

/// The writing half of a socket.
pub(crate) struct Writer<S> {
    sink: S,
    conn: Arc<Conn>,
    unflushed: usize,
    /// The client's last known sign of life, and bytes written since.
    alive_ms: u64,
    unanswered: usize,
    /// Checks in a row that found the client silent.
    silent_checks: u32,
    /// Tracks traffic to and from the client.
    progress: Progress,
}

impl<S> Writer<S>
where
    S: Sink<Message, Error = tungstenite::Error> + Unpin,
{
    pub(crate) fn new(sink: S, progress: Progress, conn: Arc<Conn>) -> Self {
        Self { sink, conn, unflushed: 0, alive_ms: 0, unanswered: 0, silent_checks: 0, progress }
    }

    /// The sink, for the closing handshake.
    pub(crate) fn into_sink(self) -> S {
        self.sink
    }

    /// Writes until the close frame is out.
    ///
    /// # Errors
    /// The socket fails, or its client is given up.
    pub(super) async fn run(
        &mut self,
        mut deliveries: Box<Deliveries>,
        codec: Codec,
    ) -> Result<(), WriteError> {
        let mut check = pin!(tokio::time::sleep(self.conn.ping_timeouts().quiet));
        loop {
            tokio::select! {
                biased;
                () = deliveries.ready() => {}
                () = &mut check => check.as_mut().reset(self.check_client().await?),
            }
            while let Some(delivery) = deliveries.next_of_write().await {
                match delivery {
                    // A heartbeat in the short form has no reply.
                    Delivery::Reply(0, result, _) if result.is_ok() => {}
                    Delivery::Reply(id, result, _claim) => {
                        self.feed(to_message(codec.encode_reply(id, &result))).await?
                    }
                    Delivery::Push(push) => self.feed(encode(&push, codec)).await?,
                    Delivery::Close(code, reason) => return self.close(code.number(), &reason, code).await,
                }
            }
            self.flush().await?;
        }
    }

    /// Writes the close frame. `counted_as` is for the metrics.
    pub(crate) async fn close(
        &mut self,
        code: u16,
        reason: &str,
        counted_as: CloseCode,
    ) -> Result<(), WriteError> {
        let reason = reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].into();
        self.feed(Message::Close(Some(CloseFrame { code: code.into(), reason }))).await?;
        self.flush().await?;
        self.conn.edge.metrics.closed(counted_as);
        Ok(())
    }

    /// Checks that the client is alive. Returns the time of the next check.
    pub(crate) async fn check_client(&mut self) -> Result<Instant, WriteError> {
        let pause = self.keep_alive().await?;
        Ok(Instant::now() + together(pause, self.conn.edge.rooms.config().ping_interval))
    }

    /// Pings a client that was silent for too long, and gives it up if it does not answer. Returns when to check
    /// again.
    async fn keep_alive(&mut self) -> Result<Duration, WriteError> {
        let PingTimeouts { quiet, answer } = self.conn.ping_timeouts();
        let silent = self.conn.silent_for();
        if silent < quiet {
            self.silent_checks = 0;
            return Ok(quiet - silent);
        }
        self.silent_checks += 1;
        if self.silent_checks == 1 {
            self.progress.ask();
        } else if self.progress.has_moved() {
            // A frame is still on its way, in one direction or the other.
            self.conn.note_alive();
            self.silent_checks = 0;
            return Ok(quiet);
        }
        let longest = if self.unanswered < BACKLOG_BYTES {
            quiet + answer
        } else {
            self.conn.edge.rooms.config().write_stall
        };
        // One check is not enough: this node may have been paused, and not have read what arrived meanwhile.
        if silent >= longest && self.silent_checks > SILENT_CHECKS && self.conn.is_reading() {
            return Err(WriteError::Silent);
        }
        self.feed(Message::Ping(Bytes::new())).await?;
        Ok(answer / SILENT_CHECKS)
    }

    pub(crate) async fn feed(&mut self, message: Message) -> Result<(), WriteError> {
        self.unflushed += message.len();
        let alive_ms = self.conn.alive_ms();
        if alive_ms != self.alive_ms {
            (self.alive_ms, self.unanswered) = (alive_ms, 0);
        }
        self.unanswered += message.len();
        match poll_fn(|cx| self.sink.poll_ready_unpin(cx)).now_or_never() {
            Some(ready) => ready?,
            None => self.blocked(|sink, cx| sink.poll_ready_unpin(cx)).await?,
        }
        self.sink.start_send_unpin(message)?;
        if self.unflushed >= FLUSH_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    pub(crate) async fn flush(&mut self) -> Result<(), WriteError> {
        let sent = std::mem::take(&mut self.unflushed);
        self.conn.edge.metrics.bytes_sent.inc_by(sent as u64);
        match poll_fn(|cx| self.sink.poll_flush_unpin(cx)).now_or_never() {
            Some(flushed) => Ok(flushed?),
            None => self.blocked(|sink, cx| sink.poll_flush_unpin(cx)).await,
        }
    }

    /// Waits until the client reads something, which counts as a sign of life: a slow client's pongs come late.
    async fn blocked(
        &mut self,
        mut poll: impl FnMut(&mut S, &mut Context<'_>) -> Poll<Result<(), tungstenite::Error>>,
    ) -> Result<(), WriteError> {
        let stall = self.conn.edge.rooms.config().write_stall;
        let Self { sink, progress, .. } = self;
        progress.wait(stall, poll_fn(|cx| poll(sink, cx))).await.ok_or(WriteError::Stalled)??;
        self.conn.note_alive();
        Ok(())
    }
}

/// Rounds a pause up, so that one wake-up of a sleeping core serves many sockets.
fn together(pause: Duration, ping_interval: Duration) -> Duration {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    let step = (ping_interval / CHECKS_TOGETHER).as_millis().max(1);
    let end = (ORIGIN.elapsed() + pause).as_millis();
    let more = u64::try_from(step - end % step).unwrap_or_default();
    pause + Duration::from_millis(more)
}

/// A push as a message. All sockets with the same codec share its bytes.
fn encode(push: &SharedPush, codec: Codec) -> Message {
    match codec {
        Codec::Json => push.encoded(|push| to_message(codec.encode_push(push))).clone(),
        Codec::Proto => Message::Binary(push.protobuf().clone()),
    }
}

pub(crate) fn to_message(frame: Frame) -> Message {
    match frame {
        Frame::Binary(bytes) => Message::Binary(bytes),
        Frame::Text(bytes) => match Utf8Bytes::try_from(bytes.clone()) {
            Ok(text) => Message::Text(text),
            Err(error) => {
                // JSON data is checked when it is published, so this is a corrupt row or a bug.
                tracing::error!(%error, "an encoded frame is not text");
                Message::text(String::from_utf8_lossy(&bytes).into_owned())
            }
        },
    }
}

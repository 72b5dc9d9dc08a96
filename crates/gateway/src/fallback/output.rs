//! A connection's deliveries as numbered events. They are taken only while a response can carry them.

use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_client_node::{Claim, Deliveries, Delivery};
use roomkeeper_limits::Charge;
use roomkeeper_protocol::{CloseCode, Codec};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use crate::edge::Edge;
use crate::fallback_table::Poll;
use crate::metrics::Closed;
use crate::sse::{COMMENT, COMMENT_INTERVAL, Events};

/// A chunk of a stream ends after this many bytes. More bytes of pushes count against the node's budget for unread bytes.
const CHUNK_BYTES: usize = 32 << 10;
/// The answer to a poll grows to this size while that budget has room.
const POLL_BYTES: usize = 512 << 10;

/// Events, and the claims of their replies, which last until the bytes are written.
#[derive(Default)]
pub(super) struct Chunk {
    pub(super) events: Events,
    claims: Vec<Claim>,
    /// Bytes of the pushes among the events.
    pushed: usize,
    charge: Option<Charge>,
    /// Dropped with the bytes.
    written: Option<oneshot::Sender<()>>,
}

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        self.events.as_ref()
    }
}

impl From<Chunk> for Bytes {
    fn from(chunk: Chunk) -> Self {
        Self::from_owner(chunk)
    }
}

pub(super) struct Output {
    edge: Arc<Edge>,
    deliveries: Box<Deliveries>,
    /// The number of the last frame.
    frames: u64,
    closed: Option<CloseCode>,
}

impl Output {
    pub(super) fn new(edge: Arc<Edge>, deliveries: Box<Deliveries>) -> Self {
        Self { edge, deliveries, frames: 0, closed: None }
    }

    /// Writes to one response, until it ends.
    pub(super) async fn stream(mut self, chunks: mpsc::Sender<Bytes>) -> Closed {
        let mut comment_at = Instant::now() + COMMENT_INTERVAL;
        while let Ok(permit) = chunks.reserve().await {
            // Also on a busy stream: the client answers it, which shows that it still reads.
            if Instant::now() >= comment_at {
                comment_at = Instant::now() + COMMENT_INTERVAL;
                permit.send(COMMENT);
                continue;
            }
            let mut chunk = self.next_chunk(CHUNK_BYTES, comment_at, chunks.closed()).await;
            let (sender, written) = oneshot::channel();
            chunk.written = Some(sender);
            permit.send(chunk.into());
            if let Some(code) = self.closed {
                return code.into();
            }
            // So a client that does not read holds one chunk.
            tokio::select! {
                _ = written => {}
                () = chunks.closed() => {}
            }
        }
        Closed::Gone
    }

    /// Answers polls, until one shows that a response was lost.
    pub(super) async fn answer_polls(mut self, mut polls: mpsc::Receiver<Poll>) -> Closed {
        while let Some(Poll { after, wait, mut events }) = polls.recv().await {
            if after != self.frames {
                return Closed::SessionEnded;
            }
            let chunk = self.next_chunk(POLL_BYTES, Instant::now() + wait, events.closed()).await;
            match (events.send(chunk.into()), self.closed) {
                (Err(_), _) => return Closed::Gone,
                (Ok(()), Some(code)) => return code.into(),
                (Ok(()), None) => {}
            }
        }
        // The client has closed the connection, which ends after its last commands.
        std::future::pending().await
    }

    /// The deliveries that are ready. Waits for the first one until `deadline`, or until the reader is `gone`.
    async fn next_chunk(
        &mut self,
        max_bytes: usize,
        deadline: Instant,
        gone: impl Future<Output = ()>,
    ) -> Chunk {
        tokio::pin!(gone);
        let mut chunk = Chunk::default();
        while self.may_grow(&chunk, max_bytes) {
            match self.deliveries.next().await {
                Some(delivery) => self.add(&mut chunk, delivery),
                None if chunk.as_ref().is_empty() => tokio::select! {
                    () = self.deliveries.ready() => {}
                    () = sleep_until(deadline) => break,
                    () = &mut gone => break,
                },
                None => break,
            }
        }
        self.edge.metrics.bytes_sent.inc_by(chunk.as_ref().len() as u64);
        chunk.charge = (chunk.pushed > CHUNK_BYTES).then(|| self.deliveries.charge(chunk.pushed));
        chunk
    }

    fn may_grow(&self, chunk: &Chunk, max_bytes: usize) -> bool {
        self.closed.is_none()
            && chunk.as_ref().len() < max_bytes
            && (chunk.pushed < CHUNK_BYTES || self.deliveries.has_room(chunk.pushed))
    }

    pub(super) fn add(&mut self, chunk: &mut Chunk, delivery: Delivery) {
        let frame = match delivery {
            // A heartbeat in the short form has no reply.
            Delivery::Reply(0, result, _) if result.is_ok() => return,
            Delivery::Reply(id, result, claim) => {
                chunk.claims.push(claim);
                Codec::Json.encode_reply(id, &result)
            }
            Delivery::Push(push) => {
                let frame = push.encoded(|push| Codec::Json.encode_push(push)).clone();
                chunk.pushed += frame.bytes().len();
                frame
            }
            Delivery::Close(code, reason) => {
                self.closed = Some(code);
                let close = serde_json::json!({ "code": code.number(), "reason": reason });
                return chunk.events.field("event", "close").data(close.to_string().as_bytes());
            }
        };
        self.frames += 1;
        chunk.events.field("id", self.frames).data(frame.bytes());
    }
}

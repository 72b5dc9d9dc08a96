//! The events of one reader.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::channel::mpsc;
use futures::{Stream, StreamExt, stream};
use roomkeeper_client_node::{Deliveries, Delivery, Received, Setup};
use roomkeeper_protocol::{
    CloseCode, Command, Error, ErrorCode, JoinOk, Push, Reply, Request, encode_error_json, encode_item_json,
    encode_reply_json, encode_signal_json,
};
use tokio::time::{Instant, Sleep, sleep};

use crate::edge::Edge;
use crate::follower::{Continuity, Follower, Step, Verdict};
use crate::metrics::{ConnectionKind, OpenConnection};
use crate::sse::{COMMENT, COMMENT_INTERVAL, Events};

/// The id of the event after which a reader must not reconnect.
pub(super) const END: &str = "end";

pub(super) struct RoomEvents {
    edge: Arc<Edge>,
    follower: Follower,
    /// Holds one command at most. Dropping it ends the connection.
    commands: mpsc::UnboundedSender<Box<Command>>,
    deliveries: Box<Deliveries>,
    /// Until the next comment, which is also the time to join again if `must_join`.
    timer: Pin<Box<Sleep>>,
    must_join: bool,
    is_ready: bool,
    _open: OpenConnection,
}

impl RoomEvents {
    /// Joins the room, and returns its events.
    pub(super) async fn open(
        edge: Arc<Edge>,
        setup: Setup,
        follower: Follower,
    ) -> Result<impl Stream<Item = Bytes>, Error> {
        let (connection, deliveries) = edge.clients.connect(setup);
        let (commands, queued) = mpsc::unbounded::<Box<Command>>();
        let requests = queued.map(|command| Received {
            request: Ok(Request { id: 1, command: *command }),
            bytes: 0,
            is_metered: false,
        });
        edge.rooms.spawn_for_client(connection.serve(requests.map(Ok)));
        let mut events = Box::new(Self {
            _open: edge.metrics.open(ConnectionKind::Events),
            edge,
            follower,
            commands,
            deliveries,
            timer: Box::pin(sleep(COMMENT_INTERVAL)),
            must_join: false,
            is_ready: false,
        });
        events.join();
        let first = events.next().await?;
        let rest = stream::unfold(Some(events), |events| async {
            let mut events = events?;
            Some(match events.next().await {
                Ok(chunk) => (chunk, Some(events)),
                Err(error) => (last_event(&error), None),
            })
        });
        Ok(stream::iter([first]).chain(rest))
    }

    fn join(&mut self) {
        let command = self.follower.join();
        self.send(command);
    }

    fn label(&self) -> String {
        self.follower.lineage().to_string()
    }

    fn send(&self, command: Command) {
        // A connection that takes no more commands delivers the reason.
        drop(self.commands.unbounded_send(Box::new(command)));
    }

    async fn next(&mut self) -> Result<Bytes, Error> {
        loop {
            while let Some(delivery) = self.deliveries.next().await {
                if let Some(chunk) = self.encode(delivery)? {
                    self.edge.metrics.bytes_sent.inc_by(chunk.len() as u64);
                    return Ok(chunk);
                }
            }
            tokio::select! {
                biased;
                () = self.deliveries.ready() => {}
                () = &mut self.timer => {
                    self.timer.as_mut().reset(Instant::now() + COMMENT_INTERVAL);
                    if std::mem::take(&mut self.must_join) {
                        self.join();
                    }
                    return Ok(COMMENT);
                }
            }
        }
    }

    fn encode(&mut self, delivery: Delivery) -> Result<Option<Bytes>, Error> {
        let step = match delivery {
            Delivery::Push(push) => match self.follower.on_push(push.push()) {
                Verdict::Deliver => {
                    return Ok(push.encoded(|push| Encoded::of(push, &self.label())).0.clone());
                }
                Verdict::Skip => return Ok(None),
                Verdict::Rejoin(pause) => Step::Wait(pause),
            },
            Delivery::Reply(_, reply, _) => self.follower.on_reply(*reply),
            Delivery::Close(CloseCode::Unauthorized, reason) => {
                Step::Failed(Error::from_tagged(ErrorCode::Unauthorized, &reason))
            }
            Delivery::Close(_, reason) => Step::Failed(Error::new(ErrorCode::Unavailable, reason)),
        };
        match step {
            Step::Send(command) => self.send(command),
            Step::Wait(pause) => {
                self.must_join = true;
                self.timer.as_mut().reset(Instant::now() + pause.min(COMMENT_INTERVAL));
            }
            Step::Joined(_, Continuity::Same) if self.is_ready => {}
            Step::Joined(joined, continuity) => {
                self.is_ready = true;
                return Ok(Some(ready(joined, continuity, &self.label())));
            }
            Step::Failed(error) => return Err(error),
        }
        Ok(None)
    }
}

/// A push as events. All its readers have joined the same life, and share the bytes.
struct Encoded(Option<Bytes>);

impl Encoded {
    fn of(push: &Push, life: &str) -> Self {
        let mut events = Events::default();
        match push {
            Push::Messages { items, .. } => {
                for item in items {
                    events
                        .field("id", format_args!("{life}:{}", item.offset.get()))
                        .data(&encode_item_json(item));
                }
            }
            Push::Signal(signal) => events.field("event", "signal").data(&encode_signal_json(signal)),
            // The join asks for no others.
            _ => return Self(None),
        }
        Self(Some(events.into()))
    }
}

/// Has an id, so that a reader who reconnects before the first item misses none.
fn ready(joined: JoinOk, continuity: Continuity, life: &str) -> Bytes {
    let id = format!("{life}:{}", joined.from.get() - 1);
    // The reader's grant hides the offsets of its lost items. It must drop those too.
    let rewind = match continuity {
        Continuity::Rewound(fork) if fork < joined.from => Some(JoinOk { from: fork, ..joined.clone() }),
        Continuity::Same | Continuity::Restored | Continuity::Rewound(_) => None,
    };
    let mut events = Events::default();
    for joined in rewind.into_iter().chain([joined]) {
        events
            .field("retry", retry_ms())
            .field("event", "ready")
            .field("id", &id)
            .data(&encode_reply_json(&Reply::Join(joined)));
    }
    events.into()
}

/// The end of a stream.
pub(super) fn last_event(error: &Error) -> Bytes {
    let mut events = Events::default();
    if error.code.is_retryable() {
        // No empty line follows: some readers would take it for an event without an id, and forget their position.
        events.field("retry", retry_ms().saturating_add(error.retry_after_ms.unwrap_or_default()));
    } else {
        events.field("event", "failure").field("id", END).data(&encode_error_json(error));
    }
    events.into()
}

/// Spreads the readers who reconnect.
fn retry_ms() -> u32 {
    rand::random_range(500..2_500)
}

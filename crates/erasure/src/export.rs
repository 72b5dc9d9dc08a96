//! Streams a user's export: the node that was asked fetches pages from each shard's owner, one at a time.
//!
//! Requests and answers between nodes are a version byte, then postcard. The owner keeps no state, so any owner can continue a shard.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{Stream, stream};
use roomkeeper_cluster::{BackupHandler, Node, Route};
use roomkeeper_owner::Rooms;
use roomkeeper_types::{ShardId, UserId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::lines::{self, Collector, Line, piece_lines};
use crate::walk::{self, Position};

const VERSION: u8 = 1;
/// How long a page is retried, which outlasts a failover.
const PAGE_TIMEOUT: Duration = Duration::from_secs(20);
const ASK_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

#[derive(Clone, Serialize, Deserialize)]
struct Request {
    user: UserId,
    shard: ShardId,
    from: Position,
}

/// An owner answers with a `Result<Page, String>`.
#[derive(Serialize, Deserialize)]
struct Page {
    lines: Bytes,
    next: Option<Position>,
}

/// The next part of an export's stream.
enum Next {
    Header(UserId),
    /// With the number of lines so far, without the header.
    Page(Request, u64),
    End(u64),
    Abort(String),
    Done,
}

/// A node's part in exports.
pub(crate) struct Exporter {
    node: Node,
    rooms: Arc<Rooms>,
    stop: CancellationToken,
}

impl Exporter {
    /// Answers other nodes until it is dropped.
    pub(crate) fn start(node: Node, rooms: Arc<Rooms>, stop: CancellationToken) -> Arc<Self> {
        let exporter = Arc::new(Self { node, rooms, stop });
        exporter.node.serve_user_exports(Arc::<Self>::downgrade(&exporter));
        exporter
    }

    /// The export's lines. If a shard cannot be read, the last line says why, and the stream fails.
    pub(crate) fn export(self: Arc<Self>, user: UserId) -> impl Stream<Item = io::Result<Bytes>> + Send {
        stream::try_unfold((self, Next::Header(user)), |(exporter, next)| async move {
            Ok(exporter.advance(next).await?.map(|(lines, next)| (lines, (exporter, next))))
        })
    }

    async fn advance(&self, next: Next) -> io::Result<Option<(Bytes, Next)>> {
        let line = |line: Line<'_>| {
            let mut out = Vec::new();
            line.write(&mut out).map(|()| Bytes::from(out))
        };
        Ok(Some(match next {
            Next::Header(user) => {
                let header = line(Line::Export {
                    version: lines::VERSION,
                    user: &user,
                    time: self.node.clock().now(),
                })?;
                (header, Next::Page(Request { user, shard: ShardId(0), from: Position::default() }, 0))
            }
            Next::Page(request, count) => match self.fetch(&request).await {
                Ok(Page { lines, next }) => {
                    let count = count + memchr::memchr_iter(b'\n', &lines).count() as u64;
                    let shard = ShardId(request.shard.0 + 1);
                    let next = match next {
                        Some(from) => Next::Page(Request { from, ..request }, count),
                        None if shard.0 == self.node.shards().get() => Next::End(count),
                        None => Next::Page(Request { shard, from: Position::default(), ..request }, count),
                    };
                    (lines, next)
                }
                Err(why) => {
                    let why = format!("shard {} cannot be read: {why}", request.shard);
                    (line(Line::Error(&why))?, Next::Abort(why))
                }
            },
            Next::End(lines) => (line(Line::End { lines })?, Next::Done),
            Next::Abort(why) => {
                // Lets the connection write the line with the reason first.
                sleep(RETRY_PAUSE).await;
                return Err(io::Error::other(why));
            }
            Next::Done => return Ok(None),
        }))
    }

    /// Gets a page from the shard's owner, whichever node that is.
    async fn fetch(&self, request: &Request) -> Result<Page, String> {
        let deadline = Instant::now() + PAGE_TIMEOUT;
        while !self.stop.is_cancelled() {
            let page = match self.node.route(request.shard) {
                Route::Elsewhere(owner) => {
                    let answer = self.node.ask_user_export(owner.node, encode(request)?, ASK_TIMEOUT).await;
                    answer.and_then(|answer| decode::<Result<Page, String>>(&answer)?)
                }
                Route::Owned(_) | Route::Electing { .. } => self.read(request.clone()).await,
            };
            if page.is_ok() || Instant::now() >= deadline {
                return page;
            }
            sleep(RETRY_PAUSE).await;
        }
        Err("the node is stopping".to_owned())
    }

    async fn read(&self, Request { user, shard, from }: Request) -> Result<Page, String> {
        let Route::Owned(owned) = self.node.route(shard) else { return Err("it has no owner".to_owned()) };
        let read = walk::paced_page((&owned, self.rooms.reads()), from, Collector::new(user)).await;
        let (Collector { mut lines, objects, .. }, next) = read.map_err(|error| error.to_string())?;
        for (room, piece) in objects {
            let bytes = self.rooms.read_for_export(&piece).await;
            let bytes = bytes.map_err(|error| format!("room {room}: {}", error.message))?;
            let write = move || {
                piece_lines(&room, piece.file, piece.position, &bytes)
                    .try_for_each(|line| line.write(&mut lines))?;
                Ok::<_, serde_json::Error>(lines)
            };
            let encoded = spawn_blocking(write).await.map_err(|error| error.to_string())?;
            lines = encoded.map_err(|error| error.to_string())?;
        }
        Ok(Page { lines: lines.into(), next })
    }
}

impl BackupHandler for Exporter {
    fn answer(&self, request: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(async move {
            let page = async { self.read(decode(&request)?).await }.await;
            // The asking node reports an empty answer as unreadable.
            encode(&page).unwrap_or_default()
        })
    }
}

fn encode(message: &impl Serialize) -> Result<Bytes, String> {
    postcard::to_extend(message, vec![VERSION]).map(Bytes::from).map_err(|error| error.to_string())
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    let message =
        bytes.strip_prefix(&[VERSION]).ok_or("a node's message is unreadable: is it of another release?")?;
    postcard::from_bytes(message).map_err(|error| format!("a node's message is unreadable: {error}"))
}

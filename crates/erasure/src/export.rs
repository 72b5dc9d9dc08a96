//! Streams a user's export: the node that was asked fetches pages from each shard's owner, one at a time.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, stream};
use roomkeeper_cluster::Ownership;
use roomkeeper_owner::Rooms;
use roomkeeper_transfer::read_for_export;
use roomkeeper_types::{ShardId, UserId};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::lines::{self, Collector, Line, piece_lines};
use crate::pages::{PageRequest, Pages};
use crate::walk::{self, Position};

/// Lets the connection write the line with the reason before the stream fails.
const ABORT_PAUSE: Duration = Duration::from_millis(250);

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Request {
    user: UserId,
    shard: ShardId,
    from: Position,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Page {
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

impl Pages {
    /// The export's lines. If a shard cannot be read, the last line says why, and the stream fails.
    pub(crate) fn export(self: Arc<Self>, user: UserId) -> impl Stream<Item = io::Result<Bytes>> + Send {
        stream::try_unfold((self, Next::Header(user)), |(pages, next)| async move {
            Ok(pages.advance(next).await?.map(|(lines, next)| (lines, (pages, next))))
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
                Err(why) => (line(Line::Error(&why))?, Next::Abort(why)),
            },
            Next::End(lines) => (line(Line::End { lines })?, Next::Done),
            Next::Abort(why) => {
                sleep(ABORT_PAUSE).await;
                return Err(io::Error::other(why));
            }
            Next::Done => return Ok(None),
        }))
    }
}

impl PageRequest for Request {
    const KIND: u8 = 1;
    type Page = Page;

    fn shard(&self) -> ShardId {
        self.shard
    }

    async fn read(self, owned: Ownership, rooms: &Rooms) -> Result<Page, String> {
        let read = walk::paced_page((&owned, rooms.reads()), self.from, Collector::new(self.user)).await;
        let (Collector { mut lines, objects, .. }, next) = read.map_err(|error| error.to_string())?;
        for (room, piece) in objects {
            let bytes = read_for_export(rooms, &piece).await;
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

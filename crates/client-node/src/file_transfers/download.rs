//! One download. Each MiB or object is a step of its own, which checks the reader's rights again.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use roomkeeper_auth::Identity;
use roomkeeper_host::errors;
use roomkeeper_host::file_wire::{Answer, FileInfo, Parcel, READ_BYTES, Read, Request, Step, StoredObject};
use roomkeeper_host::metrics::Direction;
use roomkeeper_identity::node_identity;
use roomkeeper_limits::TransferPermit;
use roomkeeper_owner::Rooms;
use roomkeeper_protocol::Error;
use roomkeeper_room::OBJECT_BYTES_MAX;
use roomkeeper_types::{FileId, LifeId, RoomName};

use super::{required_file_store, storage_failed};

/// How a client proves that it may read a file.
pub enum Credential {
    /// This node knows who it is.
    Client {
        /// The client.
        identity: Identity,
        /// Only this life of the room.
        life: Option<LifeId>,
    },
    /// It has the ticket of a link, which only the room's owner can open.
    Ticket(String),
}

/// An attached file that a client may read.
pub struct Download {
    source: Source,
    info: FileInfo,
}

struct Source {
    rooms: Arc<Rooms>,
    room: RoomName,
    id: FileId,
    credential: Credential,
}

/// The owner's answer to a step.
struct Found {
    info: FileInfo,
    object: Option<StoredObject>,
    bytes: Bytes,
}

impl Source {
    async fn ask(&self, range: Option<Range<u64>>) -> Result<Found, Error> {
        let (identity, life, ticket) = match &self.credential {
            Credential::Client { identity, life } => (identity.clone(), *life, None),
            Credential::Ticket(ticket) => {
                (node_identity(self.rooms.host().identity().node), None, Some(ticket.clone()))
            }
        };
        let request = Request { life, step: Step::Read(Read { file: self.id, ticket, range }) };
        let Parcel { head, bytes } =
            self.rooms.file_step(&self.room, &identity, Parcel::bare(request)).await?;
        match head {
            Answer::File { info, object } => Ok(Found { info: *info, object, bytes }),
            Answer::Upload(_) | Answer::Dropped | Answer::Links(_) => Err(errors::mixed_up()),
        }
    }
}

impl Download {
    /// Finds a file.
    ///
    /// # Errors
    /// `not_found` alike for a file that is unknown, unattached, removed or hidden, and for a false ticket; `unauthorized`,
    /// `forbidden`; `unavailable`, …
    pub async fn open(
        rooms: Arc<Rooms>,
        room: RoomName,
        id: FileId,
        credential: Credential,
    ) -> Result<Self, Error> {
        let source = Source { rooms, room, id, credential };
        let info = source.ask(None).await?.info;
        Ok(Self { source, info })
    }

    /// Its description.
    #[must_use]
    pub fn info(&self) -> &FileInfo {
        &self.info
    }

    /// The bytes of a range within the file. The first piece is read at once, and each further one when the stream is polled.
    ///
    /// # Errors
    /// As [`Download::open`], also in the stream; `rate_limited`: too many of the reader's transfers are in progress.
    pub async fn read(self, range: Range<u64>) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        let piece_bytes = if self.info.is_embedded { READ_BYTES } else { OBJECT_BYTES_MAX.into() };
        let limiter = self.source.rooms.limiter();
        let is_s3_moving = || self.source.rooms.file_store().is_some_and(|store| store.is_reading());
        let permit = Arc::new(
            limiter
                .admit_transfer(
                    &self.info.reader,
                    Direction::Down,
                    self.info.size.min(piece_bytes),
                    is_s3_moving,
                )
                .await?,
        );
        let mut pieces = stream::try_unfold(Reading { download: self, range, permit }, Reading::next).boxed();
        let first = pieces.try_next().await?;
        Ok(stream::iter(first.map(Ok)).chain(pieces).boxed())
    }

    /// At least one byte from the start of a range.
    async fn read_start(&self, range: Range<u64>) -> Result<Bytes, Error> {
        let Found { info, object, bytes } = self.source.ask(Some(range.clone())).await?;
        if (info.life, info.offset) != (self.info.life, self.info.offset) {
            // Another file has taken the id.
            return Err(errors::no_file(self.source.id));
        }
        let (piece, skipped) = match object {
            Some(StoredObject { name, key, position }) => {
                let store = required_file_store(&self.source.rooms)?;
                let bytes_max = info.size.saturating_sub(position).min(OBJECT_BYTES_MAX.into()) as usize;
                let piece = store.get_sized(&name, &key, position, bytes_max).await;
                (
                    piece.map_err(|error| storage_failed(&error))?,
                    range.start.saturating_sub(position) as usize,
                )
            }
            None => (bytes, 0),
        };
        let end = piece.len().min(skipped + (range.end - range.start) as usize);
        if skipped < end { Ok(piece.slice(skipped..end)) } else { Err(errors::mixed_up()) }
    }
}

/// What is left of a download.
struct Reading {
    download: Download,
    range: Range<u64>,
    permit: Arc<TransferPermit>,
}

impl Reading {
    async fn next(mut self) -> Result<Option<(Bytes, Self)>, Error> {
        if self.range.is_empty() {
            return Ok(None);
        }
        let bytes = self.download.read_start(self.range.clone()).await?;
        self.range.start += bytes.len() as u64;
        self.download.source.rooms.metrics().file_bytes.of(Direction::Down).inc_by(bytes.len() as u64);
        Ok(Some((Bytes::from_owner(Unwritten { bytes, _permit: self.permit.clone() }), self)))
    }
}

/// A piece keeps its transfer's permit until the client has taken it, which may be long after the stream's end.
struct Unwritten {
    bytes: Bytes,
    _permit: Arc<TransferPermit>,
}

impl AsRef<[u8]> for Unwritten {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

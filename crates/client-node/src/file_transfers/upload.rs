//! One upload, as the node that receives its requests sees it.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, Stream};
use roomkeeper_auth::Identity;
use roomkeeper_host::errors;
use roomkeeper_host::file_wire::{Answer, NewObject, Parcel, Request, Step, UploadState};
use roomkeeper_host::metrics::Direction;
use roomkeeper_limits::{Meter, SHARD_FLIGHT_BYTES, TransferPermit};
use roomkeeper_owner::Rooms;
use roomkeeper_protocol::Error;
use roomkeeper_room::{OBJECT_BYTES_MAX, UploadError};
use roomkeeper_types::{FileId, LifeId, RoomName};
use tokio::time::Instant;

use super::pieces::{Pieces, stopping};
use super::{required_file_store, storage_failed};

/// A piece that has waited this long checks its offset again before it goes to S3.
const RECHECK_AFTER: Duration = Duration::from_secs(1);

/// Names a client's upload, which may not exist yet. All its operations need `publish`.
pub struct Upload {
    /// The client's node.
    pub rooms: Arc<Rooms>,
    /// The uploader.
    pub identity: Identity,
    /// The room.
    pub room: RoomName,
    /// Only this life of it.
    pub life: Option<LifeId>,
    /// The upload's id.
    pub id: FileId,
    /// The rates of the client's connection.
    pub meter: Option<Arc<Meter>>,
}

/// A piece that is not stored yet.
struct Received {
    piece: Bytes,
    permit: Option<TransferPermit>,
    /// When it began to wait for memory.
    begun: Instant,
}

impl Upload {
    /// Creates the upload, or finds the client's own one of this id and size. Creates a missing room as a publish would.
    ///
    /// # Errors
    /// `forbidden`, `not_found`, `conflict`, `too_large`, `rate_limited`; `unavailable`, …
    pub async fn begin(&self, size: u64) -> Result<UploadState, Error> {
        state_in(self.run(Step::Begin { file: self.id, size }).await?)
    }

    /// Its state, including everything acked before the call.
    ///
    /// # Errors
    /// `forbidden`; `not_found`, also for another user's upload; `unavailable`, …
    pub async fn status(&self) -> Result<UploadState, Error> {
        state_in(self.run(Step::Status(self.id)).await?)
    }

    /// The upload's state, for a client that wants to continue at `offset`.
    ///
    /// # Errors
    /// Also `conflict`: it has more or fewer bytes.
    pub async fn status_at(&self, offset: u64) -> Result<UploadState, Error> {
        expect_offset(self.status().await?, offset)
    }

    /// Removes the upload.
    ///
    /// # Errors
    /// As [`Upload::status`]; `conflict`: it is attached.
    pub async fn remove(&self) -> Result<(), Error> {
        self.run(Step::Drop(self.id)).await.map(drop)
    }

    /// Adds a body to the upload in this state, and returns when all of it is durable. `length` is the body's, if that is known.
    /// After an error, a part may be stored.
    ///
    /// # Errors
    /// As [`Upload::status_at`]; `too_large`, `rate_limited`; `bad_request`, `timeout`: the body broke off, or fell silent.
    pub async fn append<S, E>(
        &self,
        mut state: UploadState,
        body: S,
        length: Option<u64>,
    ) -> Result<UploadState, Error>
    where
        S: Stream<Item = Result<Bytes, E>> + Unpin,
        E: Display,
    {
        let missing = state.size - state.received;
        let length = length.unwrap_or(missing);
        if length > missing {
            return Err(errors::upload(UploadError::BeyondEnd { size: state.size }));
        }
        let piece_bytes =
            u64::from(if state.folder.is_some() { OBJECT_BYTES_MAX } else { SHARD_FLIGHT_BYTES });
        let open = state.received..state.received + length;
        let mut pieces = Pieces::new(body, open, piece_bytes, self.rooms.stop().clone());
        let mut next = self.receive(&mut pieces).await?;
        while let Some(piece) = next {
            // The next piece arrives while this one is stored.
            let (stored, following) =
                tokio::try_join!(self.store(state, piece), self.receive(&mut pieces).map(Ok::<_, Error>))?;
            state = stored;
            next = following?;
        }
        pieces.finish().map(|()| state)
    }

    /// Reserves memory for each piece, so that uploads take turns when it is short.
    async fn receive<S, E>(&self, pieces: &mut Pieces<S>) -> Result<Option<Received>, Error>
    where
        S: Stream<Item = Result<Bytes, E>> + Unpin,
        E: Display,
    {
        let begun = Instant::now();
        let is_s3_moving = || self.rooms.file_store().is_some_and(|store| store.is_writing());
        let permit = match pieces.wanted() {
            0 => None,
            bytes => {
                let admitted = self.rooms.limiter().admit_transfer(
                    self.identity.user(),
                    Direction::Up,
                    bytes as u64,
                    is_s3_moving,
                );
                Some(self.rooms.stop().run_until_cancelled(admitted).await.ok_or_else(stopping)??)
            }
        };
        Ok(pieces.next().await.map(|piece| Received { piece, permit, begun }))
    }

    async fn store(&self, state: UploadState, received: Received) -> Result<UploadState, Error> {
        let Received { piece, permit: _permit, begun } = received;
        let length = piece.len();
        let position = state.received;
        if let Some(meter) = &self.meter {
            self.rooms.limiter().pace(meter, length).await;
        }
        let _turn;
        let (object, bytes) = match &state.folder {
            Some(folder) if folder.is_full => return Err(errors::upload(UploadError::TooManyPieces)),
            Some(folder) => {
                // A client or a proxy that gives up on a slow line repeats its piece. Sending each copy would slow the line further.
                _turn = self.rooms.limiter().admit_object(self.identity.user(), self.id).await;
                if begun.elapsed() >= RECHECK_AFTER {
                    self.status_at(position).await?;
                }
                let stored =
                    required_file_store(&self.rooms)?.put(&folder.name, &folder.key, position, piece).await;
                let name = stored.map_err(|error| storage_failed(&error))?;
                (Some(NewObject { name, size: length as u32 }), Bytes::new())
            }
            None => (None, piece),
        };
        let name = object.as_ref().map(|object| object.name.clone());
        let head = Request { life: Some(state.life), step: Step::Append { file: self.id, position, object } };
        let answer = self.rooms.file_step(&self.room, &self.identity, Parcel { head, bytes }).await;
        let is_refused = answer.as_ref().is_err_and(|error| !error.code.is_unknown());
        if let Some(name) = name.filter(|_| is_refused) {
            required_file_store(&self.rooms)?.discard(&name).await;
        }
        // A repeated piece stores nothing, and ends at this offset too. Any other offset is the work of a concurrent request.
        let state = expect_offset(state_in(answer?.head)?, position + length as u64)?;
        self.rooms.metrics().file_bytes.of(Direction::Up).inc_by(length as u64);
        Ok(state)
    }

    async fn run(&self, step: Step) -> Result<Answer, Error> {
        let request = Parcel::bare(Request { life: self.life, step });
        Ok(self.rooms.file_step(&self.room, &self.identity, request).await?.head)
    }
}

fn state_in(answer: Answer) -> Result<UploadState, Error> {
    match answer {
        Answer::Upload(state) => Ok(state),
        Answer::Dropped | Answer::File { .. } | Answer::Links(_) => Err(errors::mixed_up()),
    }
}

fn expect_offset(state: UploadState, offset: u64) -> Result<UploadState, Error> {
    let received = state.received;
    if received == offset { Ok(state) } else { Err(errors::upload(UploadError::Gap { received })) }
}

//! Cuts the body of an upload into pieces.

use std::fmt::Display;
use std::ops::Range;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::{Stream, StreamExt};
use roomkeeper_host::errors;
use roomkeeper_protocol::{Cause, Error, ErrorCode};
use roomkeeper_room::{PIECE_BYTES, UploadError};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

/// Longest pause in a body.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// A piece that takes longer is stored as far as it has come, so a slow sender's rights are checked too. If that is less than
/// [`PIECE_BYTES`], the request ends, and frees its memory.
const PIECE_TIME_MAX: Duration = Duration::from_secs(60);

pub(super) struct Pieces<S> {
    chunks: S,
    /// The part of the last chunk that is in no piece yet.
    rest: Bytes,
    /// The positions in the file that the body may still fill.
    open: Range<u64>,
    piece_bytes: u64,
    stop: CancellationToken,
    /// How the body has ended.
    outcome: Option<Result<(), Error>>,
}

impl<S, E> Pieces<S>
where
    S: Stream<Item = Result<Bytes, E>> + Unpin,
    E: Display,
{
    /// `piece_bytes` is a multiple of [`PIECE_BYTES`].
    pub(super) fn new(chunks: S, open: Range<u64>, piece_bytes: u64, stop: CancellationToken) -> Self {
        Self { chunks, rest: Bytes::new(), open, piece_bytes, stop, outcome: None }
    }

    /// The most bytes of the next piece.
    pub(super) fn wanted(&self) -> usize {
        let left = if self.outcome.is_some() { 0 } else { self.open.end - self.open.start };
        // A piece that ends within a row makes the next one rewrite that row.
        left.min(self.piece_bytes - self.open.start % PIECE_BYTES as u64) as usize
    }

    /// The next piece. A body that breaks off has a short last one, but a body that is too long has no last one.
    pub(super) async fn next(&mut self) -> Option<Bytes> {
        let left = self.open.end - self.open.start;
        let wanted = self.wanted();
        let mut piece = BytesMut::with_capacity(wanted);
        let late = Instant::now() + PIECE_TIME_MAX;
        while self.outcome.is_none() {
            if (piece.len() + self.rest.len()) as u64 > left {
                self.outcome = Some(Err(errors::upload(UploadError::BeyondEnd { size: self.open.end })));
                return None;
            }
            let fitting = self.rest.len().min(wanted - piece.len());
            piece.extend_from_slice(&self.rest.split_to(fitting));
            // The last piece waits for the body's end.
            let is_full = piece.len() == wanted && (wanted as u64) < left;
            if is_full {
                break;
            }
            if Instant::now() >= late {
                if piece.is_empty() || piece.len() < wanted.min(PIECE_BYTES) {
                    self.outcome = Some(Err(too_slow()));
                }
                break;
            }
            match self.receive().await {
                Ok(Some(chunk)) => self.rest = chunk,
                ended => self.outcome = Some(ended.map(drop)),
            }
        }
        self.open.start += piece.len() as u64;
        (!piece.is_empty()).then(|| piece.freeze())
    }

    /// Whether the body was complete. Call it after the last piece.
    pub(super) fn finish(self) -> Result<(), Error> {
        self.outcome.unwrap_or(Ok(()))
    }

    async fn receive(&mut self) -> Result<Option<Bytes>, Error> {
        match self.stop.run_until_cancelled(timeout(SILENCE_MAX, self.chunks.next())).await {
            Some(Ok(chunk)) => {
                chunk.transpose().map_err(|error| Error::bad_request(format!("body: {error}")))
            }
            Some(Err(_)) => {
                let text = format!(
                    "body: nothing arrived for {} s; ask for the offset, and go on",
                    SILENCE_MAX.as_secs()
                );
                Err(Error::caused_by(Cause::UploadStalled, text))
            }
            None => Err(stopping()),
        }
    }
}

pub(super) fn stopping() -> Error {
    Error::new(ErrorCode::Unavailable, "this node stops; go on at another one")
}

fn too_slow() -> Error {
    let text = format!(
        "body: fewer than {PIECE_BYTES} bytes arrived in {} s; ask for the offset, and go on",
        PIECE_TIME_MAX.as_secs()
    );
    Error::caused_by(Cause::UploadStalled, text)
}

#[cfg(test)]
mod tests {
    use futures::stream;

    use super::*;

    const ROW: u64 = PIECE_BYTES as u64;

    fn chunk(bytes: u64) -> Result<Bytes, &'static str> {
        Ok(vec![0; bytes as usize].into())
    }

    /// The lengths of the pieces, and the error at their end.
    async fn cut(
        chunks: impl Stream<Item = Result<Bytes, &'static str>>,
        open: Range<u64>,
    ) -> (Vec<u64>, Option<ErrorCode>) {
        let mut pieces = Pieces::new(Box::pin(chunks), open, 2 * ROW, CancellationToken::new());
        let mut lengths = Vec::new();
        while let Some(piece) = pieces.next().await {
            lengths.push(piece.len() as u64);
        }
        (lengths, pieces.finish().err().map(|error| error.code))
    }

    #[tokio::test(start_paused = true)]
    async fn pieces_end_with_rows_wherever_the_body_begins() {
        let chunks = stream::iter([chunk(7), chunk(5 * ROW - 17)]);
        assert_eq!(cut(chunks, 10..5 * ROW).await, (vec![2 * ROW - 10, 2 * ROW, ROW], None));
    }

    #[tokio::test(start_paused = true)]
    async fn body_that_breaks_off_or_falls_silent_keeps_what_arrived() {
        let broken = stream::iter([chunk(7), Err("reset")]);
        assert_eq!(cut(broken, 0..100).await, (vec![7], Some(ErrorCode::BadRequest)));
        let silent = stream::iter([chunk(7)]).chain(stream::pending());
        assert_eq!(cut(silent, 0..100).await, (vec![7], Some(ErrorCode::Timeout)));
    }

    #[tokio::test(start_paused = true)]
    async fn body_that_is_too_long_does_not_complete_its_upload() {
        let chunks = stream::iter([chunk(3 * ROW), chunk(1)]);
        assert_eq!(cut(chunks, 0..3 * ROW).await, (vec![2 * ROW], Some(ErrorCode::TooLarge)));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_body_is_stored_every_minute_and_ends_if_that_is_less_than_a_row() {
        let slow = |chunks: usize, bytes: u64| {
            stream::iter(0..chunks).then(move |_| async move {
                tokio::time::sleep(Duration::from_secs(25)).await;
                chunk(bytes)
            })
        };
        assert_eq!(cut(slow(4, ROW / 2), 0..9 * ROW).await, (vec![3 * ROW / 2, ROW / 2], None));
        assert_eq!(cut(slow(4, 1), 0..100).await, (vec![3], Some(ErrorCode::Timeout)));
        assert_eq!(cut(slow(3, 1), 0..3).await, (vec![3], None));
    }
}

//! The frames of a channel, or of the mirror or the summaries of a shard.
//!
//! ```text
//! length u32, big-endian │ the frame; in a channel, one of the client protocol in protobuf
//! ```
//!
//! An idle channel holds no buffer, unlike with tokio-util's codec.

use std::io;
use std::task::{Poll, ready};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures::{Stream, StreamExt, stream};

/// Frames of other nodes are trusted to be as long as our own replies get, and as their clients' commands may be: nodes may have
/// different `limits.max_frame`.
pub const FRAME_MAX: u32 = 16 << 20;
/// Size from which a writer adds no further frame to a chunk.
pub const BATCH_BYTES: usize = 16 << 10;
const HEADER_BYTES: usize = size_of::<u32>();

/// Appends a frame to a chunk.
pub fn encode(frame: &[u8], chunk: &mut BytesMut) {
    chunk.reserve(HEADER_BYTES + frame.len());
    // The receiver refuses a frame above `FRAME_MAX`.
    chunk.put_u32(u32::try_from(frame.len()).unwrap_or(u32::MAX));
    chunk.put_slice(frame);
}

/// The chunks for a stream of frames. Frames that are ready together share a chunk.
pub fn chunks(frames: impl Stream<Item = Bytes> + Unpin) -> impl Stream<Item = Bytes> + Unpin {
    let mut frames = frames.fuse();
    stream::poll_fn(move |context| {
        let Some(first) = ready!(frames.poll_next_unpin(context)) else { return Poll::Ready(None) };
        let mut chunk = BytesMut::new();
        encode(&first, &mut chunk);
        while chunk.len() < BATCH_BYTES
            && let Poll::Ready(Some(frame)) = frames.poll_next_unpin(context)
        {
            encode(&frame, &mut chunk);
        }
        Poll::Ready(Some(chunk.freeze()))
    })
}

/// The frames in a stream of chunks. A frame within one chunk is not copied.
pub fn decode(
    mut chunks: impl Stream<Item = io::Result<Bytes>> + Unpin,
) -> impl Stream<Item = io::Result<Bytes>> + Unpin {
    // At most one of them has bytes.
    let mut unread = Bytes::new();
    let mut incomplete = Vec::new();
    stream::poll_fn(move |context| {
        loop {
            if let Some(length) = complete_frame(&unread)? {
                unread.advance(HEADER_BYTES);
                return Poll::Ready(Some(Ok(unread.split_to(length))));
            }
            incomplete.extend_from_slice(&std::mem::take(&mut unread));
            match ready!(chunks.poll_next_unpin(context)).transpose()? {
                Some(chunk) if incomplete.is_empty() => unread = chunk,
                Some(chunk) => {
                    incomplete.extend_from_slice(&chunk);
                    if complete_frame(&incomplete)?.is_some() {
                        unread = std::mem::take(&mut incomplete).into();
                    }
                }
                None if incomplete.is_empty() => return Poll::Ready(None),
                None => return Poll::Ready(Some(Err(io::ErrorKind::UnexpectedEof.into()))),
            }
        }
    })
}

/// The length of the first frame, if all of it is there.
fn complete_frame(bytes: &[u8]) -> io::Result<Option<usize>> {
    let Some((header, rest)) = bytes.split_first_chunk::<HEADER_BYTES>() else { return Ok(None) };
    match u32::from_be_bytes(*header) {
        length @ ..=FRAME_MAX => Ok(Some(length as usize).filter(|length| *length <= rest.len())),
        length => Err(io::Error::new(io::ErrorKind::InvalidData, format!("a frame of {length} bytes"))),
    }
}

#[cfg(test)]
mod tests {
    use futures::TryStreamExt;
    use futures::executor::block_on;

    use super::*;

    fn decoded(bytes: &[u8], chunk_bytes: usize) -> io::Result<Vec<Bytes>> {
        let chunks = bytes.chunks(chunk_bytes).map(|chunk| Ok(Bytes::copy_from_slice(chunk)));
        block_on(decode(stream::iter(chunks)).try_collect())
    }

    #[test]
    fn frames_are_the_same_wherever_chunks_end() {
        let frames = [&b"first"[..], b"", b"a longer third one", b"4"];
        let mut bytes = BytesMut::new();
        frames.iter().for_each(|frame| encode(frame, &mut bytes));
        for chunk_bytes in 1..=bytes.len() {
            assert_eq!(decoded(&bytes, chunk_bytes).unwrap(), frames, "{chunk_bytes}");
        }
    }

    #[test]
    fn cut_or_oversized_frame_is_an_error() {
        assert_eq!(decoded(&[0, 0, 0, 2, 7], 5).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        let oversized = (FRAME_MAX + 1).to_be_bytes();
        assert_eq!(decoded(&oversized, 1).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}

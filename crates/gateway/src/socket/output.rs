//! The frames that wait for a socket. Long payloads stay shared with the room's other sockets; short ones are copied together.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};

use super::input::Input;

/// A shorter payload costs less to copy than to list in a vectored write.
const SHARED_BYTES_MIN: usize = 1 << 10;
/// The queue is full with this many bytes, or with this many copied bytes at its end.
const QUEUED_BYTES_MAX: usize = 64 << 10;
const TAIL_BYTES_MAX: usize = 16 << 10;
/// Slices in one vectored write.
const SLICES_MAX: usize = 32;

/// A stream with a queue before it. Each write is queued whole or not at all, so the frames of two writers never mix.
pub(crate) struct Output<S> {
    stream: S,
    input: Input,
    parts: VecDeque<Bytes>,
    parts_bytes: usize,
    /// Follows `parts`.
    tail: BytesMut,
}

impl<S: AsyncWrite + Unpin> Output<S> {
    pub(super) fn new(stream: S) -> Self {
        Self {
            stream,
            input: Input::default(),
            parts: VecDeque::new(),
            parts_bytes: 0,
            tail: BytesMut::new(),
        }
    }

    pub(super) fn get_ref(&self) -> &S {
        &self.stream
    }

    /// Whether to flush before the next frame.
    pub(super) fn is_full(&self) -> bool {
        self.tail.len() >= TAIL_BYTES_MAX || self.len() >= QUEUED_BYTES_MAX
    }

    /// Queues a message as one unmasked frame.
    pub(super) fn push_frame(&mut self, kind: Data, payload: Bytes) {
        let header = FrameHeader { opcode: OpCode::Data(kind), ..FrameHeader::default() };
        if self.tail.capacity() == 0 {
            self.tail.reserve(SHARED_BYTES_MIN);
        }
        header.format(payload.len() as u64, &mut (&mut self.tail).writer()).expect("memory takes any write");
        if payload.len() < SHARED_BYTES_MIN {
            self.tail.extend_from_slice(&payload);
        } else {
            self.parts_bytes += self.tail.len() + payload.len();
            self.parts.extend([self.tail.split().freeze(), payload]);
        }
    }

    fn len(&self) -> usize {
        self.parts_bytes + self.tail.len()
    }

    fn poll_drain(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.len() > 0 {
            match ready!(self.poll_write_front(context))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.advance(written),
            }
        }
        // An idle socket keeps no buffer.
        self.tail = BytesMut::new();
        Poll::Ready(Ok(()))
    }

    fn poll_write_front(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let stream = Pin::new(&mut self.stream);
        if self.parts.is_empty() {
            return stream.poll_write(context, &self.tail);
        }
        let mut slices = [IoSlice::new(&[]); SLICES_MAX];
        let queued = self.parts.iter().map(|part| &part[..]).chain([&self.tail[..]]);
        for (slice, bytes) in slices.iter_mut().zip(queued) {
            *slice = IoSlice::new(bytes);
        }
        stream.poll_write_vectored(context, &slices[..SLICES_MAX.min(self.parts.len() + 1)])
    }

    fn advance(&mut self, mut written: usize) {
        self.parts_bytes = self.parts_bytes.saturating_sub(written);
        while let Some(part) = self.parts.front_mut() {
            if written < part.len() {
                return part.advance(written);
            }
            written -= part.len();
            self.parts.pop_front();
        }
        self.tail.advance(written);
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Output<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.is_full() {
            ready!(self.poll_drain(context))?;
        }
        self.tail.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(context))?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Output<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { stream, input, .. } = &mut *self;
        input.poll_read(stream, context, buffer)
    }
}

//! Reads ahead on a busy socket. An idle one keeps no buffer, so tungstenite's own can be small.

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};

/// Bytes of one read, once a read has filled its buffer.
const AHEAD_BYTES: usize = 64 << 10;

/// The bytes that were read from a stream and not taken yet.
#[derive(Default)]
pub(super) struct Input {
    ahead: BytesMut,
    /// Whether the stream had more than the last read could take, perhaps.
    is_busy: bool,
}

impl Input {
    pub(super) fn poll_read(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.ahead.is_empty() {
            if !std::mem::take(&mut self.is_busy) {
                ready!(Pin::new(stream).poll_read(context, buffer))?;
                self.is_busy = buffer.remaining() == 0;
                return Poll::Ready(Ok(()));
            }
            let mut ahead = BytesMut::with_capacity(AHEAD_BYTES);
            ready!(pin!(stream.read_buf(&mut ahead)).poll(context))?;
            self.is_busy = ahead.len() > buffer.remaining();
            self.ahead = ahead;
        }
        let length = self.ahead.len().min(buffer.remaining());
        buffer.put_slice(&self.ahead[..length]);
        self.ahead.advance(length);
        if self.ahead.is_empty() {
            self.ahead = BytesMut::new();
        }
        Poll::Ready(Ok(()))
    }
}

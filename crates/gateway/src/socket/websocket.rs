//! The server's end of a WebSocket.
//!
//! tungstenite reads all frames and writes the control frames. Data frames go straight to the [`Output`] beneath it, because tungstenite
//! would copy each of them into a buffer that never shrinks.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::{Sink, SinkExt, Stream, StreamExt};
use roomkeeper_net::Connection;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::frame::coding::Data;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::output::Output;

/// Small, as most sockets are idle. A busy one [reads ahead](super::input).
const READ_BUFFER_BYTES: usize = 1 << 10;
/// Pongs that wait for a client that does not read. Beyond this, only its latest ping is answered.
const CONTROL_BYTES_MAX: usize = 16 << 10;

/// A client's socket.
pub(crate) struct Socket<S = Connection> {
    inner: WebSocketStream<Output<S>>,
    /// Whether either side has sent its close frame.
    is_closing: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Socket<S> {
    /// `early` has the bytes that were read along with the handshake.
    pub(super) async fn new(stream: S, early: &[u8], frame_bytes_max: usize) -> Self {
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BUFFER_BYTES)
            .write_buffer_size(0)
            .max_write_buffer_size(CONTROL_BYTES_MAX)
            .max_message_size(Some(frame_bytes_max))
            .max_frame_size(Some(frame_bytes_max));
        // Later read buffers get the capacity of this first one. Without any, each frame would take two reads.
        let mut buffer = Vec::with_capacity(READ_BUFFER_BYTES);
        buffer.extend_from_slice(early);
        let inner =
            WebSocketStream::from_partially_read(Output::new(stream), buffer, Role::Server, Some(config))
                .await;
        Self { inner, is_closing: false }
    }

    pub(crate) fn get_ref(&self) -> &S {
        self.inner.get_ref().get_ref()
    }

    /// The stream, whose shutdown writes the frames that are still queued.
    pub(super) fn into_inner(self) -> Output<S> {
        self.inner.into_inner()
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Stream for Socket<S> {
    type Item = Result<Message, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let next = ready!(self.inner.poll_next_unpin(context));
        self.is_closing |= matches!(next, Some(Ok(Message::Close(_))));
        Poll::Ready(next)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Sink<Message> for Socket<S> {
    type Error = Error;

    fn poll_ready(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<(), Error>> {
        if self.inner.get_ref().is_full() {
            ready!(self.inner.poll_flush_unpin(context))?;
        }
        self.inner.poll_ready_unpin(context)
    }

    fn start_send(mut self: Pin<&mut Self>, message: Message) -> Result<(), Error> {
        self.is_closing |= message.is_close();
        match message {
            Message::Text(text) if !self.is_closing => {
                self.inner.get_mut().push_frame(Data::Text, text.into())
            }
            Message::Binary(bytes) if !self.is_closing => {
                self.inner.get_mut().push_frame(Data::Binary, bytes)
            }
            // tungstenite refuses data after a close frame.
            other => self.inner.start_send_unpin(other)?,
        }
        Ok(())
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.inner.poll_flush_unpin(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.is_closing = true;
        self.inner.poll_close_unpin(context)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::io;

    use bytes::Bytes;
    use futures::FutureExt;
    use tokio::io::{AsyncWriteExt, DuplexStream, ReadBuf, duplex};

    use super::*;

    async fn pair(pipe_bytes: usize) -> (Socket<DuplexStream>, WebSocketStream<DuplexStream>) {
        let (near, far) = duplex(pipe_bytes);
        (
            Socket::new(near, &[], 1 << 20).await,
            WebSocketStream::from_raw_socket(far, Role::Client, None).await,
        )
    }

    #[tokio::test]
    async fn frames_arrive_whole_and_in_order_however_writes_are_cut() {
        let lengths = [0, 1, 125, 126, 1_023, 1_024, 65_535, 65_536, 3].into_iter().chain(1_020..1_090);
        let messages: Vec<_> = lengths
            .flat_map(|len| [Message::binary(vec![len as u8; len]), Message::text("é".repeat(len / 2))])
            .collect();
        for pipe_bytes in [7, 1_500, 1 << 20] {
            let (mut socket, mut client) = pair(pipe_bytes).await;
            let send = async {
                for message in &messages {
                    socket.feed(message.clone()).await.unwrap();
                }
                socket.flush().await.unwrap();
            };
            let receive = client.by_ref().take(messages.len()).map(Result::unwrap).collect::<Vec<_>>();
            assert!(tokio::join!(send, receive).1 == messages, "{pipe_bytes}");
        }
    }

    #[tokio::test]
    async fn pong_waits_for_a_shared_frame_that_is_half_written() {
        for len in [5_000, 500_000] {
            let (mut socket, mut client) = pair(100).await;
            let payload = Bytes::from(vec![7; len]);
            assert!(socket.send(Message::Binary(payload.clone())).now_or_never().is_none());
            assert!(!payload.is_unique(), "the socket has no copy");
            client.send(Message::Ping("hi".into())).await.unwrap();
            assert!(socket.next().await.unwrap().unwrap().is_ping());
            let receive = client.by_ref().take(2).map(Result::unwrap).collect::<Vec<_>>();
            let (flushed, received) = tokio::join!(socket.flush(), receive);
            flushed.unwrap();
            assert!(payload.is_unique());
            assert!(received == [Message::Binary(payload), Message::Pong("hi".into())]);
        }
    }

    #[tokio::test]
    async fn client_that_does_not_read_gets_a_bounded_queue() {
        for len in [0, 100, 5_000] {
            let (mut socket, _client) = pair(1).await;
            let taken = (0..100_000)
                .take_while(|_| socket.feed(Message::binary(vec![0; len])).now_or_never().is_some());
            assert!(taken.count() * (len + 2) < 80_000);
        }
    }

    #[tokio::test]
    async fn close_frame_is_answered_and_no_data_follows() {
        let (mut socket, mut client) = pair(100).await;
        client.close(None).await.unwrap();
        assert!(socket.next().await.unwrap().unwrap().is_close());
        assert!(socket.feed(Message::text("late")).await.is_err());
        assert!(socket.next().await.is_none());
        socket.into_inner().shutdown().await.unwrap();
        assert!(client.next().await.unwrap().unwrap().is_close());
    }

    struct Counted<'a> {
        bytes: &'a [u8],
        reads: &'a Cell<usize>,
    }

    impl AsyncRead for Counted<'_> {
        fn poll_read(
            mut self: Pin<&mut Self>,
            context: &mut Context<'_>,
            buffer: &mut ReadBuf<'_>,
        ) -> Poll<io::Result<()>> {
            self.reads.update(|reads| reads + 1);
            Pin::new(&mut self.bytes).poll_read(context, buffer)
        }
    }

    #[tokio::test]
    async fn pipelined_frames_share_reads_while_earlier_ones_are_in_use() {
        let frames = [&[0x82, 0x80 | 100][..], &[0; 104]].concat().repeat(1_000);
        for early in [0, 50] {
            let reads = Cell::new(0);
            let stream =
                tokio::io::join(Counted { bytes: &frames[early..], reads: &reads }, tokio::io::sink());
            let socket = Socket::new(stream, &frames[..early], 1 << 20).await;
            let held: Vec<_> = socket.take(1_000).map(Result::unwrap).collect().await;
            assert_eq!(held.len(), 1_000);
            assert!(reads.get() < held.len() / 100, "{} reads", reads.get());
        }
    }
}

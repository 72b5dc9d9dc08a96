//! Puts the frames that are ready on a link into one write.
//!
//! `h2` writes and flushes each frame of 256 bytes or more by itself. A write costs a system call and a packet, and wakes the other node.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use roomkeeper_fair::with_own_waker;
use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};
use tokio::task::coop::unconstrained;
use tokio::task::yield_now;

/// Most bytes that wait for a flush. Beyond that, a write waits for the socket.
const BUFFER_BYTES: usize = 64 << 10;

/// Wraps a link's socket. Its connection must then be run by [`Flusher::run`].
pub fn coalesce<T: AsyncWrite>(socket: T) -> (Coalescing<T>, Flusher<T>) {
    let socket = BufWriter::with_capacity(BUFFER_BYTES, socket);
    let shared = Arc::new(Mutex::new(Shared { socket, needs_flush: false }));
    (Coalescing(shared.clone()), Flusher(shared))
}

/// One task uses both halves, so the lock is never contended.
struct Shared<T> {
    socket: BufWriter<T>,
    /// Also set after a write that has bypassed the buffer, because TLS may hold a part of it.
    needs_flush: bool,
}

/// A socket that leaves its flushes to a [`Flusher`].
pub struct Coalescing<T>(Arc<Mutex<Shared<T>>>);

/// Sends the bytes that were written to a [`Coalescing`] socket.
pub struct Flusher<T>(Arc<Mutex<Shared<T>>>);

impl<T: AsyncWrite + Unpin> Flusher<T> {
    /// Runs the connection that writes to the socket, until it ends.
    ///
    /// # Errors
    /// A flush has failed.
    pub async fn run<F: Future>(self, connection: F) -> io::Result<F::Output> {
        tokio::select! {
            biased;
            ended = connection => Ok(ended),
            Err(error) = self.keep_flushing() => Err(error),
        }
    }

    async fn keep_flushing(&self) -> io::Result<!> {
        loop {
            // No waker is needed: only the connection writes, and this is polled after it.
            poll_fn(|_| if self.0.lock().needs_flush { Poll::Ready(()) } else { Poll::Pending }).await;
            // The other tasks that are ready add their frames. Each of them wakes this task, which must not end the wait.
            with_own_waker(pin!(yield_now())).await;
            // A connection that reads without a pause leaves none of the task's budget.
            unconstrained(poll_fn(|context| self.0.lock().poll_flush(context))).await?;
        }
    }
}

impl<T: AsyncWrite + Unpin> Shared<T> {
    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = ready!(Pin::new(&mut self.socket).poll_flush(context));
        self.needs_flush = false;
        Poll::Ready(flushed)
    }

    fn writer(&mut self) -> Pin<&mut BufWriter<T>> {
        self.needs_flush = true;
        Pin::new(&mut self.socket)
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncRead for Coalescing<T> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().socket).poll_read(context, buffer)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Coalescing<T> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.0.lock().writer().poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.0.lock().writer().poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::time::Duration;

    use bytes::Bytes;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
    use tokio::sync::oneshot;
    use tokio::time::{sleep, timeout};
    use tokio_util::io::InspectWriter;

    use super::*;

    /// The clock is paused, so a wait of this length ends only when no task can run.
    const IDLE: Duration = Duration::from_secs(1);
    const FRAME_HEAD_BYTES: usize = 9;

    #[tokio::test(start_paused = true)]
    async fn frames_of_tasks_that_run_one_after_the_other_leave_in_one_write() {
        let (near, _far) = duplex(1 << 20);
        let writes = Arc::new(Mutex::new(Vec::new()));
        let noted = writes.clone();
        let (socket, flusher) =
            coalesce(InspectWriter::new(near, move |bytes| noted.lock().push(bytes.len())));
        let (mut requests, connection) = h2::client::handshake(socket).await.unwrap();
        tokio::spawn(flusher.run(connection));
        // Each task wakes the next one, so the connection is polled between their frames.
        let (begin, mut last_sent) = oneshot::channel();
        for _ in 0..16 {
            requests = requests.ready().await.unwrap();
            let request = http::Request::post("http://node/").body(()).unwrap();
            let (response, mut sending) = requests.send_request(request, false).unwrap();
            let (sent, next_turn) = oneshot::channel();
            let turn = std::mem::replace(&mut last_sent, next_turn);
            tokio::spawn(async move {
                turn.await.unwrap();
                sending.send_data(Bytes::from(vec![0; 300]), false).unwrap();
                sent.send(()).unwrap();
                response.await
            });
        }
        sleep(IDLE).await;
        writes.lock().clear();
        begin.send(()).unwrap();
        sleep(IDLE).await;
        assert_eq!(*writes.lock(), [16 * (FRAME_HEAD_BYTES + 300)]);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_reader_holds_the_writer_back_and_gets_every_byte_in_order() {
        let (near, mut far) = duplex(1_000);
        let (mut socket, flusher) = coalesce(near);
        let sent: Vec<u8> = (0..=250).cycle().take(3 * BUFFER_BYTES).collect();
        let pieces = sent.clone();
        let mut writing = tokio::spawn(flusher.run(async move {
            for piece in pieces.chunks(700) {
                socket.write_all(piece).await.unwrap();
            }
            socket.shutdown().await.unwrap();
        }));
        assert!(timeout(IDLE, &mut writing).await.is_err());
        let mut received = Vec::new();
        far.read_to_end(&mut received).await.unwrap();
        assert!(received == sent);
    }

    #[tokio::test(start_paused = true)]
    async fn failed_flush_ends_the_connection() {
        let (mut socket, flusher) = coalesce(duplex(1).0);
        let ended = flusher.run(async move {
            socket.write_all(b"ping").await.unwrap();
            pending::<()>().await;
        });
        assert_eq!(ended.await.unwrap_err().kind(), io::ErrorKind::BrokenPipe);
    }
}

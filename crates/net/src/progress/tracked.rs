//! A TCP connection that counts its bytes.

use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// A TCP connection that counts what it reads and writes. `S` may be more than the stream itself.
#[derive(Debug)]
pub struct Tracked<S = TcpStream> {
    // First, as fields are dropped in their order: see `Traffic::socket`.
    traffic: Counted,
    tcp: S,
}

/// The counters of a connection that is open as long as this is here.
#[derive(Debug)]
struct Counted(Arc<Traffic>);

impl Drop for Counted {
    fn drop(&mut self) {
        *self.0.socket.lock() = None;
    }
}

/// What a connection has read and written.
#[derive(Debug)]
pub struct Traffic {
    read: AtomicU64,
    written: AtomicU64,
    is_blocked: AtomicBool,
    /// `None` once it is closed: the number may be another file's by then.
    socket: Mutex<Option<RawFd>>,
}

impl Traffic {
    /// Bytes read so far.
    pub fn read(&self) -> u64 {
        self.read.load(Ordering::Relaxed)
    }

    /// Bytes written so far: taken by the kernel, and perhaps not sent yet.
    pub fn written(&self) -> u64 {
        self.written.load(Ordering::Relaxed)
    }

    /// Bytes written so far that the other end has acknowledged. All of them once the connection is closed, or where
    /// the system does not say.
    pub fn arrived(&self) -> u64 {
        // Before the question, so that what is written in between does not count as arrived.
        let written = self.written();
        written.saturating_sub(self.unacknowledged())
    }

    /// Whether the kernel takes no more for now.
    pub fn is_blocked(&self) -> bool {
        self.is_blocked.load(Ordering::Relaxed)
    }

    fn unacknowledged(&self) -> u64 {
        let socket = self.socket.lock();
        let Some(socket) = *socket else { return 0 };
        // The descriptor is open: `Counted` takes it out of here, under the same lock, before it closes it.
        roomkeeper_platform::unacknowledged_bytes(socket).unwrap_or(0)
    }
}

impl<S: AsRawFd> Tracked<S> {
    /// Counts from now on.
    #[must_use]
    pub fn new(tcp: S) -> Self {
        let traffic = Traffic {
            read: AtomicU64::new(0),
            written: AtomicU64::new(0),
            is_blocked: AtomicBool::new(false),
            socket: Mutex::new(Some(tcp.as_raw_fd())),
        };
        Self { traffic: Counted(Arc::new(traffic)), tcp }
    }
}

impl<S> Tracked<S> {
    /// What it counts.
    #[must_use]
    pub fn traffic(&self) -> Arc<Traffic> {
        self.traffic.0.clone()
    }

    /// The connection itself, to look at.
    pub fn get_ref(&self) -> &S {
        &self.tcp
    }

    /// Notes what came of a write.
    fn wrote(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if let Poll::Ready(Ok(bytes)) = written {
            self.traffic.0.written.fetch_add(bytes as u64, Ordering::Relaxed);
        }
        self.traffic.0.is_blocked.store(written.is_pending(), Ordering::Relaxed);
        written
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Tracked<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = into.filled().len();
        let read = Pin::new(&mut self.tcp).poll_read(cx, into);
        let bytes = into.filled().len() - before;
        if bytes > 0 {
            self.traffic.0.read.fetch_add(bytes as u64, Ordering::Relaxed);
        }
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Tracked<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.tcp).poll_write(cx, bytes);
        self.wrote(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.tcp).poll_write_vectored(cx, parts);
        self.wrote(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.tcp.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_shutdown(cx)
    }
}

//! Connections to the peer port, as the layer above accepts them.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use roomkeeper_tls::{KeyId, Stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tonic::transport::server::Connected;

/// Called with each stream whose caller has authenticated; an error refuses the stream.
pub type OnAuthenticated = Arc<dyn Fn() -> Result<(), String> + Send + Sync>;

/// A connection to the peer port.
pub trait PeerConnection: AsyncRead + AsyncWrite + Unpin + Send + 'static {
    /// What is to be told that the other end has authenticated.
    fn on_authenticated(&self) -> OnAuthenticated;

    /// The key of the node's certificate that the other end has shown.
    fn key(&self) -> Option<KeyId>;
}

impl PeerConnection for roomkeeper_net::Connection {
    fn on_authenticated(&self) -> OnAuthenticated {
        let slot = self.slot().clone();
        Arc::new(move || slot.authenticated(roomkeeper_net::Party::Node).map_err(|error| error.to_string()))
    }

    fn key(&self) -> Option<KeyId> {
        Self::key(self)
    }
}

impl PeerConnection for Stream<TcpStream> {
    fn on_authenticated(&self) -> OnAuthenticated {
        Arc::new(|| Ok(()))
    }

    fn key(&self) -> Option<KeyId> {
        self.key()
    }
}

/// What a request finds out about its connection.
#[derive(Clone)]
pub(crate) struct Caller {
    pub(crate) on_authenticated: OnAuthenticated,
    pub(crate) key: Option<KeyId>,
}

/// A connection as tonic wants it.
pub(crate) struct Incoming<C>(pub(crate) C);

impl<C: PeerConnection> Connected for Incoming<C> {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        Caller { on_authenticated: self.0.on_authenticated(), key: self.0.key() }
    }
}

impl<C: PeerConnection> AsyncRead for Incoming<C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl<C: PeerConnection> AsyncWrite for Incoming<C> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

//! Connections to other nodes: to their peer ports. A client URL may lead to a load balancer, or nowhere from here, so it is
//! used only for a node of format 2 without a certificate, and where the host has no peer ports.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use http::Uri;
use http::uri::Scheme;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use roomkeeper_cluster::Owner;
use roomkeeper_net::Connections;
use roomkeeper_types::NodeId;
use tower_service::Service;

/// A node's peer port.
pub struct PeerAddress {
    /// `host:port`.
    pub address: String,
    /// Whether the node may run a release of format 2.
    pub may_be_format_2: bool,
    /// Whether the node answers pings there.
    pub answers_pings: bool,
}

/// Finds a node's peer port. `None`: the node is reached at its client URL.
pub type Directory = Arc<dyn Fn(NodeId) -> Option<PeerAddress> + Send + Sync>;

/// A node of the cluster answers a connect at once or is not there.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Connects to other nodes.
#[derive(Clone)]
pub(super) struct Connector {
    pub(super) directory: Directory,
    pub(super) connections: Connections,
}

impl Connector {
    /// Connects to the node, whose client URL this is, with or without a path.
    ///
    /// # Errors
    /// There is no free slot or no connection, or the node is not who it should be: [`roomkeeper_tls::explain`] tells.
    pub(super) async fn connect(&self, node: NodeId, url: &Uri) -> io::Result<roomkeeper_net::Connection> {
        if let Some(PeerAddress { address, may_be_format_2, .. }) = (self.directory)(node) {
            match self.connections.connect_to_node(&address).await? {
                Some(connection) => return Ok(connection),
                None if may_be_format_2 => {}
                None => return Err(io::Error::other("its peer port refused the relay")),
            }
        }
        let is_encrypted = url.scheme() == Some(&Scheme::HTTPS) || url.scheme_str() == Some("wss");
        let host = url.host().ok_or_else(|| io::Error::other("its client URL names no host"))?;
        let port = url.port_u16().unwrap_or(if is_encrypted { 443 } else { 80 });
        let host = host.trim_start_matches('[').trim_end_matches(']');
        self.connections.connect(host, port, is_encrypted).await
    }
}

/// The URL of a path at a node, for a pool of connections: with the node as its user, so that the pool tells apart nodes with the same
/// client URL, and [`Connector`] knows whom to connect to. The `Host` header does not have it.
pub(super) fn pooled(to: &Owner, path: &str) -> String {
    format!("{}{path}", to.url.replacen("://", &format!("://{}@", to.node.0), 1))
}

fn node_in(uri: &Uri) -> Option<NodeId> {
    let (node, _) = uri.authority()?.as_str().split_once('@')?;
    node.parse().ok().map(NodeId)
}

impl Service<Uri> for Connector {
    type Response = Pooled;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Pooled>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let this = self.clone();
        Box::pin(async move {
            let node = node_in(&uri).ok_or_else(|| io::Error::other("the URL names no node"))?;
            let connected = tokio::time::timeout(TIMEOUT, this.connect(node, &uri)).await;
            Ok(Pooled(TokioIo::new(connected.map_err(|_| io::ErrorKind::TimedOut)??)))
        })
    }
}

/// A connection that hyper keeps for further requests.
pub(super) struct Pooled(TokioIo<roomkeeper_net::Connection>);

impl Connection for Pooled {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl Read for Pooled {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl Write for Pooled {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, parts)
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::{Epoch, ShardId};

    use super::*;

    #[test]
    fn pooled_url_names_the_node_and_leads_where_the_client_url_does() {
        for url in ["http://node2.example:7700", "https://[fd00::2]"] {
            let to = Owner { shard: ShardId(0), node: NodeId(2), url: url.to_owned(), epoch: Epoch(1) };
            let (uri, plain): (Uri, Uri) = (pooled(&to, "/v1/rooms").parse().unwrap(), url.parse().unwrap());
            assert_eq!((node_in(&uri), uri.path()), (Some(NodeId(2)), "/v1/rooms"));
            assert_eq!((uri.host(), uri.port_u16()), (plain.host(), plain.port_u16()));
        }
    }
}

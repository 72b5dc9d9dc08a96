//! Single requests on pooled HTTP/1.1 connections.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response, Uri};
use http_body_util::{BodyExt, Full};
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use roomkeeper_net::Party;
use roomkeeper_types::NodeId;
use tower_service::Service;

use crate::connect::Connector;
use crate::outcome::{Relayed, ResponseBody, reason, unanswered, unsent};

/// A node of the cluster answers a connect at once or is not there.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Idle connections kept to each node, or fewer if there are few slots for relays.
const IDLE_MAX: usize = 32;
const IDLE_SHARE: usize = 64;

/// The pooled connections to all other nodes.
pub(crate) struct Pool(Client<Connector, Full<Bytes>>);

impl Pool {
    pub(crate) fn new(connector: Connector) -> Self {
        let idle_max = connector.connections.limits().parties[Party::Relay as usize] / IDLE_SHARE;
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(Duration::from_secs(30))
            .pool_max_idle_per_host(idle_max.clamp(1, IDLE_MAX))
            .build(connector);
        Self(client)
    }

    pub(crate) async fn call(
        &self,
        to: NodeId,
        mut request: Request<Bytes>,
    ) -> Relayed<Response<ResponseBody>> {
        *request.uri_mut() = pooled(to, &request.uri().to_string()).parse().map_err(unsent)?;
        match self.0.request(request.map(Full::new)).await {
            Ok(response) => Ok(response.map(|body| body.map_err(io::Error::other).boxed_unsync())),
            Err(error) if error.is_connect() => Err(unsent(reason(&error))),
            Err(error) => Err(unanswered(error)),
        }
    }
}

/// A URL, for a pool of connections: with the node as its user, so that the pool tells apart nodes with the same
/// client URL, and [`Connector`] knows whom to connect to. The `Host` header does not have it.
fn pooled(to: NodeId, url: &str) -> String {
    url.replacen("://", &format!("://{}@", to.0), 1)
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
pub(crate) struct Pooled(TokioIo<roomkeeper_net::Connection>);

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
    use super::*;

    #[test]
    fn pooled_url_names_the_node_and_leads_where_the_client_url_does() {
        for url in ["http://node2.example:7700", "https://[fd00::2]"] {
            let uri: Uri = pooled(NodeId(2), &format!("{url}/v1/rooms")).parse().unwrap();
            let plain: Uri = url.parse().unwrap();
            assert_eq!((node_in(&uri), uri.path()), (Some(NodeId(2)), "/v1/rooms"));
            assert_eq!((uri.host(), uri.port_u16()), (plain.host(), plain.port_u16()));
        }
    }
}

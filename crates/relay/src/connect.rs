//! Connections to other nodes: to their peer ports. A client URL may lead to a load balancer, or nowhere from here, so it is
//! used only where the host has no peer ports.

use std::io;
use std::sync::Arc;

use http::uri::Scheme;
use http::{HeaderValue, Request, Uri};
use roomkeeper_auth::Behalf;
use roomkeeper_cluster::Owner;
use roomkeeper_identity::{Access, Hop};
use roomkeeper_net::Connections;
use roomkeeper_types::NodeId;

/// Marks a request as relayed, and says on whose behalf.
pub const RELAY_HEADER: &str = "roomkeeper-relay";

/// A node's peer port.
pub struct PeerAddress {
    /// `host:port`.
    pub address: String,
    /// Whether the node answers pings there.
    pub answers_pings: bool,
}

/// Finds a node's peer port. `None`: the node is reached at its client URL.
pub type Directory = Arc<dyn Fn(NodeId) -> Option<PeerAddress> + Send + Sync>;

/// Connects to other nodes, and signs requests to them.
#[derive(Clone)]
pub(crate) struct Connector {
    pub(crate) node: NodeId,
    pub(crate) access: Arc<Access>,
    pub(crate) directory: Directory,
    pub(crate) connections: Connections,
}

impl Connector {
    /// Signs a request, which is otherwise complete, as relayed by this node.
    pub(crate) fn mark<B>(&self, to: NodeId, request: &mut Request<B>, behalf: &Behalf) {
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
        let mark =
            self.access.vouch(Hop { from: self.node, to }, &format!("{} {path}", request.method()), behalf);
        // Base64url and dots are always a valid header. Without a signature the request counts as a client's.
        let mark = mark.and_then(|mark| HeaderValue::from_str(&mark).ok());
        let mut mark = mark.unwrap_or_else(|| self.node.0.into());
        // Also keeps it out of a link's table of repeated headers.
        mark.set_sensitive(true);
        request.headers_mut().insert(RELAY_HEADER, mark);
    }

    /// Connects to the node, whose client URL this is, with or without a path.
    ///
    /// # Errors
    /// There is no free slot or no connection, or the node is not who it should be: [`roomkeeper_tls::explain`] tells.
    pub(crate) async fn connect(&self, node: NodeId, url: &Uri) -> io::Result<roomkeeper_net::Connection> {
        if let Some(PeerAddress { address, .. }) = (self.directory)(node) {
            return self.connections.connect_to_node(&address).await;
        }
        let is_encrypted = url.scheme() == Some(&Scheme::HTTPS) || url.scheme_str() == Some("wss");
        let host = url.host().ok_or_else(|| io::Error::other("its client URL names no host"))?;
        let port = url.port_u16().unwrap_or(if is_encrypted { 443 } else { 80 });
        let host = host.trim_start_matches('[').trim_end_matches(']');
        self.connections.connect(host, port, is_encrypted).await
    }
}

/// Turns a client URL into a socket's: `ws://` for `http://`, `wss://` for `https://`.
#[must_use]
pub fn socket_url(url: &str) -> String {
    match url.strip_prefix("http") {
        Some(rest) => format!("ws{rest}"),
        None => url.to_owned(),
    }
}

/// The node that a request is for.
#[derive(Debug, Clone, Copy)]
pub struct Destination<'a> {
    /// The node.
    pub node: NodeId,
    /// Its client URL.
    pub url: &'a str,
}

impl<'a> From<&'a Owner> for Destination<'a> {
    fn from(owner: &'a Owner) -> Self {
        Self { node: owner.node, url: &owner.url }
    }
}

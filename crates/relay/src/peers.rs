//! The client for all other nodes, and single requests to them.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::BoxStream;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, Method, Request, Response, StatusCode};
use roomkeeper_auth::Behalf;
use roomkeeper_cluster::Owner;
use roomkeeper_identity::Access;
use roomkeeper_net::Connections;
use roomkeeper_telemetry::TRACEPARENT_HEADER;
use roomkeeper_types::NodeId;
use tokio::time::{Instant, timeout_at};
use tokio_util::task::TaskTracker;

use crate::connect::{Connector, Destination, Directory};
use crate::link::{self, Lane, Links};
use crate::outcome::{Relayed, ResponseBody, misdirected, unanswered, unsent};

/// Names the user of an HTTP request where no tokens are required.
pub const USER_HEADER: &str = "roomkeeper-user";
/// Has the key of a connection over plain HTTP.
pub const CONNECTION_HEADER: &str = "roomkeeper-connection";
/// The milliseconds that the relaying node still waits for the response.
pub const TIMEOUT_HEADER: &str = "roomkeeper-relay-timeout";
/// The address of the client for whom a node relays, for the audit log.
pub const CLIENT_HEADER: &str = "roomkeeper-relay-client";
/// In a response to a relayed request: the cause of a refusal.
pub const CAUSE_HEADER: &str = "roomkeeper-relay-cause";

/// Headers of a client that are passed on to the room's owner.
const REQUEST_HEADERS: [HeaderName; 7] = [
    ACCEPT,
    AUTHORIZATION,
    CONTENT_TYPE,
    HeaderName::from_static(CLIENT_HEADER),
    HeaderName::from_static(CONNECTION_HEADER),
    HeaderName::from_static(USER_HEADER),
    HeaderName::from_static(TRACEPARENT_HEADER),
];

/// The client for all other nodes.
pub struct Peers {
    connector: Connector,
    pub(crate) links: Links,
    /// Runs the tasks of channels.
    pub(crate) tasks: TaskTracker,
}

/// A request to relay. Its body is in memory, so that it can be sent again to another owner.
#[derive(Debug, Clone)]
pub struct Forwarded {
    /// The HTTP method.
    pub method: Method,
    /// Path and query.
    pub path: String,
    /// The client's headers, of which only a few are passed on.
    pub headers: HeaderMap,
    /// The whole body.
    pub body: Bytes,
    /// For whom it is relayed.
    pub behalf: Behalf,
}

impl Peers {
    /// The client of `node`. `tasks` runs the channels.
    #[must_use]
    pub fn new(
        node: NodeId,
        directory: Directory,
        access: Arc<Access>,
        connections: Connections,
        tasks: TaskTracker,
    ) -> Self {
        let connector = Connector { node, access, directory, connections };
        Self { links: Links::new(connector.clone()), connector, tasks }
    }

    /// Sends a request to another node. The response's body is streamed.
    ///
    /// # Errors
    /// The node did not respond by `deadline`, or does not own the room.
    pub async fn send(
        &self,
        to: impl Into<Destination<'_>>,
        forwarded: &Forwarded,
        deadline: Instant,
    ) -> Relayed<Response<ResponseBody>> {
        let to = to.into();
        let mut request = Request::new(forwarded.body.clone());
        *request.method_mut() = forwarded.method.clone();
        *request.uri_mut() = format!("{}{}", to.url, forwarded.path).parse().map_err(unsent)?;
        let passed = REQUEST_HEADERS
            .into_iter()
            .filter_map(|name| Some((name.clone(), forwarded.headers.get(name)?.clone())));
        request.headers_mut().extend(passed);
        let left_ms = deadline.saturating_duration_since(Instant::now()).as_millis() + 1;
        request.headers_mut().insert(TIMEOUT_HEADER, u64::try_from(left_ms).unwrap_or(u64::MAX).into());
        self.connector.mark(to.node, &mut request, &forwarded.behalf);
        let calling = link::call(&self.links, to, request);
        let response = timeout_at(deadline, calling).await.map_err(|_| unanswered("it took too long"))??;
        if response.status() != StatusCode::MISDIRECTED_REQUEST {
            return Ok(response);
        }
        Err(misdirected(response.into_body()).await)
    }

    /// Calls `answered` with the time of each ping that the node answers on the present link, until that link ends. An answer follows all
    /// bytes in flight, but does not wait for the link's window.
    pub async fn follow_pings(&self, node: NodeId, lane: Lane, answered: impl Fn(Instant)) {
        self.links.follow_pings(node, lane, answered).await;
    }

    /// Sends [frames](link::frames) to a path of another node, in this node's own name, and returns the frames of the response. Frames
    /// are sent only while the result is polled. It ends when either direction does.
    ///
    /// # Errors
    /// The node cannot be reached, refuses the request, or does not own the shard.
    pub async fn exchange_frames(
        &self,
        to: &Owner,
        path: &str,
        outgoing: BoxStream<'static, Bytes>,
    ) -> Relayed<BoxStream<'static, io::Result<Bytes>>> {
        link::exchange_frames(&self.links, to, path, outgoing).await
    }
}

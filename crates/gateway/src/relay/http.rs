//! Plain HTTP to the owner of a room.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderMap, HeaderName, Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use roomkeeper_auth::Behalf;
use roomkeeper_net::{Connections, Party};
use roomkeeper_protocol::Error;
use roomkeeper_tls::explain;
use roomkeeper_types::{Epoch, NodeId, RoomName, ShardId};
use serde::{Deserialize, Serialize};
use tokio_util::task::TaskTracker;

use super::connect::{Connector, pooled};
use crate::failure;
use crate::host::{Host, Owner, Route, Tenure};
use crate::identity::{Access, RELAY_HEADER, USER_HEADER, Way};
use crate::route::Whereabouts;

/// Idle connections kept to each node, or fewer if there are few places for relays.
const IDLE_MAX: usize = 32;
const IDLE_SHARE: usize = 64;
/// Longest body of a `421`.
const MISDIRECTED_BYTES: usize = 16 << 10;
/// Headers of a client that are passed on to the room's owner.
const REQUEST_HEADERS: [HeaderName; 4] =
    [ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderName::from_static(USER_HEADER)];
/// Headers of an owner's answer that are passed on to the client.
const ANSWER_HEADERS: [HeaderName; 4] = [CONTENT_LENGTH, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE];

/// The ways to the other nodes. Plain HTTP goes over pooled connections.
pub(crate) struct Peers {
    client: Client<Connector, Full<Bytes>>,
    node: NodeId,
    access: Arc<Access>,
    pub(super) connector: Connector,
    /// Runs the tasks of sockets to other nodes.
    pub(super) tasks: TaskTracker,
}

/// A request as it is relayed. Its body is in memory, so that it can be sent again to another owner.
#[derive(Debug, Clone)]
pub(crate) struct Forwarded {
    pub(crate) method: Method,
    /// Path and query.
    pub(crate) path: String,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    /// For whom it is relayed.
    pub(crate) behalf: Behalf,
}

/// The other node gave no answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RelayError {
    /// It did not get the request.
    #[error("cannot connect: {0}")]
    Unsent(String),
    /// It may have carried out the request.
    #[error("no answer: {0}")]
    Unanswered(String),
}

/// What the other node answered.
pub(crate) enum Answer {
    /// An answer for the client.
    Final(Response<Body>),
    /// It does not own the room; the body of the `421`.
    Misdirected(Bytes),
}

impl Peers {
    pub(crate) fn new(
        host: Arc<dyn Host>,
        access: Arc<Access>,
        connections: Connections,
        tasks: TaskTracker,
    ) -> Self {
        let idle_max = connections.limits().parties[Party::Relay as usize] / IDLE_SHARE;
        let node = host.identity().node;
        let connector = Connector { host, connections };
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(Duration::from_secs(30))
            .pool_max_idle_per_host(idle_max.clamp(1, IDLE_MAX))
            .build(connector.clone());
        Self { client, node, access, connector, tasks }
    }

    /// Marks a request, which is otherwise complete, as relayed by this node.
    pub(super) fn mark<B>(&self, to: NodeId, request: &mut Request<B>, behalf: &Behalf) {
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
        let way = Way { from: self.node, to };
        let mark = self.access.mark(way, (request.method(), path), behalf);
        request.headers_mut().insert(RELAY_HEADER, mark);
    }

    /// Sends a request to another node. The answer's body is streamed.
    ///
    /// # Errors
    /// It did not answer within `timeout`, or could not be reached.
    pub(crate) async fn send(
        &self,
        to: &Owner,
        forwarded: &Forwarded,
        timeout: Duration,
    ) -> Result<Answer, RelayError> {
        let unsent = |error: &dyn std::fmt::Display| RelayError::Unsent(error.to_string());
        let uri: Uri = pooled(to, &forwarded.path).parse().map_err(|error| unsent(&error))?;
        let mut request = Request::new(Full::new(forwarded.body.clone()));
        *request.method_mut() = forwarded.method.clone();
        *request.uri_mut() = uri;
        copy(&REQUEST_HEADERS, &forwarded.headers, request.headers_mut());
        self.mark(to.node, &mut request, &forwarded.behalf);
        match tokio::time::timeout(timeout, self.client.request(request)).await {
            Err(_) => Err(RelayError::Unanswered("it took too long".to_owned())),
            Ok(Err(error)) if error.is_connect() => Err(unsent(&reason(&error))),
            Ok(Err(error)) => Err(RelayError::Unanswered(error.to_string())),
            Ok(Ok(response)) if response.status() == StatusCode::MISDIRECTED_REQUEST => {
                let body = read(response.into_body(), MISDIRECTED_BYTES).await?;
                Ok(Answer::Misdirected(body))
            }
            Ok(Ok(response)) => Ok(Answer::Final(answer(response))),
        }
    }
}

/// Why there is no connection to another node: what is wrong with its certificate, or the error that is behind the others.
pub(super) fn reason(error: &(dyn std::error::Error + 'static)) -> String {
    explain(error, "those that this node trusts (cluster.ca, tls.ca)").unwrap_or_else(|| {
        let behind = std::iter::successors(Some(error), |error| error.source()).last();
        behind.unwrap_or(error).to_string()
    })
}

/// Reads a whole body of at most `limit` bytes.
///
/// # Errors
/// It is longer, or breaks off.
pub(crate) async fn read(body: Incoming, limit: usize) -> Result<Bytes, RelayError> {
    let read = Limited::new(body, limit).collect().await;
    read.map(http_body_util::Collected::to_bytes).map_err(|error| RelayError::Unanswered(error.to_string()))
}

fn answer(response: Response<Incoming>) -> Response<Body> {
    let (parts, body) = response.into_parts();
    let mut answer = Response::new(Body::new(body));
    *answer.status_mut() = parts.status;
    copy(&ANSWER_HEADERS, &parts.headers, answer.headers_mut());
    answer
}

fn copy(names: &[HeaderName], from: &HeaderMap, to: &mut HeaderMap) {
    for name in names {
        if let Some(value) = from.get(name) {
            to.insert(name, value.clone());
        }
    }
}

/// The body of a `421`, which answers a relayed request for a room that the node does not own: an error, and the
/// owner.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Misdirected {
    pub(crate) error: Error,
    pub(crate) owner: Elsewhere,
}

/// Who owns the room instead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Elsewhere {
    /// The shard that holds the room.
    #[serde(default)]
    pub(crate) shard: Option<ShardId>,
    /// `None` while one is being elected.
    pub(crate) node: Option<NodeId>,
    /// Its client URL.
    pub(crate) url: Option<String>,
    /// Its epoch, or the last known.
    pub(crate) epoch: Epoch,
}

impl Misdirected {
    /// What `host` knows about a room that it does not own.
    pub(crate) fn new(host: &dyn Host, route: &Route) -> Self {
        let (node, url) = match route {
            Route::Elsewhere(owner) => (Some(owner.node), Some(owner.url.clone())),
            Route::Owned(_) | Route::Electing(_) => (None, None),
        };
        let Tenure { shard, epoch } = route.tenure();
        let owner = Elsewhere { shard: Some(shard), node, url, epoch };
        Self { error: failure::not_owner(host.identity().node), owner }
    }

    /// Reads the body of a `421`, and remembers what it says about the room's owner.
    pub(crate) fn learn(whereabouts: &Whereabouts, room: &RoomName, body: &Bytes) {
        match serde_json::from_slice::<Self>(body) {
            Ok(Self { owner: Elsewhere { shard, node, epoch, .. }, .. }) => {
                whereabouts.learn_owner(room, shard, (node, epoch));
            }
            Err(error) => tracing::warn!(%error, "a misdirected answer is unreadable"),
        }
    }
}

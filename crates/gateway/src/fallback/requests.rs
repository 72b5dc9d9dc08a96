//! The requests of an open connection. Any node takes them, and passes them to the connection's node without a retry.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{FromRequest, Request, State};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::{StatusCode, Uri, request};
use roomkeeper_auth::{Behalf, Sealed};
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_relay::{CONNECTION_HEADER, Destination, Forwarded};
use roomkeeper_rooms::Rooms;
use roomkeeper_rooms::metrics::RelayKind;
use roomkeeper_types::{NodeId, UserId};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::edge::Edge;
use crate::fallback_table::Poll;
use crate::http::credentials::{self, Caller};
use crate::http::redirect::relay_path;
use crate::http::request::{body, query};
use crate::http::response::{Rejection, passed_on};
use crate::sse;

/// Longest wait of a poll for events, and of a send for the commands before it.
const WAIT_MAX: Duration = Duration::from_secs(20);
/// Longest wait for the connection's node.
const RELAY_TIMEOUT: Duration = Duration::from_secs(25);

/// Names a connection, and proves that a request is its client's.
#[derive(Serialize, Deserialize)]
pub(super) struct Key {
    pub(super) node: NodeId,
    pub(super) id: u128,
    /// Whose network connections the requests count as.
    pub(super) user: UserId,
}

impl Sealed for Key {
    const PREFIX: &'static str = "rkc_";
}

/// A request for a connection of this node.
pub(crate) struct KeyedRequest {
    id: u128,
    uri: Uri,
    body: Bytes,
}

impl FromRequest<Arc<Edge>> for KeyedRequest {
    type Rejection = Rejection;

    async fn from_request(request: Request, edge: &Arc<Edge>) -> Result<Self, Rejection> {
        let (parts, unread) = request.into_parts();
        let rooms = &edge.rooms;
        let key = parts.headers.get(CONNECTION_HEADER);
        let key =
            key.ok_or_else(|| Error::bad_request("Roomkeeper-Connection: expected the connection's key"))?;
        let key = key.to_str().ok().and_then(|key| rooms.access.unseal(key));
        let Key { node, id, user } = key.ok_or_else(|| gone("the key is not valid"))?;
        let caller = Caller::of(rooms, &parts);
        credentials::authenticated(&parts, &caller, &user)?;
        let body = body(edge, rooms.limits(caller.is_relay()).max_frame, unread).await?;
        match caller {
            _ if node == rooms.host.identity().node => Ok(Self { id, uri: parts.uri, body }),
            Caller::Client => Err(relay(rooms, node, parts, body).await?.into()),
            Caller::Relay(_) | Caller::Unproven | Caller::Untimely => {
                Err(gone("the connection is at another node").into())
            }
        }
    }
}

async fn relay(rooms: &Rooms, node: NodeId, parts: request::Parts, body: Bytes) -> Result<Response, Error> {
    let url =
        rooms.host.client_url(node).ok_or_else(|| gone("the connection's node has left the cluster"))?;
    let path = relay_path(&parts.uri);
    let forwarded =
        Forwarded { method: parts.method, path, headers: parts.headers, body, behalf: Behalf::Client };
    rooms.metrics.relayed(RelayKind::Http);
    let relaying =
        rooms.peers.send(Destination { node, url: &url }, &forwarded, Instant::now() + RELAY_TIMEOUT);
    // A waiting poll must not hold up this node's stop.
    let relayed =
        rooms.stop.run_until_cancelled(relaying).await.ok_or_else(|| gone("a node on the way stops"))?;
    relayed.map(passed_on).map_err(|error| {
        tracing::debug!(node = node.0, %error, "cannot relay to a connection's node");
        gone("the connection's node does not answer")
    })
}

/// `POST /v1/connection/send`.
pub(crate) async fn send(
    State(edge): State<Arc<Edge>>,
    request: KeyedRequest,
) -> Result<Response, Rejection> {
    #[derive(Deserialize)]
    struct Query {
        seq: u64,
    }
    let Query { seq } = query(&request.uri)?;
    let entry = edge.fallbacks.touch(request.id).ok_or_else(ended)?;
    edge.metrics.bytes_received.inc_by(request.body.len() as u64);
    let queue = async {
        let sent = entry.sent.try_lock().ok().filter(|sent| **sent + 1 == seq);
        let mut sent = sent.ok_or_else(|| {
            gone("seq: a request was lost, repeated, or sent before the last one was answered")
        })?;
        entry.bodies.send_timeout(request.body, WAIT_MAX).await.map_err(|_| ended())?;
        *sent = seq;
        Ok::<_, Error>(())
    };
    queue.await.inspect_err(|_| edge.fallbacks.remove(request.id))?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// `POST /v1/connection/poll`.
pub(crate) async fn poll(
    State(edge): State<Arc<Edge>>,
    request: KeyedRequest,
) -> Result<Response, Rejection> {
    #[derive(Deserialize)]
    struct Query {
        after: u64,
        wait_ms: Option<u64>,
    }
    let Query { after, wait_ms } = query(&request.uri)?;
    let wait = wait_ms.map_or(WAIT_MAX, Duration::from_millis).min(WAIT_MAX);
    let (events, answer) = oneshot::channel();
    let queued =
        edge.fallbacks.touch(request.id).ok_or_else(ended)?.polls.try_send(Poll { after, wait, events });
    queued.map_err(|_| Error::bad_request("the connection has a stream or another poll"))?;
    Ok(sse::whole(
        answer.await.map_err(|_| gone("the connection has ended, or `after` is not its last frame"))?,
    ))
}

/// `DELETE /v1/connection`.
pub(crate) async fn close(State(edge): State<Arc<Edge>>, request: KeyedRequest) -> StatusCode {
    edge.fallbacks.remove(request.id);
    StatusCode::NO_CONTENT
}

fn ended() -> Error {
    gone("the connection has ended")
}

fn gone(why: &str) -> Error {
    Error::new(ErrorCode::Gone, format!("{why}: connect again"))
}

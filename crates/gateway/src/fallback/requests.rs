//! The requests of an open connection. Any node takes them, and passes them to the connection's node without a retry.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{FromRequest, Request, State};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::{Method, StatusCode, Uri, request};
use roomkeeper_auth::{Behalf, Identity, Sealed, TokenRef};
use roomkeeper_host::metrics::RelayKind;
use roomkeeper_identity::Access;
use roomkeeper_owner::Rooms;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_relay::{CONNECTION_HEADER, Destination, Forwarded};
use roomkeeper_types::{NodeId, Timestamp, UserId};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc::error::SendTimeoutError;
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
/// The most bytes of a token's id, key and issuer that fit into a key.
const TOKEN_NAMES_BYTES_MAX: usize = 256;

/// Names a connection, and proves that a request is its client's.
#[derive(Serialize, Deserialize)]
pub(super) struct Key {
    node: NodeId,
    id: u128,
    /// Whose network connections the requests count as.
    user: UserId,
    /// `None`: the token's names are too long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    first_token: Option<FirstToken>,
}

/// The token with which a connection began. The connection may have a newer one by now.
#[derive(Serialize, Deserialize)]
struct FirstToken {
    expires: Option<Timestamp>,
    known_by: Option<TokenRef>,
}

impl Key {
    pub(super) fn new(node: NodeId, id: u128, client: &Identity) -> Self {
        let known_by = client.token().cloned();
        let names = known_by.iter().flat_map(|token| [&token.id, &token.key, &token.issuer]).flatten();
        let fits = names.map(String::len).sum::<usize>() <= TOKEN_NAMES_BYTES_MAX;
        let first_token = fits.then_some(FirstToken { expires: client.expires(), known_by });
        Self { node, id, user: client.user().clone(), first_token }
    }

    /// Whether the key's holder could still prove to be its user.
    fn has_valid_token(&self, access: &Access) -> bool {
        self.first_token.as_ref().is_some_and(|FirstToken { expires, known_by }| {
            let holder = Identity::new(self.user.clone(), Vec::new(), *expires);
            access.is_valid(&known_by.iter().cloned().fold(holder, Identity::with_token))
        })
    }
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
        let key = key.to_str().ok().and_then(|key| rooms.access().unseal(key));
        let key: Key = key.ok_or_else(|| gone("the key is not valid"))?;
        let caller = Caller::of(rooms, &parts);
        let is_here = key.node == rooms.host().identity().node;
        // A key outlasts its connection and its token. It must not use up its user's connections then.
        let is_proven =
            if is_here { edge.fallbacks.has(key.id) } else { key.has_valid_token(rooms.access()) };
        if is_proven || caller.is_relay() {
            credentials::authenticated(&parts, &caller, &key.user)?;
        }
        let body = body(edge, rooms.limits(caller.is_relay()).max_frame, unread).await?;
        match caller {
            _ if is_here => Ok(Self { id: key.id, uri: parts.uri, body }),
            Caller::Client => {
                let response = relay(rooms, key.node, &parts, body).await?;
                // The connection is open under a newer token. `DELETE` succeeds without one.
                if !is_proven && response.status().is_success() && parts.method == Method::POST {
                    credentials::authenticated(&parts, &caller, &key.user)?;
                }
                Err(response.into())
            }
            Caller::Relay(_) | Caller::Unproven | Caller::Untimely => {
                Err(gone("the connection is at another node").into())
            }
        }
    }
}

async fn relay(rooms: &Rooms, node: NodeId, parts: &request::Parts, body: Bytes) -> Result<Response, Error> {
    let url =
        rooms.host().client_url(node).ok_or_else(|| gone("the connection's node has left the cluster"))?;
    let path = relay_path(&parts.uri);
    let forwarded = Forwarded {
        method: parts.method.clone(),
        path,
        headers: parts.headers.clone(),
        body,
        behalf: Behalf::Client,
    };
    rooms.metrics().relayed(RelayKind::Http);
    let relaying =
        rooms.peers().send(Destination { node, url: &url }, &forwarded, Instant::now() + RELAY_TIMEOUT);
    // A waiting poll must not hold up this node's stop.
    let relayed =
        rooms.stop().run_until_cancelled(relaying).await.ok_or_else(|| gone("a node on the way stops"))?;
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
        match entry.bodies.send_timeout(request.body, WAIT_MAX).await {
            // A closing connection drops commands, as a socket does. An error would make the client miss its last replies and the close.
            Ok(()) | Err(SendTimeoutError::Closed(_)) => {}
            Err(SendTimeoutError::Timeout(_)) => return Err(ended()),
        }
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

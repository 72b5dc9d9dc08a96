//! The parts of Centrifugo's HTTP API that other nodes carry out: orders for their sockets, and trimming the rooms that they own.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::routing::post;
use bytes::Bytes;
use futures::future::join_all;
use http::{HeaderMap, Method, StatusCode};
use http_body_util::{BodyExt, Limited};
use roomkeeper_auth::{Behalf, Identity, api_sender};
use roomkeeper_centrifuge::order::Order;
use roomkeeper_host::{Deadline, Owner, errors};
use roomkeeper_owner::{Call, LocalRoom, Rooms};
use roomkeeper_protocol::{Error, ErrorCode, decode_error_json};
use roomkeeper_relay::{Destination, Failure, Forwarded, RelayError, Relayed};
use roomkeeper_types::{NodeId, RoomName};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::edge::Edge;
use crate::http::credentials::Caller;
use crate::http::forward::HttpCall;
use crate::http::request::{RoomRequest, body};
use crate::http::response::Rejection;

const ORDERS: &str = "/v1/centrifuge/orders";
const TRIMS: &str = "/v1/centrifuge/trims";

/// Longest wait for this node's sockets. It exceeds the time that a subscription has to begin.
const SOCKETS_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest wait for another node. It exceeds the time after which a stopped node counts as dead.
const NODE_TIMEOUT: Duration = Duration::from_secs(6);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Longest refusal of another node.
const ERROR_BYTES_MAX: usize = 16 << 10;

/// The paths that nodes serve to each other.
pub(crate) fn link_paths() -> Router<Arc<Edge>> {
    Router::new().route(ORDERS, post(take_order)).route(&format!("{TRIMS}/{{room}}"), post(take_trim))
}

/// Has every live node pass an order to its sockets.
pub(super) async fn order(edge: &Edge, order: Order) -> Result<(), Error> {
    let rooms = &*edge.rooms;
    let body = serde_json::to_vec(&order).expect("an order has no maps");
    let request = request(ORDERS.to_owned(), body.into());
    let mut others = Vec::new();
    for entry in rooms.host().map().nodes {
        if entry.alive && entry.node != rooms.host().identity().node {
            others.push(order_there(rooms, entry.node, entry.url, &request));
        }
    }
    let (here, there) = tokio::join!(order_here(edge, order), join_all(others));
    here.and(there.into_iter().collect())
}

async fn order_here(edge: &Edge, order: Order) -> Result<(), Error> {
    let order = Arc::new(order);
    timeout(SOCKETS_TIMEOUT, edge.centrifuge_sockets.run(&order)).await.map_err(|_| errors::timed_out())?
}

/// Tries until the node answers or counts as dead.
async fn order_there(rooms: &Rooms, node: NodeId, url: String, request: &Forwarded) -> Result<(), Error> {
    let deadline = Instant::now() + NODE_TIMEOUT;
    loop {
        let error = match ask(rooms, Destination { node, url: &url }, request, deadline).await {
            Ok(result) => return result,
            Err(error) => error,
        };
        if !rooms.host().map().nodes.iter().any(|entry| entry.node == node && entry.alive) {
            return Ok(());
        }
        if Instant::now() + RETRY_PAUSE >= deadline {
            let text = format!("the connections at {node} were not reached: {error}");
            return Err(Error::new(ErrorCode::Unavailable, text));
        }
        sleep(RETRY_PAUSE).await;
    }
}

async fn take_order(State(edge): State<Arc<Edge>>, request: Request) -> Result<StatusCode, Rejection> {
    let (parts, unread) = request.into_parts();
    check_node(&Caller::of(&edge.rooms, &parts))?;
    let body = body(&edge, edge.rooms.limits(true).max_frame, unread).await?;
    let order =
        serde_json::from_slice(&body).map_err(|error| Error::bad_request(format!("body: {error}")))?;
    order_here(&edge, order).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Has a room's owner trim all its messages.
pub(super) async fn trim(rooms: &Arc<Rooms>, room: &RoomName) -> Result<(), Error> {
    let deadline = Deadline::of_command(&rooms.config(), Instant::now());
    let request = &request(format!("{TRIMS}/{}", room.in_path()), Bytes::new());
    let local = |room: LocalRoom, _| async move { room.trim_all(&identity()).await.map(Ok) };
    let remote = |owner: Owner, _| async move { ask(rooms, (&owner).into(), request, deadline.reply).await };
    let call = Call { is_repeatable: true, ..Call::new(room, deadline) };
    rooms.call(call, local, remote).await.map_err(|error| Failure::from(error).error)?
}

async fn take_trim(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Result<StatusCode, Rejection> {
    check_node(&request.caller)?;
    let call = HttpCall::new(&edge, request).await?;
    call.run(true, |room: LocalRoom, _| async move { room.trim_all(&identity()).await }).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The node that has checked the API's key.
fn identity() -> Identity {
    Identity::of_node(api_sender())
}

fn check_node(caller: &Caller) -> Result<(), Error> {
    match caller {
        Caller::Relay(Behalf::Of(identity)) if identity.is_of_node() => Ok(()),
        Caller::Untimely => {
            Err(Error::new(ErrorCode::Unavailable, "two nodes disagree about the time; try again"))
        }
        Caller::Relay(_) | Caller::Client | Caller::Unproven => {
            Err(Error::new(ErrorCode::Forbidden, "only the nodes of this cluster may use this path"))
        }
    }
}

fn request(path: String, body: Bytes) -> Forwarded {
    Forwarded { method: Method::POST, path, headers: HeaderMap::new(), body, behalf: Behalf::Of(identity()) }
}

/// Another node's result.
async fn ask(
    rooms: &Rooms,
    to: Destination<'_>,
    request: &Forwarded,
    deadline: Instant,
) -> Relayed<Result<(), Error>> {
    let response = rooms.peers().send(to, request, deadline).await?;
    if response.status().is_success() {
        return Ok(Ok(()));
    }
    let reading = Limited::new(response.into_body(), ERROR_BYTES_MAX).collect();
    let body = timeout_at(deadline, reading).await.map_err(unanswered)?.map_err(unanswered)?;
    decode_error_json(&body.to_bytes()).map(Err).map_err(unanswered)
}

fn unanswered(why: impl ToString) -> RelayError {
    RelayError::Unanswered(why.to_string())
}

//! The client port of a node that has no cluster yet: other nodes look there before they let it in.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::time::Duration;

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::get;
use axum::{Json, Router};
use roomkeeper_cluster::{Node, RelayKey, process_id};
use roomkeeper_net::{Connection, Connections, Listener, Port};
use roomkeeper_protocol::{Error, ErrorCode, encode_error_json};
use serde_json::json;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};

const REASON: &str = "the node is about to join or found its cluster";
/// For how long clients wait for a node with an old directory before they are told that it is starting.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// Answers on the client port, until the guard is dropped: `/healthz` says which process this is, everything else that it
/// is not ready. The listener stays open.
///
/// # Errors
/// The listener cannot be used.
pub(crate) fn answer_clients(listener: &TcpListener, connections: Connections) -> io::Result<DropGuard> {
    let address = listener.local_addr()?;
    let same = std::net::TcpListener::from(listener.as_fd().try_clone_to_owned()?);
    let listener = Listener::new(TcpListener::from_std(same)?, Port::Client, connections, None);
    let healthz = || async { Json(json!({ "status": "starting", "process": process_id() })) };
    let not_ready = || async {
        (StatusCode::SERVICE_UNAVAILABLE, Json(json!({ "status": "not ready", "reason": REASON })))
    };
    let other = || async {
        let error = encode_error_json(&Error::new(ErrorCode::Unavailable, REASON));
        (StatusCode::SERVICE_UNAVAILABLE, [(CONTENT_TYPE, "application/json")], error).into_response()
    };
    let router = Router::new()
        .route("/healthz", get(healthz))
        .route("/readyz", get(not_ready))
        .route("/routez", get(not_ready))
        .fallback(other);
    let stop = CancellationToken::new();
    let serving = axum::serve(Entrance { listener, address }, router)
        .with_graceful_shutdown(stop.clone().cancelled_owned());
    tokio::spawn(async move { serving.await });
    Ok(stop.drop_guard())
}

/// Returns the cluster's relay key once the node may serve. If that takes a while, as at the first start on an old directory, the client
/// port says meanwhile that the node is starting.
///
/// # Errors
/// The node failed, or the listener cannot be used.
pub(crate) async fn await_relay_key(
    node: &Node,
    listener: &TcpListener,
    connections: Connections,
) -> Result<RelayKey, String> {
    let mut key = std::pin::pin!(async {
        node.await_served_format().await?;
        node.relay_key().await
    });
    if let Ok(key) = tokio::time::timeout(SILENCE_MAX, &mut key).await {
        return key;
    }
    let _answering =
        answer_clients(listener, connections).map_err(|error| format!("cannot serve clients: {error}"))?;
    key.await
}

struct Entrance {
    listener: Listener,
    address: SocketAddr,
}

impl axum::serve::Listener for Entrance {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        self.listener.accept().await
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }
}

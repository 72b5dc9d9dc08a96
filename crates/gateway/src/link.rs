//! The receiving end of another node's [link](roomkeeper_relay::link).

use std::future::ready;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::extract::{Path, Request, State};
use axum::middleware::map_response;
use axum::response::Response;
use axum::routing::{get, post};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryFutureExt, TryStreamExt};
use http::header::{CONNECTION, UPGRADE};
use http::{HeaderValue, StatusCode, request};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::{Service, service_fn};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use roomkeeper_host::{Owned, Route};
use roomkeeper_identity::Principal;
use roomkeeper_limits::Peer;
use roomkeeper_net::Progress;
use roomkeeper_owner::Rooms;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_relay::link::{
    CHANNEL_PATH, FILES_PATH, LINK_WINDOW, Lane, MIRRORS_PATH, PROTOCOL, SUMMARIES_PATH, coalesce, frames,
    silence,
};
use roomkeeper_relay::{BLOCK_COPIES_PATH, SEARCHED_ROOMS_PATH};
use roomkeeper_types::ShardId;

use crate::edge::Edge;
use crate::http::credentials::{self, Caller, Credentials};
use crate::http::response::{Rejection, misdirected};
use crate::http::{search, users};
use crate::metrics::ConnectionKind;
use crate::{centrifuge, files, routes};

/// Longest head of a request, which may have a client's token and a node's voucher for it.
const HEAD_BYTES: u32 = 128 << 10;
/// The other node pings twice a second, so a shorter `ping_interval` counts as this one.
const PING_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The paths on another node's link.
fn paths(edge: Arc<Edge>) -> Router {
    let channels = Router::new()
        .route(CHANNEL_PATH, post(channel))
        .route(&format!("{MIRRORS_PATH}/{{shard}}"), post(mirror))
        .route(&format!("{SUMMARIES_PATH}/{{shard}}"), post(summaries))
        .route(&format!("{FILES_PATH}/{{room}}"), post(files::relayed_step))
        .route(SEARCHED_ROOMS_PATH, post(search::index_announced))
        .route(&format!("{BLOCK_COPIES_PATH}/{{shards}}"), post(users::store_copies))
        .merge(centrifuge::link_paths())
        .with_state(edge.clone());
    routes::client(edge, get(accept)).merge(channels).layer(map_response(routes::word_refusal))
}

/// `GET /v1/link`: upgrades another node's connection.
pub(crate) async fn accept(State(edge): State<Arc<Edge>>, request: Request) -> Result<Response, Rejection> {
    let (mut parts, _) = request.into_parts();
    vouched_for(&edge.rooms, &parts)?;
    let is_asked = parts.headers.get(UPGRADE).is_some_and(|protocol| protocol == PROTOCOL);
    let upgrade = parts.extensions.remove::<OnUpgrade>().filter(|_| is_asked);
    let (upgrade, peer) = upgrade
        .zip(parts.extensions.remove::<Peer>())
        .ok_or_else(|| Error::bad_request(format!("Upgrade: expected {PROTOCOL}")))?;
    edge.rooms.clone().spawn_for_client(async move {
        let _open = edge.metrics.open(ConnectionKind::Relay);
        let address = peer.address;
        if let Err(error) = serve(&edge, upgrade, peer).await {
            tracing::info!(%address, %error, "another node's link ended");
        }
    });
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("upgrade"));
    response.headers_mut().insert(UPGRADE, HeaderValue::from_static(PROTOCOL));
    Ok(response)
}

/// The client, or the node itself, for which another node has signed the request.
fn vouched_for(rooms: &Rooms, parts: &request::Parts) -> Result<Principal, Error> {
    match Caller::of(rooms, parts) {
        Caller::Client | Caller::Unproven => {
            Err(Error::new(ErrorCode::Forbidden, "only the nodes of this cluster may use this path"))
        }
        caller @ (Caller::Relay(_) | Caller::Untimely) => {
            credentials::of_handshake(rooms.access(), Credentials { parts, caller: &caller, offered: None })
        }
    }
}

/// Serves a link until it is closed, the other node is silent for two ping intervals, or this node has stopped.
async fn serve(edge: &Arc<Edge>, upgrade: OnUpgrade, peer: Peer) -> io::Result<()> {
    let upgraded = upgrade.await.map_err(io::Error::other)?.downcast::<TokioIo<roomkeeper_net::Connection>>();
    let upgraded = upgraded.ok().filter(|upgraded| upgraded.read_buf.is_empty());
    let io = upgraded.ok_or_else(|| io::Error::other("it sent data before the upgrade"))?.io;
    let progress = Progress::new(io.inner().traffic());
    let (socket, flusher) = coalesce(io.into_inner());
    let router = TowerToHyperService::new(paths(edge.clone()));
    let service = service_fn(move |mut request: hyper::Request<Incoming>| {
        request.extensions_mut().insert(peer.clone());
        routes::hide_tokens(request.headers_mut());
        router.call(request).map_ok(|response| response.map(without_empty_chunks))
    });
    let connection = http2::Builder::new(ClientTasks(edge.rooms.clone()))
        .initial_stream_window_size(Lane::Clients.window())
        .initial_connection_window_size(LINK_WINDOW)
        .max_header_list_size(HEAD_BYTES)
        .auto_date_header(false)
        // The other node's connection slots bound its streams.
        .max_concurrent_streams(None)
        // Guards against attackers, which thousands of clients that leave at once would set off.
        .max_pending_accept_reset_streams(usize::MAX)
        .max_local_error_reset_streams(None)
        .serve_connection(TokioIo::new(socket), service);
    let serving = async {
        tokio::pin!(connection);
        tokio::select! {
            ended = &mut connection => ended,
            () = edge.rooms.stop().cancelled() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        }
    };
    tokio::select! {
        biased;
        ended = flusher.run(serving) => ended?.map_err(io::Error::other),
        () = silence(progress, |silent| silent > edge.rooms.config().ping_interval.max(PING_INTERVAL_MIN) * 2) => {
            Err(io::Error::other("the node gives no sign of life"))
        }
    }
}

/// hyper sends an empty chunk as an empty DATA frame, and h2 closes a connection that has received a hundred of those.
fn without_empty_chunks(body: Body) -> Body {
    if body.size_hint().exact().is_some() {
        return body;
    }
    Body::from_stream(body.into_data_stream().try_filter(|chunk| ready(!chunk.is_empty())))
}

/// Runs each stream of a link as a client's task.
#[derive(Clone)]
struct ClientTasks(Arc<Rooms>);

impl<F: Future<Output: Send> + Send + 'static> hyper::rt::Executor<F> for ClientTasks {
    fn execute(&self, stream: F) {
        self.0.spawn_for_client(stream);
    }
}

/// `POST /v1/channel`: the request's body has commands, and the response's has replies and pushes.
async fn channel(State(edge): State<Arc<Edge>>, request: Request) -> Result<Response, Rejection> {
    let (parts, body) = request.into_parts();
    let principal = vouched_for(&edge.rooms, &parts)?;
    let chunks = edge.rooms.serve_channel(principal, received_frames(&edge, body));
    let open = edge.metrics.open(ConnectionKind::Channel);
    let counted = chunks.inspect(move |_| {
        let _until_dropped = &open;
    });
    Ok(respond_with(&edge, counted))
}

/// `POST /v1/mirrors/{shard}`: another node mirrors rooms of a shard.
async fn mirror(
    State(edge): State<Arc<Edge>>,
    Path(shard): Path<ShardId>,
    request: Request,
) -> Result<Response, Rejection> {
    Ok(exchange_frames(&edge, shard, request, |owned, requests| edge.rooms.feed_mirror(owned, requests))?)
}

/// `POST /v1/summaries/{shard}`: another node follows summaries of a shard.
async fn summaries(
    State(edge): State<Arc<Edge>>,
    Path(shard): Path<ShardId>,
    request: Request,
) -> Result<Response, Rejection> {
    Ok(exchange_frames(&edge, shard, request, |owned, requests| {
        edge.rooms.report_summaries(owned, requests)
    })?)
}

/// The request's body has another node's requests, and the response's has this owner's reports.
fn exchange_frames(
    edge: &Edge,
    shard: ShardId,
    request: Request,
    serve: impl FnOnce(Owned, BoxStream<'static, io::Result<Bytes>>) -> BoxStream<'static, Bytes>,
) -> Result<Response, Error> {
    let (parts, body) = request.into_parts();
    vouched_for(&edge.rooms, &parts)?;
    let host = edge.rooms.host().as_ref();
    if shard.0 >= host.shards().get() {
        return Err(Error::bad_request("shard: the cluster has no such shard"));
    }
    let owned = match host.route(shard) {
        Route::Owned(owned) => owned,
        elsewhere @ (Route::Elsewhere(_) | Route::Electing(_)) => return Ok(misdirected(host, &elsewhere)),
    };
    Ok(respond_with(edge, frames::chunks(serve(owned, received_frames(edge, body)))))
}

fn received_frames(edge: &Edge, body: Body) -> BoxStream<'static, io::Result<Bytes>> {
    let received = edge.metrics.bytes_received.clone();
    let count = move |frame: &Bytes| {
        received.inc_by(frame.len() as u64);
    };
    frames::decode(body.into_data_stream().map_err(io::Error::other)).inspect_ok(count).boxed()
}

fn respond_with(edge: &Edge, chunks: impl Stream<Item = Bytes> + Send + 'static) -> Response {
    let sent = edge.metrics.bytes_sent.clone();
    Response::new(Body::from_stream(chunks.map(move |chunk| {
        sent.inc_by(chunk.len() as u64);
        Ok::<_, !>(chunk)
    })))
}

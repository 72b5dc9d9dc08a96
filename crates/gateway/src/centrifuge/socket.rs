//! `GET /connection/websocket`: moves frames between a socket and its session, in one task.

use std::pin::pin;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use futures::future::OptionFuture;
use futures::stream::SplitStream;
use futures::{FutureExt, Stream, StreamExt, stream};
use roomkeeper_centrifuge::Encoding;
use roomkeeper_client_node::{Deliveries, Scope, Setup};
use roomkeeper_fair::with_own_waker;
use roomkeeper_identity::{Access, Principal};
use roomkeeper_limits::Peer;
use roomkeeper_net::Progress;
use serde::Deserialize;
use tokio::sync::watch;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, sleep_until};

use super::commands::Commands;
use super::config::Centrifuge;
use super::input::Input;
use super::output::SocketWriter;
use super::session::{Closing, Session};
use crate::centrifuge_table::Tasks;
use crate::http::credentials::offers;
use crate::http::request::query;
use crate::http::response::Rejection;
use crate::metrics::ConnectionKind;
use crate::socket::handshake::Handshake;
use crate::socket::{CLOSE_TIMEOUT, Conn, Socket, WriteError, Writer, finish, settled};

/// Commands and timers get a turn after this many deliveries …
const TURN: usize = 32;
/// … or this many bytes.
const TURN_BYTES: usize = 64 << 10;

pub(crate) async fn accept(
    State(shared): State<Arc<Centrifuge>>,
    request: Request,
) -> Result<Response, Rejection> {
    #[derive(Deserialize)]
    struct Query {
        #[serde(alias = "cf_protocol")]
        format: Option<String>,
    }
    let (mut parts, _) = request.into_parts();
    let Query { format } = query(&parts.uri)?;
    let offered = offers(&parts.headers)
        .find_map(|offer| Encoding::ALL.into_iter().find(|it| it.subprotocol() == offer));
    let asked = if format.as_deref() == Some("protobuf") { Encoding::Protobuf } else { Encoding::Json };
    let handshake = Handshake::foreign(&mut parts, offered.map(Encoding::subprotocol))?;
    let response = handshake.response();
    let peer = parts.extensions.remove();
    let rooms = shared.edge.rooms.clone();
    rooms.clone().spawn_for_client(async move {
        if let Some(socket) = handshake.socket(&rooms.limits(false)).await {
            // A task of its own, which needs no room for the handshake.
            rooms.spawn_for_client(settled(Box::pin(serve(shared, socket, peer, offered.unwrap_or(asked)))));
        }
    });
    Ok(response)
}

fn serve(
    shared: Arc<Centrifuge>,
    socket: Socket,
    peer: Option<Peer>,
    encoding: Encoding,
) -> impl Future<Output = ()> {
    let edge = shared.edge.clone();
    let open = edge.metrics.open(ConnectionKind::Centrifuge);
    let (connection, deliveries) =
        edge.clients.connect(Setup { principal: Principal::unknown(), peer, scope: Scope::Multiplexed });
    let client = connection.client().clone();
    let (commands, requests) = Commands::new(client.limits());
    let session = Box::new(Session::new(shared, client.clone(), commands, encoding));
    let conn = Arc::new(Conn::new(edge, client));
    let traffic = socket.get_ref().traffic();
    let (sink, mut stream) = socket.split();
    let mut writer = Writer::new(sink, Progress::new(traffic.clone()), conn.clone());
    async move {
        let written = {
            let mut exchange = pin!(exchange(session, deliveries, &conn, &mut writer, &mut stream));
            let commands = pin!(connection.serve(requests));
            tokio::select! {
                biased;
                written = &mut exchange => written,
                _ = with_own_waker(commands) => {
                    Progress::new(traffic).wait(CLOSE_TIMEOUT, exchange).await.unwrap_or(Err(WriteError::Stalled))
                }
            }
        };
        Box::pin(finish(conn, writer, stream, written.transpose())).await;
        drop(open);
    }
}

/// Runs until the close frame is out. `None`: the client went first.
async fn exchange(
    mut session: Box<Session>,
    mut deliveries: Box<Deliveries>,
    conn: &Conn,
    writer: &mut SocketWriter,
    stream: &mut SplitStream<Socket>,
) -> Result<Option<()>, WriteError> {
    let mut input = Input::new(stream, conn);
    let mut revocations = pin!(revocations(session.access()));
    let mut check_at = Instant::now();
    let mut timer = pin!(sleep_until(check_at));
    loop {
        let mut is_busy = true;
        let mut bytes = 0;
        for _ in 0..TURN {
            // Before the next delivery, so that long replies do not pile up.
            while !session.calls.is_empty()
                && let Some(Some(reply)) = session.calls.next().now_or_never()
            {
                session.write(*reply);
            }
            let output = session.take_output();
            bytes += output.bytes();
            if let Some(Closing { code, reason, counted_as }) = session.closing.take() {
                output.write(writer).await?;
                return writer.close(code, &reason, counted_as).await.map(Some);
            }
            if input.serve_during(pin!(output.write(writer)), &mut session).await?.is_none() {
                return Ok(None);
            }
            session.claim = None;
            if bytes >= TURN_BYTES {
                break;
            }
            if session.has_unchecked() {
                if input.serve_during(pin!(writer.flush()), &mut session).await?.is_none() {
                    return Ok(None);
                }
                Box::pin(session.push_unchecked()).await;
                break;
            }
            let Some(delivery) = deliveries.next().await else {
                if input.serve_during(pin!(writer.flush()), &mut session).await?.is_none() {
                    return Ok(None);
                }
                is_busy = session.has_output();
                if !is_busy {
                    session.on_flushed();
                }
                break;
            };
            session.on_delivery(delivery);
        }
        if timer.deadline() != check_at.min(session.due) {
            timer.as_mut().reset(check_at.min(session.due));
        }
        let takes_commands = session.takes_commands();
        let is_connected = session.is_connected();
        tokio::select! {
            biased;
            () = &mut timer => {
                if check_at <= Instant::now() {
                    check_at = writer.check_client().await?;
                }
                if session.due <= Instant::now() {
                    session.on_time();
                }
            }
            Some(()) = revocations.next(), if session.rights.has_subscription_tokens() => session.on_time(),
            Some(Some(task)) = OptionFuture::from(session.tasks.as_deref_mut().map(Tasks::next)), if is_connected => session.on_task(task),
            Some(reply) = session.calls.next(), if !session.calls.is_empty() => session.write(*reply),
            arrival = input.next(takes_commands), if session.closing.is_none() => match arrival {
                Some(arrival) => input.take(arrival, &mut session).await,
                None => return Ok(None),
            },
            () = consume_budget(), if is_busy => {}
            () = deliveries.ready() => {}
        }
    }
}

/// Has an item whenever tokens were revoked or keys replaced.
fn revocations(access: &Access) -> impl Stream<Item = ()> + use<> {
    stream::unfold((access.revocations(), access.key_changes()), |(mut revocations, mut keys)| {
        Box::pin(async move {
            tokio::select! {
                Ok(()) = revocations.changed() => {}
                Some(Ok(())) = OptionFuture::from(keys.as_mut().map(watch::Receiver::changed)) => {}
                else => return None,
            }
            Some(((), (revocations, keys)))
        })
    })
    .fuse()
}

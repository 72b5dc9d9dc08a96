//! One connection, from `hello` to its end.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::response::Response;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, Stream, StreamExt, stream};
use roomkeeper_client_node::{Delivery, Ended, Received, Scope, Setup};
use roomkeeper_limits::Peer;
use roomkeeper_net::Party;
use roomkeeper_protocol::{Codec, CommandKind, Error, ErrorCode, Frame, Limits, Reply};
use serde::Deserialize;
use tokio::sync::{Notify, mpsc};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::output::{Chunk, Output};
use super::requests::Key;
use crate::edge::Edge;
use crate::fallback_table::Entry;
use crate::http::credentials::{self, Caller, Credentials};
use crate::http::request::{body, query};
use crate::http::response::Rejection;
use crate::metrics::{Closed, ConnectionKind};
use crate::socket::handshake::close_code;
use crate::sse;

/// A connection ends after this long without a request.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// How long a client has to fetch the last events.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a client that was sent to another node may still `send`. If such a request failed before the client has read the close, it
/// would not learn which commands have run.
const LINGER: Duration = Duration::from_millis(500);
/// Longest `hello`, whose sender is not known yet.
const HELLO_BYTES: u32 = 32 << 10;

/// `POST /v1/connection`.
pub(crate) async fn open(State(edge): State<Arc<Edge>>, request: Request) -> Result<Response, Rejection> {
    #[derive(Deserialize)]
    struct Query {
        #[serde(default)]
        poll: bool,
    }
    let (parts, unread) = request.into_parts();
    let Query { poll } = query(&parts.uri)?;
    let credentials = Credentials { parts: &parts, caller: &Caller::Client, offered: None };
    let principal = credentials::of_handshake(edge.rooms.access(), credentials)?;
    let hello = read_hello(body(&edge, HELLO_BYTES, unread).await?, &edge.rooms.limits(false))?;
    let peer = parts.extensions.get().map(Peer::detached);
    let (connection, mut deliveries) =
        edge.clients.connect(Setup { principal, peer, scope: Scope::Multiplexed });
    let (bodies, received) = mpsc::channel(1);
    let client = connection.client().clone();
    let requests = stream::iter([hello]).chain(frames(received, client.limits()));
    let mut commands =
        AbortOnDropHandle::new(edge.rooms.spawn_for_client(connection.serve(requests.map(Ok))));

    let greeting = deliveries.wait().await;
    let mut output = Output::new(edge.clone(), deliveries);
    let mut first = Chunk::default();
    match &greeting {
        Delivery::Reply(_, reply, _) => match &**reply {
            Ok(Reply::Hello(_)) => {}
            Ok(other) => unreachable!("hello is answered by {:?}", other.kind()),
            Err(error) => {
                let close = Delivery::Close(close_code(error.code), error.tagged_message().into());
                output.add(&mut first, greeting);
                output.add(&mut first, close);
                return Ok(sse::whole(first));
            }
        },
        Delivery::Close(_, reason) => return Err(Error::new(ErrorCode::Unavailable, reason.clone()).into()),
        Delivery::Push(_) => unreachable!("nothing is pushed before hello is answered"),
    }
    let slot = edge.rooms.connections().reserve(Party::Client);
    let slot = slot.map_err(|error| Error::new(ErrorCode::Unavailable, error.to_string()))?;
    let id = rand::random();
    let key =
        edge.rooms.access().seal(&Key::new(edge.rooms.host().identity().node, id, &client.identity()))?;
    first.events.field("event", "key").data(key.as_bytes());
    output.add(&mut first, greeting);

    let (polls, asked) = mpsc::channel(1);
    let (response, writing) = if poll {
        (sse::whole(first), output.answer_polls(asked).boxed())
    } else {
        let (chunks, mut written) = mpsc::channel(1);
        let rest = stream::poll_fn(move |context| written.poll_recv(context));
        (sse::streamed(stream::iter([first.into()]).chain(rest)), output.stream(chunks).boxed())
    };
    let used = Arc::new(Notify::new());
    edge.fallbacks.insert(id, Entry { sent: 0.into(), bodies, polls, used: used.clone() });
    edge.rooms.clone().spawn_for_client(async move {
        let _held = (slot, edge.metrics.open(ConnectionKind::Fallback));
        let closed = run(&mut commands, writing, &used).await;
        edge.metrics.closed(closed);
        if matches!(closed, Closed::Draining) {
            sleep(LINGER).await;
        }
        edge.fallbacks.remove(id);
        // The commands of answered requests still run.
        if !commands.is_finished() && timeout(CLOSE_TIMEOUT, commands).await.is_err() {
            tracing::debug!("the last commands of a connection are dropped");
        }
    });
    Ok(response)
}

async fn run(
    commands: &mut AbortOnDropHandle<Ended>,
    writing: BoxFuture<'_, Closed>,
    used: &Notify,
) -> Closed {
    let reading = async {
        match commands.await {
            Ok(Ended::Closing) => sleep(CLOSE_TIMEOUT).map(|()| Closed::Stalled).await,
            // The panic hook has logged the error.
            Ok(Ended::Gone) | Err(_) => Closed::Gone,
        }
    };
    tokio::select! {
        closed = reading => closed,
        closed = writing => closed,
        () = async { while timeout(IDLE_MAX, used.notified()).await.is_ok() {} } => Closed::Silent,
    }
}

fn read_hello(body: Bytes, limits: &Limits) -> Result<Received, Error> {
    let hello = decode(body, limits);
    match &hello.request {
        Ok(request) if request.command.kind() == CommandKind::Hello => Ok(hello),
        Ok(_) => Err(Error::bad_request("body: expected the command hello")),
        Err(unreadable) => Err(unreadable.error.clone()),
    }
}

/// The frames in the bodies of `send`.
fn frames(mut bodies: mpsc::Receiver<Bytes>, limits: Limits) -> impl Stream<Item = Received> + Unpin {
    let bodies = stream::poll_fn(move |context| bodies.poll_recv(context));
    bodies.flat_map(|body| stream::iter(lines(body))).map(move |line| decode(line, &limits))
}

fn lines(mut body: Bytes) -> impl Iterator<Item = Bytes> {
    std::iter::from_fn(move || {
        body = body.slice_ref(body.trim_ascii_start());
        let end = body.iter().position(|byte| *byte == b'\n').unwrap_or(body.len());
        (end > 0).then(|| body.split_to(end))
    })
}

fn decode(frame: Bytes, limits: &Limits) -> Received {
    Received {
        bytes: frame.len(),
        request: Codec::Json.decode_request(&Frame::Text(frame), limits),
        is_metered: true,
    }
}

//! The streams of a link: single requests, channels, and a node's own exchanges of frames.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::task::ready;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use h2::client::ResponseFuture;
use h2::{Reason, RecvStream, SendStream};
use http::header::HOST;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use roomkeeper_auth::Behalf;
use roomkeeper_cluster::Owner;
use roomkeeper_fair::with_own_waker;
use roomkeeper_identity::node_identity;
use tokio::time::timeout;

use super::{CHANNEL_PATH, Lane, Links, frames};
use crate::connect::Destination;
use crate::exchange::{Exchange, Listener};
use crate::outcome::{RelayError, Relayed, ResponseBody, misdirected, unanswered, unsent};

/// How long the owner has to read the last commands of a channel that was dropped.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends a single request. Dropping the future, or the response's body, cancels it.
pub(crate) async fn call(
    links: &Links,
    to: Destination<'_>,
    request: Request<Bytes>,
) -> Relayed<Response<ResponseBody>> {
    let (head, body) = request.into_parts();
    let request = Request::from_parts(head, ());
    let (response, mut sending) = begin(links, to, Lane::Clients, request, body.is_empty()).await?;
    if !body.is_empty()
        && let Err(error) = sending.send_data(body, true)
    {
        // The node may have refused the request by its head; the response tells.
        tracing::debug!(%error, "the body of a relayed request was not sent");
    }
    let response = response.await.map_err(|error| {
        // RFC 9113, 8.7: these streams were not processed.
        let is_refused = error.reason() == Some(Reason::REFUSED_STREAM)
            || (error.is_go_away() && error.is_remote() && error.reason() == Some(Reason::NO_ERROR));
        if is_refused { unsent(error) } else { unanswered(error) }
    })?;
    Ok(response.map(body_of))
}

fn body_of(stream: RecvStream) -> ResponseBody {
    StreamBody::new(chunks(stream).map_ok(Frame::data)).boxed_unsync()
}

async fn begin(
    links: &Links,
    to: Destination<'_>,
    lane: Lane,
    mut request: Request<()>,
    is_complete: bool,
) -> Relayed<(ResponseFuture, SendStream<Bytes>)> {
    // A node without tokens checks this header.
    let host = request.uri().authority().and_then(|authority| HeaderValue::from_str(authority.as_str()).ok());
    request.headers_mut().extend(host.map(|host| (HOST, host)));
    links.link(to, lane).await?.send_request(request, is_complete).map_err(unsent)
}

/// The bytes of a stream. Taking them opens its window again.
fn chunks(mut body: RecvStream) -> impl Stream<Item = io::Result<Bytes>> + Unpin {
    stream::poll_fn(move |context| {
        let chunk = ready!(body.poll_data(context)).map(|chunk| {
            let chunk = chunk?;
            body.flow_control().release_capacity(chunk.len())?;
            Ok::<_, h2::Error>(chunk)
        });
        chunk.map(|chunk| chunk.map_err(io::Error::other)).into()
    })
}

/// Begins a `POST` whose two bodies stay open.
async fn open(
    links: &Links,
    to: &Owner,
    path: &str,
    behalf: &Behalf,
    lane: Lane,
) -> Relayed<(SendStream<Bytes>, RecvStream)> {
    let request = Request::builder().method(Method::POST).uri(format!("{}{path}", to.url));
    let mut request = request.body(()).map_err(unsent)?;
    links.connector.mark(to.node, &mut request, behalf);
    let (response, sending) = begin(links, to.into(), lane, request, false).await?;
    let response = response.await.map_err(unsent)?;
    match response.status() {
        StatusCode::OK => Ok((sending, response.into_body())),
        StatusCode::MISDIRECTED_REQUEST => Err(misdirected(body_of(response.into_body())).await),
        status => Err(RelayError::Unsent(format!("the node refused the stream with {status}"))),
    }
}

/// Waits until the stream's window is open.
async fn writable(sending: &mut SendStream<Bytes>) -> Result<(), h2::Error> {
    sending.reserve_capacity(1);
    while sending.capacity() == 0 {
        poll_fn(|context| sending.poll_capacity(context)).await.ok_or(Reason::STREAM_CLOSED)??;
    }
    Ok(())
}

/// See [`Peers::exchange_frames`](crate::Peers::exchange_frames).
pub(crate) async fn exchange_frames(
    links: &Links,
    to: &Owner,
    path: &str,
    outgoing: BoxStream<'static, Bytes>,
) -> Relayed<BoxStream<'static, io::Result<Bytes>>> {
    let behalf = Behalf::Of(node_identity(links.connector.node));
    let (mut sending, receiving) = open(links, to, path, &behalf, Lane::Feeds).await?;
    let writing = async move {
        let mut chunks = frames::chunks(outgoing);
        while let Some(chunk) = chunks.next().await {
            writable(&mut sending).await?;
            sending.send_data(chunk, false)?;
        }
        Ok::<_, h2::Error>(())
    };
    Ok(frames::decode(chunks(receiving)).take_until(writing).boxed())
}

/// The stream of one channel.
pub(crate) struct ChannelStream {
    sending: SendStream<Bytes>,
    receiving: RecvStream,
}

impl ChannelStream {
    pub(crate) async fn open(links: &Links, to: &Owner, behalf: &Behalf, lane: Lane) -> Relayed<Self> {
        let (sending, receiving) = open(links, to, CHANNEL_PATH, behalf, lane).await?;
        Ok(Self { sending, receiving })
    }

    /// Carries frames until either end closes the channel. Returning resets the stream, if it is still open.
    pub(crate) async fn run(self, exchange: &Exchange, listener: &impl Listener) -> io::Result<()> {
        let Self { sending, receiving } = self;
        let mut reading = pin!(async {
            let mut frames = frames::decode(chunks(receiving));
            while let Some(frame) = frames.next().await {
                exchange.receive(frame?, listener);
            }
            Ok(())
        });
        tokio::select! {
            biased;
            written = write(sending, exchange) => written.map_err(io::Error::other)?,
            ended = with_own_waker(reading.as_mut()) => return ended,
        }
        // A reset would discard commands that are still on their way, such as a last read mark.
        timeout(CLOSE_TIMEOUT, reading).await?
    }
}

/// Writes all commands that wait as one chunk, whenever the stream's window is open.
async fn write(mut sending: SendStream<Bytes>, exchange: &Exchange) -> Result<(), h2::Error> {
    while poll_fn(|context| exchange.poll_unwritten(context)).await {
        writable(&mut sending).await?;
        sending.send_data(exchange.take_chunk(), false)?;
    }
    sending.send_data(Bytes::new(), true)
}

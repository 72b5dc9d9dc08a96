//! A client's socket, from its handshake to its last byte.
//!
//! One task per socket, in which a reader and a writer take turns:
//!
//! ```text
//! frames → reader → connection ─┐
//!                               │ the crate `client-node`
//! frames ← writer ← deliveries ─┘
//! ```
//!
//! The socket is not read while the client has too many commands in flight.

mod conn;
pub(crate) mod handshake;
mod input;
mod output;
mod reader;
mod settled;
mod websocket;
mod writer;

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::OptionFuture;
use futures::stream::{SplitSink, SplitStream};
use roomkeeper_client_node::{Connection, Deliveries, Ended, Refusal};
use roomkeeper_fair::with_own_waker;
use roomkeeper_net::{Progress, Traffic};
use roomkeeper_protocol::{CloseCode, Codec, Error, OwnerHint};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_tungstenite::tungstenite::Message;

use crate::metrics::Closed;
pub(crate) use conn::Conn;
pub(crate) use reader::frames;
pub(crate) use settled::settled;
pub(crate) use websocket::Socket;
pub(crate) use writer::{WriteError, Writer, to_message};

/// A socket that is being closed is cut off after this long without any progress.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Bytes that a closed client may still send before it is cut off.
const LINGER_BYTES: usize = 16 << 20;

/// What a socket is for.
pub(crate) enum Purpose {
    /// Runs the client's commands.
    Serve,
    /// Tells the client where the owner is.
    Redirect(OwnerHint),
    /// Tells the client why its handshake is refused: browsers show no other refusal to a page.
    Refusal(Error, CloseCode),
}

/// Serves a client's socket to its end. One task: reading and writing take turns in it.
///
/// An idle client costs the size of this future, so large and short-lived parts of it are boxed. Splitting moves the socket to the heap.
fn serve(
    socket: Socket,
    conn: Arc<Conn>,
    codec: Codec,
    connection: Connection,
    deliveries: Box<Deliveries>,
    purpose: Purpose,
) -> impl Future<Output = ()> {
    let traffic = socket.get_ref().traffic();
    serve_halves(socket.split(), traffic, conn, codec, connection, deliveries, Box::new(purpose))
}

async fn serve_halves(
    (sink, mut stream): (SplitSink<Socket, Message>, SplitStream<Socket>),
    traffic: Arc<Traffic>,
    conn: Arc<Conn>,
    codec: Codec,
    connection: Connection,
    deliveries: Box<Deliveries>,
    purpose: Box<Purpose>,
) {
    let mut writer = Writer::new(sink, Progress::new(traffic.clone()), conn.clone());
    let written = {
        let writing = writer.run(deliveries, codec);
        tokio::pin!(writing);
        let reading = async {
            match *purpose {
                Purpose::Serve => connection.serve(reader::requests(&mut stream, &conn, codec)).await,
                Purpose::Redirect(hint) => connection.redirect(hint),
                Purpose::Refusal(error, code) => {
                    let reason = error.tagged_message();
                    connection.refuse(Refusal { error, code, reason: reason.into() })
                }
            }
        };
        tokio::pin!(reading);
        tokio::select! {
            written = &mut writing => Some(written),
            ended = with_own_waker(reading) => match ended {
                Ended::Gone => None,
                // Everything queued is still written, up to the close frame.
                Ended::Closing => {
                    let written = Progress::new(traffic.clone()).wait(CLOSE_TIMEOUT, &mut writing).await;
                    Some(written.unwrap_or(Err(WriteError::Stalled)))
                }
            },
        }
    };
    Box::pin(finish(conn, writer, stream, written)).await;
}

/// Ends a socket. `written` is `None` if the client went first.
pub(crate) async fn finish(
    conn: Arc<Conn>,
    writer: Writer<SplitSink<Socket, Message>>,
    stream: SplitStream<Socket>,
    written: Option<Result<(), WriteError>>,
) {
    match written {
        Some(Ok(())) => {}
        None => conn.edge.metrics.closed(Closed::Gone),
        Some(Err(error)) => {
            conn.edge.metrics.closed(match error {
                WriteError::Socket(_) => Closed::Gone,
                WriteError::Stalled => Closed::Stalled,
                WriteError::Silent => Closed::Silent,
            });
            return tracing::debug!(%error, "a socket ended");
        }
    }
    let longest = conn.edge.rooms.config().write_stall;
    // Frees the client's connection slot and ends its presence now, however long its connection takes to end.
    drop(conn);
    let socket = writer.into_sink().reunite(stream).ok();
    OptionFuture::from(socket.map(|socket| close_gracefully(socket, longest))).await;
}

/// Completes the closing handshake, whichever side began it, within `longest`. Reads what the client has already
/// sent: closing a connection with unread bytes resets it, and the client would lose the last replies and the close
/// frame.
pub(crate) async fn close_gracefully(mut socket: Socket, longest: Duration) {
    let mut progress = Progress::new(socket.get_ref().traffic());
    let closing = async {
        let mut left = LINGER_BYTES;
        // Reading on also answers a close frame.
        while let Some(Ok(message)) = socket.next().await {
            left = left.saturating_sub(message.len().max(1));
            if left == 0 {
                return;
            }
        }
        let mut tcp = socket.into_inner();
        if tcp.shutdown().await.is_err() {
            return;
        }
        // On the heap, or every socket's task would be that much larger.
        let mut scratch = vec![0; 4096];
        while left > 0 {
            match tcp.read(&mut scratch).await {
                Ok(0) | Err(_) => return,
                Ok(read) => left = left.saturating_sub(read),
            }
        }
    };
    // A client that does not close is cut off.
    drop(tokio::time::timeout(longest, progress.wait(CLOSE_TIMEOUT, closing)).await);
}

//! A client's socket, from its handshake to its last byte.
//!
//! One task per socket, in which a reader and a writer take turns:
//!
//! ```text
//! frames → inbox → desk → lane (one room) → seat (its owner: here, or at another node)
//!                                             │ outcomes, subscriptions
//! frames ←──────── writer ←── outgoing ───────┘
//!                    └─── hub (what subscriptions pull: of this node's rooms, or of those that it follows)
//! ```
//!
//! Everything is bounded. Commands under way take units; if none are left, the socket is not read. A slow subscriber
//! has no queue but a position, and continues from the log. Pushes of another owner to this client alone take
//! permits; if none are left, that owner's socket is not read.

mod desk;
mod inbox;
mod settled;
mod writer;

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use roomkeeper_net::Connection;
use roomkeeper_net::Progress;
use roomkeeper_protocol::{CloseCode, Error, Limits, OwnerHint, Push};
use roomkeeper_types::RoomName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;

use crate::lane::{Conn, Lane, Outgoing, Upstreams};
use crate::metrics::Closed;
use crate::room::LocalRoom;
use desk::{ReadEnd, serve_room, serve_session};
use inbox::Inbox;
use writer::{WriteError, Writer};

pub(crate) use settled::settled;

/// A client's socket.
pub(crate) type Socket = WebSocketStream<Connection>;

/// A socket that is being closed is cut off after this long without any progress.
const CLOSE_PATIENCE: Duration = Duration::from_secs(2);
/// Bytes that a closed client may still send before it is cut off.
const LINGER_BYTES: usize = 16 << 20;
/// Small messages share a write of up to this many bytes.
const WRITE_BUFFER: usize = 16 << 10;
/// Longest message to a client: the longest frame from one, in base64 and with names around it.
const MESSAGE_MAX: usize = 16 << 20;

/// Longest reason of a close frame.
const REASON_BYTES_MAX: usize = 123;

/// What a socket is for.
pub(crate) enum Purpose {
    /// A room that this node owns.
    Room(LocalRoom),
    /// A room that another node owns; this one relays.
    FarRoom(RoomName),
    /// Any rooms.
    Session,
    /// Tells the client where the owner is.
    Redirect(OwnerHint),
    /// Tells the client why its handshake is refused: browsers show no other refusal to a page.
    Refusal(Error, CloseCode),
}

/// Serves a client's socket to its end. One task: reading and writing take turns in it.
pub(crate) async fn serve(
    socket: Socket,
    conn: Arc<Conn>,
    queue: UnboundedReceiver<Outgoing>,
    purpose: Purpose,
) {
    let traffic = socket.get_ref().traffic();
    let (sink, stream) = socket.split();
    let mut inbox = Inbox::new(stream, conn.clone());
    let mut writer = Writer::new(sink, Progress::new(traffic.clone()), conn.clone(), queue);
    let written = {
        let writing = writer.run();
        tokio::pin!(writing);
        let reading = async {
            match purpose {
                Purpose::Room(room) => {
                    serve_room(&conn, &mut inbox, &mut Lane::of_room(conn.clone(), room)).await
                }
                Purpose::FarRoom(room) => {
                    let upstreams = Upstreams::new(conn.clone());
                    serve_room(&conn, &mut inbox, &mut Lane::of_session(conn.clone(), room, upstreams)).await
                }
                Purpose::Session => serve_session(&conn, &mut inbox).await,
                Purpose::Redirect(hint) => {
                    conn.push(Push::Redirect(hint));
                    conn.send(Outgoing::Close(CloseCode::Moved, "the room has another owner".into()));
                    ReadEnd::Closing
                }
                Purpose::Refusal(error, code) => {
                    let reason =
                        error.message[..error.message.floor_char_boundary(REASON_BYTES_MAX)].to_owned();
                    conn.refuse(error);
                    conn.send(Outgoing::Close(code, reason.into()));
                    ReadEnd::Closing
                }
            }
        };
        let dismissal = async {
            tokio::select! {
                () = conn.edge.draining.dismissed() => conn.stop.cancel(),
                // Boxed: a socket's task is as large as its largest future.
                reason = Box::pin(conn.unproven()) => conn.end(CloseCode::Unauthorized, reason),
            }
            std::future::pending().await
        };
        tokio::select! {
            written = &mut writing => Some(written),
            () = dismissal => None,
            end = reading => match end {
                ReadEnd::Gone => None,
                // Everything queued is still written, up to the close frame.
                ReadEnd::Closing => {
                    let written = Progress::new(traffic.clone()).wait(CLOSE_PATIENCE, &mut writing).await;
                    Some(written.unwrap_or(Err(WriteError::Stalled)))
                }
            },
        }
    };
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
    let longest = conn.edge.config.write_stall;
    // Frees the client's place and ends its presence now, however long its connection takes to end.
    drop(conn);
    if let Ok(socket) = writer.into_sink().reunite(inbox.into_stream()) {
        Box::pin(see_off(socket, longest)).await;
    }
}

/// Completes the closing handshake, whichever side began it, within `longest`. Reads what the client has already
/// sent: closing a connection with unread bytes resets it, and the client would lose the last replies and the close
/// frame.
pub(crate) async fn see_off(mut socket: Socket, longest: Duration) {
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
    drop(tokio::time::timeout(longest, progress.wait(CLOSE_PATIENCE, closing)).await);
}

/// The settings of clients' sockets: small buffers, as most sockets are idle.
pub(crate) fn config(limits: &Limits) -> WebSocketConfig {
    let frame_max = limits.max_frame as usize;
    WebSocketConfig::default()
        .read_buffer_size(4 << 10)
        .write_buffer_size(WRITE_BUFFER)
        .max_write_buffer_size(WRITE_BUFFER + MESSAGE_MAX)
        .max_message_size(Some(frame_max))
        .max_frame_size(Some(frame_max))
}

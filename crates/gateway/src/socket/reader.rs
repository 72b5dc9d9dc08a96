//! The reading half of a socket: frames in, requests out.

use std::task::{Poll, ready};

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use roomkeeper_client_node::{Received, Refusal};
use roomkeeper_protocol::{CloseCode, Codec, Error, Frame, SizeLimit};
use tokio_tungstenite::tungstenite;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::error::ProtocolError;

use super::conn::Conn;

/// The requests in a socket's messages, until its client is gone.
pub(super) fn requests(
    messages: impl Stream<Item = Result<Message, tungstenite::Error>> + Unpin,
    conn: &Conn,
    codec: Codec,
) -> impl Stream<Item = Result<Received, Refusal>> + Unpin {
    frames(messages, conn).map_ok(move |frame| Received {
        request: codec.decode_request(&frame, &conn.client.limits()),
        bytes: frame.bytes().len(),
        is_metered: true,
    })
}

/// The messages with content.
pub(crate) fn frames(
    mut messages: impl Stream<Item = Result<Message, tungstenite::Error>> + Unpin,
    conn: &Conn,
) -> impl Stream<Item = Result<Frame, Refusal>> + Unpin {
    stream::poll_fn(move |context| {
        conn.set_reading(true);
        while let Some(message) = ready!(messages.poll_next_unpin(context)) {
            conn.note_alive();
            let frame = match message {
                Ok(Message::Text(text)) => Frame::Text(Bytes::from(text)),
                Ok(Message::Binary(bytes)) => Frame::Binary(bytes),
                // Pings are answered by the socket itself.
                Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_)) => continue,
                Ok(Message::Close(_)) => break,
                Err(error) => {
                    tracing::debug!(%error, "a socket cannot be read");
                    return Poll::Ready(refusal(&error).map(Err));
                }
            };
            conn.edge.metrics.bytes_received.inc_by(frame.bytes().len() as u64);
            conn.set_reading(false);
            return Poll::Ready(Some(Ok(frame)));
        }
        Poll::Ready(None)
    })
}

/// The rule that the client broke; `None` if it is just gone.
fn refusal(error: &tungstenite::Error) -> Option<Refusal> {
    match error {
        tungstenite::Error::Capacity(_) => Some(Refusal {
            error: Error::too_large(SizeLimit::Frame, "the frame is longer than max_frame"),
            code: CloseCode::TooLarge,
            reason: "frame too large".into(),
        }),
        tungstenite::Error::Protocol(ProtocolError::ResetWithoutClosingHandshake) => None,
        tungstenite::Error::Protocol(_) | tungstenite::Error::Utf8(_) => Some(Refusal {
            error: Error::bad_request(format!("the frame breaks the WebSocket protocol: {error}")),
            code: CloseCode::ProtocolError,
            reason: "protocol error".into(),
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use tokio_tungstenite::tungstenite::error::CapacityError;

    use super::*;

    #[test]
    fn socket_error_of_the_client_names_its_close_code() {
        let close = |error| refusal(&error).map(|refusal| refusal.code);
        let too_long = CapacityError::MessageTooLong { size: 9, max_size: 8 };
        assert_eq!(close(tungstenite::Error::Capacity(too_long)), Some(CloseCode::TooLarge));
        let unmasked = ProtocolError::UnmaskedFrameFromClient;
        assert_eq!(close(tungstenite::Error::Protocol(unmasked)), Some(CloseCode::ProtocolError));
        assert_eq!(close(tungstenite::Error::Utf8("x".into())), Some(CloseCode::ProtocolError));
        let reset = ProtocolError::ResetWithoutClosingHandshake;
        assert_eq!(close(tungstenite::Error::Protocol(reset)), None);
        assert_eq!(close(tungstenite::Error::ConnectionClosed), None);
    }
}

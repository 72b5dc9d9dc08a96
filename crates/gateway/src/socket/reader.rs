//! The reading half of a socket: frames in, commands out.

use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use roomkeeper_protocol::{CloseCode, Command, DecodeError, Error, Frame, Request, SizeLimit};
use roomkeeper_rooms::{Claim, Responder, units};
use tokio::time::Instant;
use tokio_tungstenite::tungstenite;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::error::ProtocolError;

use super::conn::Conn;

/// The reading half of a socket.
pub(super) struct Reader<S> {
    stream: S,
    conn: Arc<Conn>,
    /// Read, but not admitted yet.
    parked: Option<Parked>,
}

/// A frame that waits for its units.
struct Parked {
    request: Result<Request, DecodeError>,
    /// Whether its reply may be long.
    reads: bool,
    /// Whether it counts against what this node's clients may leave unread.
    is_charged: bool,
    /// Units that it needs.
    units: u32,
    bytes: usize,
}

/// What a socket brought.
#[expect(clippy::large_enum_variant, reason = "there is one at a time, and mostly it is a command")]
pub(crate) enum Input {
    /// A command, and the responder that answers it.
    Command(Command, Responder),
    /// The client is gone.
    Gone,
    /// The client broke the rules of the socket; the reply and the close frame are queued.
    Refused,
}

impl<S> Reader<S>
where
    S: Stream<Item = Result<Message, tungstenite::Error>> + Unpin,
{
    pub(super) fn new(stream: S, conn: Arc<Conn>) -> Self {
        Self { stream, conn, parked: None }
    }

    /// The next command, once its units are free. Until then nothing more is read, which holds up a client that does
    /// not read its replies. Answers frames that are not commands. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Input {
        loop {
            if let Some(Parked { units, request, .. }) = &self.parked {
                let kind = request.as_ref().ok().map(|request| request.command.kind());
                let claim = self.conn.client.admit(kind, *units).await;
                if let Some(parked) = self.parked.take()
                    && let Some(command) = self.unpark(parked, claim)
                {
                    return command;
                }
            }
            let Some(message) = self.stream.next().await else { return Input::Gone };
            self.conn.note_alive();
            match message {
                Ok(Message::Text(text)) => self.read(&Frame::Text(Bytes::from(text))),
                Ok(Message::Binary(bytes)) => self.read(&Frame::Binary(bytes)),
                Ok(Message::Close(_)) => return Input::Gone,
                // Pings are answered by the socket itself.
                Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_)) => {}
                Err(error) => return self.fail(&error),
            }
        }
    }

    /// The command of a frame that has its units. `None`: it is not a command, or exceeds a limit, and is answered.
    fn unpark(&self, parked: Parked, claim: Claim) -> Option<Input> {
        let now = Instant::now();
        let responder = |id, kind, charge| {
            let claim = if parked.reads { claim.with_long_reply(charge) } else { claim };
            Responder::new(id, (kind, now), self.conn.client.clone(), claim)
        };
        let limiter = &self.conn.edge.rooms.limiter;
        let admitted =
            self.conn.client.meter().map_or(Ok(()), |meter| limiter.command(meter, parked.bytes, now));
        let charged =
            admitted.and_then(|()| if parked.is_charged { self.conn.client.charge() } else { Ok(None) });
        match (parked.request, charged) {
            (Ok(Request { id, command }), Ok(charge)) => {
                let responder = responder(id, Some(command.kind()), charge);
                Some(Input::Command(command, responder))
            }
            (Ok(Request { id, command }), Err(exceeded)) => {
                responder(id, Some(command.kind()), None).answer(Err(exceeded.into()));
                None
            }
            (Err(refused), _) => {
                responder(refused.id, None, None).answer(Err(refused.error));
                None
            }
        }
    }

    fn read(&mut self, frame: &Frame) {
        self.conn.edge.metrics.bytes_received.inc_by(frame.bytes().len() as u64);
        // A relay's socket carries the commands of old and new clients.
        let limits = if self.conn.client.is_relay { self.conn.edge.limits(true) } else { self.conn.limits };
        let request = self.conn.codec.decode_request(frame, &limits);
        let command = request.as_ref().ok().map(|request| &request.command);
        let is_charged = matches!(
            command,
            Some(Command::History(_) | Command::Rooms(_) | Command::Presence(_) | Command::Grants(_))
        );
        // Most views are short, and many clients watch them at once when they come back.
        let reads = is_charged || matches!(command, Some(Command::Watch(_)));
        let bytes = frame.bytes().len();
        self.parked = Some(Parked { request, reads, is_charged, units: units(bytes, reads), bytes });
    }

    fn fail(&self, error: &tungstenite::Error) -> Input {
        let Some(refusal) = Refusal::of(error) else { return Input::Gone };
        tracing::debug!(%error, "a socket is refused");
        self.conn.client.refuse(refusal.error);
        self.conn.client.close_with(refusal.close, refusal.reason);
        Input::Refused
    }

    /// The stream, for the closing handshake.
    pub(crate) fn into_stream(self) -> S {
        self.stream
    }
}

/// Why a client's socket is closed.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Refusal {
    /// The reply, under number 0.
    pub(crate) error: Error,
    pub(crate) close: CloseCode,
    pub(crate) reason: &'static str,
}

impl Refusal {
    /// The rule that the client broke; `None` if it is just gone.
    pub(crate) fn of(error: &tungstenite::Error) -> Option<Self> {
        match error {
            tungstenite::Error::Capacity(_) => Some(Self {
                error: Error::too_large(SizeLimit::Frame, "the frame is longer than max_frame"),
                close: CloseCode::TooLarge,
                reason: "frame too large",
            }),
            tungstenite::Error::Protocol(ProtocolError::ResetWithoutClosingHandshake) => None,
            tungstenite::Error::Protocol(_) | tungstenite::Error::Utf8(_) => Some(Self {
                error: Error::bad_request(format!("the frame breaks the WebSocket protocol: {error}")),
                close: CloseCode::ProtocolError,
                reason: "protocol error",
            }),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio_tungstenite::tungstenite::error::CapacityError;

    use super::*;

    #[test]
    fn socket_error_of_the_client_names_its_close_code() {
        let close = |error| Refusal::of(&error).map(|refusal| refusal.close);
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

//! Encodes and decodes frames in both subprotocols.

use roomkeeper_protocol as current;
pub use roomkeeper_protocol::Frame;
use roomkeeper_types::RoomName;

use super::message::all;
use super::{CommandId, CommandKind, Error, Item, Limits, Push, Reply, Request, ServerFrame};

/// A frame that is no request, or no answer to one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("frame {id}: {error}")]
pub struct DecodeError {
    /// The command's number; 0 where the frame was not readable so far.
    pub id: CommandId,
    /// What to reply, under that number.
    pub error: Error,
}

impl From<current::DecodeError> for DecodeError {
    fn from(current::DecodeError { id, error }: current::DecodeError) -> Self {
        Self { id, error: error.into() }
    }
}

/// How a socket's frames are written; fixed by the subprotocol agreed at its handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Codec {
    /// Text frames of JSON: the default where the client offers no subprotocol.
    Json,
    /// Binary frames of protobuf.
    Proto,
}

impl Codec {
    /// Both, in the order of a server's preference.
    pub const ALL: [Self; 2] = [Self::Json, Self::Proto];

    pub(crate) const fn current(self) -> current::Codec {
        match self {
            Self::Json => current::Codec::Json,
            Self::Proto => current::Codec::Proto,
        }
    }

    /// The WebSocket subprotocol's name.
    #[must_use]
    pub const fn subprotocol(self) -> &'static str {
        self.current().subprotocol()
    }

    /// The codec of a subprotocol's name.
    #[must_use]
    pub fn from_subprotocol(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|codec| codec.subprotocol() == name)
    }

    /// Reads and checks a client's frame.
    ///
    /// # Errors
    /// `bad_request` or `too_large` under the command's number, or under 0 where the frame has none.
    pub fn decode_request(self, frame: &Frame, limits: &Limits) -> Result<Request, DecodeError> {
        let current::Request { id, command } = self.current().decode_request(frame, limits)?;
        Ok(Request { id, command: command.try_into().map_err(|error| DecodeError { id, error })? })
    }

    /// The one reply to a command.
    #[must_use]
    pub fn encode_reply(self, id: CommandId, reply: &Result<Reply, Error>) -> Frame {
        self.current().encode_reply(id, &reply.clone().map(Into::into).map_err(Into::into))
    }

    /// A push.
    #[must_use]
    pub fn encode_push(self, push: &Push) -> Frame {
        self.current().encode_push(&push.clone().into())
    }

    /// A `messages` push of these items.
    #[must_use]
    pub fn encode_messages(self, room: &RoomName, items: &[Item]) -> Frame {
        self.current().encode_messages(room, &all::<_, current::Item>(items.to_vec()))
    }

    /// A `sync` push of these items.
    #[must_use]
    pub fn encode_sync(self, room: &RoomName, items: &[Item]) -> Frame {
        self.current().encode_sync(room, &all::<_, current::Item>(items.to_vec()))
    }

    /// A client's frame. Nothing is checked: the server will.
    #[must_use]
    pub fn encode_request(self, request: &Request) -> Frame {
        self.current().encode_request(&request.clone().into())
    }

    /// Reads a server's frame. `None` is a frame to ignore: an unknown push, or a reply to an unknown command.
    ///
    /// `sent` says which command had a number: a JSON reply does not name its command.
    ///
    /// # Errors
    /// `bad_request` that says what is wrong, under the reply's number, or 0 for a push or an unreadable frame.
    pub fn decode_server(
        self,
        frame: &Frame,
        sent: impl FnOnce(CommandId) -> Option<CommandKind>,
    ) -> Result<Option<ServerFrame>, DecodeError> {
        let frame = self.current().decode_server(frame, |id| sent(id).map(CommandKind::current))?;
        Ok(frame.and_then(|frame| match frame {
            current::ServerFrame::Push(push) => push.try_into().ok().map(ServerFrame::Push),
            current::ServerFrame::Reply(id, Err(error)) => Some(ServerFrame::Reply(id, Err(error.into()))),
            current::ServerFrame::Reply(id, Ok(reply)) => {
                reply.try_into().ok().map(|reply| ServerFrame::Reply(id, Ok(reply)))
            }
        }))
    }
}

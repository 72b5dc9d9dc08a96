//! The bodies of REST: the same JSON objects as on the socket, without the frame around them.

use bytes::Bytes;
use roomkeeper_protocol as current;
pub use roomkeeper_protocol::{
    decode_error_json, decode_hold_json, decode_options_json, decode_signal_json, encode_error_json,
    encode_redirect_json,
};

use super::command::check_access;
use super::{Command, CommandKind, Commit, Create, Error, Limits, Publish, Reply, RoomSummary};

/// Reads and checks the body of a publish.
///
/// # Errors
/// `bad_request` or `too_large`, as for the command.
pub fn decode_publish_json(body: &Bytes, limits: &Limits) -> Result<Publish, Error> {
    current::decode_publish_json(body, limits).map(Into::into)
}

/// Reads and checks the body of a commit.
///
/// # Errors
/// `bad_request`, as for the command.
pub fn decode_commit_json(body: &Bytes) -> Result<Commit, Error> {
    current::decode_commit_json(body).map(Into::into)
}

/// Reads and checks the body of a create; an empty body asks for the defaults.
///
/// # Errors
/// `bad_request`, as for the command.
pub fn decode_create_json(body: &Bytes) -> Result<Create, Error> {
    let create = current::decode_create_json(body)?;
    check_access(&create)?;
    Ok(create.into())
}

/// The body of a request: the command's object. The path names the room.
#[must_use]
pub fn encode_command_json(command: &Command) -> Bytes {
    current::encode_command_json(&command.clone().into())
}

/// The `ok` object of a reply.
#[must_use]
pub fn encode_reply_json(reply: &Reply) -> Bytes {
    current::encode_reply_json(&reply.clone().into())
}

/// One room, as a list has it.
#[must_use]
pub fn encode_room_json(summary: &RoomSummary) -> Bytes {
    current::encode_room_json(&summary.clone().into())
}

/// Reads what [`encode_reply_json`] wrote, for the command that was asked.
///
/// # Errors
/// `bad_request` that says what is wrong with the body.
pub fn decode_reply_json(kind: CommandKind, body: &Bytes) -> Result<Reply, Error> {
    current::decode_reply_json(kind.current(), body)?.try_into()
}

//! The bodies of REST: the same JSON objects as on the socket, without the frame around them.

use bytes::Bytes;
use roomkeeper_protocol as current;
pub use roomkeeper_protocol::encode_redirect_json;
use roomkeeper_types::OptionsChange;

use super::command::check_access;
use super::{
    Command, CommandKind, Commit, Create, Error, HoldRef, Limits, Publish, Reply, RoomSummary, Signal,
};

/// Reads and checks the body of a publish.
///
/// # Errors
/// `bad_request` or `too_large`, as for the command.
pub fn decode_publish_json(body: &Bytes, limits: &Limits) -> Result<Publish, Error> {
    Ok(current::decode_publish_json(body, limits)?.into())
}

/// Reads and checks the body of a commit.
///
/// # Errors
/// `bad_request`, as for the command.
pub fn decode_commit_json(body: &Bytes) -> Result<Commit, Error> {
    Ok(current::decode_commit_json(body)?.into())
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

/// Reads and checks the body of a confirm or a rollback.
///
/// # Errors
/// `bad_request` or `too_large`, as for the command.
pub fn decode_hold_json(body: &Bytes, limits: &Limits) -> Result<HoldRef, Error> {
    Ok(current::decode_hold_json(body, limits)?)
}

/// Reads and checks the body of a change of a room's options.
///
/// # Errors
/// `bad_request`.
pub fn decode_options_json(body: &Bytes) -> Result<OptionsChange, Error> {
    Ok(current::decode_options_json(body)?)
}

/// Reads and checks the body of a signal.
///
/// # Errors
/// `bad_request` or `too_large`, as for the command.
pub fn decode_signal_json(body: &Bytes, limits: &Limits) -> Result<Signal, Error> {
    Ok(current::decode_signal_json(body, limits)?)
}

/// The body of an HTTP error answer.
#[must_use]
pub fn encode_error_json(error: &Error) -> Bytes {
    current::encode_error_json(&error.clone().into())
}

/// Reads what [`encode_error_json`] wrote.
///
/// # Errors
/// `bad_request` that says what is wrong with the body.
pub fn decode_error_json(body: &Bytes) -> Result<Error, Error> {
    Ok(current::decode_error_json(body)?.into())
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

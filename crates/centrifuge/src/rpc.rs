//! `rpc`: one of our commands, named by the method, with its fields as JSON.

use roomkeeper_protocol::{Codec, Command, CommandKind, Error, Frame, Limits};
use serde_json::value::RawValue;

use crate::wire::{self, RpcRequest};

/// The command of a call.
///
/// # Errors
/// There is no such method, or the data does not suit it.
pub fn command(RpcRequest { method, data }: &RpcRequest, limits: &Limits) -> Result<Command, wire::Error> {
    let kind = match method.as_str() {
        "edit" | "redact" => Some(CommandKind::Publish),
        name => CommandKind::from_name(name),
    };
    if !kind.is_some_and(is_callable) {
        return Err(wire::Error::not_available("this method"));
    }
    let fields: &RawValue = serde_json::from_slice(if data.is_empty() { b"{}" } else { data })
        .map_err(|error| Error::bad_request(format!("data: expected JSON: {error}")))?;
    let frame = Frame::Text(format!(r#"{{"id":1,"{method}":{fields}}}"#).into());
    Ok(Codec::Json.decode_request(&frame, limits).map_err(|unreadable| unreadable.error)?.command)
}

/// Whether a command leaves the connection's identity and subscriptions alone.
const fn is_callable(kind: CommandKind) -> bool {
    match kind {
        CommandKind::Publish
        | CommandKind::Signal
        | CommandKind::History
        | CommandKind::Page
        | CommandKind::Commit
        | CommandKind::Presence
        | CommandKind::Rooms
        | CommandKind::Create
        | CommandKind::Delete
        | CommandKind::Confirm
        | CommandKind::Rollback
        | CommandKind::Grant
        | CommandKind::Revoke
        | CommandKind::Grants
        | CommandKind::Describe
        | CommandKind::Notify
        | CommandKind::Restrict
        | CommandKind::Unread
        | CommandKind::Search
        | CommandKind::Links
        | CommandKind::Life => true,
        CommandKind::Hello
        | CommandKind::Heartbeat
        | CommandKind::Join
        | CommandKind::Leave
        | CommandKind::Credit
        | CommandKind::Watch
        | CommandKind::Unwatch
        | CommandKind::Summaries => false,
    }
}

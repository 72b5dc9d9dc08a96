//! Turns drafts into a publish, and sends one over HTTP.

use reqwest::Method;
use roomkeeper_protocol::{
    self as protocol, Command, CommandKind, Publish, PublishOk, Reply, RoomRef, encode_command_json,
};
use roomkeeper_types::RoomName;

use crate::rest::{Purpose, reply_to};
use crate::room::wrong_reply;
use crate::{Client, Draft, Error};

/// A publish of these drafts. The wire has one kind for all of them, so mixed kinds are refused here.
pub(crate) fn publish_of(drafts: Vec<Draft>) -> Result<Publish, Error> {
    if drafts.array_windows().any(|[one, next]| one.attributes.kind != next.attributes.kind) {
        let text = "drafts: expected only messages, only edits or only redactions";
        return Err(protocol::Error::bad_request(text).into());
    }
    let messages = drafts.into_iter().map(Draft::into_message).collect();
    Ok(Publish { room: RoomRef::default(), messages, expect: None, hold_ms: None, timeout_ms: None })
}

impl Client {
    /// Appends drafts like [`Room::publish`](crate::Room::publish), but without a socket.
    ///
    /// # Errors
    /// As [`Room::publish`](crate::Room::publish).
    pub async fn publish(&self, room: &RoomName, drafts: Vec<Draft>) -> Result<PublishOk, Error> {
        let command = Command::Publish(publish_of(drafts)?);
        let route = match command.name() {
            "publish" => "messages",
            edit_or_redact => edit_or_redact,
        };
        let path = format!("/v1/rooms/{}/{route}", room.in_path());
        let answer =
            self.send_any(Purpose::Write, Method::POST, &path, &encode_command_json(&command)).await?;
        match reply_to(CommandKind::Publish, &answer)? {
            Reply::Publish(ok) => Ok(ok),
            other => Err(wrong_reply("publish", &other)),
        }
    }
}

//! Encodes the events `room.unread` and `room.cleared`.

use ring::digest::{SHA256, digest};
use roomkeeper_delivery::fanout::to_protocol;
use roomkeeper_protocol::{CurrentMessage, Relations, encode_message_json};
use roomkeeper_room::read;
use roomkeeper_types::{LifeId, Offset, RoomName, Timestamp, UserId};
use serde::Serialize;
use serde_json::value::RawValue;

use super::decision::Decision;
use crate::request::{Event, sign};
use crate::transport::Request;
use crate::webhook::Webhook;

/// Bytes of the hash that make a room's tag. Web Push allows 32 characters.
const TAG_BYTES: usize = 8;

/// A notification that no longer applies.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Cleared {
    pub(crate) user: UserId,
    pub(super) offset: Offset,
}

#[derive(Serialize)]
struct Data<'a, U> {
    room: &'a RoomName,
    life: LifeId,
    tag: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    meta: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    messages: Vec<Box<RawValue>>,
    users: &'a [U],
}

pub(crate) fn unread(
    webhook: &Webhook,
    (room, life): (&RoomName, LifeId),
    decision: &Decision,
    now: Timestamp,
) -> serde_json::Result<Request> {
    let meta = decision.meta.as_ref().map(|meta| serde_json::from_slice(meta)).transpose()?;
    let messages = decision.messages.values().map(encode_message).collect::<Result<_, _>>()?;
    let data = Data { room, life, tag: tag(room), meta, messages, users: &decision.recipients[..] };
    let users: Vec<_> = decision.recipients.iter().map(|it| (&it.user, it.offset)).collect();
    let mut name = format!("unread {life} {}", serde_json::to_string(&users)?);
    name.extend(decision.recipients.iter().filter_map(|it| Some(format!(" {}", it.replaces?))));
    sign(webhook, &name, &Event::new("room.unread", now, data), now)
}

pub(crate) fn cleared(
    webhook: &Webhook,
    (room, life): (&RoomName, LifeId),
    users: &[Cleared],
    now: Timestamp,
) -> serde_json::Result<Request> {
    let data = Data { room, life, tag: tag(room), meta: None, messages: Vec::new(), users };
    let name = format!("cleared {life} {}", serde_json::to_string(users)?);
    sign(webhook, &name, &Event::new("room.cleared", now, data), now)
}

fn encode_message(message: &read::CurrentMessage) -> serde_json::Result<Box<RawValue>> {
    let relations = Relations {
        edited: message.edited,
        parts: message.parts.clone(),
        progress: message.progress,
        ..Relations::default()
    };
    let message = CurrentMessage { item: to_protocol(message.item.clone()), relations };
    serde_json::from_slice(&encode_message_json(&message))
}

fn tag(room: &RoomName) -> String {
    let hash = digest(&SHA256, room.as_str().as_bytes());
    let number =
        hash.as_ref()[..TAG_BYTES].iter().fold(0, |number: u64, byte| (number << 8) | u64::from(*byte));
    format!("{number:016x}")
}

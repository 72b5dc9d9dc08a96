//! Encodes a batch, and gives each event its id and signature.

use std::time::{Duration, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest::{SHA256, digest};
use roomkeeper_delivery::fanout::to_protocol;
use roomkeeper_protocol::{HistoryOk, Reply, encode_reply_json};
use roomkeeper_room::DeletedRoom;
use roomkeeper_types::{LifeId, MessageId, Offset, RoomName, Timestamp, Via};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};

use crate::returned::label;
use crate::rows::Batch;
use crate::transport::Request;
use crate::webhook::Webhook;

/// Bytes of the hash that make a request's id.
const ID_BYTES: usize = 18;

#[derive(Serialize)]
pub(crate) struct Event<D> {
    r#type: &'static str,
    timestamp: String,
    data: D,
}

impl<D> Event<D> {
    pub(crate) fn new(r#type: &'static str, time: Timestamp, data: D) -> Self {
        let time = UNIX_EPOCH + Duration::from_millis(time.millis());
        Self { r#type, timestamp: humantime::format_rfc3339_millis(time).to_string(), data }
    }
}

#[derive(Serialize)]
struct Data<'a> {
    room: &'a RoomName,
    life: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    missed: Option<Missed>,
    items: &'a RawValue,
}

/// The part of a `history` reply that a request carries. Only the protocol's codec can encode items.
#[derive(Deserialize)]
struct History<'a> {
    #[serde(borrow)]
    items: &'a RawValue,
}

/// Both inclusive.
#[derive(Serialize)]
struct Missed {
    first: Offset,
    last: Offset,
}

/// The id depends only on the webhook, the room's life and the offsets. It is equal on every node, and never names other items.
pub(crate) fn build(
    webhook: &Webhook,
    (room, life, returned): (&RoomName, LifeId, Option<Timestamp>),
    batch: Batch,
    now: Timestamp,
) -> serde_json::Result<Request> {
    let life = label(life, returned);
    let name = format!("{life} {} {} {}", batch.missed.start, batch.missed.end, batch.end());
    let next = batch.end();
    let Batch { missed, items, deletion, .. } = batch;
    // An import may name any time, and RFC 3339 has four digits for the year.
    let time = items.first().map_or(now, |item| item.time.min(now));
    let missed =
        (!missed.is_empty()).then(|| Missed { first: missed.start, last: Offset(missed.end.get() - 1) });
    if let Some(deleted) = deletion {
        let items = to_raw_value(&[deletion_item(&deleted)])?;
        let data = Data { room, life: label(deleted.life, deleted.returned), missed, items: &items };
        return sign(webhook, &name, &Event::new("room.items", deleted.time.min(now), data), now);
    }
    let items = items.into_iter().map(to_protocol).collect();
    let history = encode_reply_json(&Reply::History(HistoryOk { items, next, more_held: false }));
    let data = Data { room, life, missed, items: serde_json::from_slice::<History<'_>>(&history)?.items };
    sign(webhook, &name, &Event::new("room.items", time, data), now)
}

/// A deletion is an item and not another type of event, because receivers skip only kinds that they do not know.
fn deletion_item(room: &DeletedRoom) -> Value {
    // A life that was undeleted may be deleted again.
    let seed =
        u128::from_be_bytes(room.life.to_bytes()) ^ u128::from(room.returned.map_or(0, Timestamp::millis));
    json!({
        "offset": room.next,
        "epoch": room.epoch,
        "id": MessageId::from_random(seed.to_be_bytes()),
        "from": room.name,
        "via": Via::Room,
        "time": room.time,
        "kind": "deletion",
    })
}

/// The request's id is a hash of the webhook and of `name`.
pub(crate) fn sign(
    webhook: &Webhook,
    name: &str,
    event: &impl Serialize,
    now: Timestamp,
) -> serde_json::Result<Request> {
    let hash = digest(&SHA256, format!("{:x} {name}", webhook.id).as_bytes());
    let id = format!("msg_{}", URL_SAFE_NO_PAD.encode(&hash.as_ref()[..ID_BYTES]));
    Ok(Request::new(webhook.secrets(now), id, now.millis(), serde_json::to_vec(event)?.into()))
}

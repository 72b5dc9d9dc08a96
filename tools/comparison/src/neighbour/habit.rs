//! The most expensive legal commands, and the rooms that make them so. `gateway/tests/gateway/costs/table.rs` counts their costs.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use anyhow::{Result, ensure};
use parking_lot::Mutex;
use serde_json::{Value, json};
use uuid::Builder;

use super::client::Client;

const PARTS: usize = 4_096;
/// The size of a part with which a stream reaches its largest size.
const LARGE_PART_BYTES: usize = 230;
const LARGE_BYTES: usize = 65_000;
/// More than one command may edit.
const LARGE_MESSAGES: usize = 75;
/// More than a summary counts.
const SHORT_MESSAGES: usize = 11_000;
/// More parts than one page may have.
const LONG_STREAMS: usize = 4;
const LISTED_ROOMS: usize = 1_000;
const BATCH_BYTES: usize = 1_000_000;
const BATCH_MESSAGES: usize = 1_000;
/// What a message adds to a frame besides its content, at most.
const ENVELOPE_BYTES: usize = 150;
/// The content of a full room's last message.
const LAST_TEXT: &str = "the end of the backlog";

/// What every connection repeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Habit {
    /// Reads the page with the most rows.
    LongPage,
    /// Reads the page with the most bytes.
    LargePage,
    /// Asks for that page, and never reads it.
    Stall,
    /// Watches a summary with many unread items, and ends the watch.
    Summary,
    /// Lists the rooms with all details.
    List,
    /// Joins from the beginning, reads the whole backlog, and leaves.
    Backlog,
    /// Edits more large messages than one command may, which is refused after they are read.
    Edit,
    /// Redacts a long stream. When none is left, it writes one first.
    Redact,
}

impl Habit {
    /// `Redact` is last, because it changes the rooms.
    pub(super) const ALL: [Self; 8] = [
        Self::LongPage,
        Self::LargePage,
        Self::Stall,
        Self::Summary,
        Self::List,
        Self::Backlog,
        Self::Edit,
        Self::Redact,
    ];

    pub(super) async fn repeat(self, mut client: Client, room: Arc<Room>) -> Result<!> {
        loop {
            self.perform(&mut client, &room).await?;
            if self != Self::Stall {
                client.counts.served.fetch_add(1, Ordering::Relaxed);
            }
        }
    }

    async fn perform(self, client: &mut Client, room: &Room) -> Result<()> {
        let name = &room.name;
        let large_page = json!({ "room": name, "from": { "id": room.large_stream }, "direction": "around" });
        match self {
            Self::LongPage => client.ok("page", &json!({ "room": name, "from": "latest" })).await,
            Self::LargePage => client.ok("page", &large_page).await,
            Self::Stall => client.send_unread("page", &large_page).await,
            Self::Summary => {
                let summary = json!({ "room": name, "view": "~cluster:summary" });
                client.ok("watch", &summary).await?;
                client.ok("unwatch", &summary).await
            }
            Self::List => {
                client
                    .ok(
                        "rooms",
                        &json!({ "limit": LISTED_ROOMS, "page": 100, "last": true, "consumer": "c" }),
                    )
                    .await
            }
            Self::Backlog => {
                client.join(&json!({ "room": name, "from": "beginning" }), has_last_message).await?;
                client.ok("leave", &json!({ "room": name })).await
            }
            Self::Edit => {
                let edits: Vec<_> = room
                    .large_messages
                    .iter()
                    .map(|id| json!({ "id": new_id(), "ref": id, "data": 1 }))
                    .collect();
                let refusal = client.call("edit", &json!({ "room": name, "messages": edits })).await?;
                let is_too_large = refusal.as_ref().is_some_and(|refusal| refusal.code == "too_large");
                ensure!(is_too_large, "the edit ended with {refusal:?} instead of too_large");
                Ok(())
            }
            Self::Redact => {
                let written = room.streams.lock().pop();
                let stream = match written {
                    Some(stream) => stream,
                    None => write_stream(client, name, 1).await?,
                };
                client
                    .ok("redact", &json!({ "room": name, "messages": [{ "id": new_id(), "ref": stream }] }))
                    .await
            }
        }
    }
}

/// A room with large messages, many short ones, a large stream and long streams, in this order.
pub(super) struct Room {
    pub(super) name: String,
    large_messages: Vec<String>,
    large_stream: String,
    /// The streams that nobody has begun to redact.
    streams: Mutex<Vec<String>>,
}

impl Room {
    pub(super) async fn fill(name: String, client: &mut Client) -> Result<Self> {
        let large_messages =
            publish(client, &name, LARGE_MESSAGES, &"x".repeat(LARGE_BYTES), &json!({})).await?;
        publish(client, &name, SHORT_MESSAGES, "x", &json!({})).await?;
        let large_stream = write_stream(client, &name, LARGE_PART_BYTES).await?;
        let mut streams = vec![large_stream.clone()];
        for _ in 0..LONG_STREAMS {
            streams.push(write_stream(client, &name, 1).await?);
        }
        publish(client, &name, 1, LAST_TEXT, &json!({})).await?;
        Ok(Self { name, large_messages, large_stream, streams: Mutex::new(streams) })
    }
}

/// Creates the rooms that fill a list.
pub(super) async fn create_small_rooms(client: &mut Client) -> Result<()> {
    for number in 0..LISTED_ROOMS {
        publish(client, &format!("small.{number}"), 1, "x", &json!({})).await?;
    }
    Ok(())
}

/// Writes a stream with the most parts, and returns its id.
async fn write_stream(client: &mut Client, room: &str, part_bytes: usize) -> Result<String> {
    let stream = publish(client, room, 1, "x", &json!({ "stream": "open" })).await?.remove(0);
    publish(client, room, PARTS, &"x".repeat(part_bytes), &json!({ "stream": "part", "ref": stream }))
        .await?;
    Ok(stream)
}

/// Publishes equal messages with these further fields, and returns their ids.
async fn publish(
    client: &mut Client,
    room: &str,
    count: usize,
    text: &str,
    fields: &Value,
) -> Result<Vec<String>> {
    let ids: Vec<_> = (0..count).map(|_| new_id()).collect();
    for batch in ids.chunks(BATCH_MESSAGES.min(BATCH_BYTES / (text.len() + ENVELOPE_BYTES))) {
        let mut messages = vec![fields.clone(); batch.len()];
        for (message, id) in messages.iter_mut().zip(batch) {
            message["id"] = id.as_str().into();
            message["data"] = text.into();
        }
        let command = json!({ "room": room, "messages": messages });
        client.ok("publish", &command).await?;
    }
    Ok(ids)
}

fn has_last_message(frame: &[u8]) -> bool {
    memchr::memmem::find(frame, LAST_TEXT.as_bytes()).is_some()
}

fn new_id() -> String {
    Builder::from_random_bytes(rand::random()).into_uuid().to_string()
}

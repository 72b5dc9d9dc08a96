//! The bodies of Centrifugo's HTTP API. Results keep their default values.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use roomkeeper_protocol::{Error, Reply, RoomRef};
use roomkeeper_types::{MessageId, RoomName};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::order::Order;
use crate::wire::{
    self, ChannelRequest, Empty, HistoryRequest, HistoryResult, OVERHEAD_BYTES, PresenceResult,
    PresenceStatsResult, Publication, or_default, read_body, read_inline,
};
use crate::{Runner, publication, runner};

/// Most channels of a broadcast.
const CHANNELS_MAX: usize = 1_000;

/// A request.
#[allow(missing_docs, reason = "named as the methods")]
pub enum Request {
    Publish(String, Message),
    Broadcast(Vec<String>, Message),
    History(HistoryRequest),
    Presence(ChannelRequest),
    PresenceStats(ChannelRequest),
    HistoryRemove(ChannelRequest),
    /// `subscribe`, `unsubscribe` or `disconnect`.
    Order(Order),
}

/// The result of a request.
#[derive(Serialize)]
#[serde(untagged)]
#[allow(missing_docs, reason = "named as in the API")]
pub enum Outcome {
    Publish { offset: u64, epoch: String },
    Broadcast { responses: Vec<Response> },
    History(HistoryResult),
    Presence(PresenceResult),
    PresenceStats(PresenceStatsResult),
    Done(Empty),
}

/// The body of a response.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "named as in the API")]
pub enum Response {
    Result(Outcome),
    Error(wire::Error),
}

impl From<Result<Outcome, Error>> for Response {
    fn from(result: Result<Outcome, Error>) -> Self {
        result.map_or_else(|error| Self::Error(error.into()), Self::Result)
    }
}

impl Response {
    /// About how many bytes it has, if it can be much longer than its request.
    #[must_use]
    pub fn long_size(&self) -> Option<usize> {
        match self {
            Self::Result(Outcome::History(history)) => {
                Some(history.publications.iter().map(Publication::size).sum())
            }
            Self::Result(Outcome::Presence(members)) => Some(members.presence.len() * OVERHEAD_BYTES),
            Self::Result(
                Outcome::Publish { .. }
                | Outcome::Broadcast { .. }
                | Outcome::PresenceStats(_)
                | Outcome::Done(_),
            )
            | Self::Error(_) => None,
        }
    }
}

impl Request {
    /// Reads the body of a method.
    ///
    /// # Errors
    /// There is no such method, or the body does not suit it.
    pub fn decode(method: &str, body: &[u8]) -> Result<Self, wire::Error> {
        #[derive(Deserialize)]
        struct Channels {
            channels: Vec<String>,
        }
        Ok(match method {
            "publish" => Self::Publish(read_body::<ChannelRequest>(body)?.channel, Message::decode(body)?),
            "broadcast" => {
                let Channels { channels } = read_body(body)?;
                if !(1..=CHANNELS_MAX).contains(&channels.len()) {
                    return Err(Error::bad_request(format!("channels: expected 1 to {CHANNELS_MAX}")).into());
                }
                Self::Broadcast(channels, Message::decode(body)?)
            }
            "history" => Self::History(read_body(body)?),
            "presence" => Self::Presence(read_body(body)?),
            "presence_stats" => Self::PresenceStats(read_body(body)?),
            "history_remove" => Self::HistoryRemove(read_body(body)?),
            "subscribe" => Self::Order(Order::subscribe(body)?),
            "unsubscribe" => Self::Order(Order::unsubscribe(body)?),
            "disconnect" => Self::Order(Order::disconnect(body)?),
            _ => return Err(wire::Error::not_available("this method")),
        })
    }
}

/// The message of a publish or a broadcast.
pub struct Message {
    data: Bytes,
    idempotency_key: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct MessageFields {
    #[serde(deserialize_with = "read_inline")]
    data: Bytes,
    #[serde(deserialize_with = "or_default")]
    b64data: String,
    #[serde(deserialize_with = "or_default")]
    idempotency_key: String,
    #[serde(deserialize_with = "or_default")]
    skip_history: bool,
    #[serde(deserialize_with = "or_default")]
    tags: BTreeMap<String, IgnoredAny>,
    #[serde(deserialize_with = "or_default")]
    version: u64,
}

impl Message {
    fn decode(body: &[u8]) -> Result<Self, Error> {
        let MessageFields { data, b64data, idempotency_key, skip_history, tags, version } = read_body(body)?;
        if skip_history {
            return Err(Error::bad_request(
                "skip_history: every message is stored; set the room's retention",
            ));
        }
        if !tags.is_empty() || version != 0 {
            return Err(Error::bad_request("tags and version are not stored: put them into data"));
        }
        let data = match b64data.is_empty() {
            true => data,
            false => STANDARD
                .decode(b64data)
                .map_err(|error| Error::bad_request(format!("b64data: {error}")))?
                .into(),
        };
        if data.is_empty() {
            return Err(Error::bad_request("expected data or b64data"));
        }
        Ok(Self { data, idempotency_key })
    }

    /// The id that its idempotency key stands for. Must never change, as retries span upgrades.
    #[must_use]
    pub fn id_in(&self, room: &RoomName) -> Option<MessageId> {
        let key = Some(&self.idempotency_key).filter(|key| !key.is_empty())?;
        let hash = Sha256::digest(format!("{room}\n{key}"));
        Some(MessageId(uuid::Builder::from_custom_bytes(*hash.first_chunk()?).into_uuid().into_bytes()))
    }

    /// Publishes it, and returns its offset.
    ///
    /// # Errors
    /// As `publish`.
    pub async fn publish(&self, runner: &impl Runner, room: &RoomName, id: MessageId) -> Result<u64, Error> {
        let named = RoomRef { room: Some(room.clone()), life: None };
        let offsets = match runner.run(publication::publish(named, id, self.data.clone())).await? {
            Reply::Publish(published) => published.offsets,
            other => unreachable!("publish is answered by {:?}", other.kind()),
        };
        Ok(offsets.first().map_or(0, |offset| offset.get()))
    }
}

/// The epoch of a room's positions.
///
/// # Errors
/// As `life`.
pub async fn epoch(runner: &impl Runner, room: &RoomName) -> Result<String, Error> {
    Ok(runner.epoch(&(&runner::life(runner, room).await?).into()))
}

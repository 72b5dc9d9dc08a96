//! The requests of Centrifugo's HTTP API that act on a user's open sockets: `subscribe`, `unsubscribe` and `disconnect`.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use roomkeeper_protocol::Error;
use roomkeeper_types::{RoomName, UserId};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::channel;
use crate::codes::Disconnect;
use crate::wire::{Position, or_default, read_body};

/// The close codes that Centrifuge's SDKs take as advice.
const CLOSE_CODES: RangeInclusive<u16> = 3000..=4999;
/// Fields that would narrow or widen the set of sockets.
const UNSUPPORTED_SELECTORS: [&str; 3] = ["session", "label_filter", "all_users"];
const UNSUPPORTED_OPTIONS: [&str; 5] = ["expire_at", "info", "b64info", "b64data", "override"];

/// What some sockets of one user have to do. Nodes of format 5 send it to each other as JSON.
#[derive(Debug, Serialize, Deserialize)]
pub struct Order {
    /// The user.
    pub user: UserId,
    /// Only the socket with this id.
    client: Option<String>,
    /// The ids of sockets that are exempt.
    whitelist: Vec<String>,
    /// What they do.
    pub action: Action,
}

/// What a socket has to do.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Begin a server-side subscription.
    Subscribe {
        /// Its room.
        room: RoomName,
        /// JSON for the client, or empty.
        data: String,
        /// The position after which it starts; `None`: the end.
        since: Option<Position>,
    },
    /// End the subscription to this room; `None`: to all.
    Unsubscribe(Option<RoomName>),
    /// Close.
    Disconnect {
        /// Tells the SDK whether to reconnect.
        code: u16,
        /// For people.
        reason: String,
    },
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields<'b> {
    user: Option<String>,
    #[serde(deserialize_with = "or_default")]
    client: String,
    #[serde(deserialize_with = "or_default")]
    whitelist: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    channel: String,
    #[serde(borrow)]
    data: Option<&'b RawValue>,
    recover_since: Option<Position>,
    #[serde(deserialize_with = "or_default")]
    disconnect: Advice,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Advice {
    #[serde(deserialize_with = "or_default")]
    code: u16,
    #[serde(deserialize_with = "or_default")]
    reason: String,
}

impl Order {
    pub(crate) fn subscribe(body: &[u8]) -> Result<Self, Error> {
        refuse(body, &UNSUPPORTED_OPTIONS)?;
        Self::decode(body, |fields| {
            if fields.channel.is_empty() {
                return Err(Error::bad_request("channel: required"));
            }
            Ok(Action::Subscribe {
                room: channel::room(&fields.channel)?,
                data: fields.data.map_or("", RawValue::get).to_owned(),
                since: fields.recover_since.clone(),
            })
        })
    }

    pub(crate) fn unsubscribe(body: &[u8]) -> Result<Self, Error> {
        Self::decode(body, |fields| {
            let name = Some(fields.channel.as_str()).filter(|name| !name.is_empty());
            Ok(Action::Unsubscribe(name.map(channel::room).transpose()?))
        })
    }

    pub(crate) fn disconnect(body: &[u8]) -> Result<Self, Error> {
        Self::decode(body, |fields| match fields.disconnect.code {
            0 => Ok(Action::Disconnect {
                code: Disconnect::Forced as u16,
                reason: "force disconnect".to_owned(),
            }),
            code if CLOSE_CODES.contains(&code) => {
                Ok(Action::Disconnect { code, reason: fields.disconnect.reason.clone() })
            }
            _ => Err(Error::bad_request("disconnect.code: expected 3000 to 4999")),
        })
    }

    fn decode(body: &[u8], action: impl FnOnce(&Fields<'_>) -> Result<Action, Error>) -> Result<Self, Error> {
        refuse(body, &UNSUPPORTED_SELECTORS)?;
        let fields: Fields<'_> = read_body(body)?;
        let action = action(&fields)?;
        let user = match fields.user.as_deref() {
            // A misspelt field must not reach all visitors.
            None => return Err(Error::bad_request("user: required; \"\" names the signed-out visitors")),
            Some("") => UserId::anonymous(),
            Some(name) => name.parse().map_err(|error| Error::bad_request(format!("user: {error}")))?,
        };
        let client = Some(fields.client).filter(|client| !client.is_empty());
        Ok(Self { user, client, whitelist: fields.whitelist, action })
    }

    /// Whether it is meant for the user's socket with this id.
    #[must_use]
    pub fn is_for(&self, client: &str) -> bool {
        self.client.as_deref().is_none_or(|only| only == client)
            && !self.whitelist.iter().any(|exempt| exempt == client)
    }
}

/// Refuses a body that sets one of these fields. Libraries also send the fields that are unset.
fn refuse(body: &[u8], names: &[&str]) -> Result<(), Error> {
    let fields: BTreeMap<String, &RawValue> = read_body(body)?;
    let is_set = |value: &RawValue| !matches!(value.get(), "null" | "false" | "0" | "\"\"" | "[]" | "{}");
    match names.iter().find(|name| fields.get(**name).copied().is_some_and(is_set)) {
        Some(name) => Err(Error::bad_request(format!("{name}: this field is not available"))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_that_would_be_ignored_is_refused_unless_it_is_empty() {
        let empty = br#"{"user":"","channel":"a","client":null,"session":"","override":[],"expire_at":0}"#;
        assert_eq!(Order::subscribe(empty).unwrap().user, UserId::anonymous());
        for (result, field) in [
            (Order::subscribe(br#"{"user":"ann","channel":"a","expire_at":1}"#), "expire_at"),
            (Order::subscribe(br#"{"user":"ann"}"#), "channel"),
            (Order::unsubscribe(br#"{"user":"ann","session":"s"}"#), "session"),
            (Order::disconnect(br#"{"usr":"ann"}"#), "user"),
            (Order::disconnect(br#"{"user":"ann","disconnect":{"code":1006}}"#), "disconnect.code"),
        ] {
            assert!(result.unwrap_err().message.starts_with(field), "{field}");
        }
    }
}

//! The command `search` and its reply. `docs/search.md` describes queries.

use roomkeeper_types::{LifeId, MessageId, RoomName, Timestamp, UserId};
use serde::{Deserialize, Serialize};

use super::{CurrentMessage, RoomRef};
use crate::codec::fields;

/// The feature in `hello` for this command.
pub const SEARCH_FEATURE: &str = "search";

/// Find messages by their text, newest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Search {
    /// The room. Without one, and unless the socket is bound to one: the rooms that `rooms` would list.
    #[serde(flatten, skip_deserializing)]
    pub room: RoomRef,
    /// The query: 1 byte to 64 KiB, or empty with `has`. This crate does not parse its terms.
    #[serde(default, deserialize_with = "fields::or_default")]
    pub q: String,
    /// Only rooms whose names have this prefix. Ignored in a search of one room, as are `granted` and `partial`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// Only rooms where the user has a grant.
    #[serde(default, deserialize_with = "fields::or_default", skip_serializing_if = "fields::is_default")]
    pub granted: bool,
    /// Leave out the shards that have no owner, instead of failing.
    #[serde(default, deserialize_with = "fields::or_default", skip_serializing_if = "fields::is_default")]
    pub partial: bool,
    /// Only messages of this user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub author: Option<UserId>,
    /// Only the thread of this message.
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none")]
    pub thread: Option<MessageId>,
    /// Only messages that have this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has: Option<Has>,
    /// The start of the period to search.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_time: Option<Timestamp>,
    /// Its end, which is not before its start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to_time: Option<Timestamp>,
    /// Up to 8 JSON pointers to the texts within a message's data; empty: `""` and `/text`.
    #[serde(default, deserialize_with = "fields::or_default", skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<String>,
    /// At most this many hits, up to 100; `None`: [`Search::LIMIT_DEFAULT`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// [`SearchOk::next`] of the previous reply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
}

impl Search {
    /// The limit of a search that names none.
    pub const LIMIT_DEFAULT: u32 = 20;
}

/// What a message must have to be a hit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Has {
    /// At least one file.
    File,
}

/// A page of hits. It may be short or empty although more follow.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchOk {
    /// Newest first.
    pub hits: Vec<Hit>,
    /// The value for [`Search::after`]: opaque, and at most 512 bytes. `None` at the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// How far back the search has come.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub searched_to: Option<Timestamp>,
    /// Whether some rooms were left out.
    #[serde(default, skip_serializing_if = "fields::is_default")]
    pub incomplete: bool,
}

/// A message that matches a query.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hit {
    /// Its room.
    pub room: RoomName,
    /// The room's life.
    pub life: LifeId,
    /// The message in its latest state.
    pub message: CurrentMessage,
    /// An excerpt of its text, in pieces. Those at odd indexes are matches.
    pub snippet: Vec<String>,
}

//! A search whose query and cursor are parsed.

use std::cmp::Ordering;
use std::hash::{DefaultHasher, Hasher};

use roomkeeper_protocol::{Command, Error, Has, Search, encode_command_json};
use roomkeeper_room::read::{RoomInfo, Version};
use roomkeeper_search::{Position, Probe, Query, Text};
use roomkeeper_types::{MessageId, Offset, Timestamp, UserId};

/// What one page looks for.
pub(crate) struct Plan {
    pub(super) query: Query,
    pub(super) probe: Probe,
    author: Option<UserId>,
    thread: Option<MessageId>,
    /// Both times are inclusive.
    pub(super) from_time: Timestamp,
    to_time: Timestamp,
    /// The greatest position that earlier pages have not covered.
    pub(super) start: Option<Position>,
    /// Equal for all pages of a search.
    pub(super) fingerprint: u64,
    /// At least 1.
    pub(crate) limit: usize,
}

impl Plan {
    /// # Errors
    /// `bad_request`: the query or the cursor is malformed.
    pub(crate) fn new(search: &Search) -> Result<Self, Error> {
        let query = match search.has {
            Some(Has::File) => Query::parse_with_file(&search.q, &search.fields),
            None => Query::parse(&search.q, &search.fields),
        };
        let query = query.map_err(|error| Error::bad_request(error.to_string()))?;
        let start = search.after.as_deref().map(str::parse::<Position>).transpose();
        let mut hasher = DefaultHasher::new();
        hasher.write(&encode_command_json(&Command::Search(Box::new(Search {
            after: None,
            ..search.clone()
        }))));
        Ok(Self {
            fingerprint: hasher.finish(),
            probe: Probe::new(&query, search.author.as_ref()),
            query,
            author: search.author.clone(),
            thread: search.thread,
            from_time: search.from_time.unwrap_or_default(),
            to_time: search.to_time.unwrap_or(Timestamp(u64::MAX)),
            start: start.map_err(|error| Error::bad_request(error.to_string()))?,
            limit: search.limit.unwrap_or(Search::LIMIT_DEFAULT) as usize,
        })
    }

    /// Orders an item against the start of the page, which leaves out the greater ones.
    pub(super) fn compare_with_start(&self, room: &RoomInfo, time: Timestamp, offset: Offset) -> Ordering {
        match &self.start {
            _ if time > self.to_time => Ordering::Greater,
            None => Ordering::Less,
            // Unlike a clamped time, an offset cannot change between pages.
            Some(start) if start.life == room.life => offset.cmp(&start.offset),
            Some(start) => (time, &room.room, room.life).cmp(&(start.time, &start.room, start.life)),
        }
    }

    /// Whether a version is a hit, provided that it is the latest one and its message is visible.
    pub(super) fn matches(&self, version: &Version, text: &Text<'_>) -> bool {
        (self.from_time..=self.to_time).contains(&version.time)
            && self.author.as_ref().is_none_or(|author| *author == version.message.from)
            && self.thread.is_none_or(|root| version.message.attributes().reference == Some(root))
            && self.query.matches(text)
    }
}

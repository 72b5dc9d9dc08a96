//! Finds messages by their text. docs/search.md specifies queries.

use reqwest::Method;
use roomkeeper_protocol::{self as protocol, Command, CommandKind, Has, Reply, RoomRef, encode_command_json};
use roomkeeper_types::{LifeId, MessageId, RoomName, Timestamp, UserId};

use crate::item::all;
use crate::rest::{Purpose, reply_to};
use crate::room::wrong_reply;
use crate::{Client, CurrentMessage, Error};

/// What to search for, and where.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
#[must_use]
pub struct SearchQuery {
    /// Words or their parts, `"phrases"` and `-exclusions`: the first 256 bytes count. They also match the names of files.
    pub text: String,
    /// Only this room. `None`: all rooms whose history the user may read.
    pub room: Option<RoomName>,
    /// Without `room`: only rooms whose names have this prefix.
    pub prefix: Option<String>,
    /// Without `room`: only rooms in which the user has a grant.
    pub granted: bool,
    /// Without `room`: leave out the shards that have no owner, instead of waiting for one.
    pub partial: bool,
    /// Only messages of this user.
    pub author: Option<UserId>,
    /// Only the thread of this message.
    pub thread: Option<MessageId>,
    /// Only messages with files. The text may then be empty.
    pub has_file: bool,
    /// The start of the period to search.
    pub from_time: Option<Timestamp>,
    /// The end of the period to search.
    pub to_time: Option<Timestamp>,
    /// Up to 8 JSON pointers to the texts within a message's data. Empty: `""` and `/text`.
    pub fields: Vec<String>,
    /// Most hits of one page, 1 to 100. `None`: 20.
    pub limit: Option<u32>,
    /// The [cursor](Search::cursor) of an earlier search with the same query, to continue there.
    pub after: Option<String>,
}

impl SearchQuery {
    /// This text, in all rooms.
    pub fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), ..Self::default() }
    }

    /// Searches only this room.
    pub fn in_room(self, room: RoomName) -> Self {
        Self { room: Some(room), ..self }
    }

    /// Finds only messages with files.
    pub fn having_file(self) -> Self {
        Self { has_file: true, ..self }
    }

    /// The request's path names the room.
    fn into_command(self) -> Command {
        Command::Search(Box::new(protocol::Search {
            room: RoomRef::default(),
            q: self.text,
            prefix: self.prefix,
            granted: self.granted,
            partial: self.partial,
            author: self.author,
            thread: self.thread,
            has: self.has_file.then_some(Has::File),
            from_time: self.from_time,
            to_time: self.to_time,
            fields: self.fields,
            limit: self.limit,
            after: self.after,
        }))
    }
}

/// A message that matches a query.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Hit {
    /// Its room.
    pub room: RoomName,
    /// The room's life.
    pub life: LifeId,
    /// The message in its latest state, without its replies and reactions.
    pub message: CurrentMessage,
    /// An excerpt of its text, in pieces. Those at odd indexes are matches.
    pub snippet: Vec<String>,
}

impl From<protocol::Hit> for Hit {
    fn from(protocol::Hit { room, life, message, snippet }: protocol::Hit) -> Self {
        Self { room, life, message: message.into(), snippet }
    }
}

/// A [search](Client::search) and its position.
#[derive(Debug)]
#[must_use = "it sends nothing until you ask for a page"]
pub struct Search {
    client: Client,
    query: SearchQuery,
    has_more: bool,
    searched_to: Option<Timestamp>,
    is_incomplete: bool,
}

impl Client {
    /// Finds messages by their text, newest first. Requires `history`.
    ///
    /// ```no_run
    /// # use roomkeeper_client::{Client, Error, SearchQuery};
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// let mut search = client.search(SearchQuery::new("deploy -test"));
    /// while let Some(hits) = search.next_page().await? {
    ///     for hit in hits {
    ///         println!("{}: {}", hit.room, hit.snippet.concat());
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn search(&self, query: SearchQuery) -> Search {
        Search { client: self.clone(), query, has_more: true, searched_to: None, is_incomplete: false }
    }
}

impl Search {
    /// The next hits, at least one; `None` at the end. It reads on through the server's empty pages, which may take long in a long
    /// history. After an error or a cancellation, the next call continues at the same position.
    ///
    /// # Errors
    /// `bad_request`: the query is invalid. `forbidden`, `not_found`, [`Error::Deadline`].
    pub async fn next_page(&mut self) -> Result<Option<Vec<Hit>>, Error> {
        while self.has_more {
            let page = self.request().await?;
            self.has_more = page.next.is_some();
            self.query.after = page.next;
            self.searched_to = page.searched_to.or(self.searched_to);
            self.is_incomplete |= page.incomplete;
            if !page.hits.is_empty() {
                return Ok(Some(all(page.hits)));
            }
        }
        Ok(None)
    }

    /// Whether [`Search::next_page`] may find more.
    #[must_use]
    pub fn has_more(&self) -> bool {
        self.has_more
    }

    /// The value for [`SearchQuery::after`]; `None` before the first page and at the end.
    #[must_use]
    pub fn cursor(&self) -> Option<&str> {
        self.query.after.as_deref()
    }

    /// How far back the search has come.
    #[must_use]
    pub fn searched_to(&self) -> Option<Timestamp> {
        self.searched_to
    }

    /// Whether any page so far has left rooms out.
    #[must_use]
    pub fn is_incomplete(&self) -> bool {
        self.is_incomplete
    }

    async fn request(&self) -> Result<protocol::SearchOk, Error> {
        let (purpose, path) = match &self.query.room {
            Some(room) => (Purpose::Read, format!("/v1/rooms/{}/search", room.in_path())),
            None => (Purpose::List, "/v1/search".to_owned()),
        };
        let body = encode_command_json(&self.query.clone().into_command());
        let answer = self.client.send_any(purpose, Method::POST, &path, &body).await?;
        match reply_to(CommandKind::Search, &answer)? {
            Reply::Search(page) => Ok(page),
            other => Err(wrong_reply("search", &other)),
        }
    }
}

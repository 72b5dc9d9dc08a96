//! Pages of messages in their latest state. docs/reading.md specifies them.

use bytes::Bytes;
use roomkeeper_protocol::{self as protocol, Command, CommandKind, ReactionTotal, Reply, RoomRef};
use roomkeeper_types::{Direction, LifeId, MessageId, Offset, Only, Progress, RoomName, Start, Timestamp};

use crate::item::all;
use crate::rest::reply_to;
use crate::room::wrong_reply;
use crate::{Client, Error, LogItem, Room};

/// Selects a page, or the first page of a [`Window`](crate::Window).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[must_use]
pub struct PageQuery {
    /// Where to start, inclusive.
    pub from: Start,
    /// Where the page extends from there.
    pub direction: Direction,
    /// At most this many messages, 1 to 1,000. The default is 50.
    pub limit: u32,
    /// Only the replies to this message.
    pub thread: Option<MessageId>,
    /// Leaves replies out, or selects a thread's reactions.
    pub only: Option<Only>,
    /// Whether to count each message's [unread replies](CurrentMessage::unread_replies).
    pub threads: bool,
}

impl PageQuery {
    /// The messages from this start on.
    pub const fn new(from: Start, direction: Direction) -> Self {
        Self { from, direction, limit: 50, thread: None, only: None, threads: false }
    }

    /// The newest messages.
    pub const fn newest() -> Self {
        Self::new(Start::Latest, Direction::Backward)
    }

    /// This message and its neighbours.
    pub const fn around(id: MessageId) -> Self {
        Self::new(Start::Id(id), Direction::Around)
    }

    /// The messages from this time on.
    pub const fn at(time: Timestamp) -> Self {
        Self::new(Start::Time(time), Direction::Forward)
    }

    /// Selects only the replies to this message.
    pub const fn in_thread(self, root: MessageId) -> Self {
        Self { thread: Some(root), ..self }
    }

    /// Asks for each message's [unread replies](CurrentMessage::unread_replies).
    pub const fn with_unread_replies(self) -> Self {
        Self { threads: true, ..self }
    }

    /// Limits the page to this many messages.
    pub const fn with_limit(self, limit: u32) -> Self {
        Self { limit, ..self }
    }

    /// Continues the selection from the `previous` or `next` of a page.
    pub const fn continuing(self, from: Offset, direction: Direction) -> Self {
        Self { from: Start::Offset(from), direction, ..self }
    }

    fn url_pairs(self) -> Vec<(&'static str, String)> {
        let start = match self.from {
            Start::Beginning => ("from", "beginning".to_owned()),
            Start::Latest => ("from", "latest".to_owned()),
            Start::Offset(offset) => ("from", offset.get().to_string()),
            Start::Id(id) => ("id", id.to_string()),
            Start::Time(time) => ("time", time.millis().to_string()),
        };
        let direction = match self.direction {
            Direction::Forward => "forward",
            Direction::Backward => "backward",
            Direction::Around => "around",
        };
        let only = self.only.map(|only| match only {
            Only::Roots => "roots",
            Only::Reactions => "reactions",
        });
        let mut pairs = vec![
            ("current", true.to_string()),
            start,
            ("direction", direction.to_owned()),
            ("limit", self.limit.to_string()),
        ];
        pairs.extend(self.thread.map(|root| ("ref", root.to_string())));
        pairs.extend(only.map(|only| ("only", only.to_owned())));
        pairs.extend(self.threads.then(|| ("threads", true.to_string())));
        pairs
    }
}

/// A page of messages. It may be short or empty although more messages follow.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MessagePage {
    /// Oldest first.
    pub messages: Vec<CurrentMessage>,
    /// Where to read backward from; `None` at the beginning.
    pub previous: Option<Offset>,
    /// Where to read forward from; `head` at the end.
    pub next: Offset,
    /// The page reflects all items below this offset.
    pub head: Offset,
    /// The room's life.
    pub life: LifeId,
}

/// A message in its latest state.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CurrentMessage {
    /// The message, with the data of its latest edit.
    pub item: LogItem,
    /// The time of that edit.
    pub edited: Option<Timestamp>,
    /// The number of its replies, without redacted ones.
    pub replies: u64,
    /// The replies after the user's read position in its thread, at most 100. It is 0 unless the [query](PageQuery::threads) asks for it.
    pub unread_replies: u64,
    /// The number of its reactions, without redacted ones.
    pub reactions: u64,
    /// The newest of those, oldest first: up to 100.
    pub latest_reactions: Vec<LogItem>,
    /// All its reactions by kind, the most used first: up to 50 kinds.
    pub reaction_totals: Vec<ReactionTotal>,
    /// The parts of a stream, each the text of a JSON value.
    pub parts: Vec<Bytes>,
    /// How far a stream has come; `None` for other messages, and after a redaction.
    pub progress: Option<Progress>,
}

impl From<protocol::CurrentMessage> for CurrentMessage {
    fn from(protocol::CurrentMessage { item, relations }: protocol::CurrentMessage) -> Self {
        Self {
            item: item.into(),
            edited: relations.edited,
            replies: relations.replies,
            unread_replies: relations.unread_replies,
            reactions: relations.reactions,
            latest_reactions: all(relations.latest_reactions),
            reaction_totals: relations.reaction_totals,
            parts: relations.parts,
            progress: relations.progress,
        }
    }
}

impl Room {
    /// Reads messages as people see them: edited, with their replies counted, and each stream as one message.
    ///
    /// # Errors
    /// `not_found`: the room is missing, or the id is unknown, trimmed or older than the user's grant.
    /// `forbidden`, [`Error::Deadline`].
    pub async fn page(&self, query: PageQuery) -> Result<MessagePage, Error> {
        let PageQuery { from, direction, limit, thread, only, threads } = query;
        let (direction, limit) = (Some(direction), Some(limit));
        let page = protocol::Page { room: RoomRef::default(), from, direction, limit, thread, only, threads };
        page_of(self.handle.call(Command::Page(page)).await?)
    }
}

impl Client {
    /// Reads messages as people see them, like [`Room::page`], but without a socket.
    ///
    /// # Errors
    /// As [`Room::page`].
    pub async fn page(&self, room: &RoomName, query: PageQuery) -> Result<MessagePage, Error> {
        let path = format!("/v1/rooms/{}/messages", room.in_path());
        let answer = self.get_any(&path, &query.url_pairs()).await?;
        page_of(reply_to(CommandKind::Page, &answer)?)
    }
}

fn page_of(reply: Reply) -> Result<MessagePage, Error> {
    match reply {
        Reply::Page(protocol::PageOk { items, previous, next, head, life }) => {
            Ok(MessagePage { messages: all(items), previous, next, head, life })
        }
        other => Err(wrong_reply("history", &other)),
    }
}

//! Events of the readers beside the chat load: subscribers on every transport, readers of pages, and watchers of summaries.

use roomkeeper_types::{Offset, UserId};
use serde::{Deserialize, Serialize};

use super::chat::Item;
use super::event::{At, Id};

/// What a reader did or saw. A subscriber's items are [`Received`](super::chat::ChatEvent::Received) events.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum ReaderEvent {
    /// A subscription of `user` starts at `from`. A permanent one resumes after every failure, and has to reach the end of the log.
    Subscribed { subscription: Id, user: UserId, transport: Transport, from: Offset, is_permanent: bool },
    /// `user` received a page that was requested at `began`.
    Page { user: UserId, began: At, query: PageQuery, page: Page },
    /// A watcher of a summary starts. It watches again after every failure, and has to receive the final summary.
    Watching { watcher: Id, transport: Transport },
    /// The watcher received a summary, from a watch that was requested at `began`.
    Summary { watcher: Id, user: UserId, began: At, summary: Summary },
    /// `user` is about to mark the room as read up to `offset`.
    Marking { user: UserId, offset: Offset },
    /// That is acked.
    Marked { user: UserId, offset: Offset },
    /// The writers have stopped, every member has a grant, and the readers have had time to reach this position.
    Settled(Position),
}

/// How a client is connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Transport {
    /// A multiplexed WebSocket.
    Socket,
    /// Server-sent events.
    Events,
    /// The HTTP fallback, with one long response.
    Stream,
    /// The HTTP fallback, with polls.
    Polling,
    /// Centrifuge's protocol, in JSON and with whole items.
    Centrifuge,
}

impl Transport {
    /// All transports.
    pub const ALL: [Self; 5] = [Self::Socket, Self::Events, Self::Stream, Self::Polling, Self::Centrifuge];
    /// Those that can watch a summary.
    pub const WITH_VIEWS: [Self; 3] = [Self::Socket, Self::Stream, Self::Polling];

    /// The name of a count on this transport, such as `items.polling`.
    #[must_use]
    pub fn count(self, name: &str) -> String {
        format!("{name}.{self:?}").to_lowercase()
    }
}

/// How much of a room a reader knows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The offset after the last item.
    pub head: Offset,
    /// The user's read mark.
    pub committed: Offset,
}

impl Position {
    /// Whether it is at or beyond `goal` in both respects.
    #[must_use]
    pub fn has_reached(self, goal: Self) -> bool {
        self.head >= goal.head && self.committed >= goal.committed
    }
}

/// Selects a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageQuery {
    /// Where it starts, and in which direction it extends.
    pub start: PageStart,
    /// The maximum number of messages.
    pub limit: usize,
}

/// The start of a page. Offsets are inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PageStart {
    /// Backward from the end.
    Latest,
    /// Backward from this offset.
    Backward(Offset),
    /// Forward from this offset.
    Forward(Offset),
}

/// A page, with the fields of `docs/reading.md`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the manual describes the fields")]
pub struct Page<I = Item> {
    pub items: Vec<I>,
    pub previous: Option<Offset>,
    pub next: Offset,
    pub head: Offset,
}

/// A summary, with the fields of `docs/reading.md`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the manual describes the fields")]
pub struct Summary<I = Item> {
    pub first: Offset,
    pub head: Offset,
    pub committed: Offset,
    pub unread: usize,
    pub last: Option<I>,
}

impl<I> Summary<I> {
    /// How much of the room it reflects.
    #[must_use]
    pub fn position(&self) -> Position {
        Position { head: self.head, committed: self.committed }
    }
}

//! What a subscriber sees of a room.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::Stream;
use roomkeeper_protocol::{Commit, Data, From, Isolation, JoinOk, Member, OwnerHint, RoomRef};
use roomkeeper_types::{ConsumerId, MessageId, Offset, Timestamp, UserId};
use tokio::sync::{mpsc, watch};

use crate::handle::Handle;
use crate::{Error, LogItem, room};

/// Something a subscriber is told.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Event {
    /// Items of all kinds. Over all of a subscription's events: every offset once, in order, except after [`Event::Restored`].
    Items(Vec<LogItem>),
    /// Who came and went; only with [`SubscribeOptions::presence`](crate::SubscribeOptions::presence).
    Presence(Presence),
    /// A signal: at most once. One that finds the subscription's buffer full is dropped.
    Signal {
        /// Its sender.
        from: UserId,
        /// Its content.
        data: Data,
    },
    /// An open hold; only where uncommitted messages were asked for. It comes again in [`Event::Items`] when it is
    /// confirmed. After [`Event::Reconnected`] every hold that is still open is told once more; the others are
    /// no more.
    Held {
        /// Its messages in the sender's order, with offset 0: they have none yet.
        items: Vec<LogItem>,
        /// When it runs out.
        expires: Timestamp,
    },
    /// A hold was dropped: these messages will not be stored.
    RolledBack(Vec<MessageId>),
    /// The connection was lost and is there again, maybe at another owner. Nothing is missing: the next
    /// items follow the ones before.
    Reconnected(JoinOk),
    /// The room has moved to another owner, or is about to get one. For information: the subscription continues. On a shared
    /// socket it usually does so without [`Event::Reconnected`].
    Moved(OwnerHint),
    /// The room was restored, or replaced by its export. Items received from `from` on may be lost, and others take their offsets. The
    /// subscription continues there at the latest. If `from` is 1, a consumer continues at its restored cursor.
    Restored {
        /// The first offset at which the two histories may differ.
        from: Offset,
    },
}

/// Who came and went, and who is there now. Over all of a subscription's events, `members` is what `joined` and
/// `left` make of it, whatever happened to connections and owners meanwhile.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Presence {
    /// Who came.
    pub joined: Vec<Member>,
    /// Who went.
    pub left: Vec<Member>,
    /// Members, as the server counts them. More than are known where a room is so large that it names nobody.
    pub count: u64,
    /// `false` while a new owner gathers who is there: meanwhile nobody counts as gone who did not say so.
    pub settled: bool,
    /// Who is there, in the order of users and devices.
    pub members: Arc<Vec<Member>>,
}

/// A stream of a room's messages, and of what else happens there. It ends after an error that no retry helps
/// against (`Deleted`, `Recreated`, `Trimmed`, `Gap`, …), and after the last offset of a range. Dropping it leaves the
/// room.
///
/// Its buffer is bounded. On a shared socket, or with a consumer or credit, the server sends no more messages than may wait there, so a
/// slow reader holds up nothing else. Otherwise the room's socket is not read while the buffer is full, which also holds up the answers
/// to this room handle's calls.
#[derive(Debug)]
pub struct Subscription {
    joined: JoinOk,
    events: mpsc::Receiver<Result<Event, Error>>,
    /// Tells the room's task how far the subscriber has read, where that makes room for more.
    read: Option<watch::Sender<Offset>>,
    consumer: Option<ConsumerId>,
    /// Keeps the room's task alive for as long as the subscription.
    room: Handle,
}

impl Subscription {
    pub(crate) fn new(
        joined: JoinOk,
        events: mpsc::Receiver<Result<Event, Error>>,
        read: Option<watch::Sender<Offset>>,
        consumer: Option<ConsumerId>,
        room: Handle,
    ) -> Self {
        Self { joined, events, read, consumer, room }
    }

    /// Where the subscription started.
    #[must_use]
    pub fn joined(&self) -> &JoinOk {
        &self.joined
    }

    /// Says that every message up to that one was processed, and returns the cursor, which is then on the
    /// disks of a majority of replicas: no process that reads on under the consumer's name gets them again.
    /// Offsets below the cursor change nothing.
    ///
    /// # Errors
    /// [`Error::NoConsumer`], or as for [`Room::commit`](crate::Room::commit).
    pub async fn commit(&self, offset: Offset) -> Result<Offset, Error> {
        let (room, consumer) = (RoomRef::default(), self.consumer.clone().ok_or(Error::NoConsumer)?);
        room::commit(&self.room, Commit { room, consumer, offset, reset: false, user: None, lazy: false })
            .await
    }
}

impl Stream for Subscription {
    type Item = Result<Event, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let polled = self.events.poll_recv(cx);
        let last = match &polled {
            Poll::Ready(Some(Ok(Event::Items(items)))) => items.last().map(|item| item.offset),
            Poll::Ready(Some(Ok(Event::Restored { .. }))) => {
                self.room.shared.lock().unread_restores.pop_front();
                Some(Offset(0))
            }
            _ => None,
        };
        if let (Some(last), Some(read)) = (last, &self.read) {
            read.send_replace(last);
        }
        polled
    }
}

/// How to receive a room's messages. A [`From`] alone is one too: `room.subscribe(From::Latest)`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SubscribeOptions {
    /// Where to start.
    pub from: From,
    /// The name of a durable cursor. With [`From::Committed`] it starts behind what was committed under that
    /// name, by whatever process; [`Subscription::commit`](crate::Subscription::commit) moves it.
    pub consumer: Option<ConsumerId>,
    /// How many messages the server may be ahead, at least 1. With a consumer: of what is committed, so that
    /// one that does not commit gets no more. Without one: of what is read. `None`: 1,024 of what is read; on a room's
    /// own socket and without a consumer, as many as the socket takes.
    pub credit: Option<u64>,
    /// Whether open holds are told too.
    pub isolation: Isolation,
    /// Whether to count as a member of the room, and to be told who else does. `None`: to count, where the room
    /// does count, without being told.
    pub presence: Option<bool>,
}

impl SubscribeOptions {
    /// What follows the durable cursor of that name.
    #[must_use]
    pub fn consumer(name: ConsumerId) -> Self {
        Self { from: From::Committed, consumer: Some(name), ..Self::default() }
    }
}

impl std::convert::From<From> for SubscribeOptions {
    fn from(from: From) -> Self {
        Self { from, ..Self::default() }
    }
}

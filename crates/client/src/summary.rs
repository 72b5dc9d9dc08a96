//! A room's last message and unread count, for one user. docs/reading.md specifies summaries.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use roomkeeper_protocol::{self as protocol, RoomRef, SUMMARY_VIEW, SummaryArgs, Watch};
use roomkeeper_types::{
    Actions, LifeId, MessageId, NotifyLevel, NotifySetting, Offset, RoomName, Timestamp, UnreadCounts,
    UnreadThread, UserId, thread_consumer,
};
use serde::Deserialize;

use crate::handle::Handle;
use crate::rest::json;
use crate::{Client, CurrentMessage, Error, Room, ViewSnapshot, ViewStatus};

/// A room's line in the user's inbox.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Summary {
    /// The room's life.
    pub life: LifeId,
    /// The first offset that the user may read.
    pub first: Offset,
    /// The summary reflects all items below this offset.
    pub head: Offset,
    /// The read position, which all devices of the user share, or 0.
    pub committed: Offset,
    /// The room is read up to this offset: at least `committed`, and further after an own answer.
    pub read: Offset,
    /// Other users' messages after that, without the replies that stay in their threads.
    pub unread: u64,
    /// The unread messages that mention the user, also in threads.
    pub mentions: u64,
    /// The messages of `unread` that reply to the user without a mention.
    pub replies: u64,
    /// The unread replies in threads that concern the user.
    pub thread_unread: u64,
    /// The mentions among those.
    pub thread_mentions: u64,
    /// The 20 threads with the newest of those replies, the newest first.
    pub threads: Vec<UnreadThread>,
    /// The newest message, without its replies and reactions. Of a stream it has the first 32 parts.
    pub last: Option<CurrentMessage>,
    /// The user's grant.
    pub actions: Option<Actions>,
    /// When that grant was given or last changed, unless a message has followed.
    pub granted_at: Option<Timestamp>,
    /// The room's option.
    pub retain_ms: Option<u64>,
    /// The room's description: the text of a JSON object.
    pub meta: Option<Bytes>,
    /// The first five users by name who have a grant. Empty with more than 100 grants and no `meta`.
    pub first_members: Vec<UserId>,
    /// The number of grants. 0 without `first_members`.
    pub member_count: u32,
    /// Whether members see how far the others have read.
    pub receipts: bool,
    /// What [`NotifyLevel::Default`] means in this room: `All`, or `Mentions` with more than 100 grants.
    pub default_level: NotifyLevel,
    /// The user's notification setting.
    pub notify: NotifySetting,
    /// When the user's restriction ends. It may lie in the past.
    pub restricted_until: Option<Timestamp>,
    /// The members' read positions, if the [query](SummaryQuery::seen) asks for them, and the room has `receipts` and at most 100
    /// grants.
    pub seen: Option<BTreeMap<UserId, Offset>>,
    /// For a subscriber: about how many clients have the room open.
    pub(crate) readers: u64,
}

impl Summary {
    /// The time by which an inbox sorts it: that of a new grant, or else of the last message.
    #[must_use]
    pub fn time(&self) -> Option<Timestamp> {
        self.granted_at.or(self.last.as_ref().map(|last| last.item.time))
    }

    /// Its counts, whose [total](UnreadCounts::total) is the number for the room's line.
    #[must_use]
    pub fn counts(&self) -> UnreadCounts {
        let Self { unread, mentions, replies, thread_unread, thread_mentions, .. } = *self;
        UnreadCounts { unread, mentions, replies, thread_unread, thread_mentions }
    }
}

impl From<protocol::Summary> for Summary {
    fn from(summary: protocol::Summary) -> Self {
        Self {
            life: summary.life,
            first: summary.first,
            head: summary.head,
            committed: summary.committed,
            unread: summary.unread,
            mentions: summary.mentions,
            read: summary.read.unwrap_or(summary.committed),
            replies: summary.replies,
            thread_unread: summary.thread_unread,
            thread_mentions: summary.thread_mentions,
            threads: summary.threads,
            last: summary.last.map(Into::into),
            actions: summary.actions,
            granted_at: summary.granted_at,
            retain_ms: summary.retain_ms,
            meta: summary.meta,
            first_members: summary.members,
            member_count: summary.member_count,
            receipts: summary.receipts,
            default_level: summary.default_level.unwrap_or(NotifyLevel::All),
            notify: summary.notify,
            restricted_until: summary.restricted_until,
            seen: summary.seen,
            readers: summary.readers,
        }
    }
}

/// Selects a summary. The default is the user's own, without `seen`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
#[must_use]
pub struct SummaryQuery {
    /// Whose summary it is, if not your own. Requires `manage` in the token.
    pub user: Option<UserId>,
    /// Whether to include [`Summary::seen`]. A watch then also yields when another member reads.
    pub seen: bool,
}

impl SummaryQuery {
    /// This user's summary.
    pub fn of(user: UserId) -> Self {
        Self { user: Some(user), seen: false }
    }

    /// Asks for the members' read positions too.
    pub fn with_seen(self) -> Self {
        Self { seen: true, ..self }
    }

    /// `None` for the default, which needs no conversations.
    fn into_args(self) -> Option<String> {
        let args = SummaryArgs { user: self.user, seen: self.seen, ..SummaryArgs::default() };
        (args != SummaryArgs::default()).then(|| serde_json::json!(args).to_string())
    }
}

/// A [watched summary](Room::watch_summary) at one moment.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct SummarySnapshot {
    /// The newest value; `None` while the server refuses it, as after a revocation or deletion.
    pub summary: Option<Summary>,
    /// How up to date it is.
    pub status: ViewStatus,
}

impl SummarySnapshot {
    pub(crate) fn failed(error: Error) -> Self {
        Self { summary: None, status: ViewStatus::Failed(error) }
    }

    fn parse(ViewSnapshot { value, status }: ViewSnapshot) -> Self {
        if let ViewStatus::Failed(error) = status {
            return Self::failed(error);
        }
        match serde_json::from_slice::<Option<protocol::Summary>>(&value) {
            Ok(summary) => Self { summary: summary.map(Into::into), status },
            Err(error) => {
                Self::failed(Error::Unreadable { url: "the server".into(), reason: error.to_string() })
            }
        }
    }
}

pub(crate) type Summaries = BoxStream<'static, SummarySnapshot>;

impl Handle {
    /// Only a multiplexed socket needs the `room`.
    pub(crate) async fn watch_summary(
        &self,
        room: Option<RoomName>,
        args: Option<Bytes>,
    ) -> Result<Summaries, Error> {
        let watch = Watch { room: RoomRef { room, life: None }, view: SUMMARY_VIEW.to_owned(), args };
        let mut values = self.watch(watch).await?;
        values.mark_changed();
        let snapshots = stream::unfold(values, |mut values| async move {
            values.changed().await.ok()?;
            let value = values.borrow_and_update().clone();
            Some((SummarySnapshot::parse(value), values))
        });
        Ok(snapshots.boxed())
    }
}

impl Room {
    /// Yields the room's summary now and after each change. A slow reader skips to the newest one. The stream survives reconnects.
    ///
    /// # Errors
    /// As [`Client::summary`].
    pub async fn watch_summary(&self) -> Result<BoxStream<'static, SummarySnapshot>, Error> {
        self.watch_summary_with(SummaryQuery::default()).await
    }

    /// Yields a summary like [`Room::watch_summary`], but for another user, or with the members' read positions.
    ///
    /// # Errors
    /// As [`Client::summary_with`].
    pub async fn watch_summary_with(
        &self,
        query: SummaryQuery,
    ) -> Result<BoxStream<'static, SummarySnapshot>, Error> {
        self.handle.watch_summary(None, query.into_args().map(Bytes::from)).await
    }

    /// The summaries for a subscriber: without `last`, and new items alone cause none. Each trim causes one.
    pub(crate) async fn watch_as_joined(&self) -> Result<BoxStream<'static, Summary>, Error> {
        let snapshots =
            self.handle.watch_summary(None, Some(r#"{"joined":true,"trims":true}"#.into())).await?;
        // The subscription reports a revocation or deletion.
        Ok(snapshots.filter_map(|snapshot| std::future::ready(snapshot.summary)).boxed())
    }

    /// Marks the messages up to this offset as read, on all devices of the user. Returns the read position, which never moves back.
    ///
    /// # Errors
    /// As [`Room::commit`].
    pub async fn mark_read(&self, offset: Offset) -> Result<Offset, Error> {
        self.commit(crate::outbox::copy::read_position(), offset).await
    }

    /// Marks the replies to `root` as read, up to this offset. A thread has its own read position, so the room's stays. Open windows
    /// learn of it only when they load again; [`Window::mark_read`](crate::Window::mark_read) updates them at once.
    ///
    /// # Errors
    /// As [`Room::commit`].
    pub async fn mark_thread_read(&self, root: MessageId, offset: Offset) -> Result<Offset, Error> {
        self.commit(thread_consumer(root), offset).await
    }
}

impl Client {
    /// A room's last message and unread count.
    ///
    /// # Errors
    /// `not_found`, `forbidden`; [`Error::Deadline`].
    pub async fn summary(&self, room: &RoomName) -> Result<Summary, Error> {
        self.summary_with(room, SummaryQuery::default()).await
    }

    /// A room's last message and unread count for another user, or with the members' read positions.
    ///
    /// # Errors
    /// As [`Client::summary`].
    pub async fn summary_with(&self, room: &RoomName, query: SummaryQuery) -> Result<Summary, Error> {
        #[derive(Deserialize)]
        struct Body {
            value: protocol::Summary,
        }
        let args = query.into_args().map(|args| ("args", args));
        let path = format!("/v1/rooms/{}/views/{SUMMARY_VIEW}", room.in_path());
        let (url, body) = self.get_any(&path, args.as_slice()).await?;
        Ok(json::<Body>(&url, &body)?.value.into())
    }
}

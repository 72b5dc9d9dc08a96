//! A room's last message and unread count, for one user. docs/reading.md specifies summaries.

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use roomkeeper_protocol::{self as current, RoomRef, SUMMARY_VIEW, Watch};
use roomkeeper_types::{Actions, LifeId, Offset, RoomName};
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
    /// Other users' messages after it.
    pub unread: u64,
    /// The newest message, without its replies and reactions. Of a stream it has the first 32 parts.
    pub last: Option<CurrentMessage>,
    /// The user's grant.
    pub actions: Option<Actions>,
    /// The room's option.
    pub retain_ms: Option<u64>,
    /// For a subscriber: about how many clients have the room open.
    pub(crate) readers: u64,
}

impl From<current::Summary> for Summary {
    fn from(summary: current::Summary) -> Self {
        let current::Summary {
            life,
            first,
            head,
            committed,
            unread,
            last,
            actions,
            retain_ms,
            readers,
            tag: _,
        } = summary;
        Self { life, first, head, committed, unread, last: last.map(Into::into), actions, retain_ms, readers }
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
        match serde_json::from_slice::<Option<current::Summary>>(&value) {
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
        self.handle.watch_summary(None, None).await
    }

    /// The summaries for a subscriber: without `last`, and new items alone cause none.
    pub(crate) async fn watch_as_joined(&self) -> Result<BoxStream<'static, Summary>, Error> {
        let snapshots = self.handle.watch_summary(None, Some(r#"{"joined":true}"#.into())).await?;
        // The subscription reports a revocation or deletion.
        Ok(snapshots.filter_map(|snapshot| std::future::ready(snapshot.summary)).boxed())
    }

    /// Marks the messages up to this offset as read, on all devices of the user. Returns the read position, which never moves back.
    ///
    /// # Errors
    /// As [`Room::commit`].
    pub async fn mark_read(&self, offset: Offset) -> Result<Offset, Error> {
        self.commit(crate::outbox::timeline::read_position(), offset).await
    }
}

impl Client {
    /// A room's last message and unread count.
    ///
    /// # Errors
    /// `not_found`, `forbidden`; `bad_request`: the cluster has no summaries yet; [`Error::Deadline`].
    pub async fn summary(&self, room: &RoomName) -> Result<Summary, Error> {
        #[derive(Deserialize)]
        struct Body {
            value: current::Summary,
        }
        let (url, body) =
            self.get_any(&format!("/v1/rooms/{}/views/{SUMMARY_VIEW}", room.in_path()), &[]).await?;
        Ok(json::<Body>(&url, &body)?.value.into())
    }
}

//! The live list of a user's rooms. It reads the user's notices, and watches all summaries on the client's shared socket.
//!
//! Lists and notices only name rooms to watch. The summary decides whether the user has a grant, so their order does not matter.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::stream::{self, AbortHandle, BoxStream, SelectAll, StreamExt};
use roomkeeper_protocol::{ErrorCode, Rooms};
use roomkeeper_types::{Action, RoomName, Timestamp, UserId};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use crate::driver::SharedSocket;
use crate::handle::Handle;
use crate::retry::{RECHECK, at_least};
use crate::summary::Summaries;
use crate::{Badge, Client, Error, Notice, Summary, SummarySnapshot, ViewStatus};

/// As many as a server allows on one socket by default.
const ROOMS_MAX: usize = 10_000;
/// The defaults, spelled as no room handle spells them. A node tells a socket's watches apart by this text, so neither ends the other's.
const SUMMARY_ARGS: &str = "{}";
/// Before a list is repeated, and before the first one stops waiting for the notices.
const PAUSE: Duration = Duration::from_secs(2);

/// A user's [inbox](Client::inbox) at one moment.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Inbox {
    /// The rooms in which the user has a grant with `subscribe`.
    pub rooms: BTreeMap<RoomName, Summary>,
    /// The rooms whose summary is still missing, or may be out of date.
    pub stale: BTreeSet<RoomName>,
    /// `Stale` while any room is stale or may be missing. `Failed` is final, and empties the inbox.
    pub status: ViewStatus,
}

impl Inbox {
    /// The rooms by their [time](Summary::time), the newest first.
    #[must_use]
    pub fn by_recency(&self) -> Vec<(&RoomName, &Summary)> {
        let mut rooms: Vec<_> = self.rooms.iter().collect();
        rooms.sort_by_key(|(_, summary)| Reverse(summary.time()));
        rooms
    }

    /// What [`Client::unread`] would count at this time.
    #[must_use]
    pub fn badge(&self, now: Timestamp) -> Badge {
        let mut badge = Badge::default();
        for summary in self.rooms.values() {
            let may_subscribe = summary.actions.is_some_and(|actions| actions.has(Action::Subscribe));
            let messages = summary.counts().in_badge(summary.notify, summary.default_level, now);
            if may_subscribe && messages > 0 {
                badge.rooms += 1;
                badge.messages += messages;
                badge.mentions += summary.mentions;
            }
        }
        badge
    }
}

impl Client {
    /// Follows the user's granted rooms, up to 10,000, each with its last message and unread count. It starts empty and `Stale`, and
    /// polls only rooms whose grant lacks `subscribe`. Drop the channel to end it.
    ///
    /// ```no_run
    /// # async fn example(client: roomkeeper_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut inbox = client.inbox().await?;
    /// while inbox.changed().await.is_ok() {
    ///     for (room, summary) in inbox.borrow_and_update().by_recency() {
    ///         println!("{room}: {} unread", summary.unread);
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `unauthorized`; [`Error::Deadline`].
    pub async fn inbox(&self) -> Result<watch::Receiver<Inbox>, Error> {
        let socket = self.shared_socket().await;
        let hello = socket.handle.connect().await?;
        let (shown, inbox) = watch::channel(Inbox::default());
        let (found, findings) = mpsc::channel(1);
        let discovery = Discovery { client: self.clone(), user: hello.user, found };
        let watches = Watches {
            socket,
            shown: shown.clone(),
            updates: SelectAll::new(),
            by_room: HashMap::new(),
            is_listed: false,
        };
        tokio::spawn(async move {
            let error = tokio::select! {
                () = shown.closed() => return,
                error = discovery.run() => error,
                Err(error) = watches.run(findings) => error,
            };
            shown.send_replace(Inbox { status: ViewStatus::Failed(error), ..Inbox::default() });
        });
        Ok(inbox)
    }
}

enum Finding {
    /// A page of the list.
    Listed(Vec<RoomName>),
    /// The user has gained or lost a room.
    Changed(Notice),
    /// Whether all rooms are known, and notices arrive.
    IsComplete(bool),
}

/// Finds the names of the user's rooms.
struct Discovery {
    client: Client,
    user: UserId,
    found: mpsc::Sender<Finding>,
}

impl Discovery {
    /// Returns an error that no retry mends.
    async fn run(&self) -> Error {
        loop {
            let Err(error) = self.follow().await;
            let has_missed_notices =
                matches!(error, Error::Trimmed { .. } | Error::Recreated | Error::Deleted);
            if !error.is_retryable() && !has_missed_notices {
                return error;
            }
            tracing::debug!(%error, "listing the inbox again");
            self.report(Finding::IsComplete(false)).await;
            sleep(at_least(PAUSE)).await;
        }
    }

    async fn follow(&self) -> Result<!, Error> {
        let mut joining = pin!(self.client.notices(&self.user));
        // The shard of the notices may have no owner, which must not hide the other rooms.
        let mut notices = tokio::select! {
            notices = &mut joining => notices?,
            listed = sleep(PAUSE).then(|()| self.list()) => {
                listed?;
                joining.await?
            }
        };
        let listing = async {
            while !self.list().await? {
                sleep(at_least(PAUSE)).await;
            }
            self.report(Finding::IsComplete(true)).await;
            Ok(())
        };
        let following = async {
            while let Some(notice) = notices.next().await {
                self.report(Finding::Changed(notice?)).await;
            }
            Err(Error::disconnected("the notices", "the subscription has ended"))
        };
        tokio::try_join!(listing, following).map(|((), never)| never)
    }

    /// Returns whether all shards have answered.
    async fn list(&self) -> Result<bool, Error> {
        let mut query = Rooms { granted: true, partial: true, limit: Some(1_000), ..Rooms::default() };
        let mut is_complete = true;
        loop {
            let page = self.client.rooms(&query).await?;
            self.report(Finding::Listed(page.rooms.into_iter().map(|entry| entry.room).collect())).await;
            is_complete &= !page.is_incomplete;
            query.after = page.next.map(String::from);
            if query.after.is_none() {
                return Ok(is_complete);
            }
        }
    }

    async fn report(&self, finding: Finding) {
        // The receiver is dropped only together with this future.
        let _ = self.found.send(finding).await;
    }
}

/// Keeps the summaries of the rooms that were found.
struct Watches {
    socket: Arc<SharedSocket>,
    shown: watch::Sender<Inbox>,
    /// `None`: the room's watch has ended.
    updates: SelectAll<BoxStream<'static, (RoomName, Option<SummarySnapshot>)>>,
    by_room: HashMap<RoomName, AbortHandle>,
    is_listed: bool,
}

impl Watches {
    async fn run(mut self, mut findings: mpsc::Receiver<Finding>) -> Result<!, Error> {
        loop {
            tokio::select! {
                finding = findings.recv() => self.found(finding.ok_or(Error::Stopped)?)?,
                Some((room, snapshot)) = self.updates.next() => match snapshot {
                    Some(snapshot) => self.update(room, snapshot)?,
                    None => self.unwatch(&room),
                },
            }
        }
    }

    fn found(&mut self, finding: Finding) -> Result<(), Error> {
        match finding {
            Finding::Listed(rooms) => rooms.into_iter().try_for_each(|room| self.watch(room, true))?,
            Finding::Changed(notice) => {
                let is_granted = matches!(notice, Notice::Granted(_));
                let (Notice::Granted(room) | Notice::Revoked(room)) = notice;
                self.unwatch(&room);
                self.watch(room, is_granted)?;
            }
            Finding::IsComplete(is_complete) => {
                self.is_listed = is_complete;
                self.show(|_| {});
            }
        }
        Ok(())
    }

    fn watch(&mut self, room: RoomName, is_granted: bool) -> Result<(), Error> {
        if self.by_room.contains_key(&room) {
            return Ok(());
        }
        if self.by_room.len() >= ROOMS_MAX {
            let text = format!("an inbox holds at most {ROOMS_MAX} rooms: list the granted rooms instead");
            return Err(roomkeeper_protocol::Error::new(ErrorCode::TooLarge, text).into());
        }
        let snapshots =
            watch_patiently(self.socket.handle.clone(), room.clone(), is_granted).flatten_stream();
        let (updates, abort) = stream::abortable(snapshots.map(Some).chain(stream::iter([None])));
        self.updates.push(stream::repeat(room.clone()).zip(updates).boxed());
        self.by_room.insert(room.clone(), abort);
        self.show(|inbox| inbox.stale.extend([room]));
        Ok(())
    }

    fn unwatch(&mut self, room: &RoomName) {
        if let Some(watch) = self.by_room.remove(room) {
            watch.abort();
        }
    }

    fn update(
        &mut self,
        room: RoomName,
        SummarySnapshot { summary, status }: SummarySnapshot,
    ) -> Result<(), Error> {
        if let ViewStatus::Failed(error) = &status
            && !matches!(
                error.code(),
                Some(ErrorCode::Forbidden | ErrorCode::NotFound | ErrorCode::Recreated)
            )
        {
            return Err(error.clone());
        }
        // A token with `manage` still gets summaries after a revocation.
        if summary.as_ref().is_some_and(|summary| summary.actions.is_none()) {
            self.unwatch(&room);
        }
        let summary = summary.filter(|summary| summary.actions.is_some());
        self.show(|inbox| {
            inbox.stale.remove(&room);
            inbox.rooms.remove(&room);
            let Some(summary) = summary else { return };
            if matches!(status, ViewStatus::Stale) {
                inbox.stale.insert(room.clone());
            }
            inbox.rooms.insert(room, summary);
        });
        Ok(())
    }

    fn show(&self, change: impl FnOnce(&mut Inbox)) {
        self.shown.send_modify(|inbox| {
            change(inbox);
            let is_live = self.is_listed && inbox.stale.is_empty();
            inbox.status = if is_live { ViewStatus::Live } else { ViewStatus::Stale };
        });
    }
}

/// Waits for the room's owner without a deadline. A refusal ends the stream, unless the user has a grant, which may gain `subscribe`.
async fn watch_patiently(socket: Handle, room: RoomName, is_granted: bool) -> Summaries {
    let error = match await_owner(&socket, &room).await {
        Ok(summaries) => return summaries,
        Err(error) => error,
    };
    let may_return = is_granted && error.is_missing_grant();
    let later = stream::iter(may_return.then(|| await_grant(socket, room).flatten_stream())).flatten();
    refusal(error).chain(later).boxed()
}

async fn await_grant(socket: Handle, room: RoomName) -> Summaries {
    loop {
        sleep(at_least(RECHECK)).await;
        match await_owner(&socket, &room).await {
            Err(error) if error.is_missing_grant() => {}
            result => return result.unwrap_or_else(refusal),
        }
    }
}

fn refusal(error: Error) -> Summaries {
    stream::iter([SummarySnapshot::failed(error)]).boxed()
}

async fn await_owner(socket: &Handle, room: &RoomName) -> Result<Summaries, Error> {
    loop {
        match socket.watch_summary(Some(room.clone()), Some(SUMMARY_ARGS.into())).await {
            Err(error @ Error::Deadline { .. }) => tracing::debug!(%room, %error, "no summary yet"),
            result => return result,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::ViewSnapshot;
    use crate::handle::Op;

    #[tokio::test(start_paused = true)]
    async fn refused_line_returns_unless_its_grant_has_ended() {
        for (is_granted, expected) in [(true, &[false, true][..]), (false, &[false])] {
            let (socket, mut ops) = Handle::new(1, Arc::default());
            tokio::spawn(async move {
                for is_allowed in [false, false, true] {
                    let Some(Op::Watch { shown, waiter, .. }) = ops.recv().await else { return };
                    if is_allowed {
                        shown.send_replace(ViewSnapshot { value: "null".into(), status: ViewStatus::Live });
                        waiter.answer(Ok(roomkeeper_protocol::Reply::Watch(roomkeeper_protocol::WatchOk {
                            value: "null".into(),
                        })));
                    } else {
                        waiter.answer(Err(roomkeeper_protocol::Error::caused_by(
                            roomkeeper_protocol::Cause::NoGrant,
                            "no grant",
                        )
                        .into()));
                    }
                }
            });
            let snapshots = watch_patiently(socket, "a".parse().unwrap(), is_granted).await;
            let are_live: Vec<bool> =
                snapshots.map(|it| matches!(it.status, ViewStatus::Live)).collect().await;
            assert_eq!(are_live, expected);
        }
    }

    #[test]
    fn badge_follows_the_level_the_mute_and_the_grant() {
        for (fields, expected) in [
            (json!({}), [1, 7, 2]),
            (json!({ "default_level": "mentions" }), [1, 2, 2]),
            (json!({ "default_level": "mentions", "notify": { "level": "all" } }), [1, 7, 2]),
            (json!({ "unread": 0, "thread_unread": 3, "thread_mentions": 2 }), [1, 3, 2]),
            (
                json!({ "default_level": "mentions", "replies": 1, "thread_unread": 3, "thread_mentions": 1 }),
                [1, 5, 2],
            ),
            (json!({ "notify": { "level": "mentions" }, "mentions": 0 }), [0, 0, 0]),
            (json!({ "notify": { "level": "none" } }), [0, 0, 0]),
            (json!({ "notify": { "muted_until": 5 } }), [1, 7, 2]),
            (json!({ "notify": { "muted_until": 6 } }), [0, 0, 0]),
            (json!({ "actions": ["history"] }), [0, 0, 0]),
        ] {
            let mut value = json!({
                "life": "7-12c-1", "first": 1, "head": 9, "committed": 0, "unread": 7, "mentions": 2, "actions": ["subscribe"],
            });
            value.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
            let summary: roomkeeper_protocol::Summary = serde_json::from_str(&value.to_string()).unwrap();
            let mut inbox = Inbox::default();
            inbox.rooms.insert("a".parse().unwrap(), summary.into());
            let badge = inbox.badge(Timestamp(5));
            assert_eq!([badge.rooms, badge.messages, badge.mentions], expected, "{fields}");
        }
    }
}

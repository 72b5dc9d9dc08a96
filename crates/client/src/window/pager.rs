//! The task behind a window. It shows each change of the room's copy, and decides when to read from the server.
//!
//! A read works on a clone of the messages, which takes no items meanwhile. So a page is never behind the items that were applied.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_net::Backoff;
use roomkeeper_types::Direction;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, interval_at, sleep, sleep_until, timeout};

use super::content::Content;
use super::pages::{Pages, Source, replaced};
use super::range::Range;
use super::{Load, ThreadMarks, WindowSnapshot};
use crate::outbox::copy::RoomCopy;
use crate::retry::{BACKOFF, at_least};
use crate::{Connection, ConnectionState, Error, PageQuery, TimelineStatus, ViewStatus};

/// The redactions of this long share one reload.
const RELOAD_PAUSE: Duration = Duration::from_millis(500);
/// All readers read a popular message again after each reaction. Its reactions add a millisecond each to their pause, up to this time.
const REREAD_SPREAD_MAX: Duration = Duration::from_secs(3);
/// No item announces that a stream is abandoned, so a window with an open stream is loaded again this often.
const STREAM_CHECK: Duration = Duration::from_secs(300);
/// Offline, no summary announces that messages have expired, so a window looks this often.
const EXPIRY_CHECK: Duration = Duration::from_secs(60);
/// A read waits this long for a lost connection, so that it outlasts a reconnect.
const RECONNECT_WAIT: Duration = Duration::from_secs(2);

/// Shows the window until `loads` is closed, or the window fails.
pub(super) fn start(
    copy: Arc<RoomCopy>,
    query: PageQuery,
    pages: Option<Content>,
    loads: mpsc::Receiver<Load>,
    thread_marks: ThreadMarks,
) -> watch::Receiver<WindowSnapshot> {
    let mut range = Range::new(query, pages, copy.look(|room| room.generation));
    let (shown, snapshots) = watch::channel(copy.look(|room| range.follow(room)));
    let now = Instant::now();
    let pager = Pager { copy, range, shown: shown.clone(), backoff: BACKOFF, reload_at: now, reread_at: now };
    tokio::spawn(async move {
        tokio::select! {
            () = shown.closed() => {}
            Err(error) = pager.run(loads, thread_marks) => {
                shown.send_replace(WindowSnapshot::failed(error));
            }
        }
    });
    snapshots
}

struct Pager {
    copy: Arc<RoomCopy>,
    range: Range,
    shown: watch::Sender<WindowSnapshot>,
    backoff: Backoff,
    /// The earliest time to load all messages.
    reload_at: Instant,
    /// The earliest time to read the doubted ones.
    reread_at: Instant,
}

impl Pager {
    /// Returns `Ok` when the window was dropped.
    async fn run(
        mut self,
        mut loads: mpsc::Receiver<Load>,
        mut thread_marks: ThreadMarks,
    ) -> Result<(), Error> {
        let mut changes = self.copy.changes();
        let mut stream_checks = interval_at(Instant::now() + STREAM_CHECK, STREAM_CHECK);
        loop {
            changes.mark_unchanged();
            let is_live = show(&self.copy, &mut self.range, &self.shown)?;
            let due = self.next_read().filter(|_| is_live);
            tokio::select! {
                _ = changes.changed() => {}
                () = sleep(EXPIRY_CHECK), if !is_live => {}
                load = loads.recv() => {
                    let Some(Load { direction, done }) = load else { return Ok(()) };
                    let result = self.load(direction).await;
                    show(&self.copy, &mut self.range, &self.shown)?;
                    // The caller may have stopped waiting.
                    let _ = done.send(result);
                }
                mark = thread_marks.recv(), if self.range.query.threads => match (mark, &mut self.range.pages) {
                    (Ok((room, root)), Some(pages)) if room == *self.copy.room() => pages.doubt(root),
                    // It has missed some marks.
                    (Err(_), Some(pages)) => pages.is_outdated = true,
                    _ => {}
                },
                _ = stream_checks.tick() => if let Some(pages) = &mut self.range.pages {
                    pages.is_outdated |= pages.is_streaming();
                },
                () = sleep_until(due.unwrap_or(self.reload_at)), if due.is_some() => self.refresh().await?,
            }
        }
    }

    /// When to ask the server for what the items do not tell; `None` if they tell all.
    fn next_read(&self) -> Option<Instant> {
        match &self.range.pages {
            Some(pages) if !pages.is_outdated => (!pages.doubted.is_empty()).then_some(self.reread_at),
            _ => Some(self.reload_at),
        }
    }

    async fn load(&mut self, direction: Direction) -> Result<(), Error> {
        if !self.shown.borrow().has_more(direction)
            || self.copy.look(|room| self.range.widen(room, direction))
        {
            return Ok(());
        }
        self.read(Some(direction)).await
    }

    /// # Errors
    /// Only those that end the window.
    async fn refresh(&mut self) -> Result<(), Error> {
        let is_reload = self.range.pages.as_ref().is_none_or(|pages| pages.is_outdated);
        match self.read(None).await {
            Ok(()) if is_reload => {
                self.backoff.reset();
                self.reload_at = Instant::now() + RELOAD_PAUSE;
            }
            Ok(()) => {
                let reactions = self.range.pages.as_ref().map_or(0, Content::most_reactions);
                let spread = Duration::from_millis(reactions).min(REREAD_SPREAD_MAX);
                self.reread_at = Instant::now() + at_least(RELOAD_PAUSE + spread);
            }
            Err(error) if error.is_retryable() => {
                tracing::debug!(room = %self.copy.room(), %error, "loading the window again");
                self.range.pages.iter_mut().for_each(Content::fall_behind);
                self.reload_at = Instant::now() + self.backoff.next_pause();
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Adds a page at one end, or else refreshes the pages. The window shows the copy's changes meanwhile.
    async fn read(&mut self, end: Option<Direction>) -> Result<(), Error> {
        let mut interim = self.range.clone();
        let mut changes = self.copy.changes();
        let showing = async {
            loop {
                show(&self.copy, &mut interim, &self.shown)?;
                changes.changed().await.map_err(|_| Error::Stopped)?;
            }
        };
        let content = tokio::select! {
            content = self.fetch(end) => content,
            error = showing => error,
            () = outage(&self.copy) => Err(Error::disconnected("the cluster", "there is no connection")),
        }?;
        if self.copy.life().is_some_and(|life| life.id != content.life) {
            return Err(replaced());
        }
        if let Some(offsets) = content.span() {
            self.copy.cache(offsets);
        }
        self.range.pages = Some(content);
        Ok(())
    }

    async fn fetch(&self, end: Option<Direction>) -> Result<Content, Error> {
        let (room, query) = (self.copy.connection().await?, self.range.query);
        let pages = Pages { source: Source::Socket(&room), query };
        let mut content = match self.range.pages.clone() {
            Some(content) if end.is_some() => content,
            Some(content) => pages.refresh(content).await?,
            None => pages.open(query).await?,
        };
        for direction in self.range.cached_loads.iter().chain(&end) {
            pages.extend(&mut content, *direction).await?;
        }
        Ok(content)
    }
}

/// Returns when the copy's connection has failed, and has not come back in time.
async fn outage(copy: &RoomCopy) {
    let mut states = copy.connection_states();
    let is_lost = |connection: &Connection| matches!(connection.state, ConnectionState::Waiting(_));
    let is_online = |connection: &Connection| matches!(connection.state, ConnectionState::Online);
    // The sender is part of the copy.
    while states.wait_for(is_lost).await.is_ok() {
        if timeout(RECONNECT_WAIT, states.wait_for(is_online)).await.is_err() {
            return;
        }
    }
}

/// Brings the range up to date with the copy, and shows it. Returns whether the copy is live.
///
/// # Errors
/// The room is gone, or refuses the user.
fn show(copy: &RoomCopy, range: &mut Range, shown: &watch::Sender<WindowSnapshot>) -> Result<bool, Error> {
    let (snapshot, is_live) = copy.look(|room| {
        let is_live = matches!(room.status, TimelineStatus::Live);
        (range.follow(room), is_live)
    });
    if let ViewStatus::Failed(error) = snapshot.status {
        return Err(error);
    }
    shown.send_replace(snapshot);
    Ok(is_live)
}

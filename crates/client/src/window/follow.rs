//! The task behind a window. It takes no items while it loads a page, so a page is never behind the items that were applied.

use std::future::ready;
use std::time::Duration;

use futures::StreamExt;
use roomkeeper_net::Backoff;
use roomkeeper_protocol::ErrorCode;
use roomkeeper_types::{Direction, MessageId, Offset, RoomName, Start, UserId};
use tokio::sync::{broadcast, mpsc, watch};
use tokio::time::{Instant, interval_at, sleep, sleep_until};

use super::content::Content;
use super::{Request, Task, WindowSnapshot};
use crate::driver::Lives;
use crate::retry::{BACKOFF, at_least};
use crate::{Client, Error, Event, MessagePage, PageQuery, Room, SubscribeOptions, Subscription, ViewStatus};

/// Items that may wait while a page is loaded.
const CREDIT: u64 = 1_000;
/// If more items are missing after a reconnect, the window is loaded again instead.
const CATCH_UP_MAX: u64 = 1_000;
/// The redactions of this long share one reload.
const RELOAD_PAUSE: Duration = Duration::from_millis(500);
/// If more messages are in doubt, the whole window is loaded again instead.
const REREADS_MAX: usize = 8;
/// All readers read a popular message again after each reaction. Its reactions add a millisecond each to their pause, up to this time.
const REREAD_SPREAD_MAX: Duration = Duration::from_secs(3);
/// No item announces that a stream is abandoned, so a window with an open stream is loaded again this often.
const STREAM_CHECK: Duration = Duration::from_secs(300);

/// Loads the first messages, and follows the room until `requests` is closed.
pub(super) async fn start(
    client: Client,
    room: RoomName,
    query: PageQuery,
    requests: mpsc::Receiver<Request>,
) -> Result<watch::Receiver<WindowSnapshot>, Error> {
    let thread_marks = client.thread_marks.subscribe();
    let source = Source { client, room, query };
    let content = source.open(query).await?;
    let (shown, snapshots) = watch::channel(WindowSnapshot::default());
    let follower = Follower { source, content, shown, requests, thread_marks };
    follower.show();
    tokio::spawn(follower.run());
    Ok(snapshots)
}

/// Reads a window's pages.
struct Source {
    client: Client,
    room: RoomName,
    query: PageQuery,
}

impl Source {
    /// The content that begins with this page. It is empty only if no message is selected.
    async fn open(&self, first: PageQuery) -> Result<Content, Error> {
        let mut content = Content::new(self.query, self.client.page(&self.room, first).await?);
        for direction in [Direction::Forward, Direction::Backward] {
            if content.len() == 0 {
                self.extend(&mut content, direction).await?;
            }
        }
        if let Some(root) = self.query.thread
            && let Some(page) = self.page_at(root).await?
        {
            content.set_root(page);
        }
        Ok(content)
    }

    /// A page of this message alone; `None` if the user cannot read it.
    async fn page_at(&self, id: MessageId) -> Result<Option<MessagePage>, Error> {
        let query = PageQuery::new(Start::Id(id), Direction::Forward).with_limit(1);
        match self.client.page(&self.room, PageQuery { threads: self.query.threads, ..query }).await {
            Ok(page) => Ok(Some(page)),
            Err(error) if error.code() == Some(ErrorCode::NotFound) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Adds pages until one has a message, or the room ends.
    async fn extend(&self, content: &mut Content, direction: Direction) -> Result<(), Error> {
        while let Some(query) = content.query_beyond(direction) {
            if self.add_page(content, query).await? > 0 {
                break;
            }
        }
        Ok(())
    }

    /// Loads as many messages as `former` has, up to the same end.
    async fn reload(&self, former: &Content) -> Result<Content, Error> {
        let mut content = self.open(former.query_again()).await?;
        while content.len() < former.len()
            && let Some(query) = content.query_beyond(Direction::Backward)
        {
            let missing = (former.len() - content.len()) as u32;
            self.add_page(&mut content, query.with_limit(missing)).await?;
        }
        Ok(content)
    }

    /// Returns the number of new messages.
    async fn add_page(&self, content: &mut Content, query: PageQuery) -> Result<usize, Error> {
        let page = self.client.page(&self.room, query).await?;
        if page.life != content.life {
            return Err(replaced());
        }
        let count = page.messages.len();
        content.extend(query.direction, page);
        Ok(count)
    }
}

/// Retryable, because only the subscription can tell a restore from a deletion.
fn replaced() -> Error {
    Error::disconnected("the room", "it was restored or replaced")
}

struct Follower {
    source: Source,
    content: Content,
    shown: watch::Sender<WindowSnapshot>,
    requests: mpsc::Receiver<Request>,
    thread_marks: broadcast::Receiver<(RoomName, MessageId)>,
}

impl Follower {
    async fn run(mut self) {
        let mut backoff = BACKOFF;
        let shown = self.shown.clone();
        while !self.requests.is_closed() {
            let lives = Lives::Continuing(Some(self.content.life));
            let room = self.source.client.open(self.source.room.clone(), lives, watch::Sender::default());
            let result = tokio::select! {
                () = shown.closed() => Ok(()),
                result = self.follow(&room, &mut backoff) => result,
            };
            room.close().await;
            let Err(error) = result else { return };
            if !error.is_retryable() && !matches!(error, Error::Gap { .. } | Error::Trimmed { .. }) {
                shown.send_replace(WindowSnapshot {
                    status: ViewStatus::Failed(error),
                    ..WindowSnapshot::default()
                });
                return;
            }
            tracing::debug!(room = %room.name(), %error, "joining again");
            shown.send_modify(|snapshot| snapshot.status = ViewStatus::Stale);
            while let Ok(request) = self.requests.try_recv() {
                // The caller may have stopped waiting.
                let _ = request.done.send(Err(error.clone()));
            }
            let pause = backoff.next_pause();
            sleep(pause).await;
        }
    }

    /// Returns `Ok` when the window was dropped.
    async fn follow(&mut self, room: &Room, backoff: &mut Backoff) -> Result<(), Error> {
        let options =
            SubscribeOptions { credit: Some(CREDIT), presence: Some(false), ..SubscribeOptions::default() };
        let subscription = room.subscribe(options).await?;
        let joined = subscription.joined();
        if self.content.is_outdated || joined.life != self.content.life || joined.from > self.content.applied
        {
            self.reload(room).await?;
        }
        backoff.reset();
        let shown = self.shown.clone();
        tokio::select! {
            result = self.serve(room, subscription) => result,
            () = show_connection(room, &shown) => Err(Error::Stopped),
        }
    }

    async fn serve(&mut self, room: &Room, mut subscription: Subscription) -> Result<(), Error> {
        // The summary of a joined client is not pushed when retention removes messages that the user has read.
        let mut summaries = room.watch_summary().await?.filter_map(|it| ready(it.summary)).fuse();
        let reader = room.connect().await?.user;
        let mut first = subscription.joined().first;
        self.content.trim(first);
        self.show();
        let mut stream_checks = interval_at(Instant::now() + STREAM_CHECK, STREAM_CHECK);
        let mut reload_at = Instant::now();
        let mut reread_at = Instant::now();
        loop {
            tokio::select! {
                event = subscription.next() => self.take(room, event.ok_or(Error::Stopped)??, &reader)?,
                Some(summary) = summaries.next() => if summary.life == self.content.life && summary.first != first {
                    // A wider grant shows older messages.
                    self.content.is_outdated |= summary.first < first;
                    first = summary.first;
                    self.content.trim(first);
                    self.show();
                },
                request = self.requests.recv() => {
                    let Some(Request { task, done }) = request else { return Ok(()) };
                    let result = match task {
                        Task::Load(direction) => self.source.extend(&mut self.content, direction).await,
                        Task::MarkRead(offset) => self.mark_read(room, offset).await,
                    };
                    self.show();
                    // The caller may have stopped waiting.
                    let _ = done.send(result);
                }
                mark = self.thread_marks.recv(), if self.source.query.threads => match mark {
                    Ok((name, root)) if name == self.source.room => self.content.doubt(root),
                    Ok(_) => {}
                    // It has missed some marks.
                    Err(_) => self.content.is_outdated = true,
                },
                _ = stream_checks.tick() => self.content.is_outdated |= self.content.is_streaming(),
                () = sleep_until(reload_at), if self.content.is_outdated => {
                    self.reload(room).await?;
                    reload_at = Instant::now() + RELOAD_PAUSE;
                }
                () = sleep_until(reread_at), if !self.content.doubted.is_empty() => {
                    self.reread(room).await?;
                    let spread = Duration::from_millis(self.content.most_reactions()).min(REREAD_SPREAD_MAX);
                    reread_at = Instant::now() + at_least(RELOAD_PAUSE + spread);
                }
            }
        }
    }

    fn take(&mut self, room: &Room, event: Event, reader: &UserId) -> Result<(), Error> {
        match event {
            Event::Items(items) => {
                items.into_iter().for_each(|item| self.content.apply(item, reader));
                self.show();
            }
            // The session joins another life only if that continues the window's.
            Event::Reconnected(ok) if ok.life != self.content.life => {
                (self.content.life, self.content.is_outdated) = (ok.life, true);
                return Err(replaced());
            }
            Event::Reconnected(ok) if ok.next.get().saturating_sub(ok.from.get()) > CATCH_UP_MAX => {
                return Err(Error::disconnected(
                    "the room",
                    "too many items are missing to apply all of them",
                ));
            }
            Event::Reconnected(_) => show_status(room, &self.shown),
            _ => {}
        }
        Ok(())
    }

    async fn reload(&mut self, room: &Room) -> Result<(), Error> {
        let content = self.source.reload(&self.content).await?;
        if room.last_join().is_none_or(|joined| joined.life != content.life) {
            return Err(replaced());
        }
        self.content = content;
        self.show();
        Ok(())
    }

    /// Reads the doubted messages again.
    async fn reread(&mut self, room: &Room) -> Result<(), Error> {
        if self.content.doubted.len() > REREADS_MAX {
            return self.reload(room).await;
        }
        for id in self.content.doubted.clone() {
            match self.source.page_at(id).await? {
                Some(page) if page.life != self.content.life => return Err(replaced()),
                Some(page) => self.content.refresh(id, page),
                None => {}
            }
        }
        self.content.doubted.clear();
        self.show();
        Ok(())
    }

    async fn mark_read(&self, room: &Room, offset: Offset) -> Result<(), Error> {
        let Some(root) = self.source.query.thread else { return room.mark_read(offset).await.map(drop) };
        room.mark_thread_read(root, offset).await?;
        // It cannot fail, because this window has a receiver.
        let _ = self.source.client.thread_marks.send((self.source.room.clone(), root));
        super::marks::pass_thread(room, root, offset).await
    }

    fn show(&self) {
        self.shown.send_modify(|snapshot| self.content.write_to(snapshot));
    }
}

/// A window is stale from the loss of its connection until it has joined again.
async fn show_connection(room: &Room, shown: &watch::Sender<WindowSnapshot>) {
    let mut connection = room.connection();
    connection.mark_changed();
    while connection.changed().await.is_ok() {
        show_status(room, shown);
    }
}

fn show_status(room: &Room, shown: &watch::Sender<WindowSnapshot>) {
    let status = if room.is_joined() { ViewStatus::Live } else { ViewStatus::Stale };
    shown.send_modify(|snapshot| snapshot.status = status);
}

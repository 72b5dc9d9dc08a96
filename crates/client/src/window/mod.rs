//! A live range of a room's messages or of a thread: a view of the room's [copy](crate::outbox::copy), and of the server's pages.
//!
//! [`content`] applies items to messages, and [`totals`] counts their reactions. [`range`] decides what a window shows, [`pages`] reads
//! from the server, and [`pager`] is the task that decides when. [`marks`] moves read positions.

mod content;
mod marks;
mod pager;
mod pages;
mod range;
#[cfg(test)]
mod tests;
mod totals;

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use roomkeeper_types::{Direction, LifeId, MessageId, Offset, RoomName, Start};
use tokio::sync::{broadcast, mpsc, oneshot, watch};

use crate::outbox::copy::RoomCopy;
use crate::{Client, CurrentMessage, Error, Outbox, PageQuery, Unsent, ViewStatus};
use content::Content;
use pages::{Pages, Source};

/// Consecutive messages of a room or thread, kept in their latest state. Cheap to clone; it leaves the room with the last clone.
///
/// It holds up to 1,000 stored messages: more at one end drop those at the other. A window from [`Outbox::window`] also works offline,
/// and shows unsent messages.
///
/// ```no_run
/// # use roomkeeper_client::{Client, PageQuery, types::MessageId};
/// # async fn example(client: Client, linked: MessageId) -> Result<(), Box<dyn std::error::Error>> {
/// let window = client.window(&"lobby".parse()?, PageQuery::around(linked)).await?;
/// let mut snapshots = window.snapshots();
/// loop {
///     for message in &snapshots.borrow_and_update().messages {
///         println!("{:?}, {} replies", message.item.data, message.replies);
///     }
///     snapshots.changed().await?;
/// }
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Window {
    snapshots: watch::Receiver<WindowSnapshot>,
    loads: mpsc::Sender<Load>,
    thread: Option<MessageId>,
    /// The window's task holds the copy until the window fails.
    copy: Weak<RoomCopy>,
    /// Keeps the outbox open.
    _outbox: Outbox,
}

/// A [`Window`] at one moment.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct WindowSnapshot {
    /// How up to date it is. `Failed`, as after a revocation or deletion, is final and empties the window.
    pub status: ViewStatus,
    /// Oldest first. Unless the window `has_newer`, the unsent messages follow the stored ones.
    ///
    /// An unsent message or reaction has the offset 0 and this machine's time. Its sender is `anonymous` if the outbox does not know
    /// its user yet.
    pub messages: Vec<Arc<CurrentMessage>>,
    /// The message of a thread, if the user may read it.
    pub root: Option<Arc<CurrentMessage>>,
    /// By message or reaction: its entry in the outbox, or else the newest edit or redaction of it there. A refused or uncertain
    /// entry changes no other message.
    pub unsent: HashMap<MessageId, Unsent>,
    /// Whether [`Window::load_older`] may find more.
    pub has_older: bool,
    /// Whether [`Window::load_newer`] may find more. Otherwise new messages appear by themselves.
    pub has_newer: bool,
    /// The last offset that the messages cover, and its life.
    end: Option<(LifeId, Offset)>,
}

/// Asks the window's task for one more page.
#[derive(Debug)]
struct Load {
    direction: Direction,
    done: oneshot::Sender<Result<(), Error>>,
}

/// The room and root of each thread that one of the client's windows has marked as read.
type ThreadMarks = broadcast::Receiver<(RoomName, MessageId)>;

impl Client {
    /// Opens a window that begins with this page, and keeps nothing on disk. It needs `history` and `subscribe`, and never creates the
    /// room.
    ///
    /// # Errors
    /// As [`Room::page`](crate::Room::page).
    pub async fn window(&self, room: &RoomName, query: PageQuery) -> Result<Window, Error> {
        // Before the page, which may miss a mark.
        let marks = self.thread_marks.subscribe();
        let content = Pages { source: Source::Request(self, room), query }.open(query).await?;
        let outbox = Outbox::without_folder(self.clone());
        let copy = outbox.copy(room, Some(content.life));
        Ok(Window::start(outbox, copy, query, Some(content), marks))
    }
}

impl Outbox {
    /// Opens a window that begins with this page, and also shows the unsent messages, reactions, edits and redactions.
    ///
    /// Until the server has sent the page, the window is stale and shows the room's cached messages, or none if the page starts before
    /// them. The cache loads the window's messages in the background, and keeps those among the room's newest 1,000 items.
    ///
    /// It needs `history` and `subscribe`. Like a [timeline](Outbox::timeline), it creates an open room that is missing.
    ///
    /// ```no_run
    /// # use roomkeeper_client::{Outbox, PageQuery};
    /// # async fn example(outbox: Outbox) -> Result<(), Box<dyn std::error::Error>> {
    /// let window = outbox.window(&"lobby".parse()?, PageQuery::newest());
    /// let mut snapshots = window.snapshots();
    /// loop {
    ///     let snapshot = snapshots.borrow_and_update().clone();
    ///     for message in &snapshot.messages {
    ///         let state = snapshot.unsent.get(&message.item.id).map(|unsent| &unsent.state);
    ///         println!("{:?}, {} files, {state:?}", message.item.data, message.item.files().len());
    ///     }
    ///     snapshots.changed().await?;
    /// }
    /// # }
    /// ```
    #[must_use]
    pub fn window(&self, room: &RoomName, mut query: PageQuery) -> Window {
        if matches!(query.from, Start::Id(id) if self.attributes(id).is_some()) {
            // The server does not know an unsent message, whose place is the end.
            (query.from, query.direction) = (Start::Latest, Direction::Backward);
        }
        let marks = self.shared().client.thread_marks.subscribe();
        Window::start(self.clone(), self.copy(room, None), query, None, marks)
    }
}

impl Window {
    fn start(
        outbox: Outbox,
        copy: Arc<RoomCopy>,
        query: PageQuery,
        pages: Option<Content>,
        marks: ThreadMarks,
    ) -> Self {
        let (loads, receiver) = mpsc::channel(1);
        let snapshots = pager::start(copy.clone(), query, pages, receiver, marks);
        Self { snapshots, loads, thread: query.thread, copy: Arc::downgrade(&copy), _outbox: outbox }
    }

    /// The window, now and after each change. Keep the window itself for as long as you read them.
    #[must_use]
    pub fn snapshots(&self) -> watch::Receiver<WindowSnapshot> {
        self.snapshots.clone()
    }

    /// Adds the page before the oldest message, if there is one. A window that shows cached messages adds more of those first.
    ///
    /// # Errors
    /// As [`Room::page`](crate::Room::page). [`Error::Disconnected`]: the outbox is disconnected, or its connection has failed and
    /// is not back within 2 s. [`Error::Stopped`]: the window has failed.
    pub async fn load_older(&self) -> Result<(), Error> {
        self.load(Direction::Backward).await
    }

    /// Adds the page after the newest message, if there is one.
    ///
    /// # Errors
    /// As [`Window::load_older`].
    pub async fn load_newer(&self) -> Result<(), Error> {
        self.load(Direction::Forward).await
    }

    /// Marks everything up to the end of this window as read, on all devices of the user.
    ///
    /// An outbox keeps the room's mark, and sends it as [`Timeline::mark_read`](crate::Timeline::mark_read) does. All other marks
    /// wait for the server.
    ///
    /// A thread's window moves the thread's read position, and this client's windows then update their
    /// [unread replies](CurrentMessage::unread_replies). The room's position moves too, by at most 200 items, and stops before the
    /// first unread message or mention outside the thread.
    ///
    /// # Errors
    /// As [`Room::commit`](crate::Room::commit), and as [`Window::load_older`].
    pub async fn mark_read(&self) -> Result<(), Error> {
        let copy = self.copy.upgrade().filter(|_| !self.loads.is_closed()).ok_or(Error::Stopped)?;
        let end = self.snapshots.borrow().end;
        // After a restore, the offset may be another message's.
        match end.filter(|(life, _)| copy.life().is_none_or(|known| known.id == *life)) {
            Some((_, offset)) => marks::mark_read(&copy, self.thread, offset).await,
            None => Ok(()),
        }
    }

    async fn load(&self, direction: Direction) -> Result<(), Error> {
        let (done, result) = oneshot::channel();
        self.loads.send(Load { direction, done }).await.map_err(|_| Error::Stopped)?;
        result.await.map_err(|_| Error::Stopped)?
    }
}

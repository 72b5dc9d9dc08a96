//! A live range of a room's messages or of a thread.
//!
//! [`content`] is the range as a plain value, and [`follow`] the task that loads pages and receives the room's items. [`totals`]
//! counts reactions.

mod content;
mod follow;
mod marks;
#[cfg(test)]
mod tests;
mod totals;

use std::sync::Arc;

use roomkeeper_types::{Direction, Offset, RoomName};
use tokio::sync::{mpsc, oneshot, watch};

use crate::{Client, CurrentMessage, Error, PageQuery, ViewStatus};

/// Consecutive messages of a room or thread, kept in their latest state. Cheap to clone; its socket closes with the last clone.
///
/// It holds up to 1,000 messages: more at one end drop those at the other. It keeps nothing on disk and shows no unsent messages,
/// as a [`Timeline`](crate::Timeline) does.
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
    requests: mpsc::Sender<Request>,
}

/// A [`Window`] at one moment.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct WindowSnapshot {
    /// How up to date it is. `Failed`, as after a revocation or deletion, is final and empties the window.
    pub status: ViewStatus,
    /// Oldest first.
    pub messages: Vec<Arc<CurrentMessage>>,
    /// The message of a thread, if the user may read it.
    pub root: Option<Arc<CurrentMessage>>,
    /// Whether [`Window::load_older`] may find more.
    pub has_older: bool,
    /// Whether [`Window::load_newer`] may find more. Otherwise new messages appear by themselves.
    pub has_newer: bool,
    /// The last offset that the messages cover.
    last_offset: Offset,
}

/// A call of the application, for the window's task.
#[derive(Debug)]
struct Request {
    task: Task,
    done: oneshot::Sender<Result<(), Error>>,
}

#[derive(Debug, Clone, Copy)]
enum Task {
    /// Add one more page.
    Load(Direction),
    /// Move the read position to this offset.
    MarkRead(Offset),
}

impl Client {
    /// Opens a window that begins with this page. It needs `history` and `subscribe`, and never creates the room.
    ///
    /// # Errors
    /// As [`Room::page`](crate::Room::page).
    pub async fn window(&self, room: &RoomName, query: PageQuery) -> Result<Window, Error> {
        let (requests, receiver) = mpsc::channel(1);
        let snapshots = follow::start(self.clone(), room.clone(), query, receiver).await?;
        Ok(Window { snapshots, requests })
    }
}

impl Window {
    /// The window, now and after each change. Keep the window itself for as long as you read them.
    #[must_use]
    pub fn snapshots(&self) -> watch::Receiver<WindowSnapshot> {
        self.snapshots.clone()
    }

    /// Adds the page before the oldest message, if there is one.
    ///
    /// # Errors
    /// As [`Room::page`](crate::Room::page). [`Error::Stopped`]: the window has failed.
    pub async fn load_older(&self) -> Result<(), Error> {
        self.request(Task::Load(Direction::Backward)).await
    }

    /// Adds the page after the newest message, if there is one.
    ///
    /// # Errors
    /// As [`Window::load_older`].
    pub async fn load_newer(&self) -> Result<(), Error> {
        self.request(Task::Load(Direction::Forward)).await
    }

    /// Marks everything up to the end of this window as read, on all devices of the user.
    ///
    /// A thread's window moves the thread's read position, and this client's windows then update their
    /// [unread replies](CurrentMessage::unread_replies). The room's position moves too, by at most 200 items, and stops before the
    /// first unread message or mention outside the thread.
    ///
    /// # Errors
    /// As [`Room::commit`](crate::Room::commit). [`Error::Stopped`]: the window has failed.
    pub async fn mark_read(&self) -> Result<(), Error> {
        let offset = self.snapshots.borrow().last_offset;
        self.request(Task::MarkRead(offset)).await
    }

    async fn request(&self, task: Task) -> Result<(), Error> {
        let (done, result) = oneshot::channel();
        self.requests.send(Request { task, done }).await.map_err(|_| Error::Stopped)?;
        result.await.map_err(|_| Error::Stopped)?
    }
}

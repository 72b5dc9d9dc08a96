//! A live range of a room's messages or of a thread.
//!
//! [`content`] is the range as a plain value, and [`follow`] the task that loads pages and receives the room's items.

mod content;
mod follow;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use roomkeeper_types::{Direction, RoomName};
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
    loads: mpsc::Sender<Load>,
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
}

/// A request for one more page.
#[derive(Debug)]
struct Load {
    direction: Direction,
    done: oneshot::Sender<Result<(), Error>>,
}

impl Client {
    /// Opens a window that begins with this page. It needs `history` and `subscribe`, and never creates the room.
    ///
    /// # Errors
    /// As [`Room::page`](crate::Room::page).
    pub async fn window(&self, room: &RoomName, query: PageQuery) -> Result<Window, Error> {
        let (loads, requests) = mpsc::channel(1);
        let snapshots = follow::start(self.clone(), room.clone(), query, requests).await?;
        Ok(Window { snapshots, loads })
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
        self.load(Direction::Backward).await
    }

    /// Adds the page after the newest message, if there is one.
    ///
    /// # Errors
    /// As [`Window::load_older`].
    pub async fn load_newer(&self) -> Result<(), Error> {
        self.load(Direction::Forward).await
    }

    async fn load(&self, direction: Direction) -> Result<(), Error> {
        let (done, result) = oneshot::channel();
        self.loads.send(Load { direction, done }).await.map_err(|_| Error::Stopped)?;
        result.await.map_err(|_| Error::Stopped)?
    }
}

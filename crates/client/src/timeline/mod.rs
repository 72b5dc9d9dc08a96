//! A view of a room's [copy](crate::outbox::copy) that lists its log: the newest messages, the gaps between them, and the unsent ones.

mod lines;

use std::sync::Arc;

use roomkeeper_protocol::Data;
use roomkeeper_types::{MessageId, NodeId, RoomName, Timestamp, UserId};
use tokio::sync::watch;

use crate::outbox::copy::{Part, RoomCopy, RoomState};
use crate::{Connection, Delivery, Error, Gap, Outbox, TimelineStatus};
pub use lines::{Line, MessageLine, TimelineSnapshot};

/// A room's log with its edits and redactions applied, also offline and after a restart. The room is joined for as long as the
/// application holds it. Cheap to clone.
///
/// Each reaction and each part of a stream is a separate message. For a chat, use [`Outbox::window`].
///
/// ```no_run
/// # use roomkeeper_client::{Entry, Outbox};
/// # async fn example(outbox: Outbox) -> Result<(), Box<dyn std::error::Error>> {
/// let lobby = outbox.timeline(&"lobby".parse()?);
/// let mut changes = lobby.changes();
/// loop {
///     for entry in lobby.view().entries {
///         match entry {
///             Entry::Message(message) => println!("{:?}: {:?}", message.delivery, message.data),
///             Entry::Gap(gap) => println!("{} to {}: {:?}", gap.first, gap.last, gap.reason),
///         }
///     }
///     changes.changed().await?;
/// }
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Timeline {
    copy: Arc<RoomCopy>,
    /// Keeps the outbox open.
    _outbox: Outbox,
}

/// A room at one moment.
#[derive(Debug, Clone)]
pub struct TimelineView {
    /// How up to date it is.
    pub status: TimelineStatus,
    /// Oldest first; unsent messages are last, in the order in which they were written.
    pub entries: Vec<Entry>,
    /// Messages of others behind the read position, which all devices of a user share.
    pub unread: u64,
    /// Whether [`Timeline::load_older`] finds more.
    pub has_older: bool,
    /// The room's owner, once it was joined.
    pub owner: Option<NodeId>,
}

/// A line of a timeline.
#[derive(Debug, Clone)]
pub enum Entry {
    /// A message.
    Message(Message),
    /// Messages that are missing.
    Gap(Gap),
}

/// A message, stored or not.
#[derive(Debug, Clone)]
pub struct Message {
    /// Its id, which never changes.
    pub id: MessageId,
    /// Where it is.
    pub delivery: Delivery,
    /// Its sender; `None` while it is unsent and this client does not know yet who it is to the server.
    pub from: Option<UserId>,
    /// Whether this client's user sent it.
    pub is_own: bool,
    /// When the server stored it; until then, when it was written.
    pub time: Timestamp,
    /// Its content, or that of its latest edit. [`Data::Withheld`] if it is redacted.
    pub data: Data,
}

impl Outbox {
    /// A room's newest messages and the unsent ones, also offline. All timelines and windows of a room share one subscription.
    #[must_use]
    pub fn timeline(&self, room: &RoomName) -> Timeline {
        Timeline { copy: self.copy(room, None), _outbox: self.clone() }
    }
}

impl Timeline {
    /// The room as it is known now.
    #[must_use]
    pub fn view(&self) -> TimelineView {
        self.snapshot().into()
    }

    /// The room as it is known now, with more detail than [`Timeline::view`]: which messages are replies, edited or redacted, and who
    /// was added or removed.
    #[must_use]
    pub fn snapshot(&self) -> TimelineSnapshot {
        self.copy.look(|room| {
            let RoomState { log, user, .. } = room;
            let stored = log.parts().into_iter().chain(room.acked.values().map(Part::Item));
            let read = log.read_position(room.read, user);
            TimelineSnapshot {
                status: match room.status {
                    TimelineStatus::Live if room.is_backfilling && log.lacks_messages() => {
                        TimelineStatus::Stale
                    }
                    status => status,
                },
                lines: lines::fold(stored, room.unsent, user),
                unread: log.others_after(read, user),
                mentions: user.map_or(0, |user| log.mentions_after(read, user)),
                has_older: log.missing().is_some(),
                owner: room.owner,
                restored: room.restored.cloned(),
            }
        })
    }

    /// Tells when [`Timeline::view`] has changed.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<()> {
        self.copy.changes()
    }

    /// How the connection to the room is.
    #[must_use]
    pub fn connection(&self) -> watch::Receiver<Connection> {
        self.copy.connection_states()
    }

    /// Loads the page before: the newest messages that are missing.
    ///
    /// # Errors
    /// [`Error::Disconnected`] while there is no connection; the server's definite no, [`Error::Deadline`].
    pub async fn load_older(&self) -> Result<(), Error> {
        self.copy.load_older().await
    }

    /// Marks all messages as read. `unread` drops at once; the user's other devices may learn of it some seconds later.
    pub fn mark_read(&self) {
        self.copy.mark_read(self.copy.look(|room| room.log.last().unwrap_or_default()));
    }

    /// Joins again after [`TimelineStatus::Deleted`] or [`TimelineStatus::Failed`]. It creates a missing room only if the deleted one
    /// is known to have been open to every token.
    pub fn rejoin(&self) {
        self.copy.rejoin();
    }
}

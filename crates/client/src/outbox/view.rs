//! Shows the unsent messages to the application and to the copies of rooms.

use std::sync::Arc;

use roomkeeper_protocol::Data;
use roomkeeper_types::{Attributes, MessageId, Offset, RoomName, Timestamp, UserId};
use tokio::sync::watch;

use super::queue::{Ended, Group};
use super::{Outbox, Shared, State, StorageError};
use crate::{Draft, Error};

/// The outbox at one moment.
#[derive(Debug, Clone)]
pub struct OutboxView {
    /// In the order in which they were written.
    pub messages: Vec<Unsent>,
    /// Whether they would survive the end of this process. They are sent in any case, and written as soon as that works.
    pub durable: bool,
    /// Why not, or what was damaged.
    pub problem: Option<StorageError>,
}

/// A message that the server has not stored yet, as far as is known.
#[derive(Debug, Clone)]
pub struct Unsent {
    /// Its id, for [`Outbox::retry`] and [`Outbox::discard`].
    pub id: MessageId,
    /// Its room.
    pub room: RoomName,
    /// Its content. [`Outbox::attributes`] tells whether it is an edit or a redaction.
    pub data: Data,
    /// When it was written, by this machine's clock.
    pub written: Timestamp,
    /// What becomes of it.
    pub state: Delivery,
}

/// What becomes of a message.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Delivery {
    /// Waits for its turn, or for a connection; with what went wrong last.
    Queued(Option<Error>),
    /// Is being sent.
    Sending,
    /// On the disks of a majority of the room's replicas, at this offset.
    Stored(Offset),
    /// The server said no. It stays until [`Outbox::retry`] or [`Outbox::discard`].
    Refused(Error),
    /// The server may have stored it, so long ago that it cannot tell. Sending it again could store it twice, so that somebody
    /// has to choose between [`Outbox::retry`] and [`Outbox::discard`].
    Uncertain,
}

impl Delivery {
    /// Whether the message waits for the application's decision.
    pub(crate) fn has_failed(&self) -> bool {
        matches!(self, Self::Refused(_) | Self::Uncertain)
    }
}

impl Outbox {
    /// The messages that the server has not stored yet, in the order in which they were written, and the state of the disk.
    #[must_use]
    pub fn view(&self) -> OutboxView {
        let state = self.shared().state.lock();
        OutboxView {
            messages: state.queue.all().flat_map(|group| state.unsent(group)).collect(),
            durable: state.failure.is_none(),
            problem: state.failure.clone().or_else(|| state.damage.clone()),
        }
    }

    /// Tells when [`Outbox::view`] has changed.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<()> {
        self.shared().changes.subscribe()
    }
}

impl State {
    fn unsent<'a>(&'a self, group: &'a Arc<Group>) -> impl Iterator<Item = Unsent> + 'a {
        let state = match &group.ended {
            Some(Ended::Refused(error)) => Delivery::Refused(error.clone().into()),
            Some(Ended::Uncertain) => Delivery::Uncertain,
            None if self.queue.is_sending(group.id()) => Delivery::Sending,
            None => Delivery::Queued(self.trouble.get(&group.room).cloned()),
        };
        group.messages.iter().map(move |message| Unsent {
            id: message.id,
            room: group.room.clone(),
            data: message.data.clone(),
            written: group.written,
            state: state.clone(),
        })
    }
}

impl Shared {
    /// A room's unsent messages, in order, and who the client is to the server. Nothing changes while they are looked at.
    pub(crate) fn with_unsent<T>(
        &self,
        room: &RoomName,
        look: impl FnOnce(Vec<(Unsent, Attributes)>, Option<&UserId>) -> T,
    ) -> T {
        let state = self.state.lock();
        let attributes =
            state.queue.of(room).flat_map(|group| &group.messages).map(|it| Draft::of(it).attributes);
        let unsent = state.queue.of(room).flat_map(|group| state.unsent(group)).zip(attributes).collect();
        look(unsent, state.identity.user.as_ref())
    }
}

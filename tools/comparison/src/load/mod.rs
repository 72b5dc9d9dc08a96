//! Loads: who publishes what to whom, and how fast. They are the same for every system.

mod client;
mod file;
mod message;
mod running;

pub(crate) use file::{File, MIB};
pub(crate) use running::{Counts, Running};

#[derive(Debug, Clone, Copy)]
pub(crate) struct Load {
    /// With more rooms than clients, each of Roomkeeper's sessions publishes to several in rotation.
    pub(crate) rooms: usize,
    /// Connections that publish, spread evenly over the rooms.
    pub(crate) publishers: usize,
    /// Connections that only subscribe, spread evenly over the rooms.
    pub(crate) listeners: usize,
    pub(crate) pace: Pace,
    /// Bytes of a payload; `None`: one line of text.
    pub(crate) size: Option<usize>,
    pub(crate) ids: Ids,
    pub(crate) access: Access,
}

/// When a publisher sends its next message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pace {
    /// While it has fewer unacknowledged messages than this.
    Window(u64),
    /// When the previous one was acknowledged and delivered back to it: publishers subscribe too.
    Echo,
    /// While it is fewer messages than this ahead of the average subscriber, so that no server has to drop any. For one publisher.
    Lead(u64),
    /// This often per second, whatever the server does: an open loop. For one publisher.
    Rate(u32),
    /// Each publisher has a new message this often. As in an SDK's outbox, messages wait while 128 are unacknowledged.
    Offer { per_second: u32 },
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Ids {
    /// UUIDs of version 4.
    Random,
    /// UUIDs of version 7, which ascend on each connection.
    TimeOrdered,
}

/// How clients connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// In the system's cheapest way.
    Direct,
    /// As browsers do: through a WebSocket, at any node.
    Session(Feed),
}

/// How JetStream delivers to sessions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Feed {
    /// Through one consumer per connection, which reads the stream as a Roomkeeper subscription reads the room.
    Consumer,
    /// The stream republishes to plain subscriptions, which can neither lag nor resume.
    Republish,
}

/// One connection of a load.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Role {
    pub(crate) index: usize,
    pub(crate) room: usize,
    /// Its number among the room's publishers, if it is one.
    pub(crate) sender: Option<usize>,
    pub(crate) subscribes: bool,
}

impl Load {
    pub(crate) fn clients(self) -> usize {
        self.publishers + self.listeners
    }

    pub(crate) fn roles(self) -> impl Iterator<Item = Role> {
        (0..self.clients()).map(move |index| {
            let sender = (index < self.publishers).then_some(index / self.rooms);
            let subscribes = sender.is_none() || self.pace == Pace::Echo;
            Role { index, room: index % self.rooms, sender, subscribes }
        })
    }

    /// How often each message is delivered.
    fn subscribers_per_room(self) -> u64 {
        (self.roles().filter(|role| role.subscribes).count() / self.rooms) as u64
    }
}

//! The multiplexed sockets that the rooms of a client share.
//!
//! A room's task keeps its session, and talks to the socket's task through a [`Channel`], which it treats like a room socket. The
//! socket's task dials, holds the token and watches the node. Its own session serves the inbox.
//!
//! A node keeps one subscription and one order of publishes for each room of a socket. So a socket carries each name once, and a second
//! handle of a room shares the next socket.

mod channel;
mod multiplexer;

use std::collections::HashSet;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use roomkeeper_types::RoomName;
use tokio::sync::{mpsc, watch};

use super::{Role, spawn};
use crate::handle::Handle;
use crate::{Client, Connection, ConnectionState};
pub(crate) use channel::{Channel, Delivery, Message};
pub(crate) use multiplexer::Multiplexer;

/// Rooms on one socket. A node allows 10,000 by default, and also counts those that an inbox has just begun to watch.
const ROOMS_MAX: usize = 1_000;

/// A client's shared sockets, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Pool(Vec<Weak<SharedSocket>>);

impl Pool {
    fn usable(&self) -> impl Iterator<Item = Arc<SharedSocket>> {
        self.0.iter().filter_map(Weak::upgrade).filter(|socket| !socket.has_failed())
    }

    fn start(&mut self, client: &Client) -> Arc<SharedSocket> {
        let (messages, received) = mpsc::unbounded_channel();
        let (shown, connection) = watch::channel(Connection::default());
        let handle = spawn(client.clone(), Role::Socket(received), shown);
        let socket = Arc::new(SharedSocket { handle, connection, messages, rooms: Mutex::default() });
        self.0.retain(|socket| socket.strong_count() > 0);
        self.0.push(Arc::downgrade(&socket));
        socket
    }
}

/// The task of a multiplexed socket, which closes the socket once this is dropped.
#[derive(Debug)]
pub(crate) struct SharedSocket {
    pub(crate) handle: Handle,
    connection: watch::Receiver<Connection>,
    messages: mpsc::UnboundedSender<(RoomName, Message)>,
    /// The rooms that have a [`Slot`].
    rooms: Mutex<HashSet<RoomName>>,
}

impl SharedSocket {
    fn has_failed(&self) -> bool {
        self.messages.is_closed() || matches!(self.connection.borrow().state, ConnectionState::Failed(_))
    }
}

/// A room's place on a shared socket. It outlasts the socket's connections.
#[derive(Debug)]
pub(crate) struct Slot {
    socket: Arc<SharedSocket>,
    room: RoomName,
}

impl Slot {
    /// Whether the node has refused the socket for good, or its runtime is gone.
    pub(crate) fn has_failed(&self) -> bool {
        self.socket.has_failed()
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.socket.rooms.lock().remove(&self.room);
    }
}

impl Client {
    /// Takes a place on the oldest socket that has one for this room, or else on a new socket.
    pub(crate) fn take_slot(&self, room: RoomName) -> Slot {
        let mut pool = self.sockets.lock();
        let has_place = |socket: &Arc<SharedSocket>| {
            let rooms = socket.rooms.lock();
            rooms.len() < ROOMS_MAX && !rooms.contains(&room)
        };
        let found = pool.usable().find(has_place);
        let socket = found.unwrap_or_else(|| pool.start(self));
        socket.rooms.lock().insert(room.clone());
        Slot { socket, room }
    }

    /// The oldest socket, or else a new one.
    pub(crate) fn shared_socket(&self) -> Arc<SharedSocket> {
        let mut pool = self.sockets.lock();
        let found = pool.usable().next();
        found.unwrap_or_else(|| pool.start(self))
    }
}

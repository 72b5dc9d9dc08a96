//! The multiplexed sockets that the rooms of a client share.
//!
//! A room's task keeps its session, and talks to the socket's task through a [`Channel`], which it treats like a room socket. The
//! socket's task dials, holds the token and watches the node. Its own session serves the inbox.
//!
//! A node keeps one subscription and one order of publishes for each room of a socket. So a socket carries each name once, and a second
//! handle of a room shares the next socket.

mod channel;
mod multiplexer;
mod recheck;

use std::collections::HashSet;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use roomkeeper_types::{RoomName, Token};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::{Role, spawn};
use crate::handle::Handle;
use crate::{Client, Connection, ConnectionState, TokenSource};
pub(crate) use channel::{Channel, Delivery, Message};
pub(crate) use multiplexer::Multiplexer;
use recheck::{LatestToken, judge};
pub(crate) use recheck::{Recheck, Verdict};

/// Rooms on one socket. A node allows 10,000 by default, and also counts those that an inbox has just begun to watch.
const ROOMS_MAX: usize = 1_000;

/// A client's shared sockets.
#[derive(Debug, Default)]
pub(crate) struct Pool {
    /// Those that take new rooms, oldest first.
    sockets: Vec<Weak<SharedSocket>>,
    latest_token: Arc<LatestToken>,
}

impl Pool {
    fn usable(&self) -> impl Iterator<Item = Arc<SharedSocket>> {
        self.sockets.iter().filter_map(Weak::upgrade).filter(|socket| !socket.has_failed())
    }

    fn start(&mut self, client: &Client) -> Arc<SharedSocket> {
        let (messages, received) = mpsc::unbounded_channel();
        let (shown, connection) = watch::channel(Connection::default());
        let started = Instant::now();
        let token = Arc::default();
        let handle = spawn(recording_tokens(client, Arc::clone(&token)), Role::Socket(received), shown);
        let socket =
            Arc::new(SharedSocket { handle, connection, messages, rooms: Mutex::default(), started, token });
        self.sockets.retain(|socket| socket.strong_count() > 0);
        self.sockets.push(Arc::downgrade(&socket));
        socket
    }

    /// Gives no more rooms to a socket whose token is outdated, nor to the others, whose tokens may be as old. Their rooms stay.
    fn retire(&mut self, outdated: &Arc<SharedSocket>) {
        if self.sockets.iter().any(|socket| socket.as_ptr() == Arc::as_ptr(outdated)) {
            self.sockets.clear();
        }
    }
}

/// A copy of the client that stores each fresh token in `last`.
fn recording_tokens(client: &Client, last: Arc<Mutex<Option<Token>>>) -> Client {
    let mut config = client.config().clone();
    if let Some(source) = config.token.clone().filter(TokenSource::is_fresh) {
        config.token = Some(source.checked(move |token| {
            *last.lock() = Some(token.to_owned().into());
            Ok(())
        }));
    }
    let mut client = client.clone();
    client.config = Arc::new(config);
    client
}

/// The task of a multiplexed socket, which closes the socket once this is dropped.
#[derive(Debug)]
pub(crate) struct SharedSocket {
    pub(crate) handle: Handle,
    connection: watch::Receiver<Connection>,
    messages: mpsc::UnboundedSender<(RoomName, Message)>,
    /// The rooms that have a [`Slot`].
    rooms: Mutex<HashSet<RoomName>>,
    started: Instant,
    /// Its token, unless that is a fixed one.
    token: Arc<Mutex<Option<Token>>>,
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

    /// A socket for an inbox. An inbox cannot move to another socket, so the token is compared beforehand.
    pub(crate) async fn shared_socket(&self) -> Arc<SharedSocket> {
        let socket = self.oldest_socket();
        let Some(verdict) = judge(self, &socket, Instant::now()) else { return socket };
        if matches!(verdict.await, Verdict::Outdated) { self.oldest_socket() } else { socket }
    }

    /// The oldest socket, or else a new one.
    fn oldest_socket(&self) -> Arc<SharedSocket> {
        let mut pool = self.sockets.lock();
        let found = pool.usable().next();
        found.unwrap_or_else(|| pool.start(self))
    }
}

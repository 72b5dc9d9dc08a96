//! The queue of connections on which other nodes relay for their clients.

use std::net::SocketAddr;

use parking_lot::Mutex;
use roomkeeper_net::Connection;
use tokio::sync::mpsc;

/// Connections for Raft's service, and for the gateway, that wait to be served. Beyond that, new ones of the gateway are closed.
pub(crate) const WAITING_MAX: usize = 1_024;

/// A connection on which another node relays for its clients, and from where it comes.
pub type Relayed = (Connection, SocketAddr);

/// Connections of other nodes that relay, on their way to the gateway.
pub(crate) struct Relays {
    pub(crate) sender: mpsc::Sender<Relayed>,
    pub(crate) waiting: Mutex<Option<mpsc::Receiver<Relayed>>>,
}

impl Default for Relays {
    fn default() -> Self {
        let (sender, waiting) = mpsc::channel(WAITING_MAX);
        Self { sender, waiting: Mutex::new(Some(waiting)) }
    }
}

impl Relays {
    /// The receiving end. `None` after the first call.
    pub(crate) fn take(&self) -> Option<mpsc::Receiver<Relayed>> {
        self.waiting.lock().take()
    }
}

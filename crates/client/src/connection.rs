//! The state of a room's connection, for applications that show it.

use crate::Error;

/// The state of a room's connection: its socket, or its part of a shared one. A [`watch`](tokio::sync::watch) channel has the latest state only; `losses` tells of
/// those before.
#[derive(Debug, Clone, Default)]
pub struct Connection {
    /// Now.
    pub state: ConnectionState,
    /// Connections lost and attempts failed so far. Short ones may have come and gone between two looks at `state`.
    pub losses: u64,
}

/// What a room's connection does.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub enum ConnectionState {
    /// There is none: nothing needs it.
    #[default]
    Offline,
    /// The first one is being opened.
    Connecting,
    /// Commands can be sent.
    Online,
    /// The last one was lost, or could not be opened; another one is on its way.
    Waiting(Error),
    /// The server refuses this client, and no later attempt is made.
    Failed(Error),
}

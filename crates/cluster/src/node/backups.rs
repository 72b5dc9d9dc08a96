//! The state that a node keeps for backups.

use std::sync::{OnceLock, Weak};

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::sync::watch;

/// Answers other nodes' requests during a backup, during the export of a user's data, or about customers' usage and deleted rooms.
pub trait BackupHandler: Send + Sync {
    /// Answers a request. Both are opaque to this crate.
    fn answer(&self, request: Bytes) -> BoxFuture<'_, Bytes>;
}

#[derive(Default)]
pub(crate) struct Backups {
    pub(crate) handler: OnceLock<Weak<dyn BackupHandler>>,
    pub(crate) user_exports: OnceLock<Weak<dyn BackupHandler>>,
    pub(crate) usage: OnceLock<Weak<dyn BackupHandler>>,
    pub(crate) trash: OnceLock<Weak<dyn BackupHandler>>,
    /// The number of [`OutboxPause`]s.
    pub(crate) pauses: watch::Sender<usize>,
}

/// Pauses a node's outbox until it is dropped.
pub struct OutboxPause(watch::Sender<usize>);

impl OutboxPause {
    pub(crate) fn new(pauses: watch::Sender<usize>) -> Self {
        pauses.send_modify(|pauses| *pauses += 1);
        Self(pauses)
    }
}

impl Drop for OutboxPause {
    fn drop(&mut self) {
        self.0.send_modify(|pauses| *pauses -= 1);
    }
}

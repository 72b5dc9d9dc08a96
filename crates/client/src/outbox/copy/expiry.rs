//! Removes messages that are older than their room's `retain_ms`, from the copies of open and closed rooms.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::{Follower, State, cache};
use crate::LogItem;
use crate::outbox::{Mode, Shared, now};

const OPEN_INTERVAL: Duration = Duration::from_secs(1);
const CLOSED_INTERVAL: Duration = Duration::from_secs(60);

/// What the last connection said about a room's retention.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Retention {
    pub(super) retain_ms: Option<u64>,
    /// The cluster's clock minus this machine's.
    pub(super) skew_ms: i64,
}

impl Retention {
    pub(crate) fn has_expired(self, item: &LogItem) -> bool {
        self.retain_ms.is_some_and(|ms| {
            item.time.millis().saturating_add(ms) <= now().millis().saturating_add_signed(self.skew_ms)
        })
    }
}

impl State {
    /// Returns whether any message had expired.
    pub(super) fn expire(&mut self) -> bool {
        let acked = self.acked.len();
        // These have this machine's time.
        let local = Retention { skew_ms: 0, ..self.retention };
        self.acked.retain(|_, item| !local.has_expired(item));
        self.log.trim_while(|item| self.retention.has_expired(item)) || self.acked.len() < acked
    }
}

impl Follower {
    /// Never returns.
    pub(super) async fn expire_often(&self) {
        let mut changes = self.changes.subscribe();
        loop {
            while self.state.lock().retention.retain_ms.is_none() {
                // The sender is part of `self`.
                let _ = changes.changed().await;
            }
            sleep(OPEN_INTERVAL).await;
            if self.state.lock().expire() {
                self.save().await;
                self.outbox.purge_sent();
                self.changes.send_replace(());
            }
        }
    }
}

/// Runs until the outbox is closed.
pub(crate) async fn expire_copies(outbox: Arc<Shared>) {
    let mut mode = outbox.mode();
    loop {
        cache::with_folder(&outbox, cache::expire).await;
        if timeout(CLOSED_INTERVAL, mode.wait_for(|mode| *mode == Mode::Closed)).await.is_ok() {
            return outbox.task_ended();
        }
        outbox.purge_sent();
    }
}

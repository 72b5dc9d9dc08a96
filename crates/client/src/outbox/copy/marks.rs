//! Shares the read position with the user's other devices. Marks that follow each other closely become one commit.

use std::time::Duration;

use futures::StreamExt;
use roomkeeper_protocol::{Commit, RoomRef};
use roomkeeper_types::UserId;
use tokio::time::{sleep, timeout};

use super::log::Counted;
use super::{Follower, State, read_position};
use crate::room::commit;
use crate::{Error, Room};

/// The pause after a commit grows with the room, so that up to 1,500 members commit 50 times a second together.
const PAUSE_MS_PER_MEMBER: u64 = 20;
const PAUSE_MS_MIN: u64 = 2_000;
const PAUSE_MS_MAX: u64 = 30_000;
/// How long a connection stays open for its last commit.
const LAST_COMMIT: Duration = Duration::from_secs(2);

impl State {
    pub(super) fn is_read_unsent(&self) -> bool {
        self.read > self.committed
    }

    fn pause_after_commit(&self) -> Duration {
        let pause_ms = self.members.max(self.readers).saturating_mul(PAUSE_MS_PER_MEMBER);
        Duration::from_millis(pause_ms.clamp(PAUSE_MS_MIN, PAUSE_MS_MAX))
    }
}

impl Follower {
    /// Commits each new read position, at once or after the pause. Returns an error that requires a new connection.
    pub(super) async fn commit_reads(&self, room: &Room) -> Error {
        loop {
            self.was_read.notified().await;
            if !self.state.lock().is_read_unsent() {
                continue;
            }
            if let Err(error) = self.commit_read(room, true).await {
                if error.is_retryable() {
                    return error;
                }
                // Without the permission, the position stays on this machine.
                tracing::debug!(room = %self.room, %error, "the read position is not shared");
            }
            let pause = self.state.lock().pause_after_commit();
            sleep(pause).await;
        }
    }

    /// Follows what changes without an item: the read position, the unread count and the first readable offset.
    ///
    /// # Errors
    /// Only those that require a new connection.
    pub(super) async fn follow_summary(&self, room: &Room, user: &UserId) -> Result<(), Error> {
        let mut summaries = match room.watch_as_joined().await {
            Ok(summaries) => summaries,
            Err(error) if error.is_retryable() => return Err(error),
            Err(error) => {
                // The subscription reports a revocation or deletion.
                tracing::debug!(room = %self.room, %error, "the read position of other devices is not followed");
                return Ok(());
            }
        };
        let mut first = room.last_join().map(|joined| joined.first);
        while let Some(summary) = summaries.next().await {
            let mut state = self.state.lock();
            if state.life.as_ref().is_none_or(|life| life.id != summary.life) {
                continue;
            }
            // Expiry on this device may be ahead of the server's.
            if first.replace(summary.first) != Some(summary.first) {
                state.log.first = summary.first;
            }
            state.readers = summary.readers;
            state.committed = state.committed.max(summary.committed);
            state.read = state.read.max(summary.committed);
            let offsets = summary.read.next()..summary.head;
            let thread_mentions = summary.thread_mentions;
            let mentions = summary.mentions.saturating_sub(thread_mentions);
            let reader = Some(user.clone());
            state.log.counted =
                Some(Counted { offsets, count: summary.unread, mentions, thread_mentions, reader });
            drop(state);
            self.changes.send_replace(());
        }
        Ok(())
    }

    /// Commits a waiting read position now, before the connection is closed.
    pub(super) async fn flush_read(&self) {
        let room = {
            let state = self.state.lock();
            state.connection.clone().filter(|_| state.is_read_unsent())
        };
        let Some(room) = room else { return };
        let result = timeout(LAST_COMMIT, self.commit_read(&room, false)).await;
        if !matches!(result, Ok(Ok(()))) {
            tracing::debug!(room = %self.room, ?result, "the read position waits for the next connection");
        }
    }

    async fn commit_read(&self, room: &Room, lazy: bool) -> Result<(), Error> {
        let offset = self.state.lock().read;
        let consumer = read_position();
        let mark = Commit { room: RoomRef::default(), consumer, offset, reset: false, user: None, lazy };
        let committed = commit(&room.handle, mark).await?;
        self.state.lock().committed = committed;
        Ok(())
    }
}

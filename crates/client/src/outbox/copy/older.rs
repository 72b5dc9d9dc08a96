//! Loads older items: on request, for windows, after a join whose newest items have few messages, and after an erasure.

use roomkeeper_protocol::From;
use roomkeeper_types::Offset;

use super::cache::oldest_kept;
use super::{Follower, PAGE, TimelineStatus};
use crate::{Error, LogItem, Room};

/// Items that the server returns at once.
const READ_MAX: u32 = 1_000;

impl Follower {
    /// Loads the newest `count` items that are missing.
    pub(super) async fn load_older(&self, count: u32) -> Result<(), Error> {
        let (room, life, missing) = {
            let state = self.state.lock();
            (state.connection.clone(), state.life.clone().filter(|_| self.is_current()), state.log.missing())
        };
        let Some((first, last)) = missing else { return Ok(()) };
        let room = room.ok_or_else(|| Error::disconnected("the cluster", "the timeline is offline"))?;
        let from = Offset(first.get().max((last.get() + 1).saturating_sub(count.into())));
        let mut result = read_range(&room, from, last).await;
        if let Ok(items) = &mut result {
            let hidden = self.state.lock().log.hidden_content_of(items);
            for run in hidden.chunk_by(|before, offset| before.next() == *offset) {
                items.extend(read_range(&room, run[0], run[run.len() - 1]).await?);
            }
        }
        let mut state = self.state.lock();
        match result {
            // The items belong to a life that has ended meanwhile.
            Ok(_) if state.life != life || state.has_ended => {}
            Ok(items) => {
                state.log.add(items);
                // A redaction may have overtaken them.
                state.remove_redacted();
            }
            Err(Error::Trimmed { first: Some(first) }) => state.log.first = first,
            Err(error) => return Err(error),
        }
        drop(state);
        self.changes.send_replace(());
        Ok(())
    }

    /// Reads the items before an erasure again, because the server now shows the user's alias in them.
    ///
    /// # Errors
    /// Only those that require a new connection, which then tries again.
    pub(super) async fn reload_renamed(&self, room: &Room) -> Result<(), Error> {
        let runs = {
            let state = self.state.lock();
            let Some(end) = state.renamed_before else { return Ok(()) };
            state.log.runs_before(end)
        };
        for (mut from, last) in runs {
            let items = loop {
                match read_range(room, from, last).await {
                    Ok(items) => break items,
                    Err(Error::Trimmed { first: Some(first) }) if first > from => from = first,
                    Err(error) if error.is_retryable() => return Err(error),
                    Err(error) => {
                        // The user may lack `history`.
                        tracing::debug!(room = %self.room, %error, "the names before an erasure are not replaced");
                        break Vec::new();
                    }
                }
            };
            let mut state = self.state.lock();
            state.log.add(items);
            state.remove_redacted();
        }
        self.state.lock().renamed_before = None;
        self.was_redacted.notify_one();
        self.changes.send_replace(());
        Ok(())
    }

    /// Reads back past grants, edits and parts until the copy has enough messages to show.
    ///
    /// # Errors
    /// Only those that require a new connection.
    pub(super) async fn backfill(&self) -> Result<(), Error> {
        if !self.state.lock().is_backfilling {
            return Ok(());
        }
        let mut changes = self.changes.subscribe();
        while !matches!(self.state.lock().status, TimelineStatus::Live) {
            // The sender is part of `self`.
            let _ = changes.changed().await;
        }
        // Together more than the longest stream, and about half of what the log holds.
        for count in [PAGE, 200, READ_MAX, READ_MAX, READ_MAX, READ_MAX] {
            if !self.state.lock().log.lacks_messages() {
                break;
            }
            match self.load_older(count).await {
                Ok(()) => {}
                Err(error) if error.is_retryable() => return Err(error),
                Err(error) => {
                    // The user may lack `history`.
                    tracing::debug!(room = %self.room, %error, "older messages are not loaded");
                    break;
                }
            }
        }
        self.state.lock().is_backfilling = false;
        self.changes.send_replace(());
        Ok(())
    }

    /// Loads the items that windows show, so that they show them offline too. Returns only with an error.
    ///
    /// # Errors
    /// Only those that require a new connection, which then tries again.
    pub(super) async fn load_wanted(&self) -> Result<(), Error> {
        loop {
            let wanted = self.state.lock().wanted_from;
            if let Some(from) = wanted {
                match self.load_back_to(from).await {
                    Ok(()) => {}
                    Err(error) if error.is_retryable() => return Err(error),
                    Err(error) => {
                        tracing::debug!(room = %self.room, %error, "a window's messages are not cached")
                    }
                }
                self.state.lock().wanted_from.take_if(|wanted| *wanted == from);
            }
            self.was_wanted.notified().await;
        }
    }

    /// Loads the missing items from this offset on, as far as the cache keeps them.
    async fn load_back_to(&self, from: Offset) -> Result<(), Error> {
        let from = from.max(oldest_kept(&self.state.lock().log));
        let mut tried = None;
        loop {
            let missing = self.state.lock().log.missing();
            // The server may send nothing for a gap.
            let Some((_, last)) = missing.filter(|(_, last)| *last >= from && missing != tried) else {
                return Ok(());
            };
            self.load_older(u32::try_from(last.next().get() - from.get()).unwrap_or(READ_MAX)).await?;
            tried = missing;
        }
    }
}

/// All items from one offset to another, inclusive. A reply may have only the first of them.
async fn read_range(room: &Room, mut from: Offset, last: Offset) -> Result<Vec<LogItem>, Error> {
    let mut items = Vec::new();
    while from <= last {
        let page = room.history(From::Range(from, last), READ_MAX).await?;
        if page.items.is_empty() {
            break;
        }
        items.extend(page.items);
        from = page.next;
    }
    Ok(items)
}

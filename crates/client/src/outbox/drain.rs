//! Waits until the queue is delivered, and closes the outbox. Both report the messages that did not arrive.

use std::collections::HashMap;
use std::time::Duration;

use roomkeeper_types::MessageId;
use tokio::time::timeout;

use super::queue::Queue;
use super::{CLOSED, Mode, Outbox, StorageError};
use crate::Error;

/// How long `close` goes on sending while the disk fails.
const CLOSE_WAIT: Duration = Duration::from_secs(10);

/// The refused and uncertain groups that [`Outbox::drained`] has reported, or that an earlier outbox has left.
#[derive(Debug, Default)]
pub(super) struct Reported {
    /// By group: the number of the first report that had it.
    groups: HashMap<MessageId, u64>,
    reports: u64,
}

impl Reported {
    /// Records a report of all failed groups.
    pub(super) fn add(&mut self, queue: &Queue) {
        self.reports += 1;
        let failed = queue.to_save().into_iter().filter(|group| group.ended.is_some());
        let first_report = |id: MessageId| self.groups.get(&id).copied().unwrap_or(self.reports);
        self.groups = failed.map(|group| (group.id(), first_report(group.id()))).collect();
    }

    /// The group is queued again.
    pub(super) fn forget(&mut self, id: MessageId) {
        self.groups.remove(&id);
    }

    /// The first failure that was not among the first `reports`. So all calls that wait at the same time learn of it.
    fn first_after(&self, reports: u64, queue: &Queue) -> Option<Error> {
        let is_new = |id: MessageId| self.groups.get(&id).is_none_or(|&report| report > reports);
        queue.all().filter(|group| is_new(group.id())).find_map(|group| Some(group.ended.as_ref()?.error()))
    }
}

impl Outbox {
    /// Waits until no message is queued or being sent.
    ///
    /// # Errors
    /// The server's refusal of a message, or [`Error::Uncertain`]. Such messages stay in [`Outbox::view`], and later calls do not report
    /// them again. [`Error::Stopped`]: the outbox was closed while messages were waiting.
    pub async fn drained(&self) -> Result<(), Error> {
        let reports = self.shared().state.lock().reported.reports;
        let is_settled = self.settled().await;
        let state = &mut *self.shared().state.lock();
        let failure = state.reported.first_after(reports, &state.queue);
        state.reported.add(&state.queue);
        match failure {
            Some(error) => Err(error),
            None if is_settled => Ok(()),
            None => Err(Error::Stopped),
        }
    }

    /// Closes the outbox, for all clones of it: returns when the folder can be opened again. Unsent messages stay there. If the disk
    /// fails, it first goes on sending for up to 10 s.
    ///
    /// # Errors
    /// The disk fails, so unsent messages may be lost. The outbox is closed nevertheless.
    pub async fn close(self) -> Result<(), StorageError> {
        let shared = self.shared();
        let revision = shared.state.lock().revision;
        shared.written(revision).await;
        let is_failing = shared.state.lock().failure.is_some();
        if is_failing && *shared.mode.borrow() == Mode::Online {
            // What remains after that time is reported below.
            let _ = timeout(CLOSE_WAIT, self.settled()).await;
        }
        shared.set_mode(Mode::Closed);
        shared.written(CLOSED).await;
        let state = shared.state.lock();
        state.failure.clone().filter(|_| !state.queue.to_save().is_empty()).map_or(Ok(()), Err)
    }

    /// Waits until no message is queued or being sent. Returns false if the outbox is closed before that.
    async fn settled(&self) -> bool {
        let mut changes = self.changes();
        while !self.shared().state.lock().queue.waiting_rooms().is_empty() {
            if *self.shared().mode.borrow() == Mode::Closed {
                return false;
            }
            // The sender lives as long as this outbox.
            let _ = changes.changed().await;
        }
        true
    }
}

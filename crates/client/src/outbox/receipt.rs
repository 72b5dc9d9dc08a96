//! Issues a receipt for each queued group, and completes it with the group's result and the app's answers.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use roomkeeper_protocol::{Item, PublishOk};
use roomkeeper_types::{ItemKind, MessageId, Offset, RoomName, UserId, Via};
use tokio::sync::{oneshot, watch};

use super::queue::Group;
use super::{Shared, State, StorageError};
use crate::{Draft, Error, LogItem};

/// The way of a group. As a future it waits until the server has stored all of it, and returns the offsets. It may be dropped.
///
/// # Errors
/// The server's definite no, [`Error::Uncertain`], [`Error::Discarded`]. [`Error::Stopped`]: the outbox was closed before the
/// result was known; the next one opened there goes on.
#[derive(Debug)]
pub struct Receipt {
    /// With the changes that were applied in the outbox.
    group: Arc<Mutex<Arc<Group>>>,
    ids: Vec<MessageId>,
    revision: u64,
    generation: u64,
    shared: Arc<Shared>,
    outcome: oneshot::Receiver<Result<Vec<Offset>, Error>>,
    /// Gone without them if the reply that had them was lost.
    answers: oneshot::Receiver<Vec<Bytes>>,
}

impl Receipt {
    /// The messages' ids.
    #[must_use]
    pub fn ids(&self) -> &[MessageId] {
        &self.ids
    }

    /// Waits until the messages are on this machine's disk, or in the room.
    ///
    /// # Errors
    /// They are in memory only: the disk is full, or cannot be used.
    pub async fn saved(&self) -> Result<(), StorageError> {
        self.shared.written(self.revision).await;
        self.shared.state.lock().failure.clone().map_or(Ok(()), Err)
    }

    /// Waits until the messages are in the room, and returns what the room's app answered: one JSON text for each message, `null`
    /// where there is no answer, or nothing at all if it answered none. Programs that need no outbox find the same in the result of
    /// [`Room::publish`](crate::Room::publish).
    ///
    /// # Errors
    /// As the receipt itself; `invalid`: the app refused a message. [`Error::Deadline`]: the messages are stored, and the answer
    /// is not known.
    pub async fn answers(mut self) -> Result<Vec<Bytes>, Error> {
        (&mut self).await?;
        if let Ok(answers) = (&mut self.answers).await {
            return Ok(answers);
        }
        // The room knows the messages, so that this only asks again. No room expects this offset, so that a new one of that name does
        // not store them.
        let group = self.group.lock().clone();
        let room = self.shared.open_room(self.generation, group.room.clone(), None, watch::Sender::default());
        Ok(room.publish_expecting(group.messages.iter().map(Draft::of).collect(), Offset::MAX).await?.answers)
    }
}

impl Future for Receipt {
    type Output = Result<Vec<Offset>, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.outcome).poll(cx).map(|outcome| outcome.unwrap_or(Err(Error::Stopped)))
    }
}

/// The outbox's end of a [`Receipt`].
#[derive(Debug)]
pub(super) struct Waiter {
    pub(super) group: Arc<Mutex<Arc<Group>>>,
    pub(super) outcome: oneshot::Sender<Result<Vec<Offset>, Error>>,
}

impl State {
    /// No publish to this room is under way any more.
    pub(super) fn rests(&mut self, room: &RoomName) {
        self.queue.rest(room);
        self.answers.retain(|id, _| self.queue.has(*id));
    }

    /// No answer follows for those of these groups that are not sent again.
    pub(super) fn forget_answers(&mut self, groups: &[Arc<Group>]) {
        for group in groups.iter().filter(|group| !self.queue.has(group.id())) {
            self.answers.remove(&group.id());
        }
    }

    pub(super) fn resolve(&mut self, group: &Group, outcome: Result<Vec<Offset>, Error>) {
        let waiters = self.receipts.remove(&group.id()).unwrap_or_default();
        let outcomes = std::iter::repeat_n(outcome, waiters.len());
        for (waiter, outcome) in waiters.into_iter().zip(outcomes) {
            // The application may have dropped the receipt.
            let _ = waiter.outcome.send(outcome);
        }
    }
}

impl Shared {
    /// Has a group that was added to the queue saved and sent.
    pub(super) fn queued(self: &Arc<Self>, mut state: MutexGuard<'_, State>, group: Arc<Group>) -> Receipt {
        let (resolve, outcome) = oneshot::channel();
        let (answer, answers) = oneshot::channel();
        let room = &group.room;
        let current = Arc::new(Mutex::new(group.clone()));
        state.receipts.insert(group.id(), vec![Waiter { group: current.clone(), outcome: resolve }]);
        state.answers.insert(group.id(), answer);
        state.reported.forget(group.id());
        state.amend(&group);
        if group.kind() == ItemKind::Edit {
            state.discard_replaced_edits(room);
        }
        if group.kind() == ItemKind::Redaction || group.content_of().is_some() {
            state.discard_redacted_content(room);
        }
        let (revision, generation) = (self.changed(&mut state, room), *self.generation.borrow());
        drop(state);
        self.wake(room);
        let ids = group.messages.iter().map(|message| message.id).collect();
        Receipt { group: current, ids, revision, generation, shared: self.clone(), outcome, answers }
    }

    /// The server has stored these groups.
    pub(super) fn stored(&self, groups: &[Arc<Group>], ok: &PublishOk, user: &UserId) {
        let (mut offsets, mut answers) = (ok.offsets.iter().copied(), ok.answers.iter().cloned());
        let mut state = self.state.lock();
        let Some(room) = groups.first().map(|group| group.room.clone()) else { return };
        let mut items = Vec::new();
        for group in groups {
            let offsets: Vec<_> = offsets.by_ref().take(group.messages.len()).collect();
            let stored = group.messages.iter().zip(&offsets).map(|(message, offset)| Item {
                offset: *offset,
                epoch: ok.epoch,
                id: message.id,
                from: user.clone(),
                time: group.written,
                sent: message.sent,
                via: Via::Client,
                data: message.data.clone(),
                attributes: Draft::of(message).attributes.at_part_index(None).boxed(),
            });
            items.extend(stored.map(LogItem::from));
            state.resolve(group, Ok(offsets));
            let answers = answers.by_ref().take(group.messages.len()).collect();
            if let Some(asked) = state.answers.remove(&group.id()) {
                // The application may have dropped the receipt.
                let _ = asked.send(answers);
            }
            state.queue.remove(group.id());
        }
        state.trouble.remove(&room);
        let is_own = state.identity.user.as_ref() == Some(user);
        if let Some(copy) = state.copy(&room).filter(|_| is_own) {
            copy.stored(items);
        }
        self.changed(&mut state, &room);
    }

    /// The room has delivered these messages: proof that they are stored, even if no publish was answered.
    pub(crate) fn delivered(&self, room: &RoomName, items: &[LogItem]) {
        let mut state = self.state.lock();
        let mut own = Vec::new();
        for (at, item) in items.iter().enumerate() {
            let is_sending = state.queue.is_sending(item.id);
            let Some(group) = state.queue.remove(item.id) else { continue };
            if !is_sending {
                state.answers.remove(&group.id());
            }
            let count = group.messages.len();
            state.resolve(&group, Ok((item.offset.get()..).map(Offset).take(count).collect()));
            own.extend(items[at..].iter().take(count).cloned());
        }
        if own.is_empty() {
            return;
        }
        if let Some(copy) = state.copy(room) {
            copy.stored(own);
        }
        self.changed(&mut state, room);
    }
}

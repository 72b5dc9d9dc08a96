//! The state that an outbox shares with its tasks and the copies of rooms. Adds and discards groups, and wakes the tasks after a change.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use roomkeeper_protocol::Data;
use roomkeeper_types::{MessageId, RoomName};
use tokio::sync::{Notify, Semaphore, oneshot, watch};

use super::copy::RoomCopy;
use super::drain::Reported;
use super::identity::{Identity, Users};
use super::queue::{Group, Queue};
use super::receipt::{Receipt, Waiter};
use super::{StorageError, now, sender};
use crate::{Client, Draft, Error};

/// Unsent messages are in memory too. With this many bytes of them `send` refuses more.
const BYTES_MAX: usize = 256 << 20;
/// Rooms whose messages are sent at the same time; each has a connection. The others wait for their turn.
const SENDERS_MAX: usize = 32;

/// How messages are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// In the life of the room that its copy follows.
    New,
    /// Like `New`, but in one batch with the messages that still wait for the room: all are stored, or none.
    Together,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Online,
    Offline,
    Closed,
}

/// The revision that is written when the folder is closed.
pub(super) const CLOSED: u64 = u64::MAX;

/// What the outbox, its tasks and the copies of rooms have in common.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) client: Client,
    /// The last generation that has opened a room, and the client that checks its tokens.
    pub(super) checked_client: Mutex<Option<(u64, Client)>>,
    pub(super) folder: Option<PathBuf>,
    pub(crate) keeps_expired: bool,
    pub(super) state: Mutex<State>,
    pub(super) changes: watch::Sender<()>,
    /// The last revision that the writer has seen to: it is on disk, or `failure` says why not.
    pub(super) written: watch::Sender<u64>,
    pub(super) mode: watch::Sender<Mode>,
    /// Changes only while `state` is locked.
    pub(super) generation: watch::Sender<u64>,
    pub(super) to_write: Notify,
    pub(super) turns: Semaphore,
    /// Held from taking a copy of a room until it is written, so that an older copy never replaces a newer one.
    pub(crate) cache_lock: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) queue: Queue,
    /// Counts changes of the queue that are to be written.
    pub(super) revision: u64,
    /// By group: its own receipt, and those of the edits whose content it carries.
    pub(super) receipts: HashMap<MessageId, Vec<Waiter>>,
    /// Who waits for what the room's app answers. A room may deliver messages before their publish is answered.
    pub(super) answers: HashMap<MessageId, oneshot::Sender<Vec<Bytes>>>,
    /// Rooms whose messages are being sent, and how to wake who does it.
    pub(super) senders: HashMap<RoomName, Arc<Notify>>,
    pub(super) reported: Reported,
    /// Why a room's last attempt failed.
    pub(super) trouble: HashMap<RoomName, Error>,
    pub(super) copies: HashMap<RoomName, Weak<RoomCopy>>,
    /// Running tasks that write copies of rooms.
    pub(super) followed: usize,
    /// The current user.
    pub(super) identity: Identity,
    /// Whether that is the folder's last user, for lack of a token.
    pub(super) is_assumed: bool,
    pub(super) users: Users,
    /// Why the last write failed.
    pub(super) failure: Option<StorageError>,
    pub(super) damage: Option<StorageError>,
    /// The journal may still have redacted content, so the next write replaces it.
    pub(super) must_purge: bool,
}

impl State {
    /// Whether no task is left that changes something.
    pub(super) fn has_ended(&self) -> bool {
        self.senders.is_empty() && self.followed == 0
    }

    /// The room's copy, while the application holds a view of it.
    pub(super) fn copy(&self, room: &RoomName) -> Option<Arc<RoomCopy>> {
        self.copies.get(room)?.upgrade()
    }
}

impl Shared {
    pub(super) fn new(
        client: Client,
        folder: Option<PathBuf>,
        keeps_expired: bool,
        state: State,
    ) -> Arc<Self> {
        Arc::new(Self {
            client,
            checked_client: Mutex::default(),
            folder,
            keeps_expired,
            state: Mutex::new(state),
            changes: watch::Sender::default(),
            written: watch::Sender::default(),
            mode: watch::Sender::new(Mode::Online),
            generation: watch::Sender::default(),
            to_write: Notify::new(),
            turns: Semaphore::new(SENDERS_MAX),
            cache_lock: Arc::default(),
        })
    }

    pub(super) fn send(
        self: &Arc<Self>,
        room: &RoomName,
        drafts: Vec<Draft>,
        kind: Kind,
    ) -> Result<Receipt, Error> {
        if drafts.is_empty() {
            return Err(roomkeeper_protocol::Error::bad_request("a group has at least one message").into());
        }
        for draft in &drafts {
            if let Data::Json(text) = &draft.data {
                Data::json(text.clone())?;
            }
        }
        let mut state = self.lock_unless_closed()?;
        if state.queue.bytes() + drafts.iter().map(|draft| draft.data.bytes().len()).sum::<usize>()
            > BYTES_MAX
        {
            return Err(Error::OutboxFull { limit: BYTES_MAX });
        }
        let author = state.author(self.client.config());
        let together = kind == Kind::Together;
        let life = state.copy(room).and_then(|copy| copy.life());
        let group = state.queue.add(room.clone(), drafts, author, life, together, now());
        Ok(self.queued(state, group))
    }

    pub(super) fn lock_unless_closed(&self) -> Result<MutexGuard<'_, State>, Error> {
        let state = self.state.lock();
        if *self.mode.borrow() == Mode::Closed { Err(Error::Stopped) } else { Ok(state) }
    }

    /// Deletes a message with all that is sent together with it, unless an attempt may have stored them.
    pub(super) fn discard(&self, id: MessageId) -> bool {
        let mut state = self.state.lock();
        let groups = state.queue.together(id);
        let may_be_stored = |group: &Arc<Group>| {
            group.ended.is_none() && (group.tried.is_some() || state.queue.is_sending(group.id()))
        };
        let Some(first) = groups.first().filter(|_| !groups.iter().any(may_be_stored)) else { return false };
        state.discard(&groups);
        self.changed(&mut state, &first.room);
        true
    }

    /// Whether a timeline or a window shows the room.
    pub(crate) fn is_followed(&self, room: &RoomName) -> bool {
        self.state.lock().copy(room).is_some()
    }

    /// A task that writes copies of rooms has ended.
    pub(crate) fn task_ended(&self) {
        self.state.lock().followed -= 1;
        // The writer may be waiting for the last task.
        self.to_write.notify_one();
    }

    /// The queue has changed: it is written, and those who show it are told. Returns the revision to wait for.
    pub(super) fn changed(&self, state: &mut State, room: &RoomName) -> u64 {
        state.revision += 1;
        self.to_write.notify_one();
        self.tell(state, room);
        state.revision
    }

    /// Tells those who show a room's unsent messages.
    pub(super) fn tell(&self, state: &State, room: &RoomName) {
        self.changes.send_replace(());
        if let Some(copy) = state.copy(room) {
            copy.changed();
        }
    }

    /// Waits until the writer has seen to this revision.
    pub(super) async fn written(&self, revision: u64) {
        // The sender is part of `self`.
        self.written.subscribe().wait_for(|written| *written >= revision).await.ok();
    }

    /// Has a room's messages sent, if they are not already.
    pub(super) fn wake(self: &Arc<Self>, room: &RoomName) {
        let mut state = self.state.lock();
        if *self.mode.borrow() != Mode::Online {
            return;
        }
        if let Some(sender) = state.senders.get(room) {
            return sender.notify_one();
        }
        let wake = Arc::new(Notify::new());
        state.senders.insert(room.clone(), wake.clone());
        tokio::spawn(sender::run(self.clone(), room.clone(), wake));
    }

    pub(super) fn resume(self: &Arc<Self>) {
        let rooms = self.state.lock().queue.waiting_rooms();
        for room in rooms {
            self.wake(&room);
        }
    }

    pub(super) fn set_mode(self: &Arc<Self>, mode: Mode) {
        let is_new = self.mode.send_if_modified(|now| {
            let is_new = *now != mode && *now != Mode::Closed;
            if is_new {
                *now = mode;
            }
            is_new
        });
        if !is_new {
            return;
        }
        match mode {
            Mode::Online => self.resume(),
            Mode::Offline => {}
            Mode::Closed => {
                self.to_write.notify_one();
                self.changes.send_replace(());
            }
        }
    }

    pub(crate) fn mode(&self) -> watch::Receiver<Mode> {
        self.mode.subscribe()
    }

    /// Where copies of rooms are kept.
    pub(crate) fn history(&self) -> Option<PathBuf> {
        Some(self.folder.as_ref()?.join("history"))
    }
}

//! A device's copy of a room: its newest items, kept up to date and cached on disk. Timelines and windows are views of it.
//!
//! [`state`] and [`log`] are what is in memory, [`cache`] is the file, and [`follow`] the task that updates both. [`removals`] applies
//! redactions and erasures, and [`closed`] brings them to the files of rooms without a view. The copies of an outbox without a folder
//! have no file.

mod cache;
mod closed;
mod expiry;
mod follow;
mod log;
mod marks;
mod older;
mod removals;
mod state;
mod succession;

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use roomkeeper_types::{Access, ConsumerId, LifeId, Offset, ReadMark, RoomName};
use tokio::sync::{Notify, watch};

use crate::outbox::{KnownLife, Mode, Shared};
use crate::{Client, Connection, Error, LogItem, Room};
pub(crate) use cache::{delete_copy, recall_life, remember_life};
pub(crate) use closed::follow_closed_rooms;
pub(crate) use expiry::{Retention, expire_copies};
pub use log::{Gap, GapReason};
pub(crate) use log::{Log, Part};
pub(crate) use state::RoomState;
use state::State;
pub use state::TimelineStatus;
pub use succession::Restored;

/// Items loaded at first, and with each [`RoomCopy::load_older`].
const PAGE: u32 = 50;
/// Own messages that are shown though the room has not delivered them.
const ACKED_MAX: usize = 1_000;

/// The consumer whose cursor is a user's read position. All SDKs use the same one.
pub(crate) fn read_position() -> ConsumerId {
    ReadMark::Room.consumer()
}

/// What the timelines and windows of one room share. Its task ends after the last one is gone.
#[derive(Debug)]
pub(crate) struct RoomCopy(Arc<Follower>);

/// What a copy shares with its task.
#[derive(Debug)]
struct Follower {
    room: RoomName,
    /// The life to join if the cache names none.
    expected: Option<LifeId>,
    outbox: Arc<Shared>,
    state: Mutex<State>,
    /// The outbox's generation that `state` belongs to.
    generation: AtomicU64,
    changes: watch::Sender<()>,
    connection: watch::Sender<Connection>,
    was_read: Notify,
    /// Content was removed, so the copy on disk must not wait.
    was_redacted: Notify,
    /// A window has set `wanted_from`.
    was_wanted: Notify,
    rejoin: Notify,
    unused: watch::Sender<bool>,
}

impl Follower {
    /// Whether `state` is that of the outbox's current user. It is not for a moment after another one has signed in.
    fn is_current(&self) -> bool {
        self.generation.load(Ordering::Acquire) == *self.outbox.generation().borrow()
    }
}

impl RoomCopy {
    /// Starts following the room.
    pub(crate) fn start(outbox: Arc<Shared>, room: RoomName, expected: Option<LifeId>) -> Arc<Self> {
        let generation = AtomicU64::new(*outbox.generation().borrow());
        let follower = Arc::new(Follower {
            generation,
            room,
            expected,
            outbox,
            state: Mutex::default(),
            changes: watch::Sender::default(),
            connection: watch::Sender::default(),
            was_read: Notify::new(),
            was_redacted: Notify::new(),
            was_wanted: Notify::new(),
            rejoin: Notify::new(),
            unused: watch::Sender::default(),
        });
        tokio::spawn(follow::run(follower.clone()));
        Arc::new(Self(follower))
    }

    pub(crate) fn room(&self) -> &RoomName {
        &self.0.room
    }

    pub(crate) fn client(&self) -> &Client {
        &self.0.outbox.client
    }

    /// Whether the copy and its read position outlast the process.
    pub(crate) fn has_cache(&self) -> bool {
        self.0.outbox.history().is_some()
    }

    /// Tells when the result of [`RoomCopy::look`] has changed.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.0.changes.subscribe()
    }

    pub(crate) fn connection_states(&self) -> watch::Receiver<Connection> {
        self.0.connection.subscribe()
    }

    /// Reads the room's state. The copy and the outbox are locked meanwhile.
    pub(crate) fn look<T>(&self, read: impl FnOnce(RoomState<'_>) -> T) -> T {
        self.0.outbox.with_unsent(&self.0.room, |unsent, user| {
            let (locked, empty) = (self.0.state.lock(), State::default());
            let state = if self.0.is_current() { &*locked } else { &empty };
            read(RoomState {
                status: state.current_status(),
                log: &state.log,
                acked: &state.acked,
                unsent,
                user,
                generation: *self.0.outbox.generation().borrow(),
                life: state.life.as_ref().map(|life| life.id),
                retention: if self.0.outbox.keeps_expired { Retention::default() } else { state.retention },
                read: state.read,
                is_backfilling: state.is_backfilling,
                owner: state.owner,
                restored: state.restored.as_ref(),
            })
        })
    }

    /// The handle that follows the room, for other commands. Waits while the task replaces it.
    ///
    /// # Errors
    /// The outbox is disconnected or closed, the room is gone, or it refuses the user.
    pub(crate) async fn connection(&self) -> Result<Room, Error> {
        let (mut changes, mut mode) = (self.changes(), self.0.outbox.mode());
        while *mode.borrow_and_update() == Mode::Online {
            if self.0.is_current() {
                let state = self.0.state.lock();
                match (&state.connection, &state.status) {
                    (Some(room), _) => return Ok(room.clone()),
                    (None, TimelineStatus::Deleted) => return Err(Error::Deleted),
                    (None, TimelineStatus::Failed(error)) => return Err(error.clone()),
                    (None, TimelineStatus::Stale | TimelineStatus::Live) => {}
                }
            }
            tokio::select! {
                _ = changes.changed() => {}
                _ = mode.changed() => {}
            }
        }
        Err(Error::disconnected("the cluster", "the outbox is disconnected"))
    }

    /// Loads the newest page of the items that are missing.
    pub(crate) async fn load_older(&self) -> Result<(), Error> {
        self.0.load_older(PAGE).await
    }

    /// Has the task load these items and all later ones, as far as the cache keeps them.
    pub(crate) fn cache(&self, offsets: RangeInclusive<Offset>) {
        let mut state = self.0.state.lock();
        if self.has_cache() && *offsets.end() >= cache::oldest_kept(&state.log) {
            state.wanted_from = Some(state.wanted_from.unwrap_or(Offset::MAX).min(*offsets.start()));
            self.0.was_wanted.notify_one();
        }
    }

    /// Moves the read position forward. The task commits it.
    pub(crate) fn mark_read(&self, offset: Offset) {
        let mut state = self.0.state.lock();
        if offset <= state.read {
            return;
        }
        state.read = offset;
        drop(state);
        self.0.was_read.notify_one();
        self.changed();
    }

    /// Joins again after a deletion or a refusal.
    pub(crate) fn rejoin(&self) {
        let mut state = self.0.state.lock();
        state.has_rejoined = true;
        let was_open = state.life.as_ref().is_some_and(|life| life.has(Access::Token));
        match state.status {
            TimelineStatus::Deleted if was_open => *state = State { has_rejoined: true, ..State::default() },
            TimelineStatus::Deleted | TimelineStatus::Failed(_) => {
                state.status = TimelineStatus::Stale;
                state.life = state.life.take().map(KnownLife::or_successor);
            }
            TimelineStatus::Stale | TimelineStatus::Live => return,
        }
        drop(state);
        self.0.rejoin.notify_one();
        self.changed();
    }

    /// The life of the room that is shown.
    pub(crate) fn life(&self) -> Option<KnownLife> {
        self.0.state.lock().life.clone().filter(|_| self.0.is_current())
    }

    /// The life for the retry of a message that was written for `former`.
    pub(crate) fn life_for_retry(&self, former: Option<&KnownLife>) -> Option<KnownLife> {
        let has_rejoined = self.0.state.lock().has_rejoined;
        self.life().filter(|shown| {
            has_rejoined || former.is_none_or(|former| former.id == shown.id || former.leads_to(shown))
        })
    }

    /// Own messages were stored.
    pub(crate) fn stored(&self, items: Vec<LogItem>) {
        let mut state = self.0.state.lock();
        if matches!(state.status, TimelineStatus::Deleted) {
            return;
        }
        let has_removal = items.iter().any(removals::is_removal);
        for item in items {
            if state.log.last() < Some(item.offset) {
                state.acked.insert(item.offset, item);
            }
        }
        if has_removal {
            state.remove_redacted();
            self.0.was_redacted.notify_one();
        }
        // Without the permission to subscribe, none is ever delivered.
        while state.acked.len() > ACKED_MAX {
            state.acked.pop_first();
        }
    }

    /// Tells its views.
    pub(crate) fn changed(&self) {
        self.0.changes.send_replace(());
    }
}

impl Drop for RoomCopy {
    fn drop(&mut self) {
        self.0.unused.send_replace(true);
    }
}

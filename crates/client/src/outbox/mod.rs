//! Messages that are delivered once, in order, now or after a restart: an outbox on disk.
//!
//! [`queue`] is its content, [`journal`] its folder, [`writer`] the task that keeps the two equal, [`sender`] the task that
//! publishes a room's messages while there are any. [`shared`] holds the state of these tasks. [`view`] lists the unsent messages,
//! and [`receipt`] and [`drain`] report their results. [`identity`] keeps users apart, [`edits`] changes stored messages, and [`amend`] unsent
//! ones. [`copy`] keeps the device's copies of rooms. docs/sdk-outbox.md specifies all of it.

mod amend;
pub(crate) mod copy;
mod destination;
mod drain;
mod edits;
mod identity;
mod journal;
mod known_life;
mod part_indexes;
mod queue;
mod receipt;
mod sender;
mod shared;
mod view;
mod writer;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use roomkeeper_protocol::{Data, ErrorCode};
use roomkeeper_types::{LifeId, MessageId, RoomName, Timestamp};

use self::copy::{RoomCopy, expire_copies, follow_closed_rooms};
use crate::{Client, Draft, Error};
pub(crate) use identity::Identity;
pub use journal::StorageError;
pub(crate) use known_life::KnownLife;
use queue::{Ended, Queue, life_of};
pub use receipt::Receipt;
use shared::{CLOSED, Kind, State};
pub(crate) use shared::{Mode, Shared};
pub use view::{Delivery, OutboxView, Unsent};

/// Sends messages, whatever happens to the network, the cluster or this process. Cheap to clone.
///
/// Each message is on disk before it is sent, is sent in the order of the calls, and is stored by the server once. The folder
/// belongs to one outbox at a time; open one for each program, not for each room.
///
/// ```no_run
/// # use roomkeeper_client::{Client, ClientConfig, Outbox, protocol::Data};
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let client = Client::new(ClientConfig::new(["http://127.0.0.1:7700"]))?;
/// let outbox = Outbox::open(client, "/var/lib/importer/outbox").await?;
/// let receipt = outbox.send(&"imports".parse()?, Data::json_string("done"))?;
/// receipt.saved().await?; // survives a crash from here on
/// println!("stored at {:?}", receipt.await?);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Outbox(Arc<Handle>);

/// What applications hold. The tasks end after the last one is gone.
#[derive(Debug)]
struct Handle(Arc<Shared>);

impl Drop for Handle {
    fn drop(&mut self) {
        self.0.set_mode(Mode::Closed);
    }
}

impl Outbox {
    /// Opens the outbox in this folder, which is made if there is none, and sends what earlier processes have left there.
    ///
    /// What other users have left stays hidden until they return. To learn who the user is, this waits up to 5 s for a token; without
    /// one, and without [`ClientConfig::user`](crate::ClientConfig::user), it assumes the folder's last user. Close the outbox when
    /// the user signs out.
    ///
    /// # Errors
    /// [`StorageError::InUse`]; the folder cannot be read. A full disk is no error: see [`OutboxView::durable`].
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub async fn open(client: Client, folder: impl Into<PathBuf>) -> Result<Self, StorageError> {
        Self::start(client, folder.into(), false).await
    }

    /// Opens the outbox like [`Outbox::open`], but its timelines keep messages that are older than their room's `retain_ms`.
    ///
    /// # Errors
    /// As [`Outbox::open`].
    pub async fn open_keeping_expired(
        client: Client,
        folder: impl Into<PathBuf>,
    ) -> Result<Self, StorageError> {
        Self::start(client, folder.into(), true).await
    }

    async fn start(client: Client, folder: PathBuf, keeps_expired: bool) -> Result<Self, StorageError> {
        let path = folder.clone();
        let found = tokio::task::spawn_blocking(move || journal::Journal::open(&path)).await;
        let found = found.expect("opening an outbox does not panic")?;
        let mut state = State {
            users: found.journal.users().clone(),
            queue: Queue::new(found.groups),
            failure: found.failure,
            damage: found.damage,
            ..State::default()
        };
        state.reported.add(&state.queue);
        state.identify(client.config()).await;
        let shared = Shared::new(client, Some(folder), keeps_expired, state);
        if !keeps_expired {
            shared.state.lock().followed += 1;
            tokio::spawn(expire_copies(shared.clone()));
        }
        shared.state.lock().followed += 1;
        tokio::spawn(follow_closed_rooms(shared.clone()));
        tokio::spawn(writer::run(shared.clone(), found.journal));
        shared.to_write.notify_one();
        shared.resume();
        Ok(Self(Arc::new(Handle(shared))))
    }

    /// An outbox that sends and stores nothing. It only hosts the copy behind a client's window.
    pub(crate) fn without_folder(client: Client) -> Self {
        Self(Arc::new(Handle(Shared::new(client, None, true, State::default()))))
    }

    /// Sends a message: now, or as soon as there is a connection.
    ///
    /// # Errors
    /// As [`Outbox::send_all`].
    pub fn send(&self, room: &RoomName, data: Data) -> Result<Receipt, Error> {
        self.send_all(room, vec![data])
    }

    /// Sends messages as a group: the server stores all of them at consecutive offsets, or none.
    ///
    /// # Errors
    /// `bad_request`: there is no message, or data that is not JSON. [`Error::OutboxFull`], [`Error::Stopped`].
    pub fn send_all(&self, room: &RoomName, data: Vec<Data>) -> Result<Receipt, Error> {
        self.shared().send(room, data.into_iter().map(Draft::message).collect(), Kind::New)
    }

    /// Sends a message that belongs to those that still wait for this room: the server, or the room's app, accepts all of them or
    /// none. For programs that work offline, where a part of what was entered would be wrong.
    ///
    /// If they are refused, [`Outbox::retry`] and [`Outbox::discard`] concern all of them. What was tried before the connection broke
    /// and what is sent later are two bulks; an edit or redaction also ends a bulk. A bulk of more than 1,000 messages or 1 MiB is
    /// refused.
    ///
    /// # Errors
    /// As [`Outbox::send_all`].
    pub fn send_together(&self, room: &RoomName, data: Data) -> Result<Receipt, Error> {
        self.shared().send(room, vec![Draft::message(data)], Kind::Together)
    }

    /// Sends a refused or uncertain message again, with its group and those that belong to it, as one group. `None`: there is no such
    /// message. They keep their ids if the room was missing, replaced or forbidden, and otherwise get new ones. A stream that
    /// gets a new id takes its unsent parts along. A part takes the other failed parts of its stream along, and the receipt is that of the last.
    ///
    /// They go to the room that has the name now, and never bring a deleted room back. A private room's messages go to an open successor
    /// only after [`Timeline::rejoin`](crate::Timeline::rejoin).
    ///
    /// # Errors
    /// As [`Outbox::send_all`].
    pub fn retry(&self, id: MessageId) -> Result<Option<Receipt>, Error> {
        let shared = self.shared();
        let mut state = shared.lock_unless_closed()?;
        let groups = state.queue.together(id);
        let Some(first) = groups.first().filter(|group| group.ended.is_some()) else { return Ok(None) };
        let former = life_of(&groups).cloned().map(KnownLife::or_successor);
        let shown = state.copy(&first.room).and_then(|copy| copy.life_for_retry(former.as_ref()));
        let life = shown.map(KnownLife::or_successor).or(former);
        if let [earlier @ .., last] = &state.queue.failed_parts(&groups)[..] {
            for part in earlier.chunks(1) {
                let author = state.author(shared.client.config());
                state.queue.revive(part, author, life.clone());
            }
            let author = state.author(shared.client.config());
            let last = state.queue.revive(std::slice::from_ref(last), author, life);
            return Ok(Some(shared.queued(state, last)));
        }
        let messages = || groups.iter().flat_map(|group| &group.messages);
        let drafts: Vec<_> = messages().map(|message| state.redraft(&first.room, message)).collect();
        // These refusals do not show that no earlier attempt was stored.
        if let Some(Ended::Refused(error)) = &first.ended
            && matches!(
                error.code,
                ErrorCode::NotFound | ErrorCode::Recreated | ErrorCode::Forbidden | ErrorCode::Unauthorized
            )
            && messages().zip(&drafts).all(|(message, draft)| message.data == draft.data)
        {
            let author = state.author(shared.client.config());
            let group = state.queue.revive(&groups, author, life);
            return Ok(Some(shared.queued(state, group)));
        }
        // Under the same lock as the check, so that no other retry or discard succeeds, and one write replaces the groups.
        let author = state.author(shared.client.config());
        let add = |state: &mut State, drafts| {
            state.queue.add(first.room.clone(), drafts, author.clone(), life.clone(), false, now())
        };
        let group = add(&mut state, drafts);
        for (former, new) in messages().zip(&group.messages).filter(|(former, _)| former.attributes.is_some())
        {
            for parts in state.redraft_parts(&first.room, former.id, new.id) {
                add(&mut state, parts);
            }
        }
        state.discard(&groups);
        Ok(Some(shared.queued(state, group)))
    }

    /// Deletes a message with its edits and parts, its group and those that belong to it. `false`: there is no such message, or an attempt to
    /// send it has begun.
    #[must_use = "the message may have been sent"]
    pub fn discard(&self, id: MessageId) -> bool {
        self.shared().discard(id)
    }

    /// The room's copy: the same one for every call while it is in use. A new one joins only the life `expected`, or else the cached one.
    pub(crate) fn copy(&self, room: &RoomName, expected: Option<LifeId>) -> Arc<RoomCopy> {
        let mut state = self.shared().state.lock();
        state.copies.retain(|_, copy| copy.strong_count() > 0);
        if let Some(copy) = state.copy(room) {
            return copy;
        }
        state.followed += 1;
        let copy = RoomCopy::start(self.shared().clone(), room.clone(), expected);
        state.copies.insert(room.clone(), Arc::downgrade(&copy));
        copy
    }

    /// Closes all connections until [`Outbox::connect`]. Messages are queued.
    pub fn disconnect(&self) {
        self.shared().set_mode(Mode::Offline);
    }

    /// Connects again after [`Outbox::disconnect`].
    pub fn connect(&self) {
        self.shared().set_mode(Mode::Online);
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.0.0
    }
}

/// This machine's time.
pub(crate) fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since.as_millis()).unwrap_or_default())
}

/// Converts a time of this machine's clock, which may be wrong, if the server's shows `server_now`.
fn by_server_clock(time: Timestamp, server_now: Timestamp) -> Timestamp {
    Timestamp(server_now.millis().saturating_sub(now().millis().saturating_sub(time.millis())))
}

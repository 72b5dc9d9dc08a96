//! Messages that are delivered once, in order, now or after a restart: an outbox on disk.
//!
//! [`queue`] is its content, [`journal`] its folder, [`writer`] the task that keeps the two equal, [`sender`] the task that
//! publishes a room's messages while there are any. [`identity`] keeps users apart, [`edits`] changes stored
//! messages, and [`amend`] unsent ones. docs/sdk.md specifies all of it.

mod amend;
mod destination;
mod edits;
mod identity;
mod journal;
mod known_life;
mod part_indexes;
mod queue;
mod sender;
pub(crate) mod timeline;
mod writer;

use std::collections::HashMap;
use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use roomkeeper_protocol::{Data, ErrorCode, Item, PublishOk};
use roomkeeper_types::{Attributes, MessageId, Offset, RoomName, Timestamp, UserId, Via};
use tokio::sync::{Notify, Semaphore, oneshot, watch};

use crate::{Client, Draft, Error, LogItem};
pub(crate) use identity::Identity;
use identity::Users;
pub use journal::StorageError;
use known_life::KnownLife;
use queue::{Ended, Group, Queue, life_of};
use timeline::{Live, Timeline};

/// Unsent messages are in memory too. With this many bytes of them `send` refuses more.
const BYTES_MAX: usize = 256 << 20;
/// Rooms whose messages are sent at the same time; each has a connection. The others wait for their turn.
const SENDERS_MAX: usize = 32;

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

    /// The same, but timelines keep messages that are older than their room's `retain_ms`.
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
        state.identify(client.config()).await;
        let shared = Arc::new(Shared {
            client,
            folder,
            keeps_expired,
            state: Mutex::new(state),
            changes: watch::Sender::default(),
            written: watch::Sender::default(),
            mode: watch::Sender::new(Mode::Online),
            generation: watch::Sender::default(),
            to_write: Notify::new(),
            turns: Semaphore::new(SENDERS_MAX),
            copies: Arc::default(),
        });
        if !keeps_expired {
            shared.state.lock().followed += 1;
            tokio::spawn(timeline::expire_copies(shared.clone()));
        }
        shared.state.lock().followed += 1;
        tokio::spawn(timeline::follow_closed_rooms(shared.clone()));
        tokio::spawn(writer::run(shared.clone(), found.journal));
        shared.to_write.notify_one();
        shared.resume();
        Ok(Self(Arc::new(Handle(shared))))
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

    /// The messages that the server has not stored yet, in the order in which they were written, and the state of the disk.
    #[must_use]
    pub fn view(&self) -> OutboxView {
        let state = self.shared().state.lock();
        OutboxView {
            messages: state.queue.all().flat_map(|group| state.unsent(group)).collect(),
            durable: state.failure.is_none(),
            problem: state.failure.clone().or_else(|| state.damage.clone()),
        }
    }

    /// Tells when [`Outbox::view`] has changed.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<()> {
        self.shared().changes.subscribe()
    }

    /// Waits until no message is queued or being sent.
    pub async fn drained(&self) {
        let mut changes = self.changes();
        while !self.shared().state.lock().queue.waiting_rooms().is_empty() {
            // The sender lives as long as this outbox.
            let _ = changes.changed().await;
        }
    }

    /// Sends a refused or uncertain message again, with its group and those that belong to it, as one group. `None`: there is no such
    /// message. They keep their ids if the room was missing, replaced or forbidden, and otherwise get new ones. A stream that
    /// gets a new id takes its unsent parts along. A part takes the other failed parts of its stream along, and the receipt is that of the last.
    ///
    /// They go to the room that has the name now, and never bring a deleted room back. A private room's messages go to an open successor
    /// only after [`Timeline::rejoin`].
    ///
    /// # Errors
    /// As [`Outbox::send_all`].
    pub fn retry(&self, id: MessageId) -> Result<Option<Receipt>, Error> {
        let shared = self.shared();
        let mut state = shared.lock_unless_closed()?;
        let groups = state.queue.together(id);
        let Some(first) = groups.first().filter(|group| group.ended.is_some()) else { return Ok(None) };
        let former = life_of(&groups).cloned().map(KnownLife::or_successor);
        let shown = state.timeline(&first.room).and_then(|live| live.life_for_retry(former.as_ref()));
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
        drop(state);
        let receipt = shared.send(&first.room, drafts, Kind::Again(life.clone()))?;
        for (former, new) in messages().zip(receipt.ids()).filter(|(former, _)| former.attributes.is_some()) {
            let groups = shared.state.lock().redraft_parts(&first.room, former.id, *new);
            for parts in groups {
                shared.send(&first.room, parts, Kind::Again(life.clone()))?;
            }
        }
        shared.discard(id);
        Ok(Some(receipt))
    }

    /// Deletes a message with its edits and parts, its group and those that belong to it. `false`: there is no such message, or an attempt to
    /// send it has begun.
    #[must_use = "the message may have been sent"]
    pub fn discard(&self, id: MessageId) -> bool {
        self.shared().discard(id)
    }

    /// A room as an application shows it, also offline: the newest messages and the unsent ones. The same one for every call
    /// while it is in use.
    #[must_use]
    pub fn timeline(&self, room: &RoomName) -> Timeline {
        let mut state = self.shared().state.lock();
        state.timelines.retain(|_, live| live.strong_count() > 0);
        if let Some(live) = state.timeline(room) {
            return Timeline::new(self.clone(), live);
        }
        state.followed += 1;
        let live = Live::start(self.shared().clone(), room.clone());
        state.timelines.insert(room.clone(), Arc::downgrade(&live));
        Timeline::new(self.clone(), live)
    }

    /// Closes all connections until [`Outbox::connect`]. Messages are queued.
    pub fn disconnect(&self) {
        self.shared().set_mode(Mode::Offline);
    }

    /// Connects again after [`Outbox::disconnect`].
    pub fn connect(&self) {
        self.shared().set_mode(Mode::Online);
    }

    /// Closes the outbox, for all clones of it: returns when the folder can be opened again. Unsent messages stay there.
    pub async fn close(self) {
        self.shared().set_mode(Mode::Closed);
        self.shared().written.subscribe().wait_for(|written| *written == CLOSED).await.ok();
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.0.0
    }
}

/// The outbox at one moment.
#[derive(Debug, Clone)]
pub struct OutboxView {
    /// In the order in which they were written.
    pub messages: Vec<Unsent>,
    /// Whether they would survive the end of this process. They are sent in any case, and written as soon as that works.
    pub durable: bool,
    /// Why not, or what was damaged.
    pub problem: Option<StorageError>,
}

/// A message that the server has not stored yet, as far as is known.
#[derive(Debug, Clone)]
pub struct Unsent {
    /// Its id, for [`Outbox::retry`] and [`Outbox::discard`].
    pub id: MessageId,
    /// Its room.
    pub room: RoomName,
    /// Its content. [`Outbox::attributes`] tells whether it is an edit or a redaction.
    pub data: Data,
    /// When it was written, by this machine's clock.
    pub written: Timestamp,
    /// What becomes of it.
    pub state: Delivery,
}

/// What becomes of a message.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Delivery {
    /// Waits for its turn, or for a connection; with what went wrong last.
    Queued(Option<Error>),
    /// Is being sent.
    Sending,
    /// On the disks of a majority of the room's replicas, at this offset.
    Stored(Offset),
    /// The server said no. It stays until [`Outbox::retry`] or [`Outbox::discard`].
    Refused(Error),
    /// The server may have stored it, so long ago that it cannot tell. Sending it again could store it twice, so that somebody
    /// has to choose between [`Outbox::retry`] and [`Outbox::discard`].
    Uncertain,
}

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
        Ok(room.send(group.messages.clone(), Some(Offset::MAX), None).await?.await?.answers)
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
struct Waiter {
    group: Arc<Mutex<Arc<Group>>>,
    outcome: oneshot::Sender<Result<Vec<Offset>, Error>>,
}

/// How messages are sent.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Kind {
    /// In the life of the room that its timeline shows.
    New,
    /// The same, with those that still wait for the room, or not at all.
    Together,
    /// They were refused, and go to this life or its successor.
    Again(Option<KnownLife>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Online,
    Offline,
    Closed,
}

/// The revision that is written when the folder is closed.
const CLOSED: u64 = u64::MAX;

/// What the outbox, its tasks and its timelines have in common.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) client: Client,
    folder: PathBuf,
    keeps_expired: bool,
    state: Mutex<State>,
    changes: watch::Sender<()>,
    /// The last revision that the writer has seen to: it is on disk, or `failure` says why not.
    written: watch::Sender<u64>,
    mode: watch::Sender<Mode>,
    /// Changes only while `state` is locked.
    generation: watch::Sender<u64>,
    to_write: Notify,
    turns: Semaphore,
    /// Held from taking a copy of a room until it is written, so that an older copy never replaces a newer one.
    copies: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Default)]
struct State {
    queue: Queue,
    /// Counts changes of the queue that are to be written.
    revision: u64,
    /// By group: its own receipt, and those of the edits whose content it carries.
    receipts: HashMap<MessageId, Vec<Waiter>>,
    /// Who waits for what the room's app answers. A room may deliver messages before their publish is answered.
    answers: HashMap<MessageId, oneshot::Sender<Vec<Bytes>>>,
    /// Rooms whose messages are being sent, and how to wake who does it.
    senders: HashMap<RoomName, Arc<Notify>>,
    /// Why a room's last attempt failed.
    trouble: HashMap<RoomName, Error>,
    timelines: HashMap<RoomName, Weak<Live>>,
    /// Running tasks that write copies of rooms.
    followed: usize,
    /// The current user.
    identity: Identity,
    /// Whether that is the folder's last user, for lack of a token.
    is_assumed: bool,
    users: Users,
    /// Why the last write failed.
    failure: Option<StorageError>,
    damage: Option<StorageError>,
    /// The journal may still have redacted content, so the next write replaces it.
    must_purge: bool,
}

impl State {
    /// Whether no task is left that changes something.
    fn has_ended(&self) -> bool {
        self.senders.is_empty() && self.followed == 0
    }

    fn unsent<'a>(&'a self, group: &'a Arc<Group>) -> impl Iterator<Item = Unsent> + 'a {
        let state = match &group.ended {
            Some(Ended::Refused(error)) => Delivery::Refused(error.clone().into()),
            Some(Ended::Uncertain) => Delivery::Uncertain,
            None if self.queue.is_sending(group.id()) => Delivery::Sending,
            None => Delivery::Queued(self.trouble.get(&group.room).cloned()),
        };
        group.messages.iter().map(move |message| Unsent {
            id: message.id,
            room: group.room.clone(),
            data: message.data.clone(),
            written: group.written,
            state: state.clone(),
        })
    }

    /// The room's timeline, while the application holds one.
    fn timeline(&self, room: &RoomName) -> Option<Arc<Live>> {
        self.timelines.get(room)?.upgrade()
    }

    /// No publish to this room is under way any more.
    fn rests(&mut self, room: &RoomName) {
        self.queue.rest(room);
        self.answers.retain(|id, _| self.queue.has(*id));
    }

    /// No answer follows for those of these groups that are not sent again.
    fn forget_answers(&mut self, groups: &[Arc<Group>]) {
        for group in groups.iter().filter(|group| !self.queue.has(group.id())) {
            self.answers.remove(&group.id());
        }
    }

    fn resolve(&mut self, group: &Group, outcome: Result<Vec<Offset>, Error>) {
        let waiters = self.receipts.remove(&group.id()).unwrap_or_default();
        let outcomes = std::iter::repeat_n(outcome, waiters.len());
        for (waiter, outcome) in waiters.into_iter().zip(outcomes) {
            // The application may have dropped the receipt.
            let _ = waiter.outcome.send(outcome);
        }
    }
}

impl Shared {
    fn send(self: &Arc<Self>, room: &RoomName, drafts: Vec<Draft>, kind: Kind) -> Result<Receipt, Error> {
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
        let life = match kind {
            Kind::New | Kind::Together => state.timeline(room).and_then(|live| live.life()),
            Kind::Again(life) => life,
        };
        let group = state.queue.add(room.clone(), drafts, author, life, together, now());
        Ok(self.queued(state, group))
    }

    fn lock_unless_closed(&self) -> Result<MutexGuard<'_, State>, Error> {
        let state = self.state.lock();
        if *self.mode.borrow() == Mode::Closed { Err(Error::Stopped) } else { Ok(state) }
    }

    /// Has a group that was added to the queue saved and sent.
    fn queued(self: &Arc<Self>, mut state: MutexGuard<'_, State>, group: Arc<Group>) -> Receipt {
        let (resolve, outcome) = oneshot::channel();
        let (answer, answers) = oneshot::channel();
        let room = &group.room;
        let current = Arc::new(Mutex::new(group.clone()));
        state.receipts.insert(group.id(), vec![Waiter { group: current.clone(), outcome: resolve }]);
        state.answers.insert(group.id(), answer);
        state.amend(&group);
        let (revision, generation) = (self.changed(&mut state, room), *self.generation.borrow());
        drop(state);
        self.wake(room);
        let ids = group.messages.iter().map(|message| message.id).collect();
        Receipt { group: current, ids, revision, generation, shared: self.clone(), outcome, answers }
    }

    /// Deletes a message with all that is sent together with it, unless an attempt may have stored them.
    fn discard(&self, id: MessageId) -> bool {
        let mut state = self.state.lock();
        let groups = state.queue.together(id);
        let may_be_stored = |group: &Arc<Group>| {
            group.ended.is_none() && (group.tried.is_some() || state.queue.is_sending(group.id()))
        };
        let Some(first) = groups.first().filter(|_| !groups.iter().any(may_be_stored)) else { return false };
        state.delete(&groups, &Error::Discarded);
        state.queue.close_gaps(&groups);
        let ids = groups.iter().flat_map(|group| &group.messages).map(|message| message.id).collect();
        state.delete_content_of(&first.room, &ids, &Error::Discarded);
        self.changed(&mut state, &first.room);
        true
    }

    /// The server has stored these groups.
    fn stored(&self, groups: &[Arc<Group>], ok: &PublishOk, user: &UserId) {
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
        if let Some(live) = state.timeline(&room).filter(|_| is_own) {
            live.stored(items);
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
        if let Some(live) = state.timeline(room) {
            live.stored(own);
        }
        self.changed(&mut state, room);
    }

    /// A room's unsent messages, in order, and who the client is to the server. Nothing changes while they are looked at.
    pub(crate) fn with_unsent<T>(
        &self,
        room: &RoomName,
        look: impl FnOnce(Vec<(Unsent, Attributes)>, Option<&UserId>) -> T,
    ) -> T {
        let state = self.state.lock();
        let attributes =
            state.queue.of(room).flat_map(|group| &group.messages).map(|it| Draft::of(it).attributes);
        let unsent = state.queue.of(room).flat_map(|group| state.unsent(group)).zip(attributes).collect();
        look(unsent, state.identity.user.as_ref())
    }

    /// A timeline's task has ended.
    pub(crate) fn timeline_ended(&self) {
        self.state.lock().followed -= 1;
        // The writer may be waiting for the last task.
        self.to_write.notify_one();
    }

    /// The queue has changed: it is written, and those who show it are told. Returns the revision to wait for.
    fn changed(&self, state: &mut State, room: &RoomName) -> u64 {
        state.revision += 1;
        self.to_write.notify_one();
        self.tell(state, room);
        state.revision
    }

    /// Tells those who show a room's unsent messages.
    fn tell(&self, state: &State, room: &RoomName) {
        self.changes.send_replace(());
        if let Some(live) = state.timeline(room) {
            live.changed();
        }
    }

    /// Waits until the writer has seen to this revision.
    async fn written(&self, revision: u64) {
        // The sender is part of `self`.
        self.written.subscribe().wait_for(|written| *written >= revision).await.ok();
    }

    /// Has a room's messages sent, if they are not already.
    fn wake(self: &Arc<Self>, room: &RoomName) {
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

    fn resume(self: &Arc<Self>) {
        let rooms = self.state.lock().queue.waiting_rooms();
        for room in rooms {
            self.wake(&room);
        }
    }

    fn set_mode(self: &Arc<Self>, mode: Mode) {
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
            Mode::Closed => self.to_write.notify_one(),
        }
    }

    pub(crate) fn mode(&self) -> watch::Receiver<Mode> {
        self.mode.subscribe()
    }

    /// Where copies of rooms are kept.
    pub(crate) fn history(&self) -> PathBuf {
        self.folder.join("history")
    }
}

/// This machine's time.
fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since.as_millis()).unwrap_or_default())
}

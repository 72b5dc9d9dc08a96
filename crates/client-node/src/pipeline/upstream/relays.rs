//! A client's channels to the owners of its rooms, and the pushes that come over them.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use roomkeeper_auth::Behalf;
use roomkeeper_delivery::fanout::SharedPush;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_host::Owner;
use roomkeeper_host::metrics::RelayKind;
use roomkeeper_identity::Hop;
use roomkeeper_protocol::{Command, Hello, OwnerHint, Push, RoomRef, SignalPush, ViewPush};
use roomkeeper_relay::link::Lane;
use roomkeeper_relay::{Channel, Done, Listener, Protobuf, Relayed};
use roomkeeper_types::{NodeId, RoomName};
use tokio::sync::{Notify, OnceCell, Semaphore};
use tokio::time::sleep;

use crate::client::{Client, NewValue, Outgoing};

/// Most pushes of an owner that wait for delivery to the client. Beyond that, the channel is not read.
const PUSHES_MAX: usize = 64;
/// How often a client's channels are checked. An unused one stays open for one to two of these periods.
const UNUSED_CHECK: Duration = Duration::from_secs(10);

/// A client's channels: one to each node it needs.
pub(crate) struct RelayPool {
    client: Arc<Client>,
    /// One task runs [`close_unused`] while this has entries. Nothing else removes one.
    nodes: Mutex<HashMap<NodeId, Pooled>>,
}

#[derive(Default)]
struct Pooled {
    cell: Arc<OnceCell<Arc<Relay>>>,
    /// Whether it was unused at the last check, and has been ever since.
    was_unused: bool,
}

impl Pooled {
    /// Whether the channel is being opened, has an upstream, or owes a reply.
    fn is_used(&self) -> bool {
        let is_used =
            |relay: &Arc<Relay>| Arc::strong_count(relay) > 1 || Arc::strong_count(&relay.asked) > 1;
        Arc::strong_count(&self.cell) > 1 || self.cell.get().is_some_and(is_used)
    }
}

impl RelayPool {
    pub(crate) fn new(client: Arc<Client>) -> Arc<Self> {
        Arc::new(Self { client, nodes: Mutex::default() })
    }

    /// Connects to a room's owner, unless the client has a channel to that node already.
    ///
    /// # Errors
    /// The owner cannot be reached.
    pub(crate) async fn relay(self: &Arc<Self>, owner: &Owner) -> Relayed<Arc<Relay>> {
        let cell = self.cell(owner.node);
        cell.get_or_try_init(|| Relay::open(&self.client, owner)).await.cloned()
    }

    /// The cell of the node's channel, emptied if the channel has ended.
    fn cell(self: &Arc<Self>, node: NodeId) -> Arc<OnceCell<Arc<Relay>>> {
        let mut nodes = self.nodes.lock();
        if nodes.is_empty() {
            // Untracked, so that a stopping node does not wait for the next check.
            tokio::spawn(close_unused(Arc::downgrade(self)));
        }
        let Pooled { cell, was_unused } = nodes.entry(node).or_default();
        *was_unused = false;
        if cell.get().is_some_and(|relay| relay.channel.is_gone()) {
            *cell = Arc::default();
        }
        cell.clone()
    }
}

/// Closes the channels that were unused for a whole period, until the pool is empty or dropped.
async fn close_unused(pool: Weak<RelayPool>) {
    loop {
        sleep(UNUSED_CHECK).await;
        let Some(pool) = pool.upgrade() else { return };
        let mut nodes = pool.nodes.lock();
        nodes.retain(|_, pooled| pooled.is_used() || !std::mem::replace(&mut pooled.was_unused, true));
        if nodes.is_empty() {
            return;
        }
    }
}

/// A client's channel to an owner.
pub(crate) struct Relay {
    client: Arc<Client>,
    node: NodeId,
    pub(super) channel: Channel,
    pub(crate) rooms: Arc<RelayedRooms>,
    /// Shared with each command that may outlast its upstream, until the owner has answered it.
    pub(super) asked: Arc<()>,
    /// The last change of the client's rights that the owner knows of.
    vouched: AtomicU64,
    /// Held while the owner is told, so that it hears of changes in order.
    vouching: tokio::sync::Mutex<()>,
}

impl Relay {
    async fn open(client: &Arc<Client>, owner: &Owner) -> Relayed<Arc<Self>> {
        // In this order: what changes in between is vouched for anew.
        let (changes, identity) = (client.changes(), client.identity());
        let behalf = Behalf::Of(identity.clone().without_end());
        let rooms = Arc::new(RelayedRooms {
            client: client.clone(),
            rooms: Mutex::default(),
            pushes: Arc::new(Semaphore::new(PUSHES_MAX)),
        });
        // The owner uses the same names for this client.
        let user = Some(identity.user().clone());
        let hello =
            Hello { user, device: client.device(), session: client.resumed_connection(), ..Hello::default() };
        let peers = client.rooms.peers();
        let channel = Channel::open(peers, owner, behalf, hello, rooms.clone()).await?;
        client.rooms.metrics().relayed(if client.is_bound { RelayKind::Room } else { RelayKind::Session });
        Ok(Arc::new(Self {
            client: client.clone(),
            node: owner.node,
            channel,
            rooms,
            asked: Arc::default(),
            vouched: AtomicU64::new(changes),
            vouching: tokio::sync::Mutex::default(),
        }))
    }

    /// Sends a command. `done` gets the reply, or `unavailable` if the channel ends first. Waits while too many are
    /// waiting to be written.
    pub(crate) async fn call(&self, command: Command, done: Done) {
        self.keep_vouching().await;
        self.channel.call(command, done).await;
    }

    /// Leaves a room after what was sent before. Does not wait.
    pub(crate) fn leave(&self, room: RoomRef) {
        self.channel.tell(Command::Leave(room));
    }

    /// Whether the channel has ended.
    pub(crate) fn is_gone(&self) -> bool {
        self.channel.is_gone()
    }

    /// Tells the owner about changes of the client's rights before anything else is sent.
    async fn keep_vouching(&self) {
        if self.vouched.load(Ordering::Acquire) == self.client.changes() {
            return;
        }
        let _turn = self.vouching.lock().await;
        // In this order: what changes in between is vouched for anew.
        let changes = self.client.changes();
        if self.vouched.load(Ordering::Acquire) == changes {
            return;
        }
        let identity = self.client.identity();
        let hop = Hop { from: self.client.rooms.host().identity().node, to: self.node };
        let token = self.client.rooms.access().vouch_hello(hop, identity);
        self.channel.call(Command::Hello(Hello { token, ..Hello::default() }), Box::new(drop)).await;
        self.vouched.store(changes, Ordering::Release);
    }
}

/// What an owner says about a client's subscription.
#[derive(Debug, Clone, Default)]
pub(crate) enum RelayState {
    /// Not subscribed. Pushes that still arrive belong to an earlier subscription.
    #[default]
    Idle,
    /// Subscribed, with everything coming over this channel.
    Joined,
    /// The node does not own the room.
    Moved(Box<OwnerHint>),
}

/// The state of one upstream. A `watch` channel would be six times as large.
#[derive(Default)]
pub(crate) struct RelayedRoom {
    state: Mutex<RelayState>,
    is_removed: AtomicBool,
    changed: Notify,
}

impl RelayedRoom {
    pub(crate) fn get(&self) -> MutexGuard<'_, RelayState> {
        self.state.lock()
    }

    /// Resolves when the room has moved, or the channel no longer serves this upstream. For one caller at a time.
    pub(crate) async fn lost(&self) {
        while !self.is_removed.load(Ordering::Acquire) && !matches!(*self.get(), RelayState::Moved(_)) {
            self.changed.notified().await;
        }
    }
}

/// Tells the upstream when it is dropped.
struct Registration(Arc<RelayedRoom>);

impl Drop for Registration {
    fn drop(&mut self) {
        self.0.is_removed.store(true, Ordering::Release);
        self.0.changed.notify_one();
    }
}

/// The rooms that have an upstream over the channel.
pub(crate) struct RelayedRooms {
    client: Arc<Client>,
    rooms: Mutex<HashMap<RoomName, Registration>>,
    pushes: Arc<Semaphore>,
}

impl RelayedRooms {
    /// Adds a room's upstream, replacing an earlier one.
    pub(crate) fn add(&self, room: &RoomName) -> Arc<RelayedRoom> {
        let relayed = Arc::<RelayedRoom>::default();
        self.rooms.lock().insert(room.clone(), Registration(relayed.clone()));
        relayed
    }

    /// Tells the room's upstream, if there is one.
    pub(crate) fn set(&self, room: &RoomName, state: RelayState) {
        if let Some(Registration(relayed)) = self.rooms.lock().get(room) {
            *relayed.get() = state;
            relayed.changed.notify_one();
        }
    }

    /// Removes a room's upstream. Returns whether the client was subscribed through it.
    pub(crate) fn remove(&self, room: &RoomName) -> bool {
        let state = self.rooms.lock().remove(room);
        state.is_some_and(|state| matches!(*state.0.get(), RelayState::Joined))
    }

    /// Whether a push of the room is for the client.
    fn takes(&self, room: &RoomName) -> bool {
        self.rooms.lock().get(room).is_some_and(|state| matches!(*state.0.get(), RelayState::Joined))
    }
}

impl Listener for RelayedRooms {
    const LANE: Lane = Lane::Clients;

    async fn push(&self, push: Push, encoded: Protobuf) {
        if let Push::View(ViewPush { room, view, args, .. }) = &push {
            // It takes the place of an older value, so that nothing has to wait.
            if self.rooms.lock().contains_key(room) {
                let id = ViewId { room: room.clone(), view: view.clone(), args: args.clone() };
                self.client.show(&Arc::new(id), NewValue { event: SharedPush::new(push), owned: None });
            }
            return;
        }
        let room = match &push {
            Push::Moved(hint) => {
                self.client.rooms.router().learn_hint(hint);
                return self.set(&hint.room, RelayState::Moved(Box::new(hint.clone())));
            }
            Push::Deleted { room, life } => {
                // Others hear of it over the node's mirror, after the last message.
                if self.takes(room) {
                    self.client.note_deleted(room, true);
                    self.client.push(Push::Deleted { room: room.clone(), life: *life });
                }
                return;
            }
            Push::Messages { room, .. }
            | Push::Sync { room, .. }
            | Push::Signal(SignalPush { room, .. })
            | Push::Held { room, .. }
            | Push::RolledBack { room, .. } => room,
            Push::Presence(presence) => &presence.room,
            Push::Redirect(_) | Push::Resumed { .. } | Push::View(_) => return,
        };
        if !self.takes(room) {
            return;
        }
        // Never closed.
        let Ok(permit) = self.pushes.clone().acquire_owned().await else { return };
        let room = room.clone();
        self.client.send(Outgoing::Relayed(room, SharedPush::relayed(push, encoded), permit));
    }

    fn end(&self) {
        // Dropping the registrations tells the upstreams.
        self.rooms.lock().clear();
    }
}

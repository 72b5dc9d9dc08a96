//! A client's channels to the owners of its rooms, and the pushes that come over them.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::task::AtomicWaker;
use parking_lot::Mutex;
use roomkeeper_auth::Behalf;
use roomkeeper_delivery::fanout::SharedPush;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_host::Owner;
use roomkeeper_host::metrics::RelayKind;
use roomkeeper_identity::Hop;
use roomkeeper_protocol::{Command, Hello, OwnerHint, Push, ViewPush};
use roomkeeper_relay::link::Lane;
use roomkeeper_relay::{Channel, Done, Listener, Relayed};
use roomkeeper_types::{NodeId, RoomName};
use tokio::sync::OnceCell;
use tokio::time::sleep;

use crate::client::{Client, NewValue};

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
    vouching: Mutex<()>,
}

impl Relay {
    async fn open(client: &Arc<Client>, owner: &Owner) -> Relayed<Arc<Self>> {
        // In this order: what changes in between is vouched for anew.
        let (changes, identity) = (client.changes(), client.identity());
        let behalf = Behalf::Of(identity.clone().without_end());
        let rooms =
            Arc::new(RelayedRooms { client: client.clone(), rooms: Mutex::new(Some(HashMap::new())) });
        let hello = Hello { user: Some(identity.user().clone()), ..Hello::default() };
        let peers = client.rooms.peers();
        let channel = Channel::open(peers, owner, behalf, hello, rooms.clone()).await?;
        client.rooms.metrics().relayed(if client.room_socket.is_some() {
            RelayKind::Room
        } else {
            RelayKind::Session
        });
        Ok(Arc::new(Self {
            client: client.clone(),
            node: owner.node,
            channel,
            rooms,
            asked: Arc::default(),
            vouched: AtomicU64::new(changes),
            vouching: Mutex::default(),
        }))
    }

    /// Sends a command. `done` gets the reply, or `unavailable` if the channel ends first. Waits while too many are
    /// waiting to be written.
    pub(crate) async fn call(&self, command: Command, done: Done) {
        self.channel.ready().await;
        self.keep_vouching();
        self.channel.send(command, done);
    }

    /// Whether a command can go straight to the channel.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_vouched() && self.channel.is_ready()
    }

    fn is_vouched(&self) -> bool {
        self.vouched.load(Ordering::Acquire) == self.client.changes()
    }

    /// Tells the owner about changes of the client's rights before anything else is sent.
    fn keep_vouching(&self) {
        let _turn = self.vouching.lock();
        // In this order: what changes in between is vouched for anew.
        let changes = self.client.changes();
        if self.vouched.load(Ordering::Acquire) == changes {
            return;
        }
        let identity = self.client.identity();
        let hop = Hop { from: self.client.rooms.host().identity().node, to: self.node };
        let token = self.client.rooms.access().vouch_hello(hop, identity);
        self.channel.tell(Command::Hello(Hello { token, ..Hello::default() }));
        self.vouched.store(changes, Ordering::Release);
    }
}

/// What a channel knows of one upstream.
#[derive(Default)]
pub(crate) struct RelayedRoom {
    /// Set when the room has moved, or the channel no longer serves this upstream.
    is_lost: AtomicBool,
    /// What the node has said about the next owner.
    hint: OnceLock<Box<OwnerHint>>,
    pipeline: AtomicWaker,
}

impl RelayedRoom {
    pub(crate) fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::Acquire)
    }

    pub(crate) fn poll_lost(&self, context: &Context<'_>) -> Poll<()> {
        self.pipeline.register(context.waker());
        if self.is_lost() { Poll::Ready(()) } else { Poll::Pending }
    }

    pub(crate) fn hint(&self) -> Option<OwnerHint> {
        self.hint.get().map(|hint| (**hint).clone())
    }

    fn lose(&self) {
        self.is_lost.store(true, Ordering::Release);
        self.pipeline.wake();
    }
}

/// The rooms that have an upstream over the channel.
pub(crate) struct RelayedRooms {
    client: Arc<Client>,
    /// `None` once the channel has ended.
    rooms: Mutex<Option<HashMap<RoomName, Arc<RelayedRoom>>>>,
}

impl RelayedRooms {
    /// Adds a room's upstream, replacing an earlier one.
    pub(crate) fn add(&self, room: &RoomName) -> Arc<RelayedRoom> {
        let relayed = Arc::<RelayedRoom>::default();
        match &mut *self.rooms.lock() {
            Some(rooms) => drop(rooms.insert(room.clone(), relayed.clone())),
            None => relayed.lose(),
        }
        relayed
    }

    pub(crate) fn remove(&self, room: &RoomName) {
        self.rooms.lock().as_mut().and_then(|rooms| rooms.remove(room));
    }

    fn get(&self, room: &RoomName) -> Option<Arc<RelayedRoom>> {
        self.rooms.lock().as_ref()?.get(room).cloned()
    }
}

impl Listener for RelayedRooms {
    const LANE: Lane = Lane::Clients;

    fn push(&self, push: Push) {
        match &push {
            // It takes the place of an older value, so that nothing has to wait.
            Push::View(ViewPush { room, view, args, .. }) if self.get(room).is_some() => {
                let id = ViewId { room: room.clone(), view: view.clone(), args: args.clone() };
                self.client.show(&Arc::new(id), NewValue { event: SharedPush::new(push), owned: None });
            }
            Push::Moved(hint) => {
                self.client.rooms.router().learn_hint(hint);
                let Some(relayed) = self.get(&hint.room) else { return };
                if hint.node.is_some() {
                    relayed.hint.get_or_init(|| Box::new(hint.clone()));
                }
                relayed.lose();
            }
            _ => {}
        }
    }

    fn end(&self) {
        let rooms = self.rooms.lock().take();
        rooms.iter().flat_map(HashMap::values).for_each(|relayed| relayed.lose());
    }
}

//! This node's channel to an owner, for the messages and events of all rooms there that its clients are subscribed to.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use roomkeeper_auth::Behalf;
use roomkeeper_identity::node_identity;
use roomkeeper_protocol::{
    Command, Error, From, Heartbeat, Hello, History, HistoryOk, Isolation, Join, PresencePush, Push, Reply,
    RoomRef, SignalPush,
};
use roomkeeper_relay::link::Lane;
use roomkeeper_relay::{Carrier, Channel, Listener, Protobuf};
use roomkeeper_types::{LifeId, Offset, RoomName};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Followed;
use super::rooms::{Ask, FollowedRooms, Following};
use crate::errors;
use crate::fanout::{Batch, Hub, SharedPush, Subscriber, Waiter};
use crate::host::{Host, Owner};
use crate::mirrors::lease::{Lease, RENEW_EVERY};
use crate::mirrors::pages::{PageReply, PageRequest, Pages};
use crate::mirrors::{Node, PageAsk};
use crate::router::{Router, route_after};

/// How long a room is followed after its last subscriber left, as clients come back.
const LINGER: Duration = Duration::from_secs(1);
/// How long an unused mirror is kept.
const UNUSED_MAX: Duration = Duration::from_secs(10);
/// Most items of a page of the log.
const PAGE_ITEMS: u32 = 256;

/// This node's copy of an owner's feeds.
pub(crate) struct Mirror {
    host: Arc<dyn Host>,
    router: Arc<Router>,
    /// The feeds of what is followed.
    hub: Arc<Hub>,
    lease: Lease,
    state: Mutex<State>,
    /// Notified when there may be something to ask the owner for.
    changed: Notify,
}

struct State {
    rooms: FollowedRooms,
    pages: Pages,
    /// The mirror has ended, or is about to.
    is_over: bool,
}

/// What the owner is asked for next.
enum Next {
    Room(Ask),
    Page(PageRequest),
}

impl Mirror {
    /// Opens a mirror. It can be used at once, and ends if the owner cannot be reached.
    pub(crate) fn open(node: &Node, owner: Owner, carrier: Carrier) -> Arc<Self> {
        let hub = Hub::counting_with(&node.hub);
        let state = State { rooms: FollowedRooms::new(hub.clone()), pages: Pages::default(), is_over: false };
        let mirror = Arc::new(Self {
            host: node.host.clone(),
            router: node.router.clone(),
            hub,
            lease: Lease::default(),
            state: Mutex::new(state),
            changed: Notify::new(),
        });
        node.tasks.spawn(mirror.clone().run(node.clone(), owner, carrier));
        mirror
    }

    /// Follows a room for one more subscriber. `None`: the mirror is over.
    pub(crate) fn follow(
        self: &Arc<Self>,
        room: &RoomName,
        life: LifeId,
        waiter: Arc<Waiter>,
    ) -> Option<(Followed, Subscriber)> {
        let mut state = self.state.lock();
        if state.is_over {
            return None;
        }
        // Under the lock that incoming messages take: what is not in the feed is below `next`.
        let subscriber = self.hub.subscribe(room, life, waiter);
        let (following, next) = state.rooms.follow(room, life);
        if following.is_settled() {
            subscriber.reached(next);
        }
        drop(state);
        self.changed.notify_one();
        Some((Followed::new(self.clone(), following), subscriber))
    }

    /// A subscriber has left.
    pub(crate) fn release(&self, following: &Following) {
        self.state.lock().rooms.release(following, Instant::now());
        self.changed.notify_one();
    }

    /// Asks for a page of a followed life's log.
    pub(crate) fn page(
        &self,
        following: &Following,
        from: Offset,
        to: Offset,
        waiter: Arc<Waiter>,
    ) -> oneshot::Receiver<PageReply> {
        let mut state = self.state.lock();
        if state.is_over {
            return oneshot::channel().1;
        }
        let page = state.pages.want(&following.room, (following.life, from), to, waiter);
        drop(state);
        self.changed.notify_one();
        page
    }

    /// Whether the owner has answered recently enough to count as the owner.
    pub(crate) fn is_alive(&self) -> bool {
        self.lease.is_valid()
    }

    async fn run(self: Arc<Self>, node: Node, owner: Owner, carrier: Carrier) {
        // A relay is no member of the room.
        let hello = Hello { client: Some("roomkeeper relay".to_owned()), ..Hello::default() };
        let behalf = Behalf::Of(node_identity(node.host.identity().node));
        match Channel::open(&node.peers, carrier, &owner, behalf, hello, self.clone()).await {
            Ok(channel) => tokio::select! {
                () = self.serve(&node.stop, &channel) => {}
                () = channel.gone() => {}
                // Runs until the mirror ends.
                () = self.hub.wake_subscribers(self.host.clock()) => {}
            },
            Err(error) => tracing::info!(node = owner.node.0, %error, "cannot follow a node's rooms"),
        }
        self.end();
    }

    /// Asks the owner for rooms and pages, until the mirror was unused for a while.
    async fn serve(self: &Arc<Self>, stop: &CancellationToken, channel: &Channel) {
        let mut watches = FuturesUnordered::new();
        let mut unused_since = None;
        let mut renew_at = Instant::now();
        loop {
            let stopping = stop.is_cancelled();
            let (linger, unused_max) =
                if stopping { (Duration::ZERO, Duration::ZERO) } else { (LINGER, UNUSED_MAX) };
            while let Some(next) = self.next(linger) {
                self.ask(channel, next).await;
            }
            let (unwatched, next_idle) = {
                let mut state = self.state.lock();
                if state.rooms.is_empty() {
                    let since = *unused_since.get_or_insert_with(Instant::now);
                    if since.elapsed() >= unused_max {
                        state.is_over = true;
                        return;
                    }
                } else {
                    unused_since = None;
                }
                (state.rooms.unwatched(), state.rooms.next_idle())
            };
            let is_used = unused_since.is_none();
            if is_used && Instant::now() >= renew_at {
                // Its reply renews the lease.
                channel.call(Command::Heartbeat(Heartbeat::default()), Box::new(drop)).await;
                renew_at = Instant::now() + RENEW_EVERY;
            }
            for (shard, epoch) in unwatched {
                let host = self.host.clone();
                watches.push(async move {
                    route_after(host.as_ref(), shard, epoch).await;
                    (shard, epoch)
                });
            }
            let unused = unused_since.map(|since| since + unused_max);
            let idle = next_idle.map(|since| since + linger);
            let due = unused.into_iter().chain(idle).chain(is_used.then_some(renew_at)).min();
            tokio::select! {
                () = self.changed.notified() => {}
                Some((shard, epoch)) = watches.next() => {
                    self.state.lock().rooms.overtaken(shard, epoch, Instant::now());
                }
                () = until(due) => {}
                () = stop.cancelled(), if !stopping => {}
            }
        }
    }

    fn next(&self, linger: Duration) -> Option<Next> {
        let mut state = self.state.lock();
        if let Some(ask) = state.rooms.next_ask(Instant::now(), linger) {
            return Some(Next::Room(ask));
        }
        state.pages.next_ask().map(Next::Page)
    }

    async fn ask(self: &Arc<Self>, channel: &Channel, next: Next) {
        let mirror = self.clone();
        match next {
            Next::Room(Ask::Leave(room)) => {
                let room = RoomRef { room: Some(room), life: None };
                // The reply is ignored.
                channel.call(Command::Leave(room), Box::new(drop)).await;
            }
            Next::Room(Ask::Join(room, life)) => {
                let named = RoomRef { room: Some(room.clone()), life: Some(life) };
                let join = Join { room: named, presence: Some(false), ..Join::default() };
                let done = move |reply| mirror.joined(&room, life, reply);
                channel.call(Command::Join(join), Box::new(done)).await;
            }
            Next::Page(PageRequest { number, room, ask: PageAsk { life, from, to } }) => {
                let history = History {
                    room: RoomRef { room: Some(room.clone()), life: Some(life) },
                    from: From::Range(from, to),
                    limit: Some(PAGE_ITEMS),
                    isolation: Isolation::Committed,
                };
                let done = move |reply| mirror.paged(&room, number, reply);
                channel.call(Command::History(history), Box::new(done)).await;
            }
        }
    }

    fn joined(&self, room: &RoomName, life: LifeId, reply: Result<Reply, Error>) {
        let reply = match reply {
            Ok(Reply::Join(ok)) => Ok(ok),
            Ok(_) => Err(errors::mixed_up()),
            Err(error) => Err(error),
        };
        self.state.lock().rooms.joined(room, life, reply, Instant::now());
        self.changed.notify_one();
    }

    fn paged(&self, room: &RoomName, number: u64, reply: Result<Reply, Error>) {
        let page = match reply {
            Ok(Reply::History(HistoryOk { items, .. })) => Ok(Batch::relayed(room.clone(), items, None)),
            Ok(_) => Err(errors::mixed_up()),
            Err(error) => Err(error),
        };
        self.state.lock().pages.answered(number, &page);
        self.changed.notify_one();
    }
}

impl Listener for Mirror {
    const LANE: Lane = Lane::Feeds;

    async fn push(&self, push: Push, encoded: Protobuf) {
        match push {
            Push::Messages { room, items } => {
                if let Some(batch) = Batch::relayed(room.clone(), items, Some(encoded)) {
                    self.state.lock().rooms.messages(&room, batch);
                }
            }
            Push::Signal(SignalPush { ref room, .. }) | Push::Presence(PresencePush { ref room, .. }) => {
                let room = room.clone();
                self.state.lock().rooms.event(&room, SharedPush::relayed(push, encoded));
            }
            Push::Moved(hint) => {
                self.router.learn_hint(&hint);
                self.state.lock().rooms.moved(&hint.room, Instant::now());
                self.changed.notify_one();
            }
            Push::Deleted { room, life } => {
                self.state.lock().rooms.deleted(&room, life, Instant::now());
                self.changed.notify_one();
            }
            // For single clients, which have their own channels to the owner.
            _ => {}
        }
    }

    fn answered(&self, sent: Instant) {
        self.lease.answered(sent);
    }

    fn end(&self) {
        let mut state = self.state.lock();
        state.is_over = true;
        state.rooms.lose_all();
        state.pages.give_up();
    }
}

async fn until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

//! Connects one mirror's rooms to its stream and to its clients.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use parking_lot::Mutex;
use roomkeeper_delivery::fanout::{Hub, Subscriber};
use roomkeeper_delivery::mirror_wire::{self, JoinId, Refusal, Report, Request};
use roomkeeper_host::{Owned, Owner};
use roomkeeper_limits::refuse_mirror_join;
use roomkeeper_owner::Rooms;
use roomkeeper_protocol::{Error, JoinOk};
use roomkeeper_relay::link::MIRRORS_PATH;
use roomkeeper_types::NodeId;
use tokio::sync::{Notify, oneshot};
use tokio::task::coop::consume_budget;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::rooms::{Accepted, Answer, IsCurrent, JOINS_MAX, MirroredRooms};
use super::shedding::Shedder;
use super::{Followed, NewJoin};
use crate::following::{Recency, ShardFollower, StreamEnd};

/// The result of a join.
pub(crate) struct Joined {
    pub(crate) ok: JoinOk,
    pub(crate) followed: Followed,
    /// Registered with the mirror's feed.
    pub(crate) subscriber: Subscriber,
}

type JoinReply = Result<Joined, Refusal>;

/// This node's mirror of one shard.
pub(crate) struct Follower {
    rooms: Arc<Rooms>,
    hub: Arc<Hub>,
    closed: CancellationToken,
    state: Mutex<State>,
    /// Notified when there may be a request for the owner.
    changed: Notify,
}

struct State {
    rooms: MirroredRooms,
    joins: HashMap<JoinId, oneshot::Sender<JoinReply>>,
    pings: VecDeque<oneshot::Sender<()>>,
    /// Its share of the node's count of feeds. The node's own hub counts those of owned shards.
    counted: i64,
}

impl State {
    /// Skips joins whose clients have stopped waiting.
    fn next_request(&mut self) -> Option<Request> {
        loop {
            match self.rooms.next_request()? {
                Request::Join(join, _) if self.joins[&join].is_closed() => {
                    self.joins.remove(&join);
                    self.rooms.abandon(join);
                }
                request => return Some(request),
            }
        }
    }
}

impl ShardFollower for Follower {
    fn new(rooms: Arc<Rooms>) -> Self {
        let hub = Hub::counting_subscriptions_with(rooms.hub());
        let state = State {
            rooms: MirroredRooms::new(hub.clone(), rooms.metrics().resumptions_failed.clone()),
            joins: HashMap::new(),
            pings: VecDeque::new(),
            counted: 0,
        };
        let closed = CancellationToken::new();
        let woken = hub.clone();
        let clock = rooms.host().clock();
        let waking = async move { woken.wake_subscribers(clock).await };
        rooms.tasks().spawn(closed.clone().run_until_cancelled_owned(waking));
        Self { rooms, hub, closed, state: Mutex::new(state), changed: Notify::new() }
    }

    async fn follow_own(self: &Arc<Self>, owned: Owned) -> StreamEnd {
        let reports = self.rooms.feed_own_mirror(owned.clone(), self.requests());
        self.serve(reports, Arc::new(move || owned.is_current()), self.rooms.host().identity().node).await
    }

    async fn follow_other(self: &Arc<Self>, owner: &Owner, due: Instant, hold: Duration) -> StreamEnd {
        let requests = self.requests().map(Request::encode).boxed();
        let opened = Recency::open(&self.rooms, owner, MIRRORS_PATH, requests, due).await;
        let Some((recency, frames)) = opened else { return StreamEnd::Unserved };
        let reports =
            mirror_wire::decode(frames, Report::decode).take_until(recency.confirm(|| self.ping())).boxed();
        let shared = recency.clone();
        let serving = self.serve(reports, Arc::new(move || shared.is_recent()), owner.node);
        recency.unless_stalled(hold, serving).await
    }

    fn interrupt(&self) {
        let mut state = self.state.lock();
        state.rooms.interrupt();
        state.joins.clear();
        state.pings.clear();
        self.count_feeds(&mut state, 0);
    }

    fn orphan(&self) {
        self.state.lock().rooms.orphan();
    }

    fn is_unused(&self) -> bool {
        let state = self.state.lock();
        // The subscribers of a feed that has ended may have yet to be woken.
        state.rooms.feeds() == 0 && state.joins.is_empty() && self.hub.counts.feeds.get() == 0
    }

    fn close(&self) {
        self.closed.cancel();
        self.interrupt();
    }
}

impl Follower {
    /// Queues a join, unless too many wait. The reply is dropped if the stream ends first.
    pub(super) fn join(&self, join: NewJoin) -> Result<oneshot::Receiver<JoinReply>, Error> {
        let mut state = self.state.lock();
        if state.rooms.is_full() {
            return Err(refuse_mirror_join(&self.rooms.metrics().limited, JOINS_MAX).into());
        }
        let NewJoin { ask, waiter, .. } = join;
        let (reply, receiver) = oneshot::channel();
        let join = state.rooms.join(ask, waiter);
        state.joins.insert(join, reply);
        self.changed.notify_one();
        Ok(receiver)
    }

    /// Changes the rooms. `change` returns whether the owner may have to hear of that.
    pub(super) fn change(&self, change: impl FnOnce(&mut MirroredRooms) -> bool) -> bool {
        let has_changed = change(&mut self.state.lock().rooms);
        if has_changed {
            self.changed.notify_one();
        }
        has_changed
    }

    pub(super) fn has_holds(&self) -> bool {
        self.state.lock().rooms.has_holds
    }

    /// Waits until the owner has applied all changes so far. Returns `false` if the stream ends first.
    pub(super) async fn ping(&self) -> bool {
        let (sender, pong) = oneshot::channel();
        {
            let mut state = self.state.lock();
            if self.closed.is_cancelled() {
                return false;
            }
            state.rooms.ping();
            state.pings.push_back(sender);
        }
        self.changed.notify_one();
        pong.await.is_ok()
    }

    /// Takes the next request only when the stream can carry it, so that changes merge meanwhile.
    fn requests(self: &Arc<Self>) -> BoxStream<'static, Request> {
        let next = |follower: Arc<Self>| async move {
            loop {
                let request = follower.state.lock().next_request();
                match request {
                    Some(request) => return Some((request, follower)),
                    None => follower.changed.notified().await,
                }
            }
        };
        stream::unfold(self.clone(), next).boxed()
    }

    /// Applies reports until they end.
    async fn serve(
        self: &Arc<Self>,
        mut reports: BoxStream<'_, Report>,
        is_current: IsCurrent,
        owner: NodeId,
    ) -> StreamEnd {
        self.state.lock().rooms.begin(is_current);
        self.changed.notify_one();
        let mut shedder =
            Shedder::new(self.rooms.admission().reads(owner), self.rooms.metrics().limited.clone());
        let mut end = StreamEnd::Unserved;
        loop {
            tokio::select! {
                report = reports.next() => {
                    let Some(report) = report else { return end };
                    end = StreamEnd::Served;
                    if let Some(report) = shedder.filter(report, |feed| self.state.lock().rooms.subscribers(feed)) {
                        self.apply(report, owner);
                    }
                }
                deferred = shedder.release() => deferred.into_iter().for_each(|report| self.apply(report, owner)),
            }
            consume_budget().await;
        }
    }

    fn apply(self: &Arc<Self>, report: Report, owner: NodeId) {
        let is_push = matches!(report, Report::Push { .. });
        let mut state = self.state.lock();
        let answer = state.rooms.apply(report);
        // A page makes room for the next one, and a revocation ends memberships.
        if !is_push || state.rooms.has_changes() {
            self.changed.notify_one();
        }
        let feeds = if owner == self.rooms.host().identity().node { 0 } else { state.rooms.feeds() };
        self.count_feeds(&mut state, feeds);
        match answer {
            None => {}
            // A receiver that is gone has stopped waiting.
            Some(Answer::Pong) => drop(state.pings.pop_front().map(|ping| ping.send(()))),
            Some(Answer::Join(join, result)) => {
                let reply = state.joins.remove(&join).expect("each join has a reply");
                // If the client is gone, its subscription is released here, which takes the lock.
                drop(state);
                drop(reply.send(result.map(|accepted| {
                    let Accepted { ok, following, stream, subscriber, is_evicted } = *accepted;
                    let stream = AtomicU64::new(stream);
                    let followed = Followed { follower: self.clone(), following, join, stream, is_evicted };
                    Joined { ok, followed, subscriber }
                })));
            }
        }
    }

    fn count_feeds(&self, state: &mut State, feeds: usize) {
        let feeds = i64::try_from(feeds).unwrap_or(i64::MAX);
        let former = std::mem::replace(&mut state.counted, feeds);
        if former != feeds {
            self.rooms.hub().counts.feeds.inc_by(feeds - former);
        }
    }
}

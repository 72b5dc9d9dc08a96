//! The owner's end of a mirror's stream: answers the joins of that node's clients, and sends each of its rooms once.
//!
//! A mirrored room is one subscription here, with the number of its subscribers and the members among them. All of that ends with the stream,
//! but the members of another node stay for a moment, because that node may open a new stream.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use roomkeeper_delivery::fanout::{Membership, Ready, SharedPush};
use roomkeeper_delivery::mirror_wire::{
    self, Change, End, FeedId, HoldsAsk, HoldsEnd, JoinAsk, JoinId, PageAsk, Refusal, Report, Request, Resume,
};
use roomkeeper_delivery::subscription::{
    LogGap, OpenHolds, PresenceRules, Recipient, Subscription, Subscriptions, Turn, open_holds,
    page_for_mirror,
};
use roomkeeper_host::{Owned, errors};
use roomkeeper_identity::node_identity;
use roomkeeper_protocol::{Error, ErrorCode, From, JoinOk};
use roomkeeper_relay::link::frames::BATCH_BYTES;
use roomkeeper_types::{Access, IdMap, LifeId, RoomName};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::task::coop::consume_budget;
use tokio::time::sleep;

use crate::local::LocalRoom;
use crate::opened::{Opened, Position};
use crate::rooms::Rooms;

/// Most frames that wait for the stream to another node.
const FRAMES_MAX: usize = 16;
/// How long the members of another node outlast its stream.
const RECONNECT_GRACE: Duration = Duration::from_secs(2);

impl Rooms {
    /// Answers the frames of another node that mirrors a shard. The result ends with this node's ownership.
    pub fn feed_mirror(
        self: &Arc<Self>,
        owned: Owned,
        requests: BoxStream<'static, io::Result<Bytes>>,
    ) -> BoxStream<'static, Bytes> {
        let mut feeder = Feeder::new(
            self.clone(),
            owned,
            mirror_wire::decode(requests, Request::decode),
            Whose::OtherNode,
        );
        let lost = feeder.owned.lost();
        let stop = self.stop.clone();
        let (sender, mut receiver) = mpsc::channel(FRAMES_MAX);
        let serving = async move {
            tokio::select! {
                _closed = feeder.send_reports(&sender) => {}
                () = sender.closed() => {}
            }
            drop(sender);
            let _members = feeder.into_members();
            sleep(RECONNECT_GRACE).await;
        };
        // A task, because a body that is not read stops anywhere, also in a read of anchors that other mirrors wait for.
        self.spawn_for_client(async move {
            tokio::select! {
                biased;
                () = lost => {}
                () = stop.cancelled() => {}
                () = serving => {}
            }
        });
        stream::poll_fn(move |context| receiver.poll_recv(context)).boxed()
    }

    /// Serves this node's own mirror of a shard.
    pub fn feed_own_mirror(
        self: &Arc<Self>,
        owned: Owned,
        requests: BoxStream<'static, Request>,
    ) -> BoxStream<'static, Report> {
        let lost = owned.lost();
        let feeder = Box::new(Feeder::new(self.clone(), owned, requests, Whose::ThisNode));
        let next = |mut feeder: Box<Feeder>| async move { Some((feeder.next().await?, feeder)) };
        stream::unfold(feeder, next).take_until(lost).boxed()
    }
}

/// Whose mirror is fed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Whose {
    ThisNode,
    OtherNode,
}

struct Feeder {
    rooms: Arc<Rooms>,
    owned: Owned,
    mirror: Whose,
    /// Whether a quorum has confirmed the ownership since the stream began.
    is_confirmed: bool,
    inputs: Inputs,
    /// Each has the number of its feed.
    subscriptions: Subscriptions,
    ready: Arc<Ready>,
    feeds: IdMap<FeedId, Feed>,
    lives: IdMap<LifeId, FeedId>,
    /// The results of one input. No further one is taken before they are sent.
    reports: VecDeque<Report>,
}

struct Inputs {
    requests: BoxStream<'static, Request>,
    /// Joins and pages, as many as the mirror's node has admitted. Tasks, so that none keeps a turn at the disk while the stream is not read.
    reads: JoinSet<Input>,
}

enum Input {
    Request(Request),
    Joined(JoinId, Result<Box<Admitted>, Refusal>),
    Page(u64, Result<Arc<SharedPush>, Error>),
    Holds(u64, Result<OpenHolds, Error>),
    /// The mirror is gone, or a task has failed.
    End,
}

/// A join that has succeeded.
struct Admitted {
    ok: JoinOk,
    /// Becomes the feed's subscription, unless the mirror has one.
    opened: Opened,
    membership: Option<Membership>,
}

/// One mirrored life.
struct Feed {
    room: RoomName,
    life: LifeId,
    access: Access,
    retain_ms: Option<u64>,
    presence: Option<PresenceRules>,
    subscribers: u64,
    /// How many joins to it this stream has answered.
    joins: u64,
    members: IdMap<JoinId, Membership>,
}

impl Inputs {
    /// Cancel-safe.
    async fn next(&mut self) -> Input {
        tokio::select! {
            request = self.requests.next() => request.map_or(Input::End, Input::Request),
            Some(read) = self.reads.join_next() => read.unwrap_or(Input::End),
        }
    }
}

impl Feeder {
    fn new(rooms: Arc<Rooms>, owned: Owned, requests: BoxStream<'static, Request>, mirror: Whose) -> Self {
        let ready = Arc::<Ready>::default();
        Self {
            rooms,
            owned,
            mirror,
            is_confirmed: false,
            inputs: Inputs { requests, reads: JoinSet::new() },
            subscriptions: Subscriptions::new(ready.clone()),
            ready,
            feeds: IdMap::default(),
            lives: IdMap::default(),
            reports: VecDeque::new(),
        }
    }

    /// Keeps only the feeds with members. Their subscriptions stay too, because the hub forgets the members of a room without any.
    fn into_members(mut self) -> (IdMap<FeedId, Feed>, Subscriptions) {
        for id in self.feeds.keys().copied().collect::<Vec<_>>() {
            match self.feeds[&id].members.is_empty() {
                true => self.end(id, End::Dropped),
                false => self.count(id, 0),
            }
        }
        (self.feeds, self.subscriptions)
    }

    /// Runs at most one chunk ahead of the link, so that a quiet room's turn does not queue behind many turns of a busy one.
    async fn send_reports(&mut self, frames: &mpsc::Sender<Bytes>) -> Result<(), mpsc::error::SendError<()>> {
        let mut queued_bytes = 0;
        let mut scratch = Vec::new();
        while let Some(report) = self.next().await {
            let frame = report.encode(&mut scratch);
            queued_bytes += frame.len();
            frames.reserve().await?.send(frame);
            if queued_bytes >= BATCH_BYTES {
                // All places are free once the link has taken the frames.
                drop(frames.reserve_many(FRAMES_MAX).await?);
                queued_bytes = 0;
            }
        }
        Ok(())
    }

    /// The next report. Inputs and the turns of feeds alternate. `None` ends the stream.
    async fn next(&mut self) -> Option<Report> {
        loop {
            if let Some(report) = self.reports.pop_front() {
                return Some(report);
            }
            consume_budget().await;
            let input = match self.subscriptions.next_due() {
                Some(id) => {
                    self.turn(FeedId(id)).await;
                    self.inputs.next().now_or_never()
                }
                None => tokio::select! {
                    input = self.inputs.next() => Some(input),
                    () = self.subscriptions.wait() => None,
                },
            };
            match input {
                None => {}
                Some(Input::End) => return None,
                Some(Input::Request(Request::Resume(resume))) => {
                    if let Err(error) = Box::pin(self.resume(resume)).await {
                        tracing::info!(shard = %self.owned.shard(), %error, "cannot resume a mirror");
                        return None;
                    }
                }
                Some(Input::Request(Request::Join(join, ask))) => self.join(join, *ask),
                Some(Input::Request(Request::Change(change))) => self.change(change).await,
                Some(Input::Request(Request::Page(number, ask))) => self.page(number, ask),
                Some(Input::Request(Request::Holds(number, ask))) => self.holds(number, ask),
                Some(Input::Holds(number, read)) => self.report_holds(number, read),
                Some(Input::Request(Request::Ping)) => self.reports.push_back(Report::Pong),
                Some(Input::Joined(join, Ok(admitted))) => self.admit(join, *admitted),
                Some(Input::Joined(join, Err(refusal))) => {
                    self.reports.push_back(Report::Refused { join, refusal })
                }
                Some(Input::Page(number, page)) => self.reports.push_back(match page {
                    Ok(push) => Report::Page { number, push: Some(push), error: None },
                    Err(error) => Report::Page { number, push: None, error: Some(error) },
                }),
            }
        }
    }

    async fn turn(&mut self, feed: FeedId) {
        let Some(subscription) = self.subscriptions.get_mut(feed.0) else { return };
        let turn = subscription.turn(&*self.rooms).await;
        self.subscriptions.requeue(feed.0, &turn);
        self.report(feed, turn);
    }

    fn report(&mut self, feed: FeedId, turn: Result<Turn, LogGap>) {
        match turn {
            Ok(Turn::Push(push) | Turn::Page(push, _)) => {
                self.reports.push_back(Report::Push { feed, push: Some(push) });
            }
            Ok(Turn::Wait | Turn::Suspended) => {}
            Ok(Turn::MissedHolds) => self.reports.push_back(Report::MissedHolds { feed }),
            Ok(Turn::Deleted) => self.end(feed, End::Deleted),
            Ok(Turn::Rejoin | Turn::Dropped | Turn::Ended) => self.end(feed, End::Dropped),
            Err(gap) => {
                tracing::warn!(room = %self.feeds[&feed].room, %gap, "a mirror cannot go on");
                self.end(feed, End::Dropped);
            }
        }
    }

    fn room(&self, name: RoomName) -> LocalRoom {
        LocalRoom::new(self.rooms.clone(), self.owned.clone(), name)
    }

    /// Continues a feed that another stream has begun. One confirmation of the ownership serves all of them.
    ///
    /// # Errors
    /// The ownership is in doubt, so the mirror has to ask again.
    async fn resume(&mut self, resume: Resume) -> Result<(), Error> {
        let Resume { feed, room, life, next, retain_ms, subscribers } = resume;
        if !std::mem::replace(&mut self.is_confirmed, true) {
            self.owned.read().await.map_err(|error| errors::unsubmitted(&error))?;
        }
        let room = self.room(room);
        let owner = self.rooms.host.identity().node;
        let position = Position { life, from: From::Offset(next), consumer: None };
        let recipient = Recipient { id: feed.0, ready: self.ready.clone() };
        match Opened::new(room.clone(), &node_identity(owner), position, &recipient).await {
            Ok(opened) if opened.start.ok.retain_ms == retain_ms => {
                self.reports.push_back(Report::Resumed {
                    feed,
                    owner,
                    epoch: self.owned.epoch(),
                    has_holds: true,
                });
                self.begin(feed, Feed::of(&opened), opened.serve_mirror(next));
                self.count(feed, subscribers);
            }
            Err(error) if error.code == ErrorCode::Unavailable && !room.is_elsewhere() => return Err(error),
            // The room has another life or retention, its log no longer has the offset, or it cannot be read.
            Ok(_) | Err(_) => self.reports.push_back(Report::Ended { feed, end: End::Dropped }),
        }
        Ok(())
    }

    fn join(&mut self, join: JoinId, ask: JoinAsk) {
        let room = self.room(ask.room.clone());
        let recipient = Recipient { id: join.0, ready: self.ready.clone() };
        self.inputs.reads.spawn(async move {
            let admitted = match read_join(&room, ask, &recipient).await {
                // This node may have been paused since it read.
                Ok(_) if !room.owned.is_current() => Err(Refusal::moved()),
                // Its outdated retention would end the feed for everyone.
                Ok(admitted) if admitted.opened.subscriber.has_new_retention() => Err(Refusal::moved()),
                Ok(admitted) => Ok(Box::new(admitted)),
                Err(error) => Err(Refusal { has_moved: room.has_moved(&error, true).await, error }),
            };
            Input::Joined(join, admitted)
        });
    }

    fn admit(&mut self, join: JoinId, Admitted { ok, opened, membership }: Admitted) {
        let known = self.lives.get(&ok.life).copied();
        // The room was undeleted before its feed has sent the end.
        let has_returned = known
            .and_then(|id| self.subscriptions.get_mut(id.0))
            .is_some_and(|former| former.subscriber().is_over())
            && !opened.subscriber.is_over();
        if let Some(outdated) = known.filter(|id| has_returned || self.feeds[id].retain_ms != ok.retain_ms) {
            self.end(outdated, End::Dropped);
        }
        if !self.lives.contains_key(&ok.life) {
            self.begin(FeedId(join.0), Feed::of(&opened), opened.serve_mirror(ok.next));
        }
        let id = self.lives[&ok.life];
        // The reply tells the mirror of offsets ahead of its feed, which may be confirmations.
        while let Some(turn) = self.subscriptions.get_mut(id.0).and_then(Subscription::next_forwarded_hold) {
            self.report(id, Ok(turn));
        }
        let feed = self.feeds.get_mut(&id).expect("each life has its feed");
        let is_member = membership.is_some();
        feed.joins += 1;
        feed.members.extend(membership.map(|membership| (join, membership)));
        let subscribers = feed.subscribers + 1;
        self.count(id, subscribers);
        self.reports.push_back(Report::Joined {
            join,
            feed: id,
            ok: Box::new(ok),
            is_member,
            has_holds: true,
        });
    }

    async fn change(&mut self, Change { feed: id, subscribers, joins, entered, left }: Change) {
        // The mirror may not have heard of the feed's end yet.
        let Some((feed, subscription)) = self.feeds.get_mut(&id).zip(self.subscriptions.get_mut(id.0)) else {
            return;
        };
        left.iter().for_each(|join| drop(feed.members.remove(join)));
        if let Some(rules) = feed.presence.as_mut().filter(|_| !entered.is_empty()) {
            rules.refresh(&*self.rooms, &self.owned, feed.life).await;
        }
        for (join, member) in entered {
            let Some(rules) = feed.presence else { break };
            match rules.enter(subscription.subscriber(), member, self.rooms.access.now()) {
                Ok(membership) => drop(feed.members.insert(join, membership)),
                Err(_) => self.reports.push_back(Report::Full { feed: id, member: join }),
            }
        }
        match subscribers + feed.joins.saturating_sub(joins) {
            0 => self.end(id, End::Dropped),
            subscribers => self.count(id, subscribers),
        }
    }

    fn page(&mut self, number: u64, ask: PageAsk) {
        let feed = self.lives.get(&ask.life).map(|id| &self.feeds[id]);
        let feed = feed.map(|feed| (self.room(feed.room.clone()), feed.access));
        self.inputs.reads.spawn(async move {
            let page = match feed {
                Some((room, access)) => {
                    page_for_mirror(&*room.rooms, (&room.owned, &room.name), access, ask).await
                }
                // The subscription learns why the feed has ended.
                None => Err(errors::no_owner()),
            };
            Input::Page(number, page)
        });
    }

    /// The feed has the events of holds from now on, so none falls between the rows and the events.
    fn holds(&mut self, number: u64, HoldsAsk { feed, after }: HoldsAsk) {
        self.subscriptions.update(feed.0, Subscription::forward_holds);
        let Some(Feed { room, life, .. }) = self.feeds.get(&feed) else {
            // The subscription learns why the feed has ended.
            return self.report_holds(number, Err(errors::no_owner()));
        };
        let life = *life;
        let room = self.room(room.clone());
        self.inputs.reads.spawn(async move {
            let reading =
                open_holds(&*room.rooms, &room.owned, (room.name.clone(), life), after.map(Into::into));
            Input::Holds(number, reading.await)
        });
    }

    fn report_holds(&mut self, number: u64, read: Result<OpenHolds, Error>) {
        let end = read.map(|OpenHolds { pushes, last, next }| {
            self.reports.extend(pushes.into_iter().map(|push| Report::OpenHold { number, push: Some(push) }));
            HoldsEnd { last: last.map(Into::into), next }
        });
        self.reports.push_back(Report::HoldsEnd { number, end });
    }

    fn begin(&mut self, id: FeedId, feed: Feed, mut subscription: Subscription) {
        if self.mirror == Whose::ThisNode {
            subscription.count_no_deliveries();
        }
        assert!(self.lives.insert(feed.life, id).is_none(), "a mirror follows a life once");
        self.feeds.insert(id, feed);
        self.subscriptions.insert(Box::new(subscription));
    }

    fn count(&mut self, id: FeedId, subscribers: u64) {
        let found = self.feeds.get_mut(&id).zip(self.subscriptions.get_mut(id.0));
        let (feed, subscription) = found.expect("only a feed has subscribers");
        feed.subscribers = subscribers;
        subscription.subscriber().stand_for(subscribers);
    }

    fn end(&mut self, id: FeedId, end: End) {
        let feed = self.feeds.remove(&id).expect("a feed ends once");
        self.lives.remove(&feed.life);
        self.subscriptions.remove(id.0);
        self.reports.push_back(Report::Ended { feed: id, end });
    }
}

impl Feed {
    fn of(opened: &Opened) -> Self {
        let info = &opened.start.room.info;
        Self {
            room: info.room.clone(),
            life: info.life,
            access: info.options.access,
            retain_ms: info.options.retain_ms,
            presence: opened.presence(),
            subscribers: 0,
            joins: 0,
            members: IdMap::default(),
        }
    }
}

async fn read_join(room: &LocalRoom, ask: JoinAsk, recipient: &Recipient) -> Result<Admitted, Error> {
    let JoinAsk { life, from, consumer, identity, member, .. } = ask;
    let life = room.life_to_join(&identity, life, from).await?;
    let position = Position { life, from, consumer };
    let opened = Opened::new(room.clone(), &identity, position, recipient).await?;
    let enter = |(rules, member): (PresenceRules, _)| {
        rules.enter(&opened.subscriber, member, room.rooms.access.now())
    };
    let membership = opened.presence().zip(member).map(enter).transpose();
    let membership = membership.map_err(|full| errors::room_full(&full))?;
    Ok(Admitted { ok: opened.reply(), opened, membership })
}

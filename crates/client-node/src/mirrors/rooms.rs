//! The rooms of one mirror, as a state machine: joins and reports come in, requests to the owner come out. Does no I/O, and reads no clock.
//!
//! While there is a stream, only the owner begins and ends a feed, so both ends agree on them whatever is on its way.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use roomkeeper_delivery::fanout::{
    Batch, Hub, MemberId, Roster, SharedPush, Subscriber, Waiter, grant_changes,
};
use roomkeeper_delivery::mirror_wire::{
    Change, End, FeedId, HoldsAsk, JoinAsk, JoinId, Refusal, Report, Request, Resume,
};
use roomkeeper_protocol::{JoinOk, Push};
use roomkeeper_types::{Action, IdMap, LifeId, Offset, RoomName, UserId};
use tokio::sync::oneshot;

use super::holds::{HoldReads, HoldsReply};
use super::pages::{PageRequest, Pages};

/// Most members of one [`Change`], which bounds its size.
pub(super) const CHANGED_MAX: usize = 500;
/// Most joins that are queued or unanswered. By default, admission adds 64 a second while the owner answers none.
pub(super) const JOINS_MAX: u32 = 10_000;

/// Tells whether the present stream's owner is still the owner, as far as this node can know.
pub(super) type IsCurrent = Arc<dyn Fn() -> bool + Send + Sync>;

/// One life of a room as it is followed, shared with its subscriptions.
pub(super) struct Following {
    pub(super) feed: FeedId,
    pub(super) room: RoomName,
    pub(super) life: LifeId,
    pub(super) status: ArcSwap<Status>,
    pub(super) roster: Mutex<Roster>,
}

pub(super) enum Status {
    /// A stream fills the feed.
    Live {
        is_current: IsCurrent,
        /// Counts the mirror's streams.
        stream: u64,
        /// For subscriptions that began on an earlier stream.
        resumed: Option<Arc<SharedPush>>,
    },
    /// The feed waits for the next stream.
    Paused,
    Ended(End),
}

/// A join that the owner has accepted. [`MirroredRooms::release`] must follow.
pub(super) struct Accepted {
    pub(super) ok: JoinOk,
    pub(super) following: Arc<Following>,
    pub(super) stream: u64,
    pub(super) subscriber: Subscriber,
    /// Set if a later owner has no place for the member.
    pub(super) is_evicted: Arc<AtomicBool>,
}

/// The end of a request that a client waits for.
pub(super) enum Answer {
    Join(JoinId, Result<Box<Accepted>, Refusal>),
    /// To the oldest ping without one.
    Pong,
}

pub(super) struct MirroredRooms {
    hub: Arc<Hub>,
    failures: Counter,
    rooms: IdMap<FeedId, Room>,
    /// `None` between two streams.
    is_current: Option<IsCurrent>,
    streams: u64,
    /// Feeds that the present stream's owner has not heard of.
    unresumed: Vec<FeedId>,
    /// Feeds whose subscribers have changed; each at most once.
    changed: VecDeque<FeedId>,
    /// Joins and pings. Each has a command that waits for it.
    queued: VecDeque<Request>,
    joining: HashMap<JoinId, Joining>,
    joins: u64,
    pub(super) pages: Pages,
    holds: HoldReads,
    /// Whether the last owner that has reported on a feed serves holds.
    pub(super) has_holds: bool,
}

struct Joining {
    member: Option<MemberId>,
    waiter: Arc<Waiter>,
}

struct Room {
    following: Arc<Following>,
    /// The first offset that the feed lacks.
    next: Offset,
    retain_ms: Option<u64>,
    subscribers: u64,
    /// See [`Change::joins`].
    joins: u64,
    members: HashMap<JoinId, Member>,
    /// Members of whom the owner has yet to hear whether they are here.
    untold: BTreeSet<JoinId>,
    is_changed: bool,
}

/// A subscription that counts in the room's presence.
struct Member {
    id: MemberId,
    attendance: Attendance,
    /// If the user needs a grant: the offset from which a revocation applies to this subscription.
    granted_from: Option<Offset>,
    is_evicted: Arc<AtomicBool>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Attendance {
    Away,
    Here,
    /// It had a place under the former owner, and loses its subscription without one.
    Returning,
}

impl MirroredRooms {
    /// `hub` has the feeds. `failures` counts the subscriptions that cannot be resumed.
    pub(super) fn new(hub: Arc<Hub>, failures: Counter) -> Self {
        Self {
            hub,
            failures,
            rooms: IdMap::default(),
            is_current: None,
            streams: 0,
            unresumed: Vec::new(),
            changed: VecDeque::new(),
            queued: VecDeque::new(),
            joining: HashMap::new(),
            joins: 0,
            pages: Pages::default(),
            holds: HoldReads::default(),
            has_holds: false,
        }
    }

    /// How many lives are followed.
    pub(super) fn feeds(&self) -> usize {
        self.rooms.len()
    }

    pub(super) fn subscribers(&self, feed: FeedId) -> u64 {
        self.rooms.get(&feed).map_or(0, |room| room.subscribers)
    }

    /// Whether further joins must be refused.
    pub(super) fn is_full(&self) -> bool {
        self.joining.len() >= JOINS_MAX as usize
    }

    pub(super) fn join(&mut self, ask: JoinAsk, waiter: Arc<Waiter>) -> JoinId {
        self.joins += 1;
        let join = JoinId(self.joins);
        self.joining.insert(join, Joining { member: ask.member.clone(), waiter });
        self.queued.push_back(Request::Join(join, Box::new(ask)));
        join
    }

    /// Forgets a join that was not sent, because its client has stopped waiting.
    pub(super) fn abandon(&mut self, join: JoinId) {
        self.joining.remove(&join);
    }

    /// `None`: there is no owner that could answer.
    pub(super) fn want_holds(
        &mut self,
        ask: HoldsAsk,
        reader: Arc<Waiter>,
    ) -> Option<oneshot::Receiver<HoldsReply>> {
        let is_live = matches!(**self.rooms.get(&ask.feed)?.following.status.load(), Status::Live { .. });
        (is_live && self.has_holds).then(|| self.holds.want(ask, reader))
    }

    /// Whether the owner has yet to hear of a change of subscribers.
    pub(super) fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }

    /// The ping follows all changes so far.
    pub(super) fn ping(&mut self) {
        self.queued.push_back(Request::Ping);
    }

    /// A subscription has ended.
    pub(super) fn release(&mut self, feed: FeedId, join: JoinId) {
        self.end_membership(feed, join);
        let Some(room) = self.rooms.get_mut(&feed) else { return };
        room.subscribers = room.subscribers.checked_sub(1).expect("a subscription ends once");
        self.note_change(feed);
    }

    /// Takes a subscription out of presence for good. Returns whether it was a member.
    pub(super) fn end_membership(&mut self, feed: FeedId, join: JoinId) -> bool {
        let Some(room) = self.rooms.get_mut(&feed) else { return false };
        let was_member = room.members.remove(&join).is_some();
        if was_member {
            room.untold.insert(join);
            self.note_change(feed);
        }
        was_member
    }

    /// A client's heartbeat says whether it is here. Returns whether that is news.
    pub(super) fn set_here(&mut self, feed: FeedId, join: JoinId, is_here: bool) -> bool {
        let Some(room) = self.rooms.get_mut(&feed) else { return false };
        let is_news = |member: &&mut Member| (member.attendance != Attendance::Away) != is_here;
        let Some(member) = room.members.get_mut(&join).filter(is_news) else { return false };
        member.attendance = if is_here { Attendance::Here } else { Attendance::Away };
        room.untold.insert(join);
        self.note_change(feed);
        true
    }

    fn note_change(&mut self, feed: FeedId) {
        if self.rooms.get_mut(&feed).is_some_and(|room| !std::mem::replace(&mut room.is_changed, true)) {
            self.changed.push_back(feed);
        }
    }

    /// A stream begins. Its owner knows nothing of this node.
    pub(super) fn begin(&mut self, is_current: IsCurrent) {
        assert!(self.is_current.replace(is_current).is_none(), "a mirror has one stream at a time");
        self.streams += 1;
        self.changed.clear();
        self.rooms.retain(|_, room| room.subscribers > 0);
        for room in self.rooms.values_mut() {
            room.joins = 0;
            room.untold.clear();
            for (join, member) in room.members.iter_mut().filter(|(_, it)| it.attendance != Attendance::Away)
            {
                member.attendance = Attendance::Returning;
                room.untold.insert(*join);
            }
            // Its changes wait for its resumption.
            room.is_changed = true;
        }
        self.unresumed = self.rooms.keys().copied().collect();
    }

    /// The stream has ended, or could not be opened. No join or ping so far gets an answer.
    pub(super) fn interrupt(&mut self) {
        self.queued.clear();
        self.joining.clear();
        self.pages.give_up();
        self.holds = HoldReads::default();
        if self.is_current.take().is_none() {
            return;
        }
        let paused = Arc::new(Status::Paused);
        for Room { following, .. } in self.rooms.values() {
            following.status.store(paused.clone());
            self.hub.drop_batches(following.life);
        }
    }

    /// The shard has had no owner for too long.
    pub(super) fn orphan(&mut self) {
        assert!(self.is_current.is_none(), "only the owner ends a feed of its stream");
        let feeds: Vec<_> = self.rooms.keys().copied().collect();
        feeds.into_iter().for_each(|feed| self.end(feed, End::Dropped));
    }

    /// The next request on the present stream.
    pub(super) fn next_request(&mut self) -> Option<Request> {
        self.is_current.as_ref()?;
        while let Some(feed) = self.changed.pop_front() {
            let Some(room) = self.rooms.get_mut(&feed) else { continue };
            let change = room.take_change();
            self.changed.extend(room.is_changed.then_some(feed));
            return Some(Request::Change(change));
        }
        if let Some(feed) = self.unresumed.pop() {
            let room = self.rooms.get_mut(&feed).expect("the owner ends no feed that it has not heard of");
            room.is_changed = !room.untold.is_empty();
            self.changed.extend(room.is_changed.then_some(feed));
            return Some(Request::Resume(Resume {
                feed,
                room: room.following.room.clone(),
                life: room.following.life,
                next: room.next,
                retain_ms: room.retain_ms,
                subscribers: room.subscribers,
            }));
        }
        let page = |PageRequest { number, ask }| Request::Page(number, ask);
        self.queued
            .pop_front()
            .or_else(|| self.pages.next_ask().map(page))
            .or_else(|| self.holds.next_request())
    }

    /// Applies the present stream's next report.
    pub(super) fn apply(&mut self, report: Report) -> Option<Answer> {
        match report {
            Report::Joined { join, feed, ok, is_member, has_holds } => {
                self.has_holds = has_holds;
                let mut joining = self.joining.remove(&join)?;
                joining.member.take_if(|_| !is_member);
                let accepted = self.accept(feed, join, joining, *ok).ok_or_else(Refusal::moved);
                return Some(Answer::Join(join, accepted));
            }
            Report::Refused { join, refusal } => {
                self.joining.remove(&join)?;
                return Some(Answer::Join(join, Err(refusal)));
            }
            Report::Pong => return Some(Answer::Pong),
            Report::Resumed { feed, owner, epoch, has_holds } => {
                self.has_holds = has_holds;
                let following = &self.rooms.get(&feed)?.following;
                let resumed = SharedPush::new(Push::Resumed { room: following.room.clone(), owner, epoch });
                self.hub.miss_holds(following.life);
                following.status.store(Arc::new(self.live(Some(resumed))));
                self.hub.alert(following.life);
            }
            Report::Push { feed, push } => self.push(feed, push?),
            Report::Full { feed, member } => {
                let room = self.rooms.get_mut(&feed)?;
                let member = room.members.get_mut(&member)?;
                if std::mem::replace(&mut member.attendance, Attendance::Away) == Attendance::Returning {
                    member.is_evicted.store(true, Ordering::Release);
                    self.failures.inc();
                    self.hub.alert(room.following.life);
                }
            }
            Report::OpenHold { number, push } => self.holds.add(number, push?),
            Report::HoldsEnd { number, end } => self.holds.end(number, end),
            Report::MissedHolds { feed } => self.hub.miss_holds(self.rooms.get(&feed)?.following.life),
            Report::Ended { feed, end } => self.end(feed, end),
            Report::Page { number, push, error } => {
                self.pages.answered(number, &error.map_or_else(|| Ok(push.and_then(Batch::mirrored)), Err));
            }
        }
        None
    }

    fn live(&self, resumed: Option<Arc<SharedPush>>) -> Status {
        let is_current = self.is_current.clone().expect("a report comes over a stream");
        Status::Live { is_current, stream: self.streams, resumed }
    }

    fn accept(&mut self, feed: FeedId, join: JoinId, joining: Joining, ok: JoinOk) -> Option<Box<Accepted>> {
        if feed.0 == join.0 {
            let status = ArcSwap::from_pointee(self.live(None));
            let following =
                Following { feed, room: ok.room.clone(), life: ok.life, status, roster: Mutex::default() };
            self.rooms.insert(feed, Room::new(following, &ok));
        }
        let room = self.rooms.get_mut(&feed)?;
        room.subscribers += 1;
        room.joins += 1;
        let is_evicted = Arc::<AtomicBool>::default();
        if let Some(id) = joining.member {
            let granted_from = ok.actions.map(|_| ok.next);
            let member =
                Member { id, attendance: Attendance::Here, granted_from, is_evicted: is_evicted.clone() };
            room.members.insert(join, member);
        }
        let subscriber = self.hub.subscribe(&ok.room, ok.life, joining.waiter);
        subscriber.reached(room.next.max(ok.next));
        let following = room.following.clone();
        Some(Box::new(Accepted { ok, following, stream: self.streams, subscriber, is_evicted }))
    }

    fn push(&mut self, feed: FeedId, push: Arc<SharedPush>) {
        let Some(room) = self.rooms.get_mut(&feed) else { return };
        let life = room.following.life;
        match push.push() {
            Push::Messages { .. } => {
                let Some(batch) = Batch::mirrored(push) else { return };
                assert_eq!(batch.first(), room.next, "a feed has no gaps, or it could miss a revocation");
                room.next = batch.last().next();
                if room.remove_revoked(&batch) {
                    self.note_change(feed);
                }
                self.hub.put(life, batch);
            }
            Push::Presence(_) => {
                room.following.roster.lock().apply(push);
                self.hub.wake_listeners(life);
            }
            _ => self.hub.tell(life, push),
        }
    }

    fn end(&mut self, feed: FeedId, end: End) {
        let Some(Room { following, subscribers, .. }) = self.rooms.remove(&feed) else { return };
        if matches!(*following.status.swap(Arc::new(Status::Ended(end))), Status::Paused) {
            self.failures.inc_by(subscribers);
        }
        match end {
            End::Deleted => self.hub.end(following.life),
            End::Dropped => {
                self.hub.drop_batches(following.life);
                self.hub.alert(following.life);
            }
        }
    }
}

impl Room {
    fn new(following: Following, ok: &JoinOk) -> Self {
        Self {
            following: Arc::new(following),
            next: ok.next,
            retain_ms: ok.retain_ms,
            subscribers: 0,
            joins: 0,
            members: HashMap::new(),
            untold: BTreeSet::new(),
            is_changed: false,
        }
    }

    fn take_change(&mut self) -> Change {
        let mut entered = Vec::new();
        let mut left = Vec::new();
        for join in std::iter::from_fn(|| self.untold.pop_first()).take(CHANGED_MAX) {
            match self.members.get(&join).filter(|member| member.attendance != Attendance::Away) {
                Some(member) => entered.push((join, member.id.clone())),
                None => left.push(join),
            }
        }
        self.is_changed = !self.untold.is_empty();
        Change { feed: self.following.feed, subscribers: self.subscribers, joins: self.joins, entered, left }
    }

    /// Ends the memberships that the batch revokes, as their clients may not be reading. Returns whether there were any.
    fn remove_revoked(&mut self, batch: &Batch) -> bool {
        let revocations = grant_changes(batch).filter(|change| !change.actions.has(Action::Subscribe));
        let revoked: HashMap<&UserId, Offset> =
            revocations.map(|change| (change.user, change.offset)).collect();
        if revoked.is_empty() {
            return false;
        }
        let is_revoked = |member: &Member| {
            member.granted_from.zip(revoked.get(&member.id.user)).is_some_and(|(from, at)| from <= *at)
        };
        let before = self.members.len();
        self.untold.extend(self.members.extract_if(|_, member| is_revoked(member)).map(|(join, _)| join));
        self.members.len() < before
    }
}

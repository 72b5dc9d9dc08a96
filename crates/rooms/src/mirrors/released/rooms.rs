//! The rooms that a mirror follows, as a plain state machine: events come in, requests to the owner come out.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_protocol::{Error, ErrorCode, JoinOk, Push};
use roomkeeper_types::{Epoch, LifeId, Offset, RoomName, ShardId};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::fanout::{Batch, Hub, Roster, SharedPush};

/// What a mirror follows.
pub(crate) struct FollowedRooms {
    hub: Arc<Hub>,
    rooms: HashMap<RoomName, Room>,
    /// Rooms of which a life is perhaps to be joined; each at most once.
    due: VecDeque<RoomName>,
    /// Rooms that may be unused, and since when; each at most once.
    idle: VecDeque<(Instant, RoomName)>,
    /// The ownerships of the followed rooms.
    owned: HashMap<ShardId, Epoch>,
    /// Those of them that nobody watches yet.
    unwatched: Vec<(ShardId, Epoch)>,
}

/// A room by its name. While it is deleted and created again, clients may need two of its lives for a moment.
#[derive(Default)]
struct Room {
    lives: Vec<Life>,
    /// Whose messages the owner sends.
    joined: Option<LifeId>,
    /// The life whose join is on its way. One at a time, so that messages after the reply belong to that life.
    asked: Option<LifeId>,
    is_due: bool,
    /// When the last follower left.
    idle_since: Option<Instant>,
    is_idle: bool,
}

struct Life {
    following: Arc<Following>,
    /// Every message below it is in the owner's log.
    next: Offset,
    /// The ownership that the owner joined it in.
    epoch: Option<Epoch>,
}

/// One life of a room as it is followed, shared with its followers.
pub(crate) struct Following {
    pub(crate) room: RoomName,
    pub(crate) life: LifeId,
    /// Whether the owner sends its messages, or has said that the life is over.
    settled: AtomicBool,
    /// Cancelled after `settled` is set, when the feed knows where the mirror begins.
    pub(super) established: CancellationToken,
    /// Kept here, because the feed ends with its last subscriber, before the owner is left.
    pub(super) roster: Mutex<Roster>,
    /// The ownership is over, or the way to the owner.
    lost: CancellationToken,
    /// Changed under the lock that is over [`FollowedRooms`].
    followers: AtomicUsize,
}

/// What is to be asked of the owner.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Ask {
    Join(RoomName, LifeId),
    Leave(RoomName),
}

impl Following {
    /// Whether the feed may be looked at.
    pub(crate) fn is_settled(&self) -> bool {
        self.settled.load(Ordering::Acquire)
    }

    pub(crate) fn lost(&self) -> &CancellationToken {
        &self.lost
    }

    fn is_wanted(&self) -> bool {
        self.followers.load(Ordering::Relaxed) > 0
    }
}

impl Room {
    fn is_wanted(&self) -> bool {
        self.lives.iter().any(|life| life.following.is_wanted())
    }

    fn life(&mut self, id: LifeId) -> Option<&mut Life> {
        self.lives.iter_mut().find(|life| life.following.life == id)
    }

    fn take(&mut self, id: LifeId) -> Option<Life> {
        let at = self.lives.iter().position(|life| life.following.life == id)?;
        Some(self.lives.swap_remove(at))
    }
}

impl FollowedRooms {
    pub(crate) fn new(hub: Arc<Hub>) -> Self {
        Self {
            hub,
            rooms: HashMap::new(),
            due: VecDeque::new(),
            idle: VecDeque::new(),
            owned: HashMap::new(),
            unwatched: Vec::new(),
        }
    }

    /// Whether nothing is followed, and nothing has to be asked or answered for that.
    pub(crate) fn is_empty(&self) -> bool {
        self.rooms.is_empty()
    }

    /// Adds a follower of a life. Returns how far its log is known to reach.
    pub(crate) fn follow(&mut self, name: &RoomName, id: LifeId) -> (Arc<Following>, Offset) {
        let room = self.rooms.entry(name.clone()).or_default();
        room.idle_since = None;
        let known = room.lives.iter().position(|life| life.following.life == id);
        let at = known.unwrap_or_else(|| {
            let following = Following {
                room: name.clone(),
                life: id,
                settled: AtomicBool::new(false),
                established: CancellationToken::new(),
                roster: Mutex::default(),
                lost: CancellationToken::new(),
                followers: AtomicUsize::new(0),
            };
            room.lives.push(Life { following: Arc::new(following), next: Offset::default(), epoch: None });
            room.lives.len() - 1
        });
        let life = &room.lives[at];
        life.following.followers.fetch_add(1, Ordering::Relaxed);
        let followed = (life.following.clone(), life.next);
        self.list_due(name);
        followed
    }

    /// A follower has left.
    pub(crate) fn release(&mut self, following: &Following, now: Instant) {
        following.followers.fetch_sub(1, Ordering::Relaxed);
        self.list_idle(&following.room, now);
    }

    /// The next thing to ask. A room that has had no follower for `linger` is left.
    pub(crate) fn next_ask(&mut self, now: Instant, linger: Duration) -> Option<Ask> {
        while let Some(name) = self.due.pop_front() {
            let Some(room) = self.rooms.get_mut(&name) else { continue };
            room.is_due = false;
            let wanted = |life: &&Life| life.epoch.is_none() && life.following.is_wanted();
            let id = room.lives.iter().find(wanted).map(|life| life.following.life);
            // If a join is on its way, its reply puts the room on the list again.
            if let Some(id) = id.filter(|_| room.asked.is_none()) {
                room.asked = Some(id);
                return Some(Ask::Join(name, id));
            }
        }
        while self.idle.front().is_some_and(|(since, _)| *since + linger <= now) {
            let Some((listed, name)) = self.idle.pop_front() else { break };
            let Some(room) = self.rooms.get_mut(&name) else { continue };
            room.is_idle = false;
            if room.is_wanted() || room.asked.is_some() {
                continue;
            }
            if room.idle_since.is_some_and(|since| since > listed) {
                // A follower came and went meanwhile.
                self.list_idle(&name, now);
            } else if self.rooms.remove(&name).is_some_and(|room| room.joined.is_some()) {
                return Some(Ask::Leave(name));
            }
        }
        None
    }

    /// When [`FollowedRooms::next_ask`] may have something by itself.
    pub(crate) fn next_idle(&self) -> Option<Instant> {
        self.idle.front().map(|(since, _)| *since)
    }

    /// The reply to a join.
    pub(crate) fn joined(&mut self, name: &RoomName, id: LifeId, reply: Result<JoinOk, Error>, now: Instant) {
        let Some(room) = self.rooms.get_mut(name) else { return };
        room.asked = None;
        match reply {
            Ok(ok) => {
                // Messages from here on belong to this life. An earlier one is over.
                let former = room.joined.replace(id).filter(|former| *former != id);
                if let Some(life) = room.life(id) {
                    life.next = life.next.max(ok.next);
                    life.epoch = Some(ok.epoch);
                    life.following.settled.store(true, Ordering::Release);
                    self.hub.reached(id, life.next);
                    life.following.established.cancel();
                    self.watch(id.shard, ok.epoch);
                }
                if let Some(former) = former {
                    self.end(name, former);
                }
            }
            Err(error) if matches!(error.code, ErrorCode::NotFound | ErrorCode::Recreated) => {
                self.end(name, id);
            }
            Err(error) => {
                tracing::info!(room = %name, %error, "an owner does not let its room be followed");
                self.lose(name, id);
            }
        }
        self.list_due(name);
        self.list_idle(name, now);
    }

    /// Messages came.
    pub(crate) fn messages(&mut self, name: &RoomName, batch: Batch) {
        let Some(room) = self.rooms.get_mut(name) else { return };
        let Some(life) = room.joined.and_then(|id| room.life(id)) else { return };
        life.next = life.next.max(batch.last().next());
        self.hub.put(life.following.life, batch);
    }

    /// A signal or a change of presence came.
    pub(crate) fn event(&mut self, name: &RoomName, event: Arc<SharedPush>) {
        let Some(room) = self.rooms.get_mut(name) else { return };
        let Some(Life { following, .. }) = room.joined.and_then(|id| room.life(id)) else { return };
        if matches!(event.push(), Push::Presence(_)) {
            following.roster.lock().apply(event);
            self.hub.wake_listeners(following.life);
        } else {
            self.hub.tell(following.life, event);
        }
    }

    /// The room has moved away from the owner. A join on its way gets its own reply.
    pub(crate) fn moved(&mut self, name: &RoomName, now: Instant) {
        let joined = self.rooms.get_mut(name).and_then(|room| room.joined.take());
        if let Some(id) = joined {
            self.lose(name, id);
            self.list_idle(name, now);
        }
    }

    /// The owner says that a life is over.
    pub(crate) fn deleted(&mut self, name: &RoomName, id: LifeId, now: Instant) {
        self.end(name, id);
        self.list_idle(name, now);
    }

    /// Ownerships to watch from now on.
    pub(crate) fn unwatched(&mut self) -> Vec<(ShardId, Epoch)> {
        std::mem::take(&mut self.unwatched)
    }

    /// The shard has a newer owner: this one may have died silently.
    pub(crate) fn overtaken(&mut self, shard: ShardId, epoch: Epoch, now: Instant) {
        if self.owned.get(&shard) == Some(&epoch) {
            self.owned.remove(&shard);
        }
        let of_epoch = |life: &Life| {
            life.following.life.shard == shard && life.epoch.is_some_and(|joined| joined <= epoch)
        };
        let lost: Vec<(RoomName, LifeId)> = (self.rooms.iter())
            .flat_map(|(name, room)| room.lives.iter().map(move |life| (name, life)))
            .filter(|(_, life)| of_epoch(life))
            .map(|(name, life)| (name.clone(), life.following.life))
            .collect();
        for (name, id) in lost {
            self.lose(&name, id);
            self.list_idle(&name, now);
        }
    }

    /// The mirror has ended.
    pub(crate) fn lose_all(&mut self) {
        let lives = self.rooms.drain().flat_map(|(_, room)| room.lives);
        lives.for_each(|life| life.following.lost.cancel());
        self.due.clear();
        self.idle.clear();
    }

    fn watch(&mut self, shard: ShardId, epoch: Epoch) {
        if self.owned.get(&shard).is_none_or(|watched| *watched < epoch) {
            self.owned.insert(shard, epoch);
            self.unwatched.push((shard, epoch));
        }
    }

    fn lose(&mut self, name: &RoomName, id: LifeId) {
        let life = self.rooms.get_mut(name).and_then(|room| room.take(id));
        if let Some(life) = life {
            life.following.lost.cancel();
        }
    }

    /// The life is over. Its followers get the rest of the feed.
    fn end(&mut self, name: &RoomName, id: LifeId) {
        let life = self.rooms.get_mut(name).and_then(|room| room.take(id));
        if let Some(life) = life {
            life.following.settled.store(true, Ordering::Release);
            self.hub.end(id);
            life.following.established.cancel();
        }
    }

    fn list_due(&mut self, name: &RoomName) {
        if let Some(room) = self.rooms.get_mut(name)
            && !std::mem::replace(&mut room.is_due, true)
        {
            self.due.push_back(name.clone());
        }
    }

    fn list_idle(&mut self, name: &RoomName, now: Instant) {
        let Some(room) = self.rooms.get_mut(name).filter(|room| !room.is_wanted()) else { return };
        let since = *room.idle_since.get_or_insert(now);
        if !std::mem::replace(&mut room.is_idle, true) {
            self.idle.push_back((since, name.clone()));
        }
    }
}

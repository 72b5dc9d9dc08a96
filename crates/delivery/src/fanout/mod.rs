//! Fan-out: from the apply thread to every subscriber of a room.
//!
//! Subscribers pull. The apply thread only appends a batch to the room's feed, if the room has subscribers. A task of
//! the hub wakes them, and each takes what is at its position: a batch of the feed, shared and encoded once, or a
//! page of the log if it lags too far. So a slow subscriber costs only a position, and is never dropped for being
//! slow.
//!
//! A node has one hub for its own rooms, filled by the apply threads, and one for each of its mirrors, filled by that mirror.
//!
//! Subscribers of a deleted room get the rest of its feed, and then `deleted`. Their further commands are answered
//! `not_found` or `recreated`.

mod event;
mod feed;
mod grants;
mod members;
mod presence;
mod recent;
mod roster;
mod rows;
#[cfg(test)]
mod tests;
mod wakes;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use roomkeeper_cluster::{Audience, Clock, Observer};
use roomkeeper_fair::{Mutex, Rate, RwLock};
use roomkeeper_host::metrics::FanOut;
use roomkeeper_protocol::Push;
use roomkeeper_room::{Effect, Item};
use roomkeeper_types::{IdMap, LifeId, Offset, RoomName, ShardId, Timestamp};
use tokio::sync::Notify;
use tokio::time::Instant;

use feed::{Audiences, Feed};
use wakes::Passes;

pub use event::current_to_protocol;
pub use event::{Batch, SharedPush, to_protocol};
pub(crate) use event::{EventNumber, Found, Protobuf};
pub(crate) use feed::EventKind;
pub use feed::Step;
pub(crate) use grants::GrantWatch;
pub use grants::changes as grant_changes;
pub(crate) use members::Full;
pub use members::{MemberId, SHOWN_MAX, Told};
pub use presence::{Counting, Membership};
pub(crate) use recent::Entry;
pub use roster::{Newcomer, Roster};
pub use rows::{ChangedRows, RowWatch};

/// Locks over the feeds, by shard, so that apply threads of different shards do not contend.
const STRIPES: usize = 16;
/// Most items of a batch. What one run of the apply thread appended to a room goes out in as few batches as
/// this and [`BATCH_BYTES`] allow.
const BATCH_ITEMS: usize = 256;
/// Data bytes from which a batch takes no further item.
const BATCH_BYTES: usize = 64 << 10;
const SWEEP_EVERY: Duration = Duration::from_secs(2);

/// Is shown the effects of each applied run.
type EffectListener = Box<dyn Fn(ShardId, &[Effect]) + Send + Sync>;

type Feeds = IdMap<LifeId, Arc<Feed>>;
/// What one call appends to each room; `None`: it has no subscribers.
type Appends = IdMap<LifeId, Option<(Arc<Feed>, Vec<Item>)>>;

/// The feeds of all rooms that have subscribers on this node. Rooms without subscribers cost nothing.
#[derive(Default)]
pub struct Hub {
    stripes: [Mutex<Feeds>; STRIPES],
    /// Feeds whose subscribers must be woken; each at most once.
    dirty: Mutex<Vec<Arc<Feed>>>,
    dirtied: Notify,
    audiences: Audiences,
    /// Its feeds and subscriptions, for the metrics.
    pub counts: FanOut,
    subscribers: AtomicU64,
    /// Feeds whose members have changed; each at most once.
    changed_members: Mutex<Vec<Arc<Feed>>>,
    /// Feeds of rooms with a new owner, and when their members are complete.
    settling: Mutex<Vec<(Instant, Weak<Feed>)>>,
    /// Has a permit while `changed_members` or `settling` has entries.
    members_due: Notify,
    /// Rooms with watched views.
    watched: rows::Watched,
    effect_listeners: RwLock<Vec<EffectListener>>,
    member_listeners: RwLock<Vec<presence::MemberListener>>,
    ended_lives: AtomicU64,
}

impl Hub {
    /// A hub without feeds.
    #[must_use]
    pub fn new() -> Arc<Self> {
        Arc::new(Self::default())
    }

    /// Shows `listener` what this node's replicas apply from now on, as owners or not. It runs on the apply threads, and must be quick.
    pub fn listen_to_effects(&self, listener: EffectListener) {
        self.effect_listeners.write().push(listener);
    }

    /// How many lives this node's replicas have ended. Each counts after its rows are written, and before its deletion is acked.
    pub fn ended_lives(&self) -> u64 {
        self.ended_lives.load(Ordering::Acquire)
    }

    /// A hub that counts its subscriptions with another one, but not its feeds: the other hub may have the same rooms.
    pub fn counting_subscriptions_with(others: &Self) -> Arc<Self> {
        let counts = FanOut { subscriptions: others.counts.subscriptions.clone(), ..FanOut::default() };
        Arc::new(Self { counts, ..Self::default() })
    }

    /// Wakes subscribers and announces members until it is dropped. `clock` says how old messages are.
    pub async fn run(&self, clock: Clock) {
        let announcing = async {
            let mut look = tokio::time::interval(presence::LOOK_EVERY);
            look.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
            loop {
                self.members_due.notified().await;
                let changed_at = Instant::now();
                // Passes over the tick that an idle hub has missed, so that changes still collect.
                while look.tick().await <= changed_at {}
                self.announce_members(Instant::now());
            }
        };
        tokio::join!(self.wake_subscribers(clock), announcing);
    }

    /// Wakes subscribers until it is dropped. One task for all feeds, as a wake from within the runtime costs a tenth
    /// of one from the apply thread, and batches that arrive in between share it.
    pub async fn wake_subscribers(&self, clock: Clock) {
        let mut sweep = tokio::time::interval(SWEEP_EVERY);
        sweep.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut passes = Passes::default();
        loop {
            tokio::select! {
                () = self.dirtied.notified(), if passes.is_empty() => passes.step(self),
                // Resumes once the woken tasks have had their turn.
                () = tokio::task::yield_now(), if !passes.is_empty() => passes.step(self),
                _ = sweep.tick() => self.sweep(Instant::now(), clock.now()),
            }
        }
    }

    /// Registers a subscriber. It misses nothing if the rows are read after this call, and [`Feed::reached`] is
    /// called with the room's next offset.
    pub fn subscribe(self: &Arc<Self>, room: &RoomName, life: LifeId, waiter: Arc<Waiter>) -> Subscriber {
        let id = self.subscribers.fetch_add(1, Ordering::Relaxed);
        let mut feeds = self.stripe(life).lock();
        let feed = feeds.entry(life).or_insert_with(|| {
            self.counts.feeds.inc();
            let listeners = self.audiences.of(life.shard);
            Arc::new(Feed::new(room.clone(), life, listeners))
        });
        let feed = feed.clone();
        feed.register(id, waiter);
        feed.recount(0, 1);
        self.counts.subscriptions.inc();
        drop(feeds);
        let retention_changes = feed.retention_changes.load(Ordering::Acquire);
        let log_until = feed.erased_until();
        Subscriber {
            hub: self.clone(),
            feed,
            id,
            retention_changes,
            log_until,
            grant: None,
            stands_for: None,
        }
    }

    fn unsubscribe(&self, feed: &Feed, id: u64) {
        // Under the lock of `subscribe`, so that no subscriber joins a feed that is being removed.
        let mut feeds = self.stripe(feed.life).lock();
        let is_listed = feeds.get(&feed.life).is_some_and(|listed| std::ptr::eq(&**listed, feed));
        if feed.unregister(id) && is_listed {
            feeds.remove(&feed.life);
            self.counts.feeds.dec();
        }
    }

    fn stripe(&self, life: LifeId) -> &Mutex<Feeds> {
        // The remainder is below the number of stripes.
        &self.stripes[life.shard.0 as usize % STRIPES]
    }

    fn feed(&self, life: LifeId) -> Option<Arc<Feed>> {
        self.stripe(life).lock().get(&life).cloned()
    }

    /// Appends a batch of a life, if it has subscribers here.
    pub fn put(&self, life: LifeId, batch: Batch) {
        if let Some(feed) = self.feed(life) {
            feed.append(batch);
            self.mark_dirty(&feed);
        }
    }

    /// Sends an event of a life to the subscribers that listen for it.
    pub fn tell(&self, life: LifeId, push: Arc<SharedPush>) {
        if let Some(feed) = self.feed(life) {
            feed.tell(push);
            self.mark_dirty(&feed);
        }
    }

    /// Tells a life's readers of held messages that events may be missing.
    pub fn miss_holds(&self, life: LifeId) {
        if let Some(feed) = self.feed(life) {
            feed.miss_holds();
            self.mark_dirty(&feed);
        }
    }

    /// Whether a life's subscribers, on all nodes, may get one more signal within this rate of deliveries.
    pub fn admit_signal(&self, life: LifeId, deliveries: Rate) -> bool {
        self.feed(life).is_none_or(|feed| feed.admit_signal(deliveries))
    }

    /// Wakes the subscribers of a life that listen for events.
    pub fn wake_listeners(&self, life: LifeId) {
        if let Some(feed) = self.feed(life) {
            feed.mark_events();
            self.mark_dirty(&feed);
        }
    }

    /// Wakes all subscribers of a life, also those without credit.
    pub fn alert(&self, life: LifeId) {
        if let Some(feed) = self.feed(life) {
            feed.alert();
            self.mark_dirty(&feed);
        }
    }

    /// Drops a life's batches, because a redaction of them may go unnoticed for a while. Subscribers that need them read the log.
    pub fn drop_batches(&self, life: LifeId) {
        if let Some(feed) = self.feed(life) {
            feed.drop_batches();
        }
    }

    /// Ends a life. Nothing follows what its feed has. If the room is undeleted, later subscribers get another feed.
    pub fn end(&self, life: LifeId) {
        let feed = self.stripe(life).lock().remove(&life);
        if let Some(feed) = feed {
            self.counts.feeds.dec();
            feed.end();
            self.mark_dirty(&feed);
        }
    }

    fn append(&self, feed: &Arc<Feed>, items: &[Item]) {
        let mut rest = items;
        while !rest.is_empty() {
            let mut bytes = 0;
            let fits = |item: &&Item| {
                let fits = bytes < BATCH_BYTES;
                bytes += item.payload.bytes.len();
                fits
            };
            let (now, later) = rest.split_at(rest.iter().take(BATCH_ITEMS).take_while(fits).count());
            if let Some(batch) = Batch::new(&feed.room, now.iter().cloned().map(to_protocol).collect()) {
                feed.append(batch);
            }
            rest = later;
        }
        self.mark_dirty(feed);
    }

    /// Appends what a run has gathered for a life so far, as something must follow it.
    fn flush(&self, runs: &mut Appends, life: LifeId) {
        if let Some(Some((feed, items))) = runs.remove(&life) {
            self.append(&feed, &items);
        }
    }

    fn mark_dirty(&self, feed: &Arc<Feed>) {
        if feed.mark_dirty() {
            self.dirty.lock().push(feed.clone());
            self.dirtied.notify_one();
        }
    }

    fn sweep(&self, now: Instant, time: Timestamp) {
        for stripe in &self.stripes {
            let feeds: Vec<_> = stripe.lock().values().cloned().collect();
            feeds.iter().for_each(|feed| feed.sweep(now, time));
        }
    }
}

impl Observer for Hub {
    fn audiences(&self) -> Vec<(ShardId, Audience)> {
        self.audiences.all()
    }

    fn applied(&self, shard: ShardId, effects: Vec<Effect>) {
        self.effect_listeners.read().iter().for_each(|listener| listener(shard, &effects));
        let mut runs = Appends::default();
        for effect in effects {
            match effect {
                Effect::Appended { life, items, .. } => {
                    let run = runs.entry(life).or_insert_with(|| Some((self.feed(life)?, Vec::new())));
                    if let Some((_, gathered)) = run {
                        gathered.extend_from_slice(&items);
                    }
                }
                Effect::Deleted { room, life } => {
                    self.ended_lives.fetch_add(1, Ordering::Release);
                    self.note_rows(&room, None);
                    self.flush(&mut runs, life);
                    self.end(life);
                }
                Effect::Held { room, life, items, expires } => {
                    let items = items.iter().cloned().map(to_protocol).collect();
                    self.flush(&mut runs, life);
                    self.tell(life, SharedPush::new(Push::Held { room, items, expires }));
                }
                Effect::RolledBack { room, life, ids } => {
                    self.flush(&mut runs, life);
                    self.tell(life, SharedPush::new(Push::RolledBack { room, ids }));
                }
                Effect::Changed { room, keys, .. } => {
                    self.note_rows(&room, (!keys.is_empty()).then_some(&keys))
                }
                Effect::AccessChanged { room, .. } => self.note_rows(&room, None),
                Effect::RetentionChanged { life, .. } => {
                    if let Some(feed) = self.feed(life) {
                        feed.change_retention();
                        self.mark_dirty(&feed);
                    }
                }
                // Readers notice when they read. Feeds go by the item of a redaction, which other nodes get too.
                Effect::Trimmed { .. }
                | Effect::Redacted { .. }
                | Effect::Imported { .. }
                | Effect::CursorMoved { .. }
                | Effect::Described { .. }
                | Effect::SettingChanged { .. }
                | Effect::BlocksChanged { .. }
                | Effect::Worked { .. }
                | Effect::Noticed => {}
            }
        }
        for (feed, items) in runs.values().flatten() {
            self.append(feed, items);
        }
    }
}

/// A subscriber of a feed. Dropping it unsubscribes.
pub struct Subscriber {
    hub: Arc<Hub>,
    feed: Arc<Feed>,
    id: u64,
    /// The feed's count when it subscribed.
    retention_changes: u64,
    /// The end of the erasures from before it subscribed. Only the log has their aliases.
    log_until: Offset,
    grant: Option<Arc<GrantWatch>>,
    /// If it is a mirror, the subscribers at that mirror's node.
    stands_for: Option<u64>,
}

impl Subscriber {
    /// The room's name.
    pub(crate) fn room(&self) -> &RoomName {
        &self.feed.room
    }

    /// The life subscribed to.
    pub(crate) fn life(&self) -> LifeId {
        self.feed.life
    }

    /// What there is at `position`.
    pub fn at(&self, position: Offset) -> Step {
        self.feed.at(position, self.log_until)
    }

    /// Whether the feed's batches reach up to before this offset.
    pub(crate) fn has_batches_until(&self, end: Offset) -> bool {
        self.feed.has_batches_until(end)
    }

    /// The offset behind the last message that the feed knows of.
    pub(crate) fn next(&self) -> Offset {
        self.feed.next()
    }

    /// Lets the watch see all batches from the returned offset on, for as long as it is subscribed.
    pub(crate) fn watch_grant(&mut self, watch: Arc<GrantWatch>) -> Offset {
        assert!(self.grant.replace(watch.clone()).is_none(), "a subscriber has one user");
        self.feed.watch_grant(watch)
    }

    /// Makes a mirror count as so many subscribers, for the room's budget of signals and the shard's load.
    pub fn stand_for(&mut self, subscribers: u64) {
        let former = self.stands_for.replace(subscribers);
        if former.is_none() {
            self.hub.counts.subscriptions.dec();
        }
        self.feed.recount(former.unwrap_or(1), subscribers);
    }

    /// Whether `retain_ms` has changed since it subscribed.
    pub fn has_new_retention(&self) -> bool {
        self.feed.retention_changes.load(Ordering::Acquire) != self.retention_changes
    }

    /// Whether the life is over.
    pub fn is_over(&self) -> bool {
        self.feed.is_over()
    }

    /// The room's next offset was seen in its rows.
    pub fn reached(&self, next: Offset) {
        self.feed.reached(next);
    }

    /// Wakes the subscriber for events too, by a separate waiter, so that a client without credit is not woken for
    /// messages.
    pub(crate) fn listen(&self, waiter: Arc<Waiter>) {
        self.feed.listen(self.id, waiter);
    }

    /// The number of the next event of a kind.
    pub(crate) fn next_event(&self, kind: EventKind) -> EventNumber {
        self.feed.next_event(kind)
    }

    /// What there is of a kind at `number`.
    pub(crate) fn event(&self, kind: EventKind, number: EventNumber) -> Found {
        self.feed.event(kind, number)
    }

    /// The messages of the last minutes between `low` and `end` (exclusive) that are known here, and the offsets for
    /// which the log must be read.
    pub(crate) fn recent(&self, low: Offset, end: Offset) -> (Vec<Entry>, Option<(Offset, Offset)>) {
        self.feed.recent(low, end)
    }

    /// Adds messages from the log, right before those that are known here.
    pub(crate) fn rebuild(&self, read: &[Entry]) {
        self.feed.rebuild(read);
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        if let Some(watch) = &self.grant {
            self.feed.unwatch_grant(watch);
        }
        self.stand_for(0);
        self.hub.unsubscribe(&self.feed, self.id);
    }
}

/// Names a subscription within its connection.
pub type SubscriptionId = u64;

/// The subscriptions of one connection that have something to send. Each is listed at most once, and once more when
/// its room is deleted.
#[derive(Default)]
pub struct Ready {
    ids: Mutex<Vec<SubscriptionId>>,
    notify: Notify,
}

impl Ready {
    /// Resolves when the list is not empty, or was not empty since the last call.
    pub(crate) async fn notified(&self) {
        self.notify.notified().await;
    }

    /// Moves the list's ids to the end of `into`.
    pub fn take(&self, into: &mut Vec<SubscriptionId>) {
        into.append(&mut self.ids.lock());
    }
}

/// Puts one subscription on the list of [`Ready`].
pub struct Waiter {
    id: SubscriptionId,
    ready: Arc<Ready>,
    listed: AtomicBool,
}

impl Waiter {
    /// A waiter that is not on the list yet.
    pub fn new(id: SubscriptionId, ready: Arc<Ready>) -> Arc<Self> {
        Arc::new(Self { id, ready, listed: AtomicBool::new(false) })
    }

    /// Puts the subscription on the list. Costs one atomic swap if it is there already.
    pub fn wake(&self) {
        if !self.listed.swap(true, Ordering::AcqRel) {
            self.ready.ids.lock().push(self.id);
            self.ready.notify.notify_one();
        }
    }

    /// Wakes a subscription that stays on the list so that messages do not wake it, as it has no credit.
    pub(crate) fn wake_anyway(&self) {
        self.taken();
        self.wake();
    }

    /// Notes that the subscription was taken from the list. Call it before checking what there is, so that anything
    /// newer wakes it again.
    pub(crate) fn taken(&self) {
        self.listed.store(false, Ordering::Release);
    }
}

//! The newest batches of one room, for those of its subscribers that keep up.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use roomkeeper_cluster::Audience;
use roomkeeper_fair::{Bucket, Mutex, Rate};
use roomkeeper_protocol::Push;
use roomkeeper_types::{LifeId, Offset, RoomName, ShardId, Timestamp};
use tokio::time::Instant;

use super::Waiter;
use super::event::{Batch, EventNumber, Found, Ring, SharedPush};
use super::grants::{GrantWatch, GrantWatches};
use super::members::Members;
use super::recent::{Entry, Recent};

/// Most batches a feed keeps.
const BATCHS_MAX: usize = 256;
/// Most bytes a feed keeps, by [`Batch::bytes`].
const BYTES_MAX: usize = 1 << 20;
/// Age at which batches are dropped. Slower subscribers read the log.
const AGE_MAX: Duration = Duration::from_secs(2);

/// The newest batches of one life of a room, as long as it has subscribers.
///
/// Batches have contiguous offsets. The oldest are dropped when there are too many: subscribers hold only a position,
/// and read the log if the feed does not reach back to it.
pub(crate) struct Feed {
    pub(crate) room: RoomName,
    pub(crate) life: LifeId,
    /// Whether it is in the hub's list of feeds whose subscribers must be woken, or they are being woken.
    dirty: AtomicBool,
    /// Whether there are messages for which subscribers were not woken yet.
    fresh: AtomicU64,
    /// How often `retain_ms` has changed since the feed began.
    pub(super) retention_changes: AtomicU64,
    listeners: Arc<Listeners>,
    /// Its subscribers, including those of mirrors.
    subscribers: AtomicU64,
    state: Mutex<State>,
    /// Under a separate lock, so that the apply thread does not wait while many are woken.
    waiters: Mutex<HashMap<u64, Arc<Waiter>>>,
    /// Subscribers to wake for events.
    event_waiters: Mutex<HashMap<u64, Arc<Waiter>>>,
    /// Whether there are events for which subscribers were not woken yet.
    has_messages: AtomicBool,
    has_events: AtomicBool,
    /// Whether all subscribers have yet to be woken, also those without credit.
    has_alert: AtomicBool,
    pub(super) members: Mutex<Members>,
    /// Whether it is in the hub's list of feeds whose members have changed.
    pub(super) changed_members: AtomicBool,
}

/// Which events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EventKind {
    /// Messages were held, or dropped.
    Hold,
    /// A signal came.
    Signal,
}

#[derive(Default)]
struct State {
    batches: VecDeque<Kept>,
    bytes: usize,
    /// Every message below it is committed and applied here.
    next: Offset,
    /// The offset behind the last erasure. Batches below it may have the erased user's name, which live subscribers need.
    erased_until: Offset,
    /// The room was deleted: nothing more comes.
    ended: bool,
    /// By [`EventKind`].
    events: [Ring; 2],
    recent: Recent,
    grants: GrantWatches,
    /// Limits the deliveries of signals.
    signals: Bucket,
}

struct Kept {
    batch: Batch,
    at: Instant,
}

/// What a subscriber finds at a position.
pub enum Step {
    /// The batch that contains the position.
    Batch(Batch),
    /// The same, and nothing follows it yet.
    Newest(Batch),
    /// Messages that the feed no longer has: read the log from the position up to this offset, inclusive.
    Log(Offset),
    /// Nothing yet: it will be woken.
    Wait,
    /// Nothing ever again.
    Ended,
}

impl Feed {
    pub(super) fn new(room: RoomName, life: LifeId, listeners: Arc<Listeners>) -> Self {
        Self {
            room,
            life,
            dirty: AtomicBool::new(false),
            fresh: AtomicU64::new(0),

            retention_changes: AtomicU64::new(0),
            listeners,
            subscribers: AtomicU64::new(0),
            state: Mutex::default(),
            waiters: Mutex::default(),
            event_waiters: Mutex::default(),
            has_messages: AtomicBool::new(false),
            has_events: AtomicBool::new(false),
            has_alert: AtomicBool::new(false),
            members: Mutex::default(),
            changed_members: AtomicBool::new(false),
        }
    }

    pub(super) fn erased_until(&self) -> Offset {
        self.state.lock().erased_until
    }

    /// What there is at `position`, for a subscriber that must read the log below `log_until`.
    pub(crate) fn at(&self, position: Offset, log_until: Offset) -> Step {
        let state = self.state.lock();
        if position < log_until && !state.ended {
            return Step::Log(Offset(log_until.get() - 1));
        }
        let has_begun = |kept: &Kept| kept.batch.first() <= position;
        // Most subscribers are at the end, and each step of a search would miss the processor's cache.
        let behind = match state.batches.back().is_some_and(has_begun) {
            true => state.batches.len(),
            false => state.batches.partition_point(has_begun),
        };
        let before = behind.checked_sub(1).and_then(|index| state.batches.get(index));
        if let Some(kept) = before.filter(|kept| position <= kept.batch.last()) {
            let is_newest = !state.ended && kept.batch.last().next() >= state.next;
            return if is_newest {
                Step::Newest(kept.batch.clone())
            } else {
                Step::Batch(kept.batch.clone())
            };
        }
        if state.ended {
            // Its rows are gone, so there is no log to read.
            return Step::Ended;
        }
        if position >= state.next {
            return Step::Wait;
        }
        // Before the first batch, or seen in the rows before its batch has arrived.
        let oldest = state.batches.front().map(|kept| kept.batch.first()).filter(|first| position < *first);
        Step::Log(Offset(oldest.unwrap_or(state.next).get() - 1))
    }

    /// Whether its batches reach up to before this offset.
    pub(super) fn has_batches_until(&self, end: Offset) -> bool {
        self.state.lock().batches.back().is_some_and(|kept| kept.batch.last().next() >= end)
    }

    /// Notes the room's next offset, as seen in its rows.
    pub(crate) fn reached(&self, next: Offset) {
        let mut state = self.state.lock();
        state.next = state.next.max(next);
        state.recent.begin(next);
        drop(state);
        self.has_messages.store(true, Ordering::Release);
    }

    pub(super) fn append(&self, batch: Batch) {
        let mut state = self.state.lock();
        let end = state.batches.back().map(|kept| kept.batch.last().next());
        if end.is_some_and(|end| batch.first() < end) {
            // Reported twice.
            return;
        }
        if end.is_some_and(|end| batch.first() > end) {
            // This replica installed a snapshot: the messages in between are only in the log.
            state.batches.clear();
            state.bytes = 0;
        }
        let messages = batch.last().next().get().saturating_sub(batch.first().get());
        self.fresh.fetch_add(messages, Ordering::Relaxed);
        state.recent.append(batch.items());
        state.grants.note(&batch);
        state.next = state.next.max(batch.last().next());
        let removals = batch.removals();
        if removals.as_ref().is_some_and(|it| it.has_erasure) {
            state.erased_until = batch.last().next();
        }
        state.bytes += batch.bytes();
        state.batches.push_back(Kept { batch, at: Instant::now() });
        // Only the log is free of redacted content.
        if let Some(newest) =
            removals.and_then(|it| state.batches.iter().rposition(|kept| it.affect(&kept.batch)))
        {
            (0..=newest).for_each(|_| state.drop_oldest());
        }
        self.has_messages.store(true, Ordering::Release);
        while state.batches.len() > BATCHS_MAX || (state.bytes > BYTES_MAX && state.batches.len() > 1) {
            state.drop_oldest();
        }
    }

    pub(super) fn end(&self) {
        self.state.lock().ended = true;
        self.alert();
    }

    /// Marks that all subscribers must be woken.
    pub(super) fn alert(&self) {
        self.has_alert.store(true, Ordering::Release);
    }

    pub(super) fn drop_batches(&self) {
        let mut state = self.state.lock();
        state.batches.clear();
        state.bytes = 0;
    }

    /// Ends the present subscriptions, whose clients were told another `retain_ms`.
    pub(super) fn change_retention(&self) {
        self.retention_changes.fetch_add(1, Ordering::AcqRel);
        self.alert();
    }

    /// Whether the life is over, so that nothing follows what the feed has.
    pub(crate) fn is_over(&self) -> bool {
        self.state.lock().ended
    }

    /// Drops old batches.
    pub(super) fn sweep(&self, now: Instant, time: Timestamp) {
        let mut state = self.state.lock();
        state.recent.sweep(time);
        while state.batches.front().is_some_and(|kept| now.duration_since(kept.at) > AGE_MAX) {
            state.drop_oldest();
        }
    }

    pub(super) fn recent(&self, low: Offset, end: Offset) -> (Vec<Entry>, Option<(Offset, Offset)>) {
        let state = self.state.lock();
        (state.recent.range(low, end), state.recent.unknown(low, end))
    }

    pub(super) fn rebuild(&self, read: &[Entry]) {
        self.state.lock().recent.rebuild(read);
    }

    /// The event of a kind at `number`.
    pub(crate) fn event(&self, kind: EventKind, number: EventNumber) -> Found {
        self.state.lock().events[kind as usize].at(number)
    }

    pub(super) fn tell(&self, event: Arc<SharedPush>) {
        let kind = match event.push() {
            Push::Signal(_) => EventKind::Signal,
            _ => EventKind::Hold,
        };
        self.state.lock().events[kind as usize].push(event);
        self.mark_events();
    }

    /// Marks that listeners must be woken.
    pub(super) fn mark_events(&self) {
        self.has_events.store(true, Ordering::Release);
    }

    pub(super) fn listen(&self, id: u64, waiter: Arc<Waiter>) {
        self.event_waiters.lock().insert(id, waiter);
    }

    pub(super) fn next_event(&self, kind: EventKind) -> EventNumber {
        self.state.lock().events[kind as usize].next()
    }

    pub(super) fn miss_holds(&self) {
        self.state.lock().events[EventKind::Hold as usize].skip();
        self.mark_events();
    }

    /// The subscribers to wake for what has happened since the last call, and the number of new messages. An alert wakes all of
    /// them right here.
    pub(super) fn take_waiters(&self) -> (Vec<Arc<Waiter>>, u64) {
        let (mut due, mut fresh) = (Vec::new(), 0);
        if self.has_events.swap(false, Ordering::AcqRel) {
            due.extend(self.event_waiters.lock().values().cloned());
        }
        if self.has_alert.swap(false, Ordering::AcqRel) {
            self.waiters.lock().values().for_each(|waiter| waiter.wake_anyway());
        }
        if self.has_messages.swap(false, Ordering::AcqRel) {
            fresh = self.fresh.swap(0, Ordering::Relaxed);
            let waiters = self.waiters.lock();
            due.extend(waiters.values().cloned());
            self.listeners.delivered(fresh, waiters.len() as u64);
        }
        (due, fresh)
    }

    /// Notes that the waiters which were taken are woken. Returns whether more has happened meanwhile.
    pub(super) fn end_pass(&self) -> bool {
        // A swap, so that this sees the flag of whoever found the feed dirty.
        self.dirty.swap(false, Ordering::AcqRel);
        [&self.has_events, &self.has_alert, &self.has_messages].iter().any(|has| has.load(Ordering::Acquire))
    }

    pub(super) fn register(&self, id: u64, waiter: Arc<Waiter>) {
        self.waiters.lock().insert(id, waiter);
    }

    /// One registration stands for another number of subscribers.
    pub(super) fn recount(&self, former: u64, now: u64) {
        for count in [&self.subscribers, &self.listeners.subscribers] {
            count.fetch_add(now, Ordering::Relaxed);
            count.fetch_sub(former, Ordering::Relaxed);
        }
    }

    /// Adds a watch, which sees all batches from the returned offset on.
    pub(super) fn watch_grant(&self, watch: Arc<GrantWatch>) -> Offset {
        let mut state = self.state.lock();
        state.grants.add(watch);
        state.next
    }

    pub(super) fn unwatch_grant(&self, watch: &Arc<GrantWatch>) {
        self.state.lock().grants.remove(watch);
    }

    /// Every message below this offset is committed.
    pub(super) fn next(&self) -> Offset {
        self.state.lock().next
    }

    /// Takes one delivery for each subscriber from the room's budget for signals. Returns whether there were enough.
    pub(super) fn admit_signal(&self, deliveries: Rate) -> bool {
        let subscribers = self.subscribers.load(Ordering::Relaxed);
        self.state.lock().signals.take(deliveries, subscribers, Instant::now()).is_ok()
    }

    /// Whether it has no subscribers.
    pub(super) fn unregister(&self, id: u64) -> bool {
        self.event_waiters.lock().remove(&id);
        let mut waiters = self.waiters.lock();
        waiters.remove(&id);
        waiters.is_empty()
    }

    /// Whether the caller must put the feed on the hub's list.
    pub(super) fn mark_dirty(&self) -> bool {
        !self.dirty.swap(true, Ordering::AcqRel)
    }

    #[cfg(test)]
    pub(super) fn batches(&self) -> usize {
        self.state.lock().batches.len()
    }
}

impl State {
    fn drop_oldest(&mut self) {
        if let Some(kept) = self.batches.pop_front() {
            self.bytes = self.bytes.saturating_sub(kept.batch.bytes());
        }
    }
}

/// Who listens to the rooms of one shard.
#[derive(Default)]
pub(crate) struct Listeners {
    subscribers: AtomicU64,
    deliveries: AtomicU64,
}

impl Listeners {
    /// Adds `messages` × `subscribers` deliveries.
    pub(crate) fn delivered(&self, messages: u64, to: u64) {
        self.deliveries.fetch_add(messages.saturating_mul(to), Ordering::Relaxed);
    }
}

/// Listeners by shard. Shards that had some stay: a counter never falls.
#[derive(Default)]
pub(crate) struct Audiences {
    shards: Mutex<BTreeMap<ShardId, Arc<Listeners>>>,
}

impl Audiences {
    pub(crate) fn of(&self, shard: ShardId) -> Arc<Listeners> {
        self.shards.lock().entry(shard).or_default().clone()
    }

    pub(crate) fn all(&self) -> Vec<(ShardId, Audience)> {
        let audience = |(shard, listeners): (&ShardId, &Arc<Listeners>)| {
            let subscribers = listeners.subscribers.load(Ordering::Relaxed);
            (*shard, Audience { subscribers, deliveries: listeners.deliveries.load(Ordering::Relaxed) })
        };
        self.shards.lock().iter().map(audience).collect()
    }
}

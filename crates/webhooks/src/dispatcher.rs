//! Delivers one webhook's items from the shards that this node owns.
//!
//! Rooms enter the [`Backlog`] when they are appended to, imported or deleted, or when a scan finds them. A shard is scanned when this node becomes its
//! owner, after its rooms did not fit into the backlog, when the round of such a room is due, and periodically.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use roomkeeper_auth::Revocations;
use roomkeeper_cluster::{Clock, Job, Reads};
use roomkeeper_host::Owned;
use roomkeeper_room::Effect;
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{LifeId, Offset, RoomName, ShardCount, ShardId};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};

use crate::backlog::{Backlog, Ticket};
use crate::inbox::{Inbox, Notice};
use crate::jobs::{Attempted, ErasedUser, Jobs, Loaded, Step};
use crate::progress::{Incident, LogLimit, Progress};
use crate::rows::{Cursors, ScanAfter, Scanned};
use crate::throttle::{Lane, Throttle};
use crate::transport::{Failure, Transport};
use crate::webhook::{NotifyOptions, Webhook};

/// How often ownership is checked and positions are saved.
const TICK: Duration = Duration::from_millis(250);
/// Most positions saved per tick, which bounds the log entries that compete with publishes.
const SAVES_MAX: usize = 500;
const REPORT_EVERY: Duration = Duration::from_secs(1);
const ERROR_STANDS_MS: u64 = 3_000;
const SCAN_EVERY: Duration = Duration::from_secs(600);
/// Positions that are read at the same time.
const LOADS_MAX: usize = 16;
/// Checks for cleared notifications that run at the same time, each with at most one request.
const CLEARS_MAX: usize = 16;

/// What a dispatcher needs of its node.
#[derive(Clone)]
pub struct Environment {
    /// The cluster's number of shards.
    pub shards: ShardCount,
    /// This node's ownership of a shard, if it has one now.
    pub owned: Arc<dyn Fn(ShardId) -> Option<Owned> + Send + Sync>,
    /// The cluster's time.
    pub clock: Clock,
    /// Reads rows.
    pub reads: Reads,
    /// They tell who is locked out.
    pub revocations: watch::Receiver<Arc<Revocations>>,
    /// Reaches the receivers.
    pub transport: Arc<dyn Transport>,
    /// Finds the erased user who has an alias.
    pub erased_user: ErasedUser,
    /// Most rooms in the backlog. Further ones wait in the rows until a scan has space for them.
    pub rooms_max: usize,
}

/// Connects a running [`Dispatcher`] to its node.
pub struct Handle {
    jobs: Arc<Jobs>,
    inbox: Inbox,
    progress: Mutex<Progress>,
}

impl Handle {
    /// Takes note of applied entries. Quick, and never waits for the dispatcher.
    pub fn applied(&self, shard: ShardId, effects: &[Effect]) {
        self.inbox.note(&self.jobs.webhook, shard, effects);
    }

    /// At most a second old.
    #[must_use]
    pub fn progress(&self) -> Progress {
        self.progress.lock().clone()
    }
}

/// The result of a job.
enum Done {
    /// With the beginning of the ownership that it was read under.
    Scan(ShardId, Instant, Result<Scanned, Failure>),
    Load(Ticket, Result<Loaded, Failure>),
    Attempt(Ticket, Lane, Attempted),
    Saves(Vec<(Ticket, Offset, Result<bool, Failure>)>),
    Clear(RoomName, Result<(), Failure>),
}

/// One webhook on one node. Dropping it aborts its requests.
pub struct Dispatcher {
    name: String,
    status: Job,
    environment: Environment,
    handle: Arc<Handle>,
    shards: BTreeMap<ShardId, Owned>,
    backlog: Backlog,
    throttle: Throttle,
    tasks: JoinSet<Done>,
    /// Scans that wait to read their next page. One page is read at a time.
    scans: VecDeque<(ShardId, ScanAfter)>,
    /// Shards to scan again, once the present scans have ended.
    rescans: BTreeSet<ShardId>,
    is_scanning: bool,
    is_saving: bool,
    loads: usize,
    clears: usize,
    error_log: LogLimit,
    missed_log: LogLimit,
}

impl Dispatcher {
    /// The handle takes note of appended items from now on, even before [`Dispatcher::run`].
    #[must_use]
    pub fn new(name: String, webhook: Webhook, environment: Environment, status: Job) -> (Self, Arc<Handle>) {
        let (reads, transport) = (environment.reads.clone(), environment.transport.clone());
        let backlog = Backlog::new(webhook.notify.map(NotifyOptions::delay), environment.rooms_max);
        let cursors = Cursors::of(&webhook);
        let revocations = environment.revocations.clone();
        let erased_user = environment.erased_user.clone();
        let jobs = Arc::new(Jobs {
            cursors,
            webhook,
            reads,
            revocations,
            transport,
            erased_user,
            notified: Mutex::default(),
        });
        let handle =
            Arc::new(Handle { jobs, inbox: Inbox::new(environment.rooms_max), progress: Mutex::default() });
        let mut dispatcher = Self {
            name,
            status,
            environment,
            handle: handle.clone(),
            shards: BTreeMap::new(),
            backlog,
            throttle: Throttle::default(),
            tasks: JoinSet::new(),
            scans: VecDeque::new(),
            rescans: BTreeSet::new(),
            is_scanning: false,
            is_saving: false,
            loads: 0,
            clears: 0,
            error_log: LogLimit::default(),
            missed_log: LogLimit::default(),
        };
        dispatcher.follow_ownership();
        (dispatcher, handle)
    }

    /// Delivers until it is dropped.
    pub async fn run(mut self) {
        let [mut tick, mut report, mut rescan] = [TICK, REPORT_EVERY, SCAN_EVERY].map(|period| {
            let mut timer = interval(period);
            timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
            timer.reset();
            timer
        });
        let handle = self.handle.clone();
        loop {
            let now = Instant::now();
            self.take_notices();
            let delayed_until = self.backlog.wake(now);
            self.start_scan();
            self.start_loads();
            self.start_attempts(now);
            self.start_clears();
            let wake = delayed_until.into_iter().chain(self.throttle.paused_until(now)).min();
            tokio::select! {
                () = handle.inbox.filled.notified() => {}
                () = sleep_until(wake.unwrap_or(now)), if wake.is_some() => {}
                Some(done) = self.tasks.join_next() => match done {
                    Ok(done) => self.finish(done),
                    Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
                    // The node is stopping.
                    Err(_) => return,
                },
                _ = tick.tick() => {
                    self.follow_ownership();
                    self.start_saves();
                    self.take_changes();
                }
                _ = report.tick() => {
                    self.queue_rescans();
                    self.report();
                }
                _ = rescan.tick() => self.rescans.extend(self.shards.keys()),
            }
        }
    }

    fn follow_ownership(&mut self) {
        let owned = |shard| Some((shard, (self.environment.owned)(shard)?));
        let now: BTreeMap<ShardId, Owned> = self.environment.shards.iter().filter_map(owned).collect();
        let is_same = |shard: ShardId| {
            self.shards.get(&shard).zip(now.get(&shard)).is_some_and(|(a, b)| a.begun() == b.begun())
        };
        let kept: BTreeSet<ShardId> = now.keys().copied().filter(|shard| is_same(*shard)).collect();
        if kept.len() < self.shards.len() {
            self.backlog.retain_shards(|shard| kept.contains(&shard));
            self.scans.retain(|(shard, _)| kept.contains(shard));
        }
        // Before the scans, so that each item is either in a scan's view or in the inbox.
        self.handle.inbox.follow(now.keys().copied().collect());
        if !sabotage::is(Bug::WebhookBacklogDropped) {
            self.scans.extend(
                now.keys().filter(|shard| !kept.contains(shard)).map(|shard| (*shard, ScanAfter::Room(None))),
            );
        }
        self.shards = now;
    }

    fn take_notices(&mut self) {
        let notices = self.handle.inbox.take();
        self.rescans.extend(notices.overflowed);
        for (life, notice) in notices.rooms {
            self.admit(life, notice);
        }
    }

    fn take_changes(&self) {
        let changes = self.handle.inbox.changes.take();
        self.handle.jobs.notified.lock().note(changes);
    }

    fn has_place(&self, life: LifeId) -> bool {
        self.backlog.len() < self.environment.rooms_max || self.backlog.contains(life)
    }

    fn admit(&mut self, life: LifeId, notice: Notice) {
        if !self.shards.contains_key(&notice.shard) {
            return;
        }
        if self.has_place(life) {
            self.backlog.note(life, notice, self.environment.clock.now());
        } else {
            self.rescans.insert(notice.shard);
        }
    }

    fn queue_rescans(&mut self) {
        self.rescans.extend(self.backlog.take_revisits(Instant::now()));
        if self.scans.is_empty() && !self.is_scanning {
            let due =
                std::mem::take(&mut self.rescans).into_iter().filter(|shard| self.shards.contains_key(shard));
            self.scans.extend(due.map(|shard| (shard, ScanAfter::Room(None))));
        }
    }

    fn start_scan(&mut self) {
        if self.is_scanning || self.backlog.len() >= self.environment.rooms_max {
            return;
        }
        let Some((shard, after)) = self.scans.pop_front() else { return };
        let owned = self.shards[&shard].clone();
        let (begun, scanning) = (owned.begun(), self.handle.jobs.clone().scan(owned, after));
        self.is_scanning = true;
        self.tasks.spawn(async move { Done::Scan(shard, begun, scanning.await) });
    }

    fn start_loads(&mut self) {
        while self.loads < LOADS_MAX
            && let Some((ticket, first_seen)) = self.backlog.next_load()
        {
            let loading = self.handle.jobs.clone().load(self.owner_of(ticket), ticket.life, first_seen);
            self.loads += 1;
            self.tasks.spawn(async move { Done::Load(ticket, loading.await) });
        }
    }

    fn start_attempts(&mut self, now: Instant) {
        loop {
            let mut lanes = self.throttle.open_lanes(now).iter();
            let next = lanes.find_map(|lane| Some((*lane, self.backlog.next_attempt(*lane)?)));
            let Some((lane, (ticket, attempt))) = next else { return };
            let attempting = self.handle.jobs.clone().attempt(self.owner_of(ticket), attempt);
            self.throttle.start(lane, now);
            self.tasks.spawn(async move { Done::Attempt(ticket, lane, attempting.await) });
        }
    }

    fn start_clears(&mut self) {
        while self.clears < CLEARS_MAX && !self.throttle.is_down() {
            let Some(check) = self.handle.jobs.notified.lock().next_check() else { return };
            let Some(owned) = self.shards.get(&check.shard).cloned() else { continue };
            let room = check.room.clone();
            let clearing = self.handle.jobs.clone().clear(owned, check);
            self.clears += 1;
            self.tasks.spawn(async move { Done::Clear(room, clearing.await) });
        }
    }

    fn start_saves(&mut self) {
        let (now, mut saves) = (Instant::now(), Vec::new());
        while !self.is_saving
            && saves.len() < SAVES_MAX
            && let Some((ticket, room, next)) = self.backlog.next_save(now)
        {
            let saving = self.handle.jobs.clone().save(self.owner_of(ticket), (room, ticket.life), next);
            saves.push(async move { (ticket, next, saving.await) });
        }
        if !saves.is_empty() {
            self.is_saving = true;
            self.tasks.spawn(async move { Done::Saves(join_all(saves).await) });
        }
    }

    /// The backlog holds only rooms of owned shards.
    fn owner_of(&self, ticket: Ticket) -> Owned {
        self.shards[&ticket.shard].clone()
    }

    fn finish(&mut self, done: Done) {
        let time = self.environment.clock.now();
        match done {
            Done::Scan(shard, begun, page) => {
                self.is_scanning = false;
                if self.shards.get(&shard).is_some_and(|owned| owned.begun() == begun) {
                    self.scanned(shard, page);
                }
            }
            Done::Load(ticket, loaded) => {
                self.loads -= 1;
                self.backlog.loaded(ticket, loaded, time);
            }
            Done::Attempt(ticket, lane, attempted) => {
                self.throttle.finish(lane, attempted.response());
                if matches!(attempted, Attempted::Stepped(Step { posted: None, .. })) {
                    self.throttle.return_probe();
                }
                self.backlog.attempted(ticket, attempted, time);
            }
            Done::Saves(saves) => {
                self.is_saving = false;
                for (ticket, next, result) in saves {
                    self.backlog.saved(ticket, next, result, time);
                }
            }
            Done::Clear(room, result) => {
                self.clears -= 1;
                if let Err(failure) = result {
                    self.backlog.progress.record_failure(time, Some(&room), &failure);
                }
            }
        }
    }

    fn scanned(&mut self, shard: ShardId, page: Result<Scanned, Failure>) {
        match page {
            Ok(Scanned { found, are_deleted, mut next }) => {
                let mut last = None;
                for (room, life) in found {
                    // The scan resumes here. If it began again, the same rooms could take the free places every time.
                    if last.is_some() && !self.has_place(life) {
                        next = last;
                        break;
                    }
                    last = Some(if are_deleted {
                        ScanAfter::Deleted(Some(life))
                    } else {
                        ScanAfter::Room(Some(room.clone()))
                    });
                    self.admit(life, Notice { shard, room, appended: None, is_deleted: are_deleted });
                }
                self.scans.extend(next.map(|next| (shard, next)));
            }
            Err(failure) => {
                self.backlog.progress.record_failure(self.environment.clock.now(), None, &failure);
                self.rescans.insert(shard);
            }
        }
    }

    fn report(&mut self) {
        self.backlog.measure(self.environment.clock.now());
        let (progress, webhook) = (&self.backlog.progress, &self.name);
        if let Some(last) = self.error_log.admit(progress.last_error.as_ref()) {
            let (room, error, lag_items) = (last.room.as_deref(), &last.message, progress.lag_items);
            tracing::warn!(webhook, room, error, lag_items, "a webhook failed and will be retried");
        }
        if let Some(last) = self.missed_log.admit(progress.last_missed.as_ref()) {
            let (room, reason, missed_total) = (last.room.as_deref(), &last.message, progress.missed);
            tracing::warn!(webhook, room, reason, missed_total, "a webhook missed items");
        }
        let before = std::mem::replace(&mut *self.handle.progress.lock(), progress.clone());
        if progress.delivered > before.delivered {
            self.status.succeed_in_part();
        }
        // Failed scans and saves belong to no failing room, but repeat every second or two.
        let now = self.environment.clock.now();
        let is_standing = |error: &&Incident| {
            progress.failing_rooms > 0 || now.millis() < error.time.millis() + ERROR_STANDS_MS
        };
        match progress.last_error.as_ref().filter(is_standing) {
            Some(error) => self.status.fail(&error.message),
            None => self.status.clear_error(),
        }
    }
}

//! The publishes to one room with an app, which wait for their [`round`]. Their senders take turns.
//!
//! A publish that has not run by its deadline does not run any more. Neither does anything else that the same user has sent by then, so
//! that nothing overtakes a publish that is sent again.

mod round;
mod screen;

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use roomkeeper_fair::{ACTIVE_FOR, cost, interleave};
use roomkeeper_host::{Completion, Owned, SubmitError};
use roomkeeper_room::{Outcome, Publish, Refusal};
use roomkeeper_types::{AppName, LifeId, MessageId, ReservedName, RoomName, UserId};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::Executor;
use super::budget::{Budget, Reserved, WAITING_MAX};
use round::Found;

/// How long a room without publishes keeps its queue.
const IDLE_MAX: Duration = Duration::from_secs(30);

/// The sending side of a room's queue.
#[derive(Clone)]
pub(super) struct QueueHandle {
    /// Boxed, because even an idle room's channel allocates space for many.
    jobs: mpsc::Sender<Box<Job>>,
    failures: Arc<AtomicU64>,
}

struct Job {
    publish: Publish,
    done: Completion,
    /// The queue's failure count when the publish arrived.
    failures: u64,
    /// When its sender stops waiting.
    deadline: Instant,
    /// The room was found to know one of its ids.
    is_known: bool,
    _reserved: Reserved,
}

impl Job {
    /// `None` for an erasure, which keeps its place because it must follow its user's events.
    fn independent_sender(&self) -> Option<&UserId> {
        Some(&self.publish.from).filter(|from| from.as_str() != ReservedName::Erasure.as_str())
    }

    fn units(&self) -> u32 {
        cost(self.publish.messages.len(), bytes_of(&self.publish))
    }
}

impl QueueHandle {
    /// Waits while the queue is full. Dropped while it waits, the publish was never here.
    pub(super) async fn enter(
        self,
        budget: &Budget,
        app: AppName,
        publish: Publish,
        deadline: Instant,
        done: Completion,
    ) {
        let failures = self.failures.load(Ordering::Acquire);
        let reserved = budget.reserve(app, &publish.room, &publish.from, bytes_of(&publish)).await;
        let job = Box::new(Job { publish, done, failures, deadline, is_known: false, _reserved: reserved });
        if let Err(mpsc::error::SendError(job)) = self.jobs.send(job).await {
            // Not on the caller's stack.
            tokio::spawn(async move { job.done.complete(Err(SubmitError::NotProposed)) });
        }
    }
}

fn bytes_of(publish: &Publish) -> usize {
    publish.messages.iter().map(|new| new.payload.bytes.len()).sum()
}

/// Opens the queue of a room for one ownership.
pub(super) fn open(apps: Arc<Executor>, owned: Owned, room: RoomName) -> QueueHandle {
    let (sender, jobs) = mpsc::channel(WAITING_MAX);
    let handle = QueueHandle { jobs: sender, failures: Arc::default() };
    let (lost, failures) = (owned.lost(), handle.failures.clone());
    let queue = Queue {
        apps,
        owned,
        room,
        jobs,
        failures,
        lost,
        waiting: VecDeque::new(),
        last_sender: None,
        shared_until: Instant::now(),
        refusals: VecDeque::new(),
        left: None,
        app: None,
        life: None,
        generation: 0,
        is_certain: false,
    };
    tokio::spawn(queue.run());
    handle
}

struct Queue {
    apps: Arc<Executor>,
    owned: Owned,
    room: RoomName,
    jobs: mpsc::Receiver<Box<Job>>,
    failures: Arc<AtomicU64>,
    lost: BoxFuture<'static, ()>,
    /// Each sender's publishes are in order.
    waiting: VecDeque<Box<Job>>,
    last_sender: Option<UserId>,
    /// Until then, several senders count as active.
    shared_until: Instant,
    /// The last refusals by the app, each with the publish's ids: one of its messages alone may be fine.
    refusals: VecDeque<(Vec<MessageId>, Refusal)>,
    /// The room as the last round left it. `None`: the round did not go as expected.
    left: Option<Found>,
    /// The app that the worker has run for this queue last.
    app: Option<AppName>,
    /// The life whose rows the worker may know. `None`: it may know others.
    life: Option<Option<LifeId>>,
    /// Names the rows that the worker caches for this queue. The queue of an earlier ownership may still run, and has another.
    generation: u64,
    /// Whether no earlier publish can be applied any more that this queue does not know of. If one can, it may take the place
    /// of the first one of a round, and the second would be taken for one that ran upon it.
    is_certain: bool,
}

impl Queue {
    async fn run(mut self) {
        while self.collect().await {
            if let Err(error) = self.round().await {
                self.fail(&error);
            }
        }
    }

    /// Waits for publishes. `false`: the queue has ended.
    async fn collect(&mut self) -> bool {
        loop {
            while self.waiting.len() < WAITING_MAX
                && let Ok(job) = self.jobs.try_recv()
            {
                self.take(job);
            }
            if !self.waiting.is_empty() {
                return true;
            }
            let next = tokio::select! {
                next = timeout(IDLE_MAX, self.jobs.recv()) => next,
                () = &mut self.lost => {
                    self.end().await;
                    return false;
                }
            };
            match next {
                Ok(Some(job)) => self.take(job),
                _ if self.leave() => return false,
                _ => {}
            }
        }
    }

    fn take(&mut self, job: Box<Job>) {
        if job.failures == self.failures.load(Ordering::Acquire) && !job.done.is_behind_failure() {
            self.note_sender(&job);
            self.waiting.push_back(job);
        } else {
            job.done.complete(Err(SubmitError::NotProposed));
        }
    }

    fn note_sender(&mut self, job: &Job) {
        if let Some(sender) = job.independent_sender()
            && self.last_sender.replace(sender.clone()).is_some_and(|last| last != *sender)
        {
            self.shared_until = Instant::now() + ACTIVE_FOR;
        }
    }

    /// Puts the waiting publishes into their fair order, and returns how many the round may take. A round cannot be interrupted, so it
    /// takes one step of each sender while several are active.
    fn take_turns(&mut self) -> usize {
        let in_step = interleave(&mut self.waiting, |job| job.independent_sender(), |job| job.units());
        if Instant::now() < self.shared_until { in_step.min(WAITING_MAX) } else { WAITING_MAX }
    }

    /// Refuses copies of refused publishes in the same way, because their sender may have seen the refusal.
    fn refuse_copies(&mut self) {
        if self.refusals.is_empty() {
            return;
        }
        let refusal = |job: &Job| {
            let is_copy =
                |(ids, _): &&(Vec<_>, _)| ids.iter().eq(job.publish.messages.iter().map(|new| &new.id));
            self.refusals.iter().find(is_copy).map(|(_, refusal)| refusal.clone())
        };
        let refusals: Vec<_> = self.waiting.iter().map(|job| refusal(job)).collect();
        let mut waiting = VecDeque::with_capacity(refusals.len());
        for (job, refusal) in self.waiting.drain(..).zip(refusals) {
            match refusal {
                Some(refusal) => job.done.complete(Ok(Outcome::Refused(refusal))),
                None => waiting.push_back(job),
            }
        }
        self.waiting = waiting;
    }

    /// Fails every publish that arrived before this failure was known, so that none overtakes the failed one.
    fn fail(&mut self, error: &SubmitError) {
        for job in self.waiting.drain(..) {
            job.done.complete(Err(error.clone()));
        }
        self.is_certain = false;
        self.failures.fetch_add(1, Ordering::AcqRel);
    }

    /// Ends publishes whose deadline has passed, and everything that their users have sent by now: none of it could know, also
    /// of copies that were sent through another connection.
    fn expire(&mut self) {
        let now = Instant::now();
        if self.waiting.iter().all(|job| job.deadline > now) {
            return;
        }
        while let Ok(job) = self.jobs.try_recv() {
            self.take(job);
        }
        let overdue = self.waiting.iter().filter(|job| job.deadline <= now);
        let users: HashSet<UserId> = overdue.map(|job| job.publish.from.clone()).collect();
        let is_over = |job: &Job| users.contains(&job.publish.from);
        let (over, waiting): (VecDeque<_>, _) = self.waiting.drain(..).partition(|job| is_over(job));
        self.waiting = waiting;
        for job in over {
            job.done.complete(Err(SubmitError::Unknown("the room's app had no time for it".to_owned())));
        }
        // What is still on its way into the queue could not know either.
        self.failures.fetch_add(1, Ordering::AcqRel);
    }

    /// Refuses the waiting publishes that are not stored yet, because the room's app is throttled.
    fn refuse_new(&mut self, rest: Duration) {
        // Rounded up, or the retry would come too early.
        let ms = u32::try_from(rest.as_nanos().div_ceil(1_000_000)).unwrap_or(u32::MAX);
        let (known, new): (VecDeque<_>, _) = self.waiting.drain(..).partition(|job| job.is_known);
        self.waiting = known;
        for job in new {
            job.done.complete(Ok(Outcome::Refused(Refusal::AppRests(ms))));
        }
    }

    /// Takes the queue away, unless a publish is on its way in.
    fn leave(&self) -> bool {
        let mut queues = self.apps.queues.lock();
        let key = (self.owned.tenure(), self.room.clone());
        let is_idle = queues.get(&key).is_none_or(|handle| handle.jobs.strong_count() == 1);
        let leaves = is_idle && self.jobs.is_empty();
        if leaves {
            queues.remove(&key);
        }
        leaves
    }

    /// The ownership is over.
    async fn end(&mut self) {
        self.apps.queues.lock().remove(&(self.owned.tenure(), self.room.clone()));
        self.jobs.close();
        while let Some(job) = self.jobs.recv().await {
            job.done.complete(Err(SubmitError::NotProposed));
        }
    }
}

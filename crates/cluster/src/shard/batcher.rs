//! Batches commands for a shard's log: one batch is in flight while the next one collects.
//!
//! The [`Schedule`] chooses a batch from what queued while the one before it was on its way, or on a busy node during its whole [round](super::rounds). Only a batch
//! of nothing but [lazy](Completion::lazy) commands waits for more.
//!
//! A sender's commands for a room keep their order, also across failures. When the outcome of a batch is unknown, or it was not proposed, every
//! command that was submitted before that was known ends in the same way. So a client that sends them again in order has them
//! stored in order. Each command carries the generation that it was submitted in, and a failure begins the next one. A caller may
//! submit its next command between a failure and the completion of its last one: a [`Sequence`](super::completion::Sequence) covers that.
//!
//! Commands that an entry defers wait in the [`Backlog`]. Only commands of other rooms overtake them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_consensus::{Group, GroupError, ProposeError, Reply};
use roomkeeper_fair::{FairPermit, FairSemaphore};
use roomkeeper_meta::MetaState;
use roomkeeper_room::{Batch, Command, Outcome, Refusal, Rules, UploadStep};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::Epoch;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::config::Tuning;
use crate::shard::backlog::Backlog;
use crate::shard::completion::Completion;
use crate::shard::cost::Size;
use crate::shard::erased::ErasedUsers;
use crate::shard::ownership::SubmitError;
use crate::shard::read_only::{self, ReadOnlyGate};
use crate::shard::schedule::{Account, Schedule, Waiting};
use crate::shard::step_size::{Commit, StepSize};
use crate::shard::write_path::WritePath;
use roomkeeper_detector::Stamps;

/// When ownership ends, how long the batch in flight may still turn out to be committed.
const GRACE: Duration = Duration::from_millis(500);
/// How long a lazy command waits for an entry that it can share.
const LAZY_WAIT: Duration = Duration::from_millis(250);
/// An account may exceed a full queue by this part of it, so a light user never waits for a place.
const OVERDRAFT_PART: u32 = 256;

/// A shard's group as its owner uses it.
pub(crate) trait ShardGroup: Send + Sync + 'static {
    /// See [`Group::propose`].
    fn propose(&self, epoch: Epoch, payload: Bytes) -> BoxFuture<'_, Result<Reply, ProposeError>>;

    /// See [`Group::read_index`].
    fn read_index(&self) -> BoxFuture<'_, Result<(), GroupError>>;

    /// See [`Group::lazy_read_index`].
    fn lazy_read_index(&self) -> BoxFuture<'_, Result<(), GroupError>> {
        self.read_index()
    }
}

impl ShardGroup for Group {
    fn propose(&self, epoch: Epoch, payload: Bytes) -> BoxFuture<'_, Result<Reply, ProposeError>> {
        Box::pin(Group::propose(self, Some(epoch), payload))
    }

    fn read_index(&self) -> BoxFuture<'_, Result<(), GroupError>> {
        Box::pin(Group::read_index(self))
    }

    fn lazy_read_index(&self) -> BoxFuture<'_, Result<(), GroupError>> {
        Box::pin(Group::lazy_read_index(self))
    }
}

/// The sending end: takes commands. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Queue {
    /// `places` bounds it.
    jobs: mpsc::UnboundedSender<Job>,
    places: Places,
    verdicts: Arc<Verdicts>,
    pub(super) erased: Arc<ErasedUsers>,
    turn: Turn,
}

/// Bounds the bytes and the items that wait.
#[derive(Clone)]
struct Places {
    bytes: FairSemaphore<Account>,
    /// An item counts as at least this many bytes.
    item_bytes: usize,
}

impl Places {
    fn new(tuning: &Tuning) -> Self {
        let bytes = tuning.queue_bytes_max;
        Self {
            bytes: FairSemaphore::new(bytes).with_overdraft(bytes / OVERDRAFT_PART),
            item_bytes: bytes as usize / tuning.queue_commands_max,
        }
    }

    fn permits(&self, size: Size) -> u32 {
        u32::try_from(size.bytes.max(size.items * self.item_bytes)).unwrap_or(u32::MAX)
    }
}

/// Held while a batch is in flight: the holder knows that none is, and that none will start. All ownerships of a replica share it,
/// so that no batch of an earlier one enters the log behind a batch of a later one.
pub(crate) type Turn = Arc<tokio::sync::Mutex<()>>;

/// One command on its way.
struct Job {
    command: Command,
    size: Size,
    done: Pending,
    generation: u64,
    submitted: Instant,
    /// Its share of the queue, until it is proposed.
    _place: FairPermit<Account>,
}

impl Job {
    fn is_lazy(&self) -> bool {
        self.done.0.as_ref().is_some_and(Completion::is_lazy)
    }

    /// Whether no failure has been known since it was submitted.
    fn is_current(&self, verdicts: &Verdicts) -> bool {
        self.generation == verdicts.current.load(Ordering::Acquire)
            && !self.done.0.as_ref().is_some_and(Completion::is_behind_failure)
    }
}

impl AsRef<Command> for Job {
    fn as_ref(&self) -> &Command {
        &self.command
    }
}

/// A completion that is called exactly once, also when its task is dropped.
struct Pending(Option<Completion>);

impl Pending {
    fn end_stage(&self, name: &'static str) {
        self.0.iter().for_each(|done| done.trace().end_stage(name));
    }

    fn complete(mut self, result: Result<Outcome, SubmitError>) {
        if let Some(done) = self.0.take() {
            done.complete(result);
        }
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        if let Some(done) = self.0.take() {
            done.complete(Err(SubmitError::Unknown("the node is stopping".to_owned())));
        }
    }
}

/// Which generations have failed, and how.
#[derive(Default)]
struct Verdicts {
    /// Commands submitted now belong to this one.
    current: AtomicU64,
    /// Those below end unknown; from here to `current` they end unproposed.
    unknown_below: AtomicU64,
}

impl Verdicts {
    /// A batch failed: everything submitted so far ends like it.
    fn fail(&self, error: &SubmitError) {
        let next = self.current.load(Ordering::Acquire) + 1;
        if matches!(error, SubmitError::Unknown(_)) {
            self.unknown_below.store(next, Ordering::Release);
        }
        self.current.store(next, Ordering::Release);
    }

    /// How commands of a generation end that were not proposed.
    fn of_unproposed(&self, generation: u64) -> SubmitError {
        if generation < self.unknown_below.load(Ordering::Acquire) {
            SubmitError::Unknown("the outcome of an earlier command is unknown".to_owned())
        } else {
            SubmitError::NotProposed
        }
    }
}

impl Queue {
    /// Waits for the batch in flight; none is proposed while the guard is held.
    pub(crate) async fn quiet(&self) -> tokio::sync::OwnedMutexGuard<()> {
        self.turn.clone().lock_owned().await
    }

    /// Queues a command; waits while the queue is full by number or bytes. If this future is dropped while it waits,
    /// the command is not queued and its completion is not called.
    pub(crate) async fn submit(&self, command: Command, done: Completion) {
        let (generation, submitted) = (self.verdicts.current.load(Ordering::Acquire), Instant::now());
        let arrived = done.arrival();
        let done = done.arrived_at(arrived);
        let size = Size::of(&command);
        let place = self.places.bytes.acquire(&Account::of(&command), self.places.permits(size)).await;
        let job = Job { command, size, done: Pending(Some(done)), generation, submitted, _place: place };
        if let Err(mpsc::error::SendError(Job { done, .. })) = self.jobs.send(job) {
            let error = self.verdicts.of_unproposed(generation);
            // Not on the caller's stack.
            tokio::spawn(async move { done.complete(Err(error)) });
        }
    }
}

/// The receiving end: proposes batches.
pub(crate) struct Batcher {
    epoch: Epoch,
    group: Arc<dyn ShardGroup>,
    stamps: Arc<Stamps>,
    jobs: mpsc::UnboundedReceiver<Job>,
    places: Places,
    verdicts: Arc<Verdicts>,
    erased: Arc<ErasedUsers>,
    schedule: Schedule<Job>,
    step_size: StepSize,
    /// How many of its jobs are lazy.
    lazy_jobs: usize,
    backlog: Backlog<Job>,
    ended: CancellationToken,
    turn: Turn,
    answer_timeout: Duration,
    entry_bytes_max: usize,
    entry_commands_max: usize,
    path: Arc<WritePath>,
    /// For the cluster's format.
    meta: watch::Receiver<Arc<MetaState>>,
    read_only: Arc<ReadOnlyGate>,
}

impl Batcher {
    /// A queue and its batcher for one ownership, which is over when `ended` is cancelled.
    pub(crate) fn new(
        epoch: Epoch,
        group: Arc<dyn ShardGroup>,
        (stamps, turn): (Arc<Stamps>, Turn),
        tuning: &Tuning,
        path: Arc<WritePath>,
        (meta, read_only): (watch::Receiver<Arc<MetaState>>, Arc<ReadOnlyGate>),
        ended: CancellationToken,
    ) -> (Queue, Self) {
        let (sender, jobs) = mpsc::unbounded_channel();
        let places = Places::new(tuning);
        let verdicts = Arc::new(Verdicts::default());
        let queue = Queue {
            jobs: sender,
            places: places.clone(),
            verdicts: verdicts.clone(),
            erased: Arc::default(),
            turn: turn.clone(),
        };
        let batcher = Self {
            epoch,
            group,
            stamps,
            jobs,
            places,
            verdicts,
            erased: queue.erased.clone(),
            schedule: Schedule::new(),
            step_size: StepSize::default(),
            lazy_jobs: 0,
            backlog: Backlog::new(),
            ended,
            turn,
            answer_timeout: tuning.answer_timeout,
            entry_bytes_max: tuning.entry_bytes_max,
            entry_commands_max: tuning.queue_commands_max,
            path,
            meta,
            read_only,
        };
        (queue, batcher)
    }

    /// Proposes batch after batch until the ownership ends. All completions are called in here.
    pub(crate) async fn run(mut self) {
        let (ended, path) = (self.ended.clone(), self.path.clone());
        while self.wait_for_jobs(&ended).await {
            // The commands behind a failure are refused without waiting for a round.
            let next = self.backlog.front().or_else(|| self.schedule.peek());
            if let Some(next) = next.filter(|job| job.is_current(&self.verdicts)) {
                let due = next.submitted + LAZY_WAIT;
                self.gather_until(due, &ended).await;
                path.rounds.wait().await;
            }
            // Behind a hand-over that is in progress. When it succeeds the batch is refused as not proposed.
            let turn = self.turn.clone().lock_owned().await;
            if ended.is_cancelled() {
                break;
            }
            let jobs = self.collect();
            if let Some(oldest) = jobs.iter().find(|job| !job.is_lazy()) {
                path.queue.observe(oldest.submitted.elapsed());
            }
            if !jobs.is_empty() {
                let _in_round = path.rounds.enter(jobs.len());
                self.propose(jobs).await;
            } else if let Some(until) = self.schedule.rest_until() {
                drop(turn);
                self.try_receive(until, &ended).await;
            }
        }
        self.refuse_rest().await;
    }

    /// Returns `false` when the ownership has ended.
    async fn wait_for_jobs(&mut self, ended: &CancellationToken) -> bool {
        if self.backlog.is_empty() && self.schedule.len() == 0 {
            let Some(Some(job)) = ended.run_until_cancelled(self.jobs.recv()).await else { return false };
            self.push(job);
        }
        !ended.is_cancelled()
    }

    /// While all commands are lazy, waits until another kind is queued, an entry is full, or it is `due`.
    async fn gather_until(&mut self, due: Instant, ended: &CancellationToken) {
        while self.backlog.is_empty()
            && self.lazy_jobs == self.schedule.len()
            && self.lazy_jobs < self.entry_commands_max
            && self.try_receive(due, ended).await
        {}
    }

    /// Waits for one more command. Returns `false` if it is `due` first, or the ownership ends.
    async fn try_receive(&mut self, due: Instant, ended: &CancellationToken) -> bool {
        let next = timeout_at(due, ended.run_until_cancelled(self.jobs.recv())).await;
        let Ok(Some(Some(job))) = next else { return false };
        self.push(job);
        true
    }

    fn push(&mut self, job: Job) {
        self.lazy_jobs += usize::from(job.is_lazy());
        let units = job.size.units();
        self.schedule.push(job, units);
    }

    fn is_of_erased_user(&self, job: &Job) -> bool {
        let sent = job.command.user().zip(job.done.0.as_ref());
        sent.is_some_and(|(user, done)| self.erased.is_erased_since(user, done.arrival()))
    }

    /// The job, unless its user is erased, or it was submitted before a failure was known: then it ends like that. While the disk is full, only what
    /// makes room is proposed, and at once: behind publishes that are refused all the time, it would never be. The same holds for what
    /// the read-only mode exempts.
    fn still_wanted(&self, job: Job, is_read_only: bool) -> Option<Job> {
        if self.is_of_erased_user(&job) {
            job.done.complete(Ok(Outcome::Refused(Refusal::Erased)));
            return None;
        }
        let is_full = self.path.space.is_full();
        let outage = if is_read_only && !read_only::is_exempt(&job.command) {
            Some(SubmitError::ReadOnly)
        } else if is_full && !makes_room(&job.command) {
            Some(SubmitError::DiskFull)
        } else if is_read_only || is_full {
            return Some(job);
        } else {
            None
        };
        if job.is_current(&self.verdicts) {
            let Some(outage) = &outage else { return Some(job) };
            self.verdicts.fail(outage);
        }
        let error = match (self.verdicts.of_unproposed(job.generation), outage) {
            (SubmitError::NotProposed, Some(outage)) => outage,
            (error, _) => error,
        };
        job.done.complete(Err(error));
        None
    }

    /// The backlog's share, and then the schedule's choice in the order of arrival, as much as fits into an entry.
    fn collect(&mut self) -> Vec<Job> {
        while let Ok(job) = self.jobs.try_recv() {
            self.push(job);
        }
        // After the jobs are taken, so that nothing follows a fence into the log.
        let is_read_only = self.read_only.is_closed();
        let bytes_max = self.entry_bytes_max.saturating_sub(Batch::HEADER_LEN);
        let fits = |job: &Job, bytes: usize| bytes == 0 || bytes + job.size.bytes <= bytes_max;
        let mut bytes = 0;
        let mut jobs = Vec::new();
        self.schedule.begin_entry(&mut self.path.contention.lock(), self.step_size.units(), Instant::now());
        let has_deferred_step = !self.backlog.is_empty() && self.schedule.try_add_deferred();
        while has_deferred_step
            && jobs.len() < self.backlog.share().min(self.entry_commands_max)
            && self.backlog.front().is_some_and(|job| fits(job, bytes))
            && let Some(job) = self.backlog.pop_front()
        {
            let Some(job) = self.still_wanted(job, is_read_only) else { continue };
            bytes += job.size.bytes;
            jobs.push(job);
        }

        let mut chosen = Vec::new();
        while jobs.len() + chosen.len() < self.entry_commands_max
            && self.schedule.peek().is_some_and(|job| fits(job, bytes))
            && let Some(Waiting { arrival, job, .. }) = self.schedule.pop()
        {
            self.lazy_jobs -= usize::from(job.is_lazy());
            let Some(job) = self.still_wanted(job, is_read_only) else { continue };
            if self.backlog.precedes(&job.command) {
                self.backlog.push_back(job);
            } else {
                bytes += job.size.bytes;
                chosen.push((arrival, job));
            }
        }
        self.schedule.end_entry();
        // Neighbouring commands of one room are cheaper to apply and to deliver. Jobs are large, so only their keys are sorted.
        chosen.sort_by_cached_key(|(arrival, _)| *arrival);
        jobs.extend(chosen.into_iter().map(|(_, job)| job));
        if sabotage::is(Bug::BatchOutOfOrder) {
            jobs.reverse();
        }
        jobs
    }

    async fn propose(&mut self, jobs: Vec<Job>) {
        // A failure begins the next generation, and only this task causes one.
        let generation = self.verdicts.current.load(Ordering::Acquire);
        let units = jobs.iter().map(|job| u64::from(job.size.units())).sum();
        let (commands, waiting): (Vec<_>, Vec<_>) =
            jobs.into_iter().map(|job| (job.command, job.done)).unzip();
        waiting.iter().for_each(|done| done.end_stage("queue"));
        let (proposed, quotas) = (Instant::now(), *self.path.quotas.read());
        let rules = if self.meta.borrow().is_upgrade_finished() { Rules::Format8 } else { Rules::Format7 };
        let batch = Batch { time: self.stamps.next(), quotas, rules, commands };
        let unknown = |why: String| Err(ProposeError::Unknown(why));
        let answer = tokio::select! {
            biased;
            answer = self.group.propose(self.epoch, batch.encode_entry(self.epoch)) => answer,
            () = given_up(&self.ended) => unknown("ownership ended before it was known to be committed".to_owned()),
            () = tokio::time::sleep(self.answer_timeout) => {
                tracing::warn!(epoch = %self.epoch, timeout = ?self.answer_timeout, "batch got no answer");
                unknown(format!("no answer within {:?}", self.answer_timeout))
            }
        };
        let took = proposed.elapsed();
        self.path.commit.observe(took);
        waiting.iter().for_each(|done| done.end_stage("commit"));
        let error = match answer.map(Reply::into_value::<Vec<Outcome>>) {
            Ok(Some(outcomes)) if outcomes.len() == waiting.len() => {
                let applying = self.path.contention.lock().last_run();
                self.step_size.note(&Commit { commands: outcomes.len(), units, took, applying });
                let mut deferred = Vec::new();
                for ((command, done), outcome) in batch.commands.into_iter().zip(waiting).zip(outcomes) {
                    match outcome {
                        Outcome::Deferred => deferred.push(self.requeue(command, done, generation)),
                        outcome => done.complete(Ok(outcome)),
                    }
                }
                return self.backlog.end_entry(deferred);
            }
            Ok(_) => SubmitError::Unknown("the reply does not fit the batch".to_owned()),
            Err(ProposeError::NotLeader) => SubmitError::NotProposed,
            Err(ProposeError::Unknown(why)) => SubmitError::Unknown(why),
        };
        self.fail(error, waiting);
    }

    /// The job for a deferred command. It exceeds a full queue, because only this task can empty that.
    fn requeue(&self, command: Command, done: Pending, generation: u64) -> Job {
        let size = Size::of(&command);
        let place = self.places.bytes.force(self.places.permits(size));
        Job { command, size, done, generation, submitted: Instant::now(), _place: place }
    }

    fn fail(&self, error: SubmitError, waiting: Vec<Pending>) {
        // Before anyone hears of it: what they submit then is of the next generation.
        self.verdicts.fail(&error);
        for done in waiting {
            done.complete(Err(error.clone()));
        }
    }

    /// Closes the queue, and refuses what is left in it. The freed places then wake the waiting submitters.
    async fn refuse_rest(mut self) {
        self.jobs.close();
        while let Some(job) = self.backlog.pop_front().or_else(|| Some(self.schedule.pop()?.job)) {
            self.refuse(job);
        }
        while let Some(job) = self.jobs.recv().await {
            self.refuse(job);
        }
    }

    fn refuse(&self, job: Job) {
        let error = self.verdicts.of_unproposed(job.generation);
        job.done.complete(Err(error));
    }
}

/// Whether a command leaves less on the disk than there was, lets a purge do that, forestalls one, or stops all growth.
fn makes_room(command: &Command) -> bool {
    matches!(
        command,
        Command::Delete(_)
            | Command::DeleteAndReport(..)
            | Command::Trash(_)
            | Command::Undelete(_)
            | Command::SetOptions(_)
            | Command::Trim(_)
            | Command::Rollback(_)
            | Command::Sweep(_)
            | Command::FenceReadOnly(_)
    ) || matches!(command, Command::Upload(upload) if upload.step == UploadStep::Drop)
}

/// Returns when the outcome of a batch is not waited for any more.
async fn given_up(ended: &CancellationToken) {
    ended.cancelled().await;
    tokio::time::sleep(GRACE).await;
}

#[cfg(test)]
#[path = "batcher_test.rs"]
mod tests;

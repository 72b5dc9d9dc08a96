//! Batches commands for a shard's log: one batch is in flight while the next one collects.
//!
//! A batch is whatever queued while the one before it was on its way, or on a busy node its whole [round](super::rounds). Only a batch
//! of nothing but [lazy](Completion::lazy) commands waits for more.
//!
//! Commands of one caller keep their order, also across failures. When the outcome of a batch is unknown, or it was not proposed, every
//! command that was submitted before that was known ends in the same way. So a client that sends them again in order has them
//! stored in order. Each command carries the generation that it was submitted in, and a failure begins the next one. A caller may
//! submit its next command between a failure and the completion of its last one: a [`Sequence`](super::completion::Sequence) covers that.
//!
//! Commands that an entry defers wait in the [`Backlog`]. Only commands of other rooms overtake them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_consensus::{Group, GroupError, ProposeError, Reply};
use roomkeeper_meta::{Format, MetaState};
use roomkeeper_room::{Batch, Command, Outcome, Refusal, Rules, UploadStep};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::Epoch;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::config::Tuning;
use crate::shard::backlog::Backlog;
use crate::shard::completion::Completion;
use crate::shard::erased::ErasedUsers;
use crate::shard::ownership::SubmitError;
use crate::shard::write_path::WritePath;
use roomkeeper_detector::Stamps;

/// When ownership ends, how long the batch in flight may still turn out to be committed.
const GRACE: Duration = Duration::from_millis(500);
/// How long a lazy command waits for an entry that it can share.
const LAZY_WAIT: Duration = Duration::from_millis(250);

/// A shard's group as its owner uses it.
pub(crate) trait ShardGroup: Send + Sync + 'static {
    /// See [`Group::propose`].
    fn propose(&self, epoch: Epoch, payload: Bytes) -> BoxFuture<'_, Result<Reply, ProposeError>>;

    /// See [`Group::read_index`].
    fn read_index(&self) -> BoxFuture<'_, Result<(), GroupError>>;
}

impl ShardGroup for Group {
    fn propose(&self, epoch: Epoch, payload: Bytes) -> BoxFuture<'_, Result<Reply, ProposeError>> {
        Box::pin(Group::propose(self, Some(epoch), payload))
    }

    fn read_index(&self) -> BoxFuture<'_, Result<(), GroupError>> {
        Box::pin(Group::read_index(self))
    }
}

/// The sending end: takes commands. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Queue {
    jobs: mpsc::Sender<Job>,
    /// One permit per byte that waits.
    bytes: Arc<Semaphore>,
    bytes_max: u32,
    verdicts: Arc<Verdicts>,
    pub(super) erased: Arc<ErasedUsers>,
    turn: Turn,
}

/// Held while a batch is in flight: the holder knows that none is, and that none will start. All ownerships of a replica share it,
/// so that no batch of an earlier one enters the log behind a batch of a later one.
pub(crate) type Turn = Arc<tokio::sync::Mutex<()>>;

/// One command on its way.
struct Job {
    command: Command,
    done: Pending,
    generation: u64,
    submitted: Instant,
    /// Its share of the queue, until it is proposed.
    _bytes: Option<OwnedSemaphorePermit>,
}

impl Job {
    fn is_lazy(&self) -> bool {
        self.done.0.as_ref().is_some_and(Completion::is_lazy)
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
        let len = u32::try_from(command.encoded_len()).unwrap_or(u32::MAX).min(self.bytes_max);
        let place = async {
            let bytes = self.bytes.clone().acquire_many_owned(len).await.ok()?;
            Some((bytes, self.jobs.reserve().await.ok()?))
        };
        match place.await {
            Some((bytes, slot)) => {
                slot.send(Job {
                    command,
                    done: Pending(Some(done)),
                    generation,
                    submitted,
                    _bytes: Some(bytes),
                });
            }
            None => {
                let error = self.verdicts.of_unproposed(generation);
                // Not on the caller's stack.
                tokio::spawn(async move { done.complete(Err(error)) });
            }
        }
    }
}

/// The receiving end: proposes batches.
pub(crate) struct Batcher {
    epoch: Epoch,
    group: Arc<dyn ShardGroup>,
    stamps: Arc<Stamps>,
    jobs: mpsc::Receiver<Job>,
    bytes: Arc<Semaphore>,
    verdicts: Arc<Verdicts>,
    erased: Arc<ErasedUsers>,
    /// Commands that have left `jobs` and are in no batch yet: at most as many as fit into one entry.
    carried: VecDeque<Job>,
    backlog: Backlog<Job>,
    ended: CancellationToken,
    turn: Turn,
    answer_timeout: Duration,
    entry_bytes_max: usize,
    entry_commands_max: usize,
    path: Arc<WritePath>,
    /// For the cluster's format.
    meta: watch::Receiver<Arc<MetaState>>,
}

impl Batcher {
    /// A queue and its batcher for one ownership, which is over when `ended` is cancelled.
    pub(crate) fn new(
        epoch: Epoch,
        group: Arc<dyn ShardGroup>,
        (stamps, turn): (Arc<Stamps>, Turn),
        tuning: &Tuning,
        path: Arc<WritePath>,
        meta: watch::Receiver<Arc<MetaState>>,
        ended: CancellationToken,
    ) -> (Queue, Self) {
        let (sender, jobs) = mpsc::channel(tuning.queue_commands_max);
        let bytes = Arc::new(Semaphore::new(tuning.queue_bytes_max as usize));
        let verdicts = Arc::new(Verdicts::default());
        let queue = Queue {
            jobs: sender,
            bytes: bytes.clone(),
            bytes_max: tuning.queue_bytes_max,
            verdicts: verdicts.clone(),
            erased: Arc::default(),
            turn: turn.clone(),
        };
        let batcher = Self {
            epoch,
            group,
            stamps,
            jobs,
            bytes,
            verdicts,
            erased: queue.erased.clone(),
            carried: VecDeque::new(),
            backlog: Backlog::new(),
            ended,
            turn,
            answer_timeout: tuning.answer_timeout,
            entry_bytes_max: tuning.entry_bytes_max,
            entry_commands_max: tuning.queue_commands_max,
            path,
            meta,
        };
        (queue, batcher)
    }

    /// Proposes batch after batch until the ownership ends. All completions are called in here.
    pub(crate) async fn run(mut self) {
        let (ended, path) = (self.ended.clone(), self.path.clone());
        while let Some(first) = self.first(&ended).await {
            // The commands behind a failure are refused one by one, and must not each wait for a round.
            if self.is_current(&first) {
                if first.is_lazy() {
                    self.gather_until(first.submitted + LAZY_WAIT, &ended).await;
                }
                path.rounds.wait().await;
            }
            // Behind a hand-over that is in progress. When it succeeds the batch is refused as not proposed.
            let _turn = self.turn.clone().lock_owned().await;
            if ended.is_cancelled() {
                self.refuse(first);
            } else if let Some(first) = self.still_wanted(first) {
                if !first.is_lazy() {
                    self.path.queue.observe(first.submitted.elapsed());
                }
                let jobs = self.collect(first);
                let _in_round = path.rounds.enter(jobs.len());
                self.propose(jobs).await;
            }
        }
        self.refuse_rest().await;
    }

    async fn first(&mut self, ended: &CancellationToken) -> Option<Job> {
        if ended.is_cancelled() {
            return None;
        }
        match self.backlog.pop_front().or_else(|| self.carried.pop_front()) {
            Some(job) => Some(job),
            None => ended.run_until_cancelled(self.jobs.recv()).await.flatten(),
        }
    }

    /// Waits behind a lazy command until another kind is queued, an entry is full, or it is `due`.
    async fn gather_until(&mut self, due: Instant, ended: &CancellationToken) {
        let mut are_all_lazy = self.backlog.is_empty() && self.carried.iter().all(Job::is_lazy);
        while are_all_lazy && self.carried.len() + 1 < self.entry_commands_max {
            let next = timeout_at(due, ended.run_until_cancelled(self.jobs.recv())).await;
            let Ok(Some(Some(job))) = next else { return };
            are_all_lazy = job.is_lazy();
            self.carried.push_back(job);
        }
    }

    fn is_current(&self, job: &Job) -> bool {
        job.generation == self.verdicts.current.load(Ordering::Acquire)
            && !job.done.0.as_ref().is_some_and(Completion::is_behind_failure)
    }

    fn is_of_erased_user(&self, job: &Job) -> bool {
        let sent = job.command.user().zip(job.done.0.as_ref());
        sent.is_some_and(|(user, done)| self.erased.is_erased_since(user, done.arrival()))
    }

    /// The job, unless its user is erased, or it was submitted before a failure was known: then it ends like that. While the disk is full, only what
    /// makes room is proposed, and at once: behind publishes that are refused all the time, it would never be.
    fn still_wanted(&self, job: Job) -> Option<Job> {
        if self.is_of_erased_user(&job) {
            job.done.complete(Ok(Outcome::Refused(Refusal::Erased)));
            return None;
        }
        let is_full = self.path.space.is_full();
        if is_full && makes_room(&job.command) {
            return Some(job);
        }
        let is_current = self.is_current(&job);
        if is_current && !is_full {
            return Some(job);
        }
        if is_current {
            self.verdicts.fail(&SubmitError::DiskFull);
        }
        let error = match self.verdicts.of_unproposed(job.generation) {
            SubmitError::NotProposed if is_full => SubmitError::DiskFull,
            error => error,
        };
        job.done.complete(Err(error));
        None
    }

    /// The first command, the backlog's share, and what has queued behind them, as much as fits into an entry.
    fn collect(&mut self, first: Job) -> Vec<Job> {
        let mut len = Batch::HEADER_LEN + first.command.encoded_len();
        let mut jobs = vec![first];
        while jobs.len() < self.backlog.share().min(self.entry_commands_max) {
            let Some(job) = self.backlog.pop_front() else { break };
            let Some(job) = self.still_wanted(job) else { continue };
            if len + job.command.encoded_len() > self.entry_bytes_max {
                self.backlog.push_front(job);
                break;
            }
            len += job.command.encoded_len();
            jobs.push(job);
        }
        while jobs.len() < self.entry_commands_max {
            let Some(job) = self.carried.pop_front().or_else(|| self.jobs.try_recv().ok()) else { break };
            let Some(job) = self.still_wanted(job) else { continue };
            if self.backlog.precedes(&job.command) {
                self.backlog.push_back(job);
                continue;
            }
            len += job.command.encoded_len();
            if len > self.entry_bytes_max {
                self.carried.push_front(job);
                break;
            }
            jobs.push(job);
        }
        if sabotage::is(Bug::BatchOutOfOrder) {
            jobs.reverse();
        }
        jobs
    }

    async fn propose(&mut self, jobs: Vec<Job>) {
        // A failure begins the next generation, and only this task causes one.
        let generation = self.verdicts.current.load(Ordering::Acquire);
        let (commands, waiting): (Vec<_>, Vec<_>) =
            jobs.into_iter().map(|job| (job.command, job.done)).unzip();
        waiting.iter().for_each(|done| done.end_stage("queue"));
        let (proposed, quotas) = (Instant::now(), *self.path.quotas.read());
        let rules = match self.meta.borrow().format() {
            Format(..=3) => Rules::Format3,
            Format(4) => Rules::Format4,
            Format(5) => Rules::Format5,
            Format(6..) => Rules::Format6,
        };
        let batch = Batch { time: self.stamps.next(), quotas, rules, commands };
        let unknown = |why: String| Err(ProposeError::Unknown(why));
        let answer = tokio::select! {
            biased;
            answer = self.group.propose(self.epoch, batch.encode()) => answer,
            () = given_up(&self.ended) => unknown("ownership ended before it was known to be committed".to_owned()),
            () = tokio::time::sleep(self.answer_timeout) => {
                tracing::warn!(epoch = %self.epoch, timeout = ?self.answer_timeout, "batch got no answer");
                unknown(format!("no answer within {:?}", self.answer_timeout))
            }
        };
        self.path.commit.observe(proposed.elapsed());
        waiting.iter().for_each(|done| done.end_stage("commit"));
        let error = match answer.map(Reply::into_value::<Vec<Outcome>>) {
            Ok(Some(outcomes)) if outcomes.len() == waiting.len() => {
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
        let len = u32::try_from(command.encoded_len()).unwrap_or(u32::MAX);
        let bytes = self.bytes.clone().try_acquire_many_owned(len).ok();
        Job { command, done, generation, submitted: Instant::now(), _bytes: bytes }
    }

    fn fail(&self, error: SubmitError, waiting: Vec<Pending>) {
        // Before anyone hears of it: what they submit then is of the next generation.
        self.verdicts.fail(&error);
        for done in waiting {
            done.complete(Err(error.clone()));
        }
    }

    /// Closes the queue, and refuses what is left in it.
    async fn refuse_rest(mut self) {
        self.jobs.close();
        self.bytes.close();
        while let Some(job) = self.backlog.pop_front().or_else(|| self.carried.pop_front()) {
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

/// Whether a command leaves less on the disk than there was.
fn makes_room(command: &Command) -> bool {
    matches!(
        command,
        Command::Delete(_)
            | Command::DeleteAndReport(..)
            | Command::SetOptions(_)
            | Command::Trim(_)
            | Command::Rollback(_)
            | Command::Sweep(_)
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

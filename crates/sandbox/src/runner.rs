//! The node's side: gives each worker what is to be run, answers its questions, and starts another one when it is lost.

mod job;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::io;
use std::iter;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use lru::LruCache;
use roomkeeper_fair::interleave;
use roomkeeper_types::{AppCode, AppLimits, AppName, AppVersion, RoomName};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use crate::penalty::Penalties;
use crate::process::{Process, Program};
use crate::protocol::{About, FromWorker, Line, Load, Outcome, Page, Range, Run, Seen, ToWorker, View};
use crate::round_robin::RoundRobin;
use crate::time::{KILL_AFTER, KILL_LOAD_AFTER, PublishLimit};
use job::{Job, Reply, suspect};

/// Jobs of one app that wait for the worker; beyond that its events fail, and may be retried. Views fail at half of it.
const WAITING_MAX: usize = 16_384;
/// Jobs that arrive during one turn; beyond that callers wait.
const QUEUE: usize = 1_024;
/// Jobs that the worker gets at a time. Others collect meanwhile.
const BATCH_MAX: usize = 256;
/// Bytes of events after which a batch takes no more jobs.
const BATCH_BYTES: usize = 4 << 20;
/// Publishes that ended a worker once and are remembered.
const SUSPECTS: NonZeroUsize = NonZeroUsize::new(1_024).expect("not zero");

/// How to run apps.
#[derive(Clone)]
pub struct Options {
    /// What runs the worker.
    pub program: Program,
    /// The most workers that run at a time. Each starts when one of its rooms needs it.
    pub workers: NonZeroUsize,
    /// How much an event may do.
    pub limits: AppLimits,
    /// Whether each event gets a fresh context: for development, so that state kept in variables is gone at once.
    pub is_fresh: bool,
    /// Gets what apps log. Must not block.
    pub log: Arc<dyn Fn(Line) + Send + Sync>,
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options")
            .field("program", &self.program)
            .field("workers", &self.workers)
            .field("limits", &self.limits)
            .finish_non_exhaustive()
    }
}

/// The rows of a room, as they are applied at this node.
pub trait Rows: Send + Sync {
    /// Reads a range; `None` if that is not possible now.
    fn read(&self, range: Range) -> BoxFuture<'_, Option<Page>>;
}

/// Why nothing was run.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// An operator has to load it first.
    #[error("there is no app \"{0}\" here")]
    NoApp(AppName),
    /// Retry later.
    #[error("the worker that runs apps is not available: {0}")]
    Worker(String),
    /// Too many events of the room or of its app had to be stopped. Retry after this time.
    #[error("the room's app has spent too much time on events that failed: try again in {} ms", .0.as_millis())]
    Rests(Duration),
}

/// Runs apps in workers. Clones share them; they end with the last one.
///
/// A room always uses the same worker, which caches its rows. The first worker loads each new version; if that succeeds, the others
/// load it before their next job of that app.
#[derive(Debug, Clone)]
pub struct Runner {
    /// One for each worker.
    queues: Arc<[mpsc::Sender<Job>]>,
    limits: AppLimits,
    is_fresh: bool,
    workers_lost: Arc<AtomicU64>,
}

impl Runner {
    /// Starts a worker when there is something to run. Needs a tokio runtime.
    #[must_use]
    pub fn start(options: Options) -> Self {
        let Options { limits, is_fresh, .. } = options;
        let workers_lost = Arc::<AtomicU64>::default();
        let apps = watch::Sender::default();
        let start_keeper = |index: usize| {
            let (jobs, queue) = mpsc::channel(QUEUE);
            let keeper = Keeper {
                options: options.clone(),
                apps: apps.clone(),
                is_first: index == 0,
                waiting: RoundRobin::new(),
                process: None,
                suspects: LruCache::new(SUSPECTS),
                penalties: Penalties::new(),
                workers_lost: workers_lost.clone(),
            };
            tokio::spawn(keeper.run(queue));
            jobs
        };
        let queues = (0..options.workers.get()).map(start_keeper).collect();
        Self { queues, limits, is_fresh, workers_lost }
    }

    /// Counts the workers that were killed, crashed or did not start.
    #[must_use]
    pub fn workers_lost(&self) -> Arc<AtomicU64> {
        self.workers_lost.clone()
    }

    /// Gives the workers an app, in place of an older version. The inner error is for the app's author; then the older version stays.
    /// Version 0 is the trial before a deploy, which also refuses unsupported TypeScript.
    ///
    /// # Errors
    /// The worker is not available.
    pub async fn load(
        &self,
        app: AppName,
        version: AppVersion,
        code: AppCode,
    ) -> Result<Result<About, String>, Error> {
        let load = Arc::new(Load { app, version, code, limits: self.limits, is_fresh: self.is_fresh });
        self.ask(|reply| Job::Load { load, reply }).await
    }

    /// Runs publishes to one room. Returns one outcome for each; after [`Outcome::Unsettled`] the rest is to be run again. Dropped
    /// before the room's turn, it runs nothing.
    ///
    /// # Errors
    /// Nothing was run.
    pub async fn run(&self, run: Run, rows: Arc<dyn Rows>) -> Result<Vec<Outcome>, Error> {
        self.ask(|reply| Job::Run { run, rows, done: Vec::new(), one_by_one: false, reply }).await
    }

    /// Computes a view of what is applied at this node. Also returns the CPU time that this took.
    ///
    /// # Errors
    /// Nothing was run.
    pub async fn view(&self, view: View, rows: Arc<dyn Rows>) -> Result<(Seen, Duration), Error> {
        self.ask(|reply| Job::View { view, rows, reply }).await
    }

    async fn ask<T>(&self, job: impl FnOnce(Reply<T>) -> Job) -> Result<T, Error> {
        let ended = || Error::Worker("the node is stopping".into());
        let (reply, answer) = oneshot::channel();
        let job = job(reply);
        let worker =
            job.room().map_or(0, |room| xxh3_64(room.as_str().as_bytes()) % self.queues.len() as u64);
        self.queues[worker as usize].send(job).await.map_err(|_| ended())?;
        answer.await.unwrap_or_else(|_| Err(ended()))
    }
}

/// Serves one worker.
struct Keeper {
    options: Options,
    /// The current version of each app, shared by all keepers.
    apps: watch::Sender<BTreeMap<AppName, Arc<Load>>>,
    /// Only the first keeper changes `apps`: another one may finish loading a version that was replaced meanwhile.
    is_first: bool,
    /// By [`Job::needs`].
    waiting: RoundRobin<Option<AppName>, Job>,
    process: Option<Process>,
    /// Publishes, views and loads that may have ended a worker, by [`Job::suspects`].
    suspects: LruCache<u64, ()>,
    penalties: Penalties,
    workers_lost: Arc<AtomicU64>,
}

impl Keeper {
    async fn run(mut self, mut inbox: mpsc::Receiver<Job>) {
        while let Some(job) = inbox.recv().await {
            self.enqueue(job);
            self.enqueue_all(&mut inbox);
            while let Some(batch) = self.waiting.current().map(take_batch) {
                let unfinished = self.work(batch).await;
                self.enqueue_all(&mut inbox);
                self.waiting.pass(unfinished);
            }
        }
        if let Some(process) = self.process {
            process.end().await;
        }
    }

    fn enqueue_all(&mut self, inbox: &mut mpsc::Receiver<Job>) {
        iter::from_fn(|| inbox.try_recv().ok()).take(QUEUE).for_each(|job| self.enqueue(job));
    }

    fn enqueue(&mut self, job: Job) {
        let queue = self.waiting.queue(job.needs().cloned());
        let most = if matches!(job, Job::View { .. }) { WAITING_MAX / 2 } else { WAITING_MAX };
        if queue.len() >= most && job.needs().is_some() {
            return job.fail(&Error::Worker("too many rooms of this app wait for it".into()));
        }
        queue.push_back(job);
    }

    /// Lets the worker do these jobs of one party. Returns those that are left when their turn is over, or the worker has ended.
    async fn work(&mut self, jobs: Vec<Job>) -> Vec<Job> {
        let mut jobs: VecDeque<Job> = jobs.into_iter().filter_map(|job| self.admit(job)).collect();
        if jobs.is_empty() {
            return Vec::new();
        }
        let mut process = match self.process_for(jobs.iter().find_map(Job::needs)).await {
            Ok(process) => process,
            // A worker that is still there has to forget what it was asked to.
            Err(error) if self.process.is_some() => {
                let (failed, others): (Vec<_>, _) = jobs.into_iter().partition(|job| job.needs().is_some());
                failed.into_iter().for_each(|job| job.fail(&error));
                return others;
            }
            Err(error) => {
                jobs.into_iter().for_each(|job| job.fail(&error));
                return Vec::new();
            }
        };
        match self.carry_out(&mut process, &mut jobs).await {
            Ok(()) => {
                self.process = Some(process);
                jobs.into()
            }
            Err(error) => {
                self.discard(process, &error).await;
                self.blame(jobs, &error)
            }
        }
    }

    /// Returns the job if it is to be done now. Otherwise it is answered, if anybody still waits for it.
    fn admit(&mut self, mut job: Job) -> Option<Job> {
        if job.is_abandoned() {
            return None;
        }
        if let Job::Run { run, one_by_one, .. } = &mut job {
            let is_suspect = |publish| self.suspects.contains(&suspect(publish));
            *one_by_one = !self.suspects.is_empty() && run.publishes.iter().any(is_suspect);
        }
        let Some((app, room)) = job.needs().zip(job.room()) else { return Some(job) };
        let error = match self.current(app).map(|load| self.penalties.rest((app, load.version), room)) {
            None => Error::NoApp(app.clone()),
            Some(Some(rest)) => Error::Rests(rest),
            Some(None) => return Some(job),
        };
        job.fail(&error);
        None
    }

    fn current(&self, app: &AppName) -> Option<Arc<Load>> {
        self.apps.borrow().get(app).cloned()
    }

    /// Takes the worker, with the current version of this app loaded. Starts a new one if there is none.
    async fn process_for(&mut self, app: Option<&AppName>) -> Result<Process, Error> {
        let process = match self.process.take() {
            Some(process) => process,
            None => Process::start(&self.options.program).await.map_err(|error| {
                tracing::error!(%error, "app worker does not start");
                self.workers_lost.fetch_add(1, Ordering::Relaxed);
                Error::Worker(error.to_string())
            })?,
        };
        let is_loaded =
            |load: &Arc<Load>| process.loaded.get(&load.app).is_some_and(|it| Arc::ptr_eq(it, load));
        match app.and_then(|app| self.current(app)).filter(|load| !is_loaded(load)) {
            Some(load) => self.reload(process, load).await,
            None => Ok(process),
        }
    }

    /// Gives the worker a version that has loaded in another one. If that fails, the app's next turn tries again.
    async fn reload(&mut self, mut process: Process, load: Arc<Load>) -> Result<Process, Error> {
        let (app, begun) = (load.app.clone(), Instant::now());
        let (reply, loaded) = oneshot::channel();
        let ran = self.carry_out(&mut process, &mut VecDeque::from([Job::Load { load, reply }])).await;
        let why = match ran {
            Ok(()) => {
                let Ok(Ok(Err(why))) = loaded.await else { return Ok(process) };
                self.process = Some(process);
                why
            }
            Err(error) => {
                self.discard(process, &error).await;
                error.to_string()
            }
        };
        let time = begun.elapsed();
        self.charge(&app, None, (time, time));
        let error = Error::Worker(format!("the app {app} did not load, and its log says why"));
        let text = format!("the app did not load in a new worker: {why}");
        (self.options.log)(Line { app, room: None, level: "error".to_owned(), text });
        Err(error)
    }

    async fn discard(&mut self, process: Process, error: &io::Error) {
        tracing::warn!(%error, "app worker ended: starting another one");
        self.workers_lost.fetch_add(1, Ordering::Relaxed);
        process.end().await;
    }

    /// Removes from `jobs` what is done.
    async fn carry_out(&mut self, process: &mut Process, jobs: &mut VecDeque<Job>) -> io::Result<()> {
        process.write(&ToWorker::Work(jobs.iter().map(Job::task).collect())).await?;
        while let Some(job) = jobs.front_mut() {
            match job {
                Job::Load { .. } => {
                    let FromWorker::Loaded(loaded) = self.report(process, KILL_LOAD_AFTER, None).await?
                    else {
                        return Err(out_of_turn());
                    };
                    if let Some(Job::Load { load, reply }) = jobs.pop_front() {
                        if loaded.is_ok() {
                            process.loaded.insert(load.app.clone(), load.clone());
                            if self.is_first {
                                self.apps.send_modify(|apps| drop(apps.insert(load.app.clone(), load)));
                            }
                        }
                        // The caller may be gone.
                        let _ = reply.send(Ok(loaded));
                    }
                    continue;
                }
                Job::Run { run, rows, done, one_by_one, .. } => {
                    while let Some(publish) = run.publishes.get(done.len()) {
                        let limit = PublishLimit::new(publish.events.len(), self.options.is_fresh).kill;
                        let outcome = match self.report(process, limit, Some(&**rows)).await? {
                            FromWorker::Done(outcome) => outcome,
                            FromWorker::Finished => return Ok(()),
                            _ => return Err(out_of_turn()),
                        };
                        if let Outcome::Accepted(accepted) = &outcome {
                            run.next = accepted.next(run.next);
                            run.is_settled = false;
                        }
                        if *one_by_one {
                            self.suspects.pop(&suspect(&run.publishes[done.len()]));
                        }
                        done.push(outcome);
                    }
                }
                Job::View { rows, .. } => {
                    let seen = match self.report(process, KILL_AFTER, Some(&**rows)).await? {
                        FromWorker::Seen(seen, time) => (seen, time),
                        FromWorker::Finished => return Ok(()),
                        _ => return Err(out_of_turn()),
                    };
                    if let Some(Job::View { reply, .. }) = jobs.pop_front() {
                        let _ = reply.send(Ok(seen));
                    }
                    continue;
                }
            }
            if let Some(Job::Run { done, reply, .. }) = jobs.pop_front() {
                let _ = reply.send(Ok(done));
            }
        }
        match self.report(process, KILL_AFTER, None).await? {
            FromWorker::Finished => Ok(()),
            _ => Err(out_of_turn()),
        }
    }

    /// The worker's next result. Answers what it asks before.
    async fn report(
        &mut self,
        process: &mut Process,
        limit: Duration,
        rows: Option<&dyn Rows>,
    ) -> io::Result<FromWorker> {
        let mut budget = process.allow(limit);
        loop {
            match process.read(budget).await? {
                FromWorker::Log(line) => (self.options.log)(line),
                FromWorker::Reloading => budget = process.allow(KILL_LOAD_AFTER),
                FromWorker::Reloaded => budget = process.allow(limit),
                FromWorker::Stopped { app, room, time, elapsed } => {
                    self.charge(&app, Some(&room), (time, elapsed));
                }
                FromWorker::Read(range) => {
                    let rows = rows.ok_or_else(out_of_turn)?;
                    let page = rows.read(range).await;
                    process.write(&ToWorker::Rows(page)).await?;
                }
                result => return Ok(result),
            }
        }
    }

    /// See [`Penalties::add`].
    fn charge(&mut self, app: &AppName, room: Option<&RoomName>, time: (Duration, Duration)) {
        if let Some(load) = self.current(app) {
            self.penalties.add((app, load.version), room, time);
        }
    }

    /// The worker ended at the first of these jobs. What ended it twice is refused; the rest is to be done again.
    fn blame(&mut self, mut jobs: VecDeque<Job>, error: &io::Error) -> Vec<Job> {
        let Some(job) = jobs.pop_front() else { return Vec::new() };
        if let Some(app) = job.needs() {
            let time = PublishLimit::new(job.running_events(), self.options.is_fresh).kill;
            self.charge(app, job.room(), (time, time));
            self.charge(app, None, (time, time));
        }
        let suspects = job.suspects();
        let job = match suspects[..] {
            [suspect] if self.suspects.pop(&suspect).is_some() => {
                job.refuse(&format!("it ended the worker twice: {error}"))
            }
            _ => {
                for suspect in suspects {
                    self.suspects.put(suspect, ());
                }
                Some(job)
            }
        };
        job.into_iter().chain(jobs).collect()
    }
}

/// Takes one step of each user's jobs, as far as they fit.
fn take_batch(queue: &mut VecDeque<Job>) -> Vec<Job> {
    let most = interleave(queue, Job::user, Job::units).min(BATCH_MAX);
    let mut batch = Vec::new();
    let mut bytes = 0;
    while batch.len() < most
        && bytes < BATCH_BYTES
        && let Some(job) = queue.pop_front()
    {
        bytes += job.bytes();
        batch.push(job);
    }
    batch
}

fn out_of_turn() -> io::Error {
    io::Error::other("it does not keep to the protocol")
}

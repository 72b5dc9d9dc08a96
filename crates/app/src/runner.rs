//! The node's side: gives the worker what is to be run, answers its questions, and starts another one when it is lost.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use lru::LruCache;
use roomkeeper_types::{AppCode, AppLimits, AppName, AppVersion, RoomName};
use tokio::sync::{mpsc, oneshot};
use xxhash_rust::xxh3::xxh3_64;

use crate::process::{Process, Program};
use crate::protocol::{
    About, FromWorker, Line, Load, Outcome, Page, Publish, Range, Reads, Refusal, Run, Seen, Task, ToWorker,
    View,
};
use crate::time::{KILL_AFTER, PublishLimit};
use crate::waste::Waste;

/// The worker is killed when it takes this long to load an app.
const LOAD_MAX: Duration = Duration::from_secs(5);
/// Jobs that wait for the worker; beyond that callers wait.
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
    /// Events of the room or of its app have failed for too long in all. Retry after this time.
    #[error("the room's app has spent too much time on events that failed: try again in {} ms", .0.as_millis())]
    Rests(Duration),
}

/// Runs apps in a worker. Clones share it; it ends with the last one.
#[derive(Debug, Clone)]
pub struct Runner {
    jobs: mpsc::Sender<Job>,
    limits: AppLimits,
    is_fresh: bool,
    workers_lost: Arc<AtomicU64>,
}

type Reply<T> = oneshot::Sender<Result<T, Error>>;

enum Job {
    Load {
        load: Load,
        reply: Reply<Result<About, String>>,
    },
    Run {
        run: Run,
        rows: Arc<dyn Rows>,
        /// Of the first publishes.
        done: Vec<Outcome>,
        /// Whether one of the publishes may have ended a worker: then the worker tells of each one before the next one runs.
        one_by_one: bool,
        reply: Reply<Vec<Outcome>>,
    },
    View {
        view: View,
        rows: Arc<dyn Rows>,
        reply: Reply<Seen>,
    },
    Forget(RoomName),
}

impl Runner {
    /// Starts the worker when there is something to run. Needs a tokio runtime.
    #[must_use]
    pub fn start(options: Options) -> Self {
        let (jobs, queue) = mpsc::channel(QUEUE);
        let Options { limits, is_fresh, .. } = options;
        let workers_lost = Arc::<AtomicU64>::default();
        let keeper = Keeper {
            options,
            apps: BTreeMap::new(),
            process: None,
            suspects: LruCache::new(SUSPECTS),
            waste: Waste::new(),
            workers_lost: workers_lost.clone(),
        };
        tokio::spawn(keeper.run(queue));
        Self { jobs, limits, is_fresh, workers_lost }
    }

    /// Counts the workers that were killed, crashed or did not start.
    #[must_use]
    pub fn workers_lost(&self) -> Arc<AtomicU64> {
        self.workers_lost.clone()
    }

    /// Gives the worker an app, in place of an older version. The inner error is for the app's author; then the older version stays.
    ///
    /// # Errors
    /// The worker is not available.
    pub async fn load(
        &self,
        app: AppName,
        version: AppVersion,
        code: AppCode,
    ) -> Result<Result<About, String>, Error> {
        let load = Load { app, version, code, limits: self.limits, is_fresh: self.is_fresh };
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

    /// Computes a view of what is applied at this node.
    ///
    /// # Errors
    /// Nothing was run.
    pub async fn view(&self, view: View, rows: Arc<dyn Rows>) -> Result<Seen, Error> {
        self.ask(|reply| Job::View { view, rows, reply }).await
    }

    /// Forgets a room's rows: what the worker ran upon them was not applied, or another node owns the room now.
    pub async fn forget(&self, room: RoomName) {
        // A keeper that is gone knows no rows.
        let _ = self.jobs.send(Job::Forget(room)).await;
    }

    async fn ask<T>(&self, job: impl FnOnce(Reply<T>) -> Job) -> Result<T, Error> {
        let ended = || Error::Worker("the node is stopping".into());
        let (reply, answer) = oneshot::channel();
        self.jobs.send(job(reply)).await.map_err(|_| ended())?;
        answer.await.unwrap_or_else(|_| Err(ended()))
    }
}

struct Keeper {
    options: Options,
    apps: BTreeMap<AppName, Load>,
    process: Option<Process>,
    /// Publishes, views and loads that may have ended a worker, by [`Job::suspects`].
    suspects: LruCache<u64, ()>,
    waste: Waste,
    workers_lost: Arc<AtomicU64>,
}

/// What the worker does next.
enum Step {
    /// Load an app that it had before it was started again.
    Reload(AppName),
    Job(Job),
}

impl Keeper {
    async fn run(mut self, mut queue: mpsc::Receiver<Job>) {
        while let Some(job) = queue.recv().await {
            let mut bytes = job.bytes();
            let mut jobs = vec![job];
            while jobs.len() < BATCH_MAX
                && bytes < BATCH_BYTES
                && let Ok(job) = queue.try_recv()
            {
                bytes += job.bytes();
                jobs.push(job);
            }
            while !jobs.is_empty() {
                jobs = self.work(jobs).await;
            }
        }
        if let Some(process) = self.process {
            process.end().await;
        }
    }

    /// Lets the worker do these jobs. Returns those that another worker has to do, since this one ended.
    async fn work(&mut self, jobs: Vec<Job>) -> Vec<Job> {
        let process = match self.process.take() {
            Some(process) => Ok(process),
            None => Process::start(&self.options.program).await,
        };
        let mut process = match process {
            Ok(process) => process,
            Err(error) => {
                tracing::error!(%error, "app worker does not start");
                self.workers_lost.fetch_add(1, Ordering::Relaxed);
                jobs.into_iter().for_each(|job| job.fail(&Error::Worker(error.to_string())));
                return Vec::new();
            }
        };
        let (mut tasks, mut steps) = (Vec::new(), VecDeque::new());
        for mut job in jobs {
            if job.is_abandoned() {
                continue;
            }
            if let Job::Run { run, one_by_one, .. } = &mut job {
                let is_suspect = |publish| self.suspects.contains(&suspect(publish));
                *one_by_one = !self.suspects.is_empty() && run.publishes.iter().any(is_suspect);
            }
            if let Some(app) = job.needs() {
                let Some(load) = self.apps.get(app) else {
                    let error = Error::NoApp(app.clone());
                    job.fail(&error);
                    continue;
                };
                let rest = job.room().and_then(|room| self.waste.rest((app, load.version), room));
                if let Some(rest) = rest {
                    job.fail(&Error::Rests(rest));
                    continue;
                }
                if process.loaded.insert(app.clone()) {
                    tasks.push(Task::Load(load.clone()));
                    steps.push_back(Step::Reload(app.clone()));
                }
            }
            tasks.push(job.task());
            steps.push_back(Step::Job(job));
        }
        match self.carry_out(&mut process, tasks, &mut steps).await {
            Ok(()) => {
                self.process = Some(process);
                Vec::new()
            }
            Err(error) => {
                tracing::warn!(%error, "app worker ended: starting another one");
                self.workers_lost.fetch_add(1, Ordering::Relaxed);
                process.end().await;
                self.blame(steps, &error)
            }
        }
    }

    /// Removes from `steps` what is done.
    async fn carry_out(
        &mut self,
        process: &mut Process,
        tasks: Vec<Task>,
        steps: &mut VecDeque<Step>,
    ) -> io::Result<()> {
        process.write(&ToWorker::Work(tasks)).await?;
        while let Some(step) = steps.front_mut() {
            match step {
                Step::Reload(app) => match self.report(process, LOAD_MAX, None).await? {
                    FromWorker::Loaded(Ok(_)) => {}
                    // Its events will say so too.
                    FromWorker::Loaded(Err(error)) => {
                        tracing::error!(%app, %error, "app does not load any more")
                    }
                    _ => return Err(out_of_turn()),
                },
                Step::Job(Job::Forget(_)) => {}
                Step::Job(Job::Load { .. }) => {
                    let FromWorker::Loaded(loaded) = self.report(process, LOAD_MAX, None).await? else {
                        return Err(out_of_turn());
                    };
                    if let Some(Step::Job(Job::Load { load, reply })) = steps.pop_front() {
                        if loaded.is_ok() {
                            process.loaded.insert(load.app.clone());
                            self.apps.insert(load.app.clone(), load);
                        }
                        // The caller may be gone.
                        let _ = reply.send(Ok(loaded));
                    }
                    continue;
                }
                Step::Job(Job::Run { run, rows, done, one_by_one, .. }) => {
                    while let Some(publish) = run.publishes.get(done.len()) {
                        let limit = PublishLimit::new(publish.events.len(), self.options.is_fresh).kill;
                        let FromWorker::Done(outcome) = self.report(process, limit, Some(&**rows)).await?
                        else {
                            return Err(out_of_turn());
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
                Step::Job(Job::View { rows, .. }) => {
                    let FromWorker::Seen(seen) = self.report(process, KILL_AFTER, Some(&**rows)).await?
                    else {
                        return Err(out_of_turn());
                    };
                    if let Some(Step::Job(Job::View { reply, .. })) = steps.pop_front() {
                        let _ = reply.send(Ok(seen));
                    }
                    continue;
                }
            }
            if let Some(Step::Job(Job::Run { done, reply, .. })) = steps.pop_front() {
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
        let budget = process.allow(limit);
        loop {
            match process.read(budget).await? {
                FromWorker::Log(line) => (self.options.log)(line),
                FromWorker::Failed { app, room, time, elapsed } => {
                    self.note_failure(&app, &room, (time, elapsed));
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

    fn note_failure(&mut self, app: &AppName, room: &RoomName, time: (Duration, Duration)) {
        if let Some(load) = self.apps.get(app) {
            self.waste.add((app, load.version), room, time);
        }
    }

    /// The worker ended at the first of these steps. What ended it twice is refused; the rest is to be done again.
    fn blame(&mut self, mut steps: VecDeque<Step>, error: &io::Error) -> Vec<Job> {
        let culprit = steps.pop_front();
        let jobs = steps.into_iter().filter_map(|step| match step {
            Step::Job(job) => Some(job),
            Step::Reload(_) => None,
        });
        match culprit {
            None => jobs.collect(),
            Some(Step::Reload(app)) => {
                let (lost, rest): (Vec<_>, Vec<_>) = jobs.partition(|job| job.needs() == Some(&app));
                let why = Error::Worker(format!("it ended while it loaded \"{app}\": {error}"));
                lost.into_iter().for_each(|job| job.fail(&why));
                rest
            }
            Some(Step::Job(job)) => {
                if let (Some(app), Some(room)) = (job.needs(), job.room()) {
                    let time = PublishLimit::new(job.running_events(), self.options.is_fresh).kill;
                    self.note_failure(app, room, (time, time));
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
    }
}

fn out_of_turn() -> io::Error {
    io::Error::other("it does not keep to the protocol")
}

/// Names a publish; again, it has the same number.
fn suspect(publish: &Publish) -> u64 {
    xxh3_64(&publish.events.first().map_or([0; 16], |event| event.id.0))
}

impl Job {
    fn task(&self) -> Task {
        match self {
            Self::Load { load, .. } => Task::Load(load.clone()),
            Self::Run { run, done, one_by_one, .. } => {
                let mut run = run.clone();
                run.publishes.drain(..done.len());
                Task::Run { run, one_by_one: *one_by_one }
            }
            Self::View { view, .. } => Task::View(view.clone()),
            Self::Forget(room) => Task::Forget(room.clone()),
        }
    }

    /// The app that must be loaded before.
    fn needs(&self) -> Option<&AppName> {
        match self {
            Self::Run { run, .. } => Some(&run.app),
            Self::View { view, .. } => Some(&view.app),
            Self::Load { .. } | Self::Forget(_) => None,
        }
    }

    /// The room whose events or view it is.
    fn room(&self) -> Option<&RoomName> {
        match self {
            Self::Run { run, .. } => Some(&run.room),
            Self::View { view, .. } => Some(&view.room),
            Self::Load { .. } | Self::Forget(_) => None,
        }
    }

    /// How many events the publish has that runs now.
    fn running_events(&self) -> usize {
        let Self::Run { run, done, .. } = self else { return 0 };
        run.publishes.get(done.len()).map_or(0, |publish| publish.events.len())
    }

    /// Whether nobody waits for its result any more.
    fn is_abandoned(&self) -> bool {
        match self {
            Self::Run { reply, .. } => reply.is_closed(),
            Self::View { reply, .. } => reply.is_closed(),
            Self::Load { .. } | Self::Forget(_) => false,
        }
    }

    /// About how long its task is.
    fn bytes(&self) -> usize {
        match self {
            Self::Load { load, .. } => load.code.files.values().map(String::len).sum(),
            Self::Run { run, .. } => {
                run.publishes.iter().flat_map(|publish| &publish.events).map(|event| event.data.len()).sum()
            }
            Self::View { view, .. } => view.args.len(),
            Self::Forget(_) => 0,
        }
    }

    /// Names what may have ended the worker: the same publish, view or load again has the same number. Several publishes may have if
    /// the worker did not tell of them one by one.
    fn suspects(&self) -> Vec<u64> {
        match self {
            Self::Load { load, .. } => {
                vec![xxh3_64(format!("load {} {}", load.app, load.version).as_bytes())]
            }
            Self::Run { run, done, one_by_one, .. } => {
                let most = if *one_by_one { 1 } else { usize::MAX };
                run.publishes.iter().skip(done.len()).take(most).map(suspect).collect()
            }
            Self::View { view, .. } => {
                let View { app, room, name, args, from, .. } = view;
                vec![xxh3_64(format!("view {app} {room} {name} {args:?} {from}").as_bytes())]
            }
            Self::Forget(_) => Vec::new(),
        }
    }

    /// Answers what runs now with a refusal. Returns what is left of the job.
    fn refuse(self, fault: &str) -> Option<Self> {
        let refusal = Refusal::failed(0, fault.to_owned());
        match self {
            Self::Load { reply, .. } => drop(reply.send(Ok(Err(fault.to_owned())))),
            // It depends on no row, so that no change runs it again.
            Self::View { reply, .. } => {
                drop(reply.send(Ok(Seen::Refused { refusal, reads: Reads::default() })))
            }
            Self::Run { run, rows, mut done, one_by_one, reply } => {
                done.push(Outcome::Refused(refusal));
                if done.len() < run.publishes.len() {
                    return Some(Self::Run { run, rows, done, one_by_one, reply });
                }
                drop(reply.send(Ok(done)));
            }
            Self::Forget(_) => {}
        }
        None
    }

    /// Tells the caller that nothing was run.
    fn fail(self, error: &Error) {
        match self {
            Self::Load { reply, .. } => drop(reply.send(Err(error.clone()))),
            Self::Run { mut done, reply, run, .. } => match done.is_empty() {
                true => drop(reply.send(Err(error.clone()))),
                // What is done stands; the rest is to be run again.
                false => {
                    done.resize(run.publishes.len(), Outcome::Unsettled);
                    drop(reply.send(Ok(done)));
                }
            },
            Self::View { reply, .. } => drop(reply.send(Err(error.clone()))),
            Self::Forget(_) => {}
        }
    }
}

//! Serves the nodes that follow the summaries of an owned shard. One task does so for each ownership.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use roomkeeper_cluster::Reads;
use roomkeeper_delivery::fanout::Hub;
use roomkeeper_delivery::summaries::wire::{Report, Request};
use roomkeeper_fair::{Mutex, RwLock};
use roomkeeper_host::Owned;
use roomkeeper_limits::WorkAccounts;
use roomkeeper_room::{Effect, RowsError};
use roomkeeper_types::ShardId;
use tokio::sync::{Notify, mpsc};
use tokio::task::coop::consume_budget;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep, timeout_at};

use super::compute::FollowerId;
use super::intake::{Intake, Urgency};
use super::reading::{ReadStep, Reading};
use super::reported::{ReportedRooms, Step};

/// Most reports that wait for one follower.
const REPORTS_MAX: usize = 1_024;
/// A follower whose queue stays full for so long loses its stream, because the other followers wait meanwhile.
const FULL_MAX: Duration = Duration::from_secs(1);
/// Pause between two checks while the ownership is in doubt.
const RETRY: Duration = Duration::from_millis(100);

/// The reporters of this node's shards.
pub(crate) struct Reporters {
    shards: RwLock<HashMap<ShardId, Arc<Reporter>>>,
    reads: Reads,
    work: Arc<WorkAccounts>,
}

/// The part of one ownership's task that others reach.
struct Reporter {
    owned: Owned,
    rooms: Mutex<ReportedRooms>,
    changed: Notify,
    /// Unbounded by type; each node waits for the end of its stream before it opens another.
    arrivals: mpsc::UnboundedSender<Arrival>,
}

/// A new follower.
struct Arrival {
    requests: BoxStream<'static, Request>,
    reports: mpsc::Sender<Report>,
}

impl Reporters {
    pub(crate) fn new(hub: &Hub, reads: Reads, work: Arc<WorkAccounts>) -> Arc<Self> {
        let reporters = Arc::new(Self { shards: RwLock::default(), reads, work });
        let listener = Arc::downgrade(&reporters);
        hub.listen_to_effects(Box::new(move |shard, effects| {
            if let Some(reporters) = listener.upgrade() {
                reporters.note(shard, effects);
            }
        }));
        reporters
    }

    /// Answers a follower's requests. The reports end with the ownership, or earlier after a failure.
    pub(crate) fn serve(
        self: &Arc<Self>,
        owned: Owned,
        requests: BoxStream<'static, Request>,
    ) -> BoxStream<'static, Report> {
        let (reports, mut receiver) = mpsc::channel(REPORTS_MAX);
        // If the task has ended, so do the reports, and the follower tries again.
        drop(self.reporter(owned).arrivals.send(Arrival { requests, reports }));
        stream::poll_fn(move |context| receiver.poll_recv(context)).boxed()
    }

    fn reporter(self: &Arc<Self>, owned: Owned) -> Arc<Reporter> {
        let shard = owned.shard();
        let mut shards = self.shards.write();
        if let Some(running) = shards.get(&shard).filter(|it| it.owned.epoch() >= owned.epoch()) {
            return running.clone();
        }
        let (sender, arrivals) = mpsc::unbounded_channel();
        let confirmed = owned.clone();
        let reporter =
            Arc::new(Reporter { owned, rooms: Mutex::default(), changed: Notify::new(), arrivals: sender });
        shards.insert(shard, reporter.clone());
        let task = Task {
            reporters: self.clone(),
            reporter: reporter.clone(),
            followers: BTreeMap::new(),
            intake: Intake::new(move |urgency| confirm(confirmed.clone(), urgency).boxed()),
            arrived: 0,
            steps: JoinSet::new(),
        };
        tokio::spawn(task.run(arrivals));
        reporter
    }

    /// Runs on the apply threads.
    fn note(&self, shard: ShardId, effects: &[Effect]) {
        if let Some(reporter) = self.shards.read().get(&shard)
            && reporter.rooms.lock().note(effects)
        {
            reporter.changed.notify_one();
        }
    }
}

/// The queue of one follower's reports.
struct Outbox {
    reports: mpsc::Sender<Report>,
    /// Since when each report has had to wait.
    full_since: Option<Instant>,
}

impl Outbox {
    /// Returns whether the follower keeps up.
    async fn send(&mut self, report: Report) -> bool {
        let now = Instant::now();
        self.full_since = (self.reports.capacity() == 0).then(|| self.full_since.unwrap_or(now));
        let deadline = self.full_since.unwrap_or(now) + FULL_MAX;
        matches!(timeout_at(deadline, self.reports.send(report)).await, Ok(Ok(())))
    }
}

struct Task {
    reporters: Arc<Reporters>,
    reporter: Arc<Reporter>,
    followers: BTreeMap<FollowerId, Outbox>,
    intake: Intake,
    arrived: u64,
    /// Tasks, so that none keeps a turn at the disk while a follower is slow.
    steps: JoinSet<Result<ReadStep, RowsError>>,
}

impl Task {
    async fn run(mut self, arrivals: mpsc::UnboundedReceiver<Arrival>) {
        let shard = self.reporter.owned.shard();
        let lost = self.reporter.owned.lost();
        tokio::select! {
            failed = self.serve(arrivals) => {
                let Err(error) = failed;
                tracing::warn!(%shard, %error, "cannot report summaries");
            }
            () = lost => {}
        }
        let mut shards = self.reporters.shards.write();
        if shards.get(&shard).is_some_and(|running| Arc::ptr_eq(running, &self.reporter)) {
            shards.remove(&shard);
        }
    }

    async fn serve(&mut self, mut arrivals: mpsc::UnboundedReceiver<Arrival>) -> Result<!, RowsError> {
        let reporter = self.reporter.clone();
        loop {
            let due = reporter.rooms.lock().due();
            tokio::select! {
                Some(arrival) = arrivals.recv() => self.welcome(arrival),
                requests = self.intake.next() => {
                    for (follower, request) in requests {
                        self.accept(follower, request);
                    }
                }
                Some(ended) = self.steps.join_next() => self.report(joined(ended)?).await,
                () = reporter.changed.notified() => {}
                () = due.wait() => {}
            }
            while let Some(ended) = self.steps.try_join_next() {
                self.report(joined(ended)?).await;
            }
            // Taken together, so that no user gets a second step before the changes have had theirs.
            let steps: Vec<_> =
                std::iter::from_fn(|| reporter.rooms.lock().take_step(Instant::now())).collect();
            for step in steps {
                self.run_step(step).await?;
                consume_budget().await;
            }
        }
    }

    fn welcome(&mut self, Arrival { requests, reports }: Arrival) {
        let follower = FollowerId(self.arrived);
        self.arrived += 1;
        self.followers.insert(follower, Outbox { reports, full_since: None });
        self.intake.add(follower, requests);
    }

    fn accept(&mut self, follower: FollowerId, request: Option<Request>) {
        match request {
            _ if !self.followers.contains_key(&follower) => {}
            Some(request) => self.reporter.rooms.lock().accept(follower, request),
            None => self.dismiss(follower),
        }
    }

    fn dismiss(&mut self, follower: FollowerId) {
        self.followers.remove(&follower);
        self.reporter.rooms.lock().forget(follower);
    }

    /// What is not in memory is read in the asker's turn, so that a long scan pauses for other users' reads.
    async fn run_step(&mut self, step: Step) -> Result<(), RowsError> {
        let asker = step.asker.clone();
        let mut reading = Reading::new(step, &self.reporter.owned, self.reporters.work.clone());
        if reading.try_in_memory() {
            self.report(reading.complete()?).await;
        } else {
            let reads = self.reporters.reads.clone();
            self.steps.spawn(async move { reads.wait_for(asker, || reading.complete()).await });
        }
        Ok(())
    }

    async fn report(&mut self, ReadStep { step, reports }: ReadStep) {
        let owned = self.reporter.owned.clone();
        while !owned.is_current() {
            sleep(RETRY).await;
        }
        for (follower, report) in reports {
            let Some(outbox) = self.followers.get_mut(&follower) else { continue };
            if !outbox.send(report).await {
                tracing::debug!(shard = %owned.shard(), "a node takes no more summaries");
                self.dismiss(follower);
            }
        }
        self.reporter.rooms.lock().finish(step);
    }
}

fn joined(ended: Result<Result<ReadStep, RowsError>, JoinError>) -> Result<ReadStep, RowsError> {
    ended.map_err(|error| RowsError::Io(error.into()))?
}

/// Waits until the rows hold everything acked before the call. A failure ends no stream, because all lines would ask again: either the
/// ownership recovers, or it ends.
async fn confirm(owned: Owned, urgency: Urgency) {
    let mut reading = match urgency {
        Urgency::Immediate => owned.read(),
        Urgency::Lazy => owned.read_lazily(),
    };
    while let Err(error) = reading.await {
        tracing::debug!(shard = %owned.shard(), %error, "the ownership is in doubt");
        sleep(RETRY).await;
        reading = owned.read();
    }
}

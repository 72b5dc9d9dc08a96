//! Creates backups at an interval. Any number of nodes may share a place: its lock and its newest backup decide which one acts.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};
use roomkeeper_cluster::{Job, JobKind, Node};
use roomkeeper_net::{Backoff, Jitter};
use roomkeeper_types::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::choice::{Origin, seems_replaced};
use crate::create::{Created, Sharing};
use crate::error::{Error, blocking};
use crate::file_check::{CurrentFileStore, FileCheck, Verdict};
use crate::node::Service;
use crate::prune::Selection;
use crate::recorder::{Open, Recorder};
use crate::retention::Retention;
use crate::store::{BackupId, Lock, Manifest, Repository};

/// Longest pause after a failure, or between two looks at the place.
const PAUSE_MAX: Duration = Duration::from_secs(10 * 60);
/// The pause after a first failure, which then doubles.
const PAUSE_MIN: Duration = Duration::from_secs(5);
const READY_POLL: Duration = Duration::from_secs(1);

/// The metrics of a node's schedule.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    newest: Gauge,
    interval: Gauge,
    failures: Counter,
}

/// How a node's schedule is doing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleState {
    /// The setting `backup.every`.
    pub every_s: u64,
    /// The age of the newest backup; `None` if none is known.
    pub age_s: Option<u64>,
    /// Why the last attempt failed, if it did.
    pub error: Option<String>,
}

impl Metrics {
    /// `None`: the node has no schedule.
    #[must_use]
    pub fn state(&self, node: &Node) -> Option<ScheduleState> {
        let mut jobs = node.jobs().statuses().into_iter().filter(|job| job.kind == JobKind::Backup);
        let (newest, every) = (self.newest.get(), self.interval.get());
        (every > 0).then(|| ScheduleState {
            every_s: every.unsigned_abs(),
            age_s: (newest > 0).then(|| seconds(node.clock().now()).abs_diff(newest)),
            error: jobs.find_map(|job| job.error),
        })
    }

    /// Registers them as `roomkeeper_backup_…`.
    pub fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("roomkeeper_backup");
        let help = "Unix time of this cluster's newest complete backup in backup.place; 0 if none is known";
        registry.register_with_unit("newest_timestamp", help, Unit::Seconds, self.newest.clone());
        let help = "The setting backup.every; 0 if this node has no backup.place";
        registry.register_with_unit("interval", help, Unit::Seconds, self.interval.clone());
        registry.register(
            "failures",
            "Scheduled backups and prunes that failed on this node",
            self.failures.clone(),
        );
    }
}

/// When and where a node creates backups.
pub struct Schedule {
    /// Opens the place, and may block. It is called for each attempt, so that a missing disk fails backups and not the node.
    pub open: Open,
    /// The age of the newest backup at which the next one is due.
    pub every: Duration,
    /// For how many intervals a backup stays.
    pub keep: NonZeroUsize,
}

impl Schedule {
    /// Creates backups, and records the removals between them, until `stop`.
    pub async fn run(
        self,
        node: Node,
        service: Arc<Service>,
        file_store: CurrentFileStore,
        metrics: Metrics,
        stop: CancellationToken,
    ) {
        metrics.interval.set(self.every.as_secs() as i64);
        let recorder = Recorder::new(node.clone(), service.clone(), self.open.clone());
        let runner = Runner {
            schedule: self,
            files: FileCheck::new(node.clone(), file_store),
            node,
            service,
            metrics,
            stop: stop.clone(),
            is_prune_due: true,
            damaged: None,
        };
        tokio::join!(runner.run(), recorder.run(&stop));
    }
}

/// A running schedule.
struct Runner {
    schedule: Schedule,
    files: FileCheck,
    node: Node,
    service: Arc<Service>,
    metrics: Metrics,
    stop: CancellationToken,
    /// From a backup until a prune succeeds. Also at the start, as the node may have been killed in either.
    is_prune_due: bool,
    /// The newest backup in which this node found damage.
    damaged: Option<(BackupId, Error)>,
}

/// The work that a place needs.
struct Inspection {
    /// The time until the next backup.
    until_due: Duration,
    /// The newest backup, if nobody has checked its files in S3.
    unchecked: Option<Manifest>,
}

impl Runner {
    async fn run(mut self) {
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX, Jitter::None);
        loop {
            let pause = match self.step().await {
                Ok(until_due) => {
                    backoff.reset();
                    until_due
                }
                Err((_, Error::Interrupted)) => return,
                Err((kind, error)) => {
                    if !matches!(error, Error::Locked(_)) {
                        self.metrics.failures.inc();
                        self.job(kind).fail(&error);
                        tracing::error!(%error, "a scheduled backup or prune failed");
                    }
                    backoff.next_pause()
                }
            };
            if self
                .stop
                .run_until_cancelled(sleep(pause.min(self.schedule.every).min(PAUSE_MAX)))
                .await
                .is_none()
            {
                return;
            }
        }
    }

    fn job(&self, kind: JobKind) -> Job {
        self.node.jobs().job(kind, "")
    }

    /// Creates a backup, prunes and checks files, as far as they are due. Returns how long to wait, or the job that failed.
    async fn step(&mut self) -> Result<Duration, (JobKind, Error)> {
        // A clock that has jumped would make a backup due, and with it the prune of an older one.
        if self.node.ready().is_err() || self.node.clock().unconfirmed_ms() != 0 {
            return Ok(READY_POLL);
        }
        // A backup after the restore of the last one would make the new cluster count as a drill.
        if self.node.is_read_only() {
            return Ok(READY_POLL);
        }
        let of_backup = |error| (JobKind::Backup, error);
        let repository = self.unless_stopped(self.open()).await.map_err(of_backup)?;
        let Inspection { until_due, unchecked } =
            self.unless_stopped(self.inspect(&repository)).await.map_err(of_backup)?;
        if !until_due.is_zero() && !self.is_prune_due && unchecked.is_none() {
            return Ok(until_due);
        }
        let waiting = if until_due.is_zero() {
            JobKind::Backup
        } else if self.is_prune_due {
            JobKind::Prune
        } else {
            JobKind::VerifyFiles
        };
        let lock =
            Lock::take_unless_stopped(&repository, &self.stop).await.map_err(|error| (waiting, error))?;
        let created = self.create_if_due(&repository, &lock).await.map_err(of_backup);
        // Even after a failure, because the leftovers of a killed backup may have filled the disk.
        let pruned = self.prune_if_due(&repository, &lock).await.map_err(|error| (JobKind::Prune, error));
        let checked = match &created {
            Ok(()) => self.check_files_if_due(&repository, &lock).await,
            Err(_) => Ok(()),
        };
        lock.release().await;
        created.and(pruned).and(checked).map(|()| Duration::ZERO)
    }

    async fn open(&self) -> Result<Repository, Error> {
        let open = self.schedule.open.clone();
        let repository = blocking(move || open()).await?;
        let job = self.job(JobKind::Backup);
        let place = repository.name().to_owned();
        Ok(repository.on_outage(Arc::new(move |cause| match cause {
            Some(cause) => {
                tracing::warn!(place, cause, "backups wait for their place");
                job.fail(format_args!("{place} is unavailable: {cause}"));
            }
            None => job.clear_error(),
        })))
    }

    async fn create_if_due(&mut self, repository: &Repository, lock: &Lock<'_>) -> Result<(), Error> {
        // Another node may have just finished one.
        if !lock.during(&self.stop, self.inspect(repository)).await?.until_due.is_zero() {
            return Ok(());
        }
        self.is_prune_due = true;
        let keep = u32::try_from(self.schedule.keep.get()).unwrap_or(u32::MAX);
        let sharing = Sharing::Unchanged { repack_after: self.schedule.every.saturating_mul(keep) };
        let Created { id, manifest, damaged } =
            repository.create_locked(lock, &*self.service, sharing, &|_| {}, &self.stop).await?;
        tracing::info!(%id, bytes = manifest.bytes(), added_bytes = manifest.added_bytes, "created a backup");
        self.metrics.newest.set(seconds(manifest.time));
        self.job(JobKind::Backup).succeed();
        self.job(JobKind::Verify).succeed_in_part();
        self.damaged = damaged.or(self.damaged.take());
        Ok(())
    }

    async fn prune_if_due(&mut self, repository: &Repository, lock: &Lock<'_>) -> Result<(), Error> {
        if self.is_prune_due {
            let Schedule { every, keep, .. } = self.schedule;
            let retention = Retention { cluster: self.node.identity().cluster, every, keep };
            let delete = lock.during(&self.stop, repository.outdated(retention)).await?;
            let selection = Selection { keep: None, delete };
            lock.during(&self.stop, repository.prune_locked(lock, &selection)).await?;
            self.is_prune_due = false;
            self.job(JobKind::Prune).succeed();
        }
        Ok(())
    }

    /// The lock keeps other nodes from doing the same meanwhile.
    async fn check_files_if_due(
        &mut self,
        repository: &Repository,
        lock: &Lock<'_>,
    ) -> Result<(), (JobKind, Error)> {
        let inspection = lock.during(&self.stop, self.inspect(repository)).await;
        if let Some(manifest) = inspection.map_err(|error| (JobKind::Backup, error))?.unchecked {
            let checked = lock.during(&self.stop, self.files.run(repository, &manifest)).await;
            checked.map_err(|error| (JobKind::VerifyFiles, error))?;
            self.report(Some(manifest)).await;
            self.files.note_reported();
        }
        Ok(())
    }

    /// Tells the cluster whether the newest backup is verified. Returns it if that is not known yet.
    async fn report(&self, newest: Option<Manifest>) -> Option<Manifest> {
        let time = newest.as_ref().map(|manifest| manifest.time);
        let reported = match time.map(|time| (time, self.files.verdict(time))) {
            Some((_, Verdict::Unchecked)) => return newest,
            Some((time, Verdict::LacksFiles)) => Box::pin(self.node.report_lost_files(time)).await,
            Some((_, Verdict::Complete)) | None => {
                Box::pin(self.node.report_scheduled_backup(time, self.schedule.every)).await
            }
        };
        if let Err(error) = reported {
            tracing::warn!(%error, "the cluster does not know of the newest backup yet");
        }
        None
    }

    /// Reports what the place holds.
    async fn inspect(&self, repository: &Repository) -> Result<Inspection, Error> {
        let listed = repository.list().await?;
        let found = self.damaged.as_ref().filter(|(id, _)| listed.iter().any(|listed| listed.id == *id));
        let unreadable = || listed.iter().find_map(|listed| listed.manifest.as_ref().err());
        match found.map(|(_, error)| error).or_else(unreadable) {
            Some(error) => self.job(JobKind::Verify).fail(error),
            None => self.job(JobKind::Verify).clear_error(),
        }
        let origins: Vec<Origin> =
            listed.iter().filter_map(|listed| listed.manifest.as_ref().ok()).map(Origin::of).collect();
        let mut manifests = listed.into_iter().rev().filter_map(|listed| listed.manifest.ok());
        let manifest = manifests.find(|manifest| manifest.cluster == self.node.identity().cluster);
        let newest = manifest.as_ref().map(|manifest| manifest.time);
        self.metrics.newest.set(newest.map_or(0, seconds));
        let unchecked = self.report(manifest).await;
        // Until this cluster backs up again, a restore would choose the backup of a drill.
        if seems_replaced(self.node.identity().cluster, &origins, self.node.clock().now()) {
            return Ok(Inspection { until_due: Duration::ZERO, unchecked });
        }
        // A backup from the future, after a clock was wrong, must not hold up the next ones.
        let age = newest
            .map(|time| Duration::from_millis(self.node.clock().now().millis().abs_diff(time.millis())));
        let until_due = age.map_or(Duration::ZERO, |age| self.schedule.every.saturating_sub(age));
        if !until_due.is_zero() {
            self.job(JobKind::Backup).clear_error();
        }
        Ok(Inspection { until_due, unchecked })
    }

    async fn unless_stopped<T>(&self, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        self.stop.run_until_cancelled(work).await.unwrap_or(Err(Error::Interrupted))
    }
}

fn seconds(time: Timestamp) -> i64 {
    (time.millis() / 1_000) as i64
}

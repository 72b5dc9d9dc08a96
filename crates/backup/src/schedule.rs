//! Creates backups at an interval. Any number of nodes may share a place: its lock and its newest backup decide which one acts.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};
use roomkeeper_cluster::Node;
use roomkeeper_types::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::create::Created;
use crate::error::{Error, blocking};
use crate::node::Service;
use crate::prune::Selection;
use crate::store::{Lock, Repository};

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
    last_error: Arc<Mutex<Option<String>>>,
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
    pub fn state(&self, now: Timestamp) -> Option<ScheduleState> {
        let (newest, every) = (self.newest.get(), self.interval.get());
        (every > 0).then(|| ScheduleState {
            every_s: every.unsigned_abs(),
            age_s: (newest > 0).then(|| seconds(now).abs_diff(newest)),
            error: self.last_error.lock().clone(),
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
    pub open: Arc<dyn Fn() -> Result<Repository, Error> + Send + Sync>,
    /// The age of the newest backup at which the next one is due.
    pub every: Duration,
    /// How many stay.
    pub keep: NonZeroUsize,
}

impl Schedule {
    /// Runs until `stop`.
    pub async fn run(self, node: Node, service: Arc<Service>, metrics: Metrics, stop: CancellationToken) {
        metrics.interval.set(self.every.as_secs() as i64);
        let mut backoff = PAUSE_MIN;
        loop {
            let pause = match self.step(&node, &service, &metrics, &stop).await {
                Ok(until_due) => {
                    backoff = PAUSE_MIN;
                    *metrics.last_error.lock() = None;
                    until_due
                }
                Err(Error::Interrupted) => return,
                Err(error) => {
                    if !matches!(error, Error::Locked(_)) {
                        metrics.failures.inc();
                        *metrics.last_error.lock() = Some(error.to_string());
                        tracing::error!(%error, "a scheduled backup or prune failed");
                    }
                    let next = (backoff * 2).min(PAUSE_MAX);
                    std::mem::replace(&mut backoff, next)
                }
            };
            if stop.run_until_cancelled(sleep(pause.min(self.every).min(PAUSE_MAX))).await.is_none() {
                return;
            }
        }
    }

    /// Creates a backup if one is due. Returns how long to wait.
    async fn step(
        &self,
        node: &Node,
        service: &Service,
        metrics: &Metrics,
        stop: &CancellationToken,
    ) -> Result<Duration, Error> {
        if node.ready().is_err() {
            return Ok(READY_POLL);
        }
        let open = self.open.clone();
        let repository =
            &stop.run_until_cancelled(blocking(move || open())).await.ok_or(Error::Interrupted)??;
        let looking = stop.run_until_cancelled(self.until_due(repository, node, metrics));
        let until_due = looking.await.ok_or(Error::Interrupted)??;
        if !until_due.is_zero() {
            return Ok(until_due);
        }
        let lock = stop.run_until_cancelled(Lock::take(repository)).await.ok_or(Error::Interrupted)??;
        let done = async {
            // Another node may have just finished one.
            if lock.during(stop, self.until_due(repository, node, metrics)).await?.is_zero() {
                let Created { id, manifest } = repository.create_locked(&lock, service, false, &|_| {}, stop).await?;
                tracing::info!(%id, bytes = manifest.bytes(), added_bytes = manifest.added_bytes, "created a backup");
                metrics.newest.set(seconds(manifest.time));
                let selection = Selection { keep: Some(self.keep), delete: Vec::new() };
                lock.during(stop, repository.prune_locked(&lock, &selection)).await?;
            }
            Ok(Duration::ZERO)
        }
        .await;
        lock.release().await;
        done
    }

    async fn until_due(
        &self,
        repository: &Repository,
        node: &Node,
        metrics: &Metrics,
    ) -> Result<Duration, Error> {
        let listed = repository.list().await?;
        let mut manifests = listed.into_iter().rev().filter_map(|listed| listed.manifest.ok());
        let newest = manifests.find(|manifest| manifest.cluster == node.identity().cluster).map(|it| it.time);
        metrics.newest.set(newest.map_or(0, seconds));
        // A backup from the future, after a clock was wrong, must not hold up the next ones.
        let age =
            newest.map(|time| Duration::from_millis(node.clock().now().millis().abs_diff(time.millis())));
        Ok(age.map_or(Duration::ZERO, |age| self.every.saturating_sub(age)))
    }
}

fn seconds(time: Timestamp) -> i64 {
    (time.millis() / 1_000) as i64
}

//! Measures a node for the doctor, and collects the reports of all nodes.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::Json;
use axum::extract::State;
use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use roomkeeper_auth::Role;
use roomkeeper_backup::Metrics as BackupMetrics;
use roomkeeper_cluster::{EventKind, Node, Reporter, StageTimes};
use roomkeeper_gateway::admin::Method::Get;
use roomkeeper_gateway::admin::{Route, Routes};
use roomkeeper_owner::Rooms;
use roomkeeper_telemetry::{JobKind, Times};
use roomkeeper_types::NodeId;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::ROUTE;
use super::report::{
    Examination, HEARD_WITHIN, Latency, Link, NodeReport, Port, Report, Shards, Stages, millis,
};
use crate::shards::owned_usage;

/// The histograms are read at this interval, and reports cover the time since the oldest reading that is kept.
const READING_INTERVAL: Duration = Duration::from_secs(5);
const READINGS_KEPT: usize = 12;
/// Longest wait for the disk test. A report must arrive within two seconds.
const DISK_TEST_MAX: Duration = Duration::from_millis(1_200);
/// Longest wait for a silent node's port.
const CONNECT_MAX: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

/// A node's histograms at one moment.
#[derive(Clone)]
struct Reading {
    publish: Times,
    stages: StageTimes,
    checks: BTreeMap<String, Times>,
}

impl Reading {
    fn stages_since(&self, then: &Self) -> Stages {
        Stages {
            publish: self.publish.since(&then.publish).into(),
            queue: self.stages.queue.since(&then.stages.queue).into(),
            commit: self.stages.commit.since(&then.stages.commit).into(),
            sync: self.stages.sync.since(&then.stages.sync).into(),
            apply: self.stages.apply.since(&then.stages.apply).into(),
        }
    }

    fn checks_since(&self, then: &Self) -> BTreeMap<String, Latency> {
        let since = |(name, now): (&String, &Times)| {
            // A check that was removed and added again counts from zero.
            let earlier = then.checks.get(name).filter(|earlier| earlier.count() <= now.count());
            (name.clone(), Latency::from(earlier.map_or_else(|| now.clone(), |earlier| now.since(earlier))))
        };
        self.checks.iter().map(since).collect()
    }
}

/// What a test of the disk has found.
struct DiskState {
    sync_time: Duration,
    damaged_databases: Option<std::path::PathBuf>,
}

/// Measures one node.
pub struct Monitor {
    node: Node,
    rooms: Arc<Rooms>,
    backups: BackupMetrics,
    has_backup_key: bool,
    /// Oldest first.
    readings: Mutex<VecDeque<Reading>>,
    /// Held during a disk test, so that a disk that hangs blocks only one thread.
    disk_test: Arc<tokio::sync::Mutex<()>>,
    reload: Mutex<Option<String>>,
}

impl Monitor {
    /// Starts to measure, and to answer other nodes, until the monitor is dropped.
    #[must_use]
    pub fn start(node: Node, rooms: Arc<Rooms>, backups: BackupMetrics, has_backup_key: bool) -> Arc<Self> {
        let (readings, disk_test, reload) = Default::default();
        let monitor = Arc::new(Self { node, rooms, backups, has_backup_key, readings, disk_test, reload });
        let weak: Weak<Self> = Arc::downgrade(&monitor);
        monitor.node.serve_reports(weak.clone());
        tokio::spawn(async move {
            while weak.upgrade().map(|monitor| monitor.keep_reading()).is_some() {
                sleep(READING_INTERVAL).await;
            }
        });
        monitor
    }

    /// The admin route.
    pub fn routes(self: &Arc<Self>) -> Routes {
        let about = "For each of the `nodes`, the `report` that `doctor` evaluates, or an `error`. Each node syncs a small test file.";
        let examine = async |State(monitor): State<Arc<Self>>| Json(monitor.examine().await);
        Routes::default().route(Route::new(Get, ROUTE, Role::Viewer, about), examine).with_state(self.clone())
    }

    /// Sets [`Report::reload`].
    pub fn set_reload_trouble(&self, trouble: Option<String>) {
        *self.reload.lock() = trouble;
    }

    fn read(&self) -> Reading {
        Reading {
            publish: self.rooms.metrics().publish_times(),
            stages: self.node.stage_times(),
            checks: self.node.jobs().times(JobKind::Check),
        }
    }

    fn keep_reading(&self) {
        let mut readings = self.readings.lock();
        if readings.len() == READINGS_KEPT {
            readings.pop_front();
        }
        readings.push_back(self.read());
    }

    async fn measure(&self) -> Report {
        let test = async {
            let only_test = self.disk_test.clone().lock_owned().await;
            let node = self.node.clone();
            let blocking = move || {
                let _only_test = only_test;
                let sync_time = test_disk(&node.scratch_folder())?;
                Ok::<_, std::io::Error>(DiskState { sync_time, damaged_databases: node.damaged_databases()? })
            };
            tokio::task::spawn_blocking(blocking).await?
        };
        let tested = timeout(DISK_TEST_MAX, test).await.ok().transpose();
        let disk = tested.as_ref().ok().and_then(Option::as_ref);
        // After the disk test, which a pause may have lengthened.
        let counts = self.node.counts();
        let expires = self.node.connections().encryption().expires();
        let oldest = self.readings.lock().front().cloned();
        let now = self.read();
        let then = oldest.as_ref().unwrap_or(&now);
        Report {
            stages: now.stages_since(then),
            checks: now.checks_since(then),
            failures: self.rooms.metrics().failures.recent(),
            jobs: self.node.jobs().statuses(),
            disk_error: tested.as_ref().err().map(ToString::to_string),
            disk_test_ms: disk.map(|disk| millis(disk.sync_time)),
            damaged_databases: disk
                .and_then(|disk| Some(disk.damaged_databases.as_ref()?.display().to_string())),
            pauses: counts.pauses.count,
            paused_ms: millis(counts.pauses.total),
            longest_pause_ms: millis(counts.pauses.longest),
            links: counts.round_trips.iter().map(Link::from).collect(),
            clock_ahead_ms: counts.clock_ahead_seconds * 1_000.0,
            clock_jump_ms: (counts.clock_jump_seconds * 1_000.0) as i64,
            certificate_left_s: expires
                .map(|at| at.duration_since(SystemTime::now()).unwrap_or_default().as_secs()),
            disk_size_bytes: counts.disk.size,
            disk_left_bytes: counts.disk.free.saturating_sub(counts.disk.reserve),
            disk_free_bytes: counts.disk.free,
            upload_reserve_bytes: if self.rooms.file_store().is_none() {
                self.node.upload_reserve()
            } else {
                0
            },
            backup: self.backups.state(&self.node),
            has_backup_key: Some(self.has_backup_key),
            shards: Some(Shards {
                count: self.node.shards().get(),
                should_own: self.node.should_own_shards(),
                owned_bytes: owned_usage(&self.node).iter().map(|usage| usage.size_bytes).collect(),
            }),
            warnings: self.node.resource_warnings(),
            reload: self.reload.lock().clone(),
            suspected: self.suspected_lately(),
        }
    }

    fn suspected_lately(&self) -> Vec<NodeId> {
        let since = UNIX_EPOCH.elapsed().unwrap_or_default().saturating_sub(HOUR);
        let recent = self.node.events(0).into_iter().filter(|it| Duration::from_millis(it.at_ms) >= since);
        // The event that ends a suspicion has a duration.
        let begun = recent.filter(|it| it.event.kind == EventKind::Suspicion && it.event.duration.is_none());
        begun.filter_map(|it| it.event.from).filter(|node| *node != self.node.identity().node).collect()
    }

    async fn examine(&self) -> Examination {
        let answers = self.node.reports_of_all().await;
        let (map, links) = (self.node.map(), self.node.counts().round_trips);
        let describe = async |(node, json): (NodeId, Result<Bytes, String>)| {
            let entry = map.nodes.iter().find(|entry| entry.node == node);
            let report =
                json.and_then(|json| serde_json::from_slice(&json).map_err(|error| error.to_string()));
            let is_heard =
                node == map.node || links.iter().any(|link| link.node == node && link.age < HEARD_WITHIN);
            let silent = entry.filter(|_| report.is_err() && !is_heard);
            let port = match silent.and_then(|entry| entry.peer.as_deref()) {
                Some(address) => Some(try_port(address).await),
                None => None,
            };
            let (zone, error) = (entry.and_then(|entry| entry.zone.clone()), report.as_ref().err().cloned());
            let peer = entry.and_then(|entry| entry.peer.clone());
            NodeReport { node, zone, peer, report: report.ok(), error, port }
        };
        Examination {
            cluster: map.cluster,
            asked: map.node,
            is_upgrading: false,
            nodes: join_all(answers.into_iter().map(describe)).await,
        }
    }
}

impl Reporter for Monitor {
    fn report(&self) -> BoxFuture<'_, Bytes> {
        Box::pin(async { serde_json::json!(self.measure().await).to_string().into() })
    }
}

/// The median time of three synced writes, or of fewer if they use up half of [`DISK_TEST_MAX`]. Blocks.
fn test_disk(folder: &Path) -> io::Result<Duration> {
    let file = tempfile::tempfile_in(folder)?;
    let mut times = Vec::new();
    while times.len() < 3 && times.iter().sum::<Duration>() < DISK_TEST_MAX / 2 {
        let begun = Instant::now();
        file.write_all_at(&[0x5a; 4096], 4096 * times.len() as u64)?;
        file.sync_data()?;
        times.push(begun.elapsed());
    }
    times.sort_unstable();
    Ok(times[times.len() / 2])
}

async fn try_port(address: &str) -> Port {
    match timeout(CONNECT_MAX, TcpStream::connect(address)).await {
        Ok(Ok(_)) => Port::Open,
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Port::Closed,
        Ok(Err(_)) | Err(_) => Port::Unreachable,
    }
}

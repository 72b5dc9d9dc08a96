//! What nodes report about themselves. It is JSON between nodes too, so later releases can add fields.

use std::collections::BTreeMap;
use std::time::Duration;

use roomkeeper_backup::ScheduleState;
use roomkeeper_cluster::RoundTrip;
use roomkeeper_host::metrics::FailedRequests;
use roomkeeper_telemetry::{JobKind, JobStatus, Times};
use roomkeeper_types::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};

/// A time above this counts in [`Latency::slow`].
pub(super) const SLOW: Duration = Duration::from_millis(250);

/// A node whose last answer to a ping is older counts as silent.
pub(super) const HEARD_WITHIN: Duration = Duration::from_secs(1);

/// The reports of all nodes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Examination {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node that collected them.
    pub asked: NodeId,
    /// Whether a node of an earlier release has not asked the others, because they may be too old for the question.
    pub is_upgrading: bool,
    /// In the order of their ids.
    pub nodes: Vec<NodeReport>,
}

impl Examination {
    /// A copy of the report without the jobs that post to webhooks and services.
    #[must_use]
    pub fn without_receivers(&self) -> Self {
        let mut rest = self.clone();
        for report in rest.nodes.iter_mut().filter_map(|node| node.report.as_mut()) {
            report.jobs.retain(|job| !matches!(job.kind, JobKind::Webhook | JobKind::Call | JobKind::Check));
        }
        rest
    }
}

/// One node's report, or the reason why there is none.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeReport {
    /// The node.
    pub node: NodeId,
    /// Its failure domain.
    pub zone: Option<String>,
    /// Its peer address.
    pub peer: Option<String>,
    /// Its report.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub report: Option<Report>,
    /// Why there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// What its peer port does, if its pings have stopped too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<Port>,
}

/// The result of connecting to a silent node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Port {
    /// The kernel accepts the connection, so the process exists.
    Open,
    /// The machine answers, but no process listens.
    Closed,
    /// The machine does not answer.
    Unreachable,
}

/// What one node has measured.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The times of about the last minute.
    pub stages: Stages,
    /// The times of each check's requests in about the last minute.
    pub checks: BTreeMap<String, Latency>,
    /// The requests that failed through no fault of their clients.
    pub failures: Vec<FailedRequests>,
    /// Its background jobs.
    pub jobs: Vec<JobStatus>,
    /// The median time to write and sync a small file just now. `None`: the test failed or did not end.
    pub disk_test_ms: Option<f64>,
    /// Why the test failed.
    pub disk_error: Option<String>,
    /// The folder with the databases that it could not open, if it has any.
    pub damaged_databases: Option<String>,
    /// How often the process did not run for 50 ms or more in the last minute.
    pub pauses: usize,
    /// The sum of those pauses.
    pub paused_ms: f64,
    /// The longest of them.
    pub longest_pause_ms: f64,
    /// The nodes that have answered its pings in the last ten seconds.
    pub links: Vec<Link>,
    /// By how much its clock is ahead of the majority's; negative if it is behind.
    pub clock_ahead_ms: f64,
    /// How far its clock has jumped in the last ten minutes, unless another node has confirmed that; negative for a jump back.
    pub clock_jump_ms: i64,
    /// The time until the first of its certificates, their intermediates or their authorities expires.
    pub certificate_left_s: Option<u64>,
    /// The size of its disk.
    pub disk_size_bytes: u64,
    /// What it can still store before it refuses writes.
    pub disk_left_bytes: u64,
    /// The free space of its disk.
    pub disk_free_bytes: u64,
    /// Embedded uploads stop when less is free. 0 if new files go to S3.
    pub upload_reserve_bytes: u64,
    /// Its schedule of backups, if it has one.
    pub backup: Option<ScheduleState>,
    /// Whether it has a key for those backups. Nodes of release 0.6 or older do not tell.
    pub has_backup_key: Option<bool>,
    /// Its part in the shards. Nodes of release 0.6 or older do not tell.
    pub shards: Option<Shards>,
    /// Trouble with disk space or certificates, in words.
    pub warnings: Vec<String>,
    /// Why it does not use all settings that it read at the last SIGHUP.
    pub reload: Option<String>,
    /// The nodes that it suspected to be dead in the last hour, once for each time.
    pub suspected: Vec<NodeId>,
}

/// A node's part in the shards.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Shards {
    /// The cluster's number of shards.
    pub count: u32,
    /// Whether the node should own some, by its state, weight and zone.
    pub should_own: bool,
    /// The size on disk of each shard that it owns.
    pub owned_bytes: Vec<u64>,
}

/// A publish to a room that the node owns, and its steps as in [`StageTimes`](roomkeeper_cluster::StageTimes).
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs, reason = "the type names their descriptions")]
pub struct Stages {
    pub publish: Latency,
    pub queue: Latency,
    pub commit: Latency,
    pub sync: Latency,
    pub apply: Latency,
}

/// A summary of times.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Latency {
    /// Their number.
    pub count: u64,
    /// Their mean.
    pub mean_ms: f64,
    /// The number of those above 250 ms.
    pub slow: u64,
}

impl From<Times> for Latency {
    fn from(times: Times) -> Self {
        Self { count: times.count(), mean_ms: millis(times.mean()), slow: times.count_above(SLOW) }
    }
}

/// The round trips to another node.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Link {
    /// The other node.
    pub node: NodeId,
    /// Their median.
    pub median_ms: f64,
    /// Their 90th percentile.
    pub p90_ms: f64,
    /// The time since the last answer.
    pub age_ms: f64,
}

impl From<&RoundTrip> for Link {
    fn from(trip: &RoundTrip) -> Self {
        Self {
            node: trip.node,
            median_ms: millis(trip.median),
            p90_ms: millis(trip.p90),
            age_ms: millis(trip.age),
        }
    }
}

/// To the microsecond.
pub(super) fn millis(time: Duration) -> f64 {
    time.as_micros() as f64 / 1_000.0
}

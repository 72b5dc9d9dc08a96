//! How a node's background jobs are doing. `doctor`, the console and the alerts all read these statuses.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::histogram::{Histogram, Times};

/// Characters of an error that are kept.
const ERROR_CHARS_MAX: usize = 1_000;

/// Work that no client waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobKind {
    /// Creates scheduled backups.
    Backup,
    /// Reads them back. It fails while a damaged backup is in the place.
    Verify,
    /// Deletes old backups.
    Prune,
    /// Removes deleted content from the node's files.
    Scrub,
    /// Erases users.
    Erasure,
    /// Delivers one webhook.
    Webhook,
    /// Calls one service.
    Call,
    /// Asks the service of one check.
    Check,
    /// Loads the stored checks.
    LoadChecks,
    /// Deletes the objects of removed files from S3.
    FileSweep,
    /// Fetches the keys of one identity provider.
    Provider,
    /// Opens the place of files, and writes the cluster's heartbeat there.
    FilePlace,
    /// Checks that S3 has the objects that the newest backup names.
    VerifyFiles,
    /// A job of a later release.
    #[serde(other)]
    Other,
}

impl JobKind {
    /// Its label in metrics.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Verify => "verify",
            Self::Prune => "prune",
            Self::Scrub => "scrub",
            Self::Erasure => "erasure",
            Self::Webhook => "webhook",
            Self::Call => "call",
            Self::Check => "check",
            Self::LoadChecks => "load_checks",
            Self::FileSweep => "file_sweep",
            Self::Provider => "provider",
            Self::FilePlace => "file_place",
            Self::VerifyFiles => "verify_files",
            Self::Other => "other",
        }
    }

    /// A job that does not retry by itself may never run again on this node, so it is forgotten after this long without a report.
    fn lifetime(self) -> Option<Duration> {
        match self {
            Self::Call | Self::Check => Some(Duration::from_secs(3_600)),
            Self::Backup
            | Self::Verify
            | Self::Prune
            | Self::Scrub
            | Self::Erasure
            | Self::Webhook
            | Self::LoadChecks
            | Self::FileSweep
            | Self::FilePlace
            | Self::VerifyFiles
            | Self::Provider
            | Self::Other => None,
        }
    }
}

/// One job on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobStatus {
    /// What it does.
    pub kind: JobKind,
    /// Its webhook, service, check or provider, or empty.
    pub name: String,
    /// The age of its last success since the node started.
    pub success_age_s: Option<u64>,
    /// Its latest error, until it works again.
    pub error: Option<String>,
    /// For how long it has had errors, rounded up. 0 without one.
    pub failing_for_s: u64,
}

#[derive(Debug)]
struct State {
    reported: Instant,
    succeeded: Option<Instant>,
    /// With the time of the first error in a row.
    error: Option<(Instant, String)>,
    times: Option<Histogram>,
}

/// All jobs of a node. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct JobRegistry(Arc<Mutex<BTreeMap<(JobKind, String), State>>>);

impl JobRegistry {
    /// A job, which is listed from its first report on. Only operators may choose names, which bounds their number.
    #[must_use]
    pub fn job(&self, kind: JobKind, name: &str) -> Job {
        Job { registry: self.clone(), key: (kind, name.to_owned()) }
    }

    /// Drops the jobs of one kind whose names no longer exist.
    pub fn retain(&self, kind: JobKind, exists: impl Fn(&str) -> bool) {
        self.0.lock().retain(|(own, name), _| *own != kind || exists(name));
    }

    /// The [times](Job::observe) of the jobs of one kind, by name.
    #[must_use]
    pub fn times(&self, kind: JobKind) -> BTreeMap<String, Times> {
        let jobs = self.0.lock();
        let of_kind = jobs.iter().filter(|((own, _), _)| *own == kind);
        of_kind.filter_map(|((_, name), state)| Some((name.clone(), state.times.as_ref()?.read()))).collect()
    }

    /// By kind and name.
    #[must_use]
    pub fn statuses(&self) -> Vec<JobStatus> {
        let mut jobs = self.0.lock();
        jobs.retain(|(kind, _), state| {
            kind.lifetime().is_none_or(|lifetime| state.reported.elapsed() < lifetime)
        });
        let status = |((kind, name), state): (&(JobKind, String), &State)| JobStatus {
            kind: *kind,
            name: name.clone(),
            success_age_s: state.succeeded.map(|at| at.elapsed().as_secs()),
            error: state.error.as_ref().map(|(_, error)| error.clone()),
            failing_for_s: state.error.as_ref().map_or(0, |(since, _)| since.elapsed().as_secs() + 1),
        };
        jobs.iter().map(status).collect()
    }
}

/// Reports on one job.
#[derive(Debug, Clone)]
pub struct Job {
    registry: JobRegistry,
    key: (JobKind, String),
}

impl Job {
    /// The job has done its work.
    pub fn succeed(&self) {
        self.succeed_in_part();
        self.clear_error();
    }

    /// Some of its work is done. An error in other work stands.
    pub fn succeed_in_part(&self) {
        self.update(|state| state.succeeded = Some(Instant::now()));
    }

    /// The job has failed. The error must not contain credentials or the content of messages.
    pub fn fail(&self, error: impl Display) {
        let error = error.to_string().chars().take(ERROR_CHARS_MAX).collect();
        self.update(|state| {
            state.error = Some((state.error.take().map_or_else(Instant::now, |(since, _)| since), error))
        });
    }

    /// The work that failed is no longer due on this node.
    pub fn clear_error(&self) {
        self.update(|state| state.error = None);
    }

    /// Records how long one of its requests took.
    pub fn observe(&self, time: Duration) {
        self.update(|state| state.times.get_or_insert_default().observe(time));
    }

    /// Drops the job from the list.
    pub fn remove(&self) {
        self.registry.0.lock().remove(&self.key);
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        let reported = Instant::now();
        let mut jobs = self.registry.0.lock();
        let state = jobs.entry(self.key.clone()).or_insert(State {
            reported,
            succeeded: None,
            error: None,
            times: None,
        });
        state.reported = reported;
        change(state);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn error_stands_from_the_first_failure_until_a_success_but_an_idle_call_is_forgotten() {
        let registry = JobRegistry::default();
        let prune = registry.job(JobKind::Prune, "");
        prune.succeed();
        prune.fail("first");
        registry.job(JobKind::Call, "bot").fail("status 500");
        advance(Duration::from_secs(4_000)).await;
        prune.fail("second");
        let failing = JobStatus {
            kind: JobKind::Prune,
            name: String::new(),
            success_age_s: Some(4_000),
            error: Some("second".to_owned()),
            failing_for_s: 4_001,
        };
        assert_eq!(registry.statuses(), std::slice::from_ref(&failing));
        prune.succeed();
        assert_eq!(
            registry.statuses(),
            [JobStatus { success_age_s: Some(0), error: None, failing_for_s: 0, ..failing }]
        );
    }
}

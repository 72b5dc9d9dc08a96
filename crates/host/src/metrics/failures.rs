//! The requests that failed through no fault of their clients, by the reason that the client got.
//!
//! Any error with an unknown outcome counts unless it is excepted here, so a new command or dependency needs no rule.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::time::Duration;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use roomkeeper_fair::Mutex;
use roomkeeper_protocol::{Cause, Error, ErrorCode};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::table::{Answers, Asked};
use crate::errors;

/// Failures are remembered for this long, in buckets of time.
const WINDOW: Duration = Duration::from_secs(300);
const BUCKET: Duration = Duration::from_secs(10);
/// A command is failing from this many failures on, if they are this part of its requests, as for the alert `RoomkeeperRequestsFailing`.
const COUNT_MIN: u64 = 3;
const PART: u64 = 100;
/// A reason that has not recurred for this long is over.
const QUIET: Duration = Duration::from_secs(30);
/// Reasons for one command. Further ones are counted together.
const REASONS_MAX: usize = 8;
const OTHER_REASONS: &str = "other reasons";
const REASON_CHARS_MAX: usize = 200;
/// A word of this length with a digit is taken for an id.
const ID_LEN: usize = 16;
/// An earlier timeout follows from the client's own `timeout_ms`.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// The failures of one command for one reason, at one node in the last five minutes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedRequests {
    /// As the label `command` of the metrics.
    pub command: String,
    /// The error's message, without ids and without its advice to the client.
    pub reason: String,
    /// Their number.
    pub count: u64,
    /// The age of the latest one.
    pub age_s: u64,
    /// Whether they are recent and frequent enough to degrade the cluster.
    pub is_ongoing: bool,
}

impl fmt::Display for FailedRequests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { command, reason, count, .. } = self;
        write!(f, "`{command}` requests are failing ({count} in the last 5 min): {reason}")
    }
}

#[derive(Debug)]
struct Bucket {
    begun: Instant,
    latest: Instant,
    count: u64,
    /// The command's answers of any kind when the bucket began.
    answers: u64,
}

#[derive(Debug, Default)]
struct OfCommand {
    total: Counter,
    /// Oldest bucket first.
    reasons: Mutex<BTreeMap<String, VecDeque<Bucket>>>,
}

/// One node's failed requests.
#[derive(Debug)]
pub struct Failures {
    answers: Answers,
    commands: Vec<OfCommand>,
}

impl Failures {
    pub(super) fn new(answers: Answers) -> Self {
        Self { answers, commands: Asked::all().map(|_| OfCommand::default()).collect() }
    }

    /// Counts an error that a client got after this time, unless it is the client's fault. Call it on one node only for each request.
    pub fn note(&self, asked: Asked, error: &Error, waited: Duration) {
        if is_clients_fault(error, waited) {
            return;
        }
        let command = &self.commands[asked.index()];
        command.total.inc();
        let mut reason = reason_of(&error.message);
        let mut reasons = command.reasons.lock();
        forget_old(&mut reasons);
        if reasons.len() >= REASONS_MAX && !reasons.contains_key(&reason) {
            reason = OTHER_REASONS.to_owned();
        }
        let buckets = reasons.entry(reason).or_default();
        let now = Instant::now();
        match buckets.back_mut().filter(|bucket| now < bucket.begun + BUCKET) {
            Some(bucket) => {
                bucket.count += 1;
                bucket.latest = now;
            }
            None => buckets.push_back(Bucket {
                begun: now,
                latest: now,
                count: 1,
                answers: self.answers.total(asked),
            }),
        }
    }

    /// The failures of the last five minutes, the most frequent first.
    #[must_use]
    pub fn recent(&self) -> Vec<FailedRequests> {
        let mut recent: Vec<FailedRequests> = Asked::all().flat_map(|asked| self.recent_of(asked)).collect();
        recent.sort_by_key(|failed| std::cmp::Reverse(failed.count));
        recent
    }

    fn recent_of(&self, asked: Asked) -> Vec<FailedRequests> {
        let mut reasons = self.commands[asked.index()].reasons.lock();
        forget_old(&mut reasons);
        let Some(answers_before) = reasons.values().flatten().map(|bucket| bucket.answers).min() else {
            return Vec::new();
        };
        let failed: u64 = reasons.values().flatten().map(|bucket| bucket.count).sum();
        let is_failing = failed >= COUNT_MIN && failed * PART >= self.answers.total(asked) - answers_before;
        let describe = |(reason, buckets): (&String, &VecDeque<Bucket>)| {
            let age = buckets.back()?.latest.elapsed();
            Some(FailedRequests {
                command: asked.value().to_owned(),
                reason: reason.clone(),
                count: buckets.iter().map(|bucket| bucket.count).sum(),
                age_s: age.as_secs(),
                is_ongoing: is_failing && age < QUIET,
            })
        };
        reasons.iter().filter_map(describe).collect()
    }

    /// The counters since the node started.
    pub(super) fn totals(&self) -> Totals {
        Totals(self.commands.iter().map(|command| command.total.clone()).collect())
    }
}

/// Every command has its series from the start, so that Prometheus sees the first failures as an increase.
#[derive(Debug)]
pub(super) struct Totals(Vec<Counter>);

impl EncodeMetric for Totals {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        for asked in Asked::all() {
            self.0[asked.index()].encode(encoder.encode_family(&[("command", asked.value())])?)?;
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Counter
    }
}

fn forget_old(reasons: &mut BTreeMap<String, VecDeque<Bucket>>) {
    let now = Instant::now();
    reasons.retain(|_, buckets| {
        buckets.drain(..buckets.partition_point(|bucket| bucket.latest + WINDOW <= now));
        !buckets.is_empty()
    });
}

fn is_clients_fault(error: &Error, waited: Duration) -> bool {
    match error.code {
        ErrorCode::Internal => false,
        ErrorCode::Gone => error.cause != Some(Cause::FileLost),
        ErrorCode::Unavailable => {
            matches!(error.cause, Some(Cause::TooManyUploads | Cause::RevokedMeanwhile | Cause::ReadOnly))
        }
        ErrorCode::Timeout => error.cause == Some(Cause::UploadStalled) || waited < TIMEOUT_MIN,
        ErrorCode::RateLimited => error.cause != Some(Cause::NodeBusy),
        ErrorCode::TooLarge => error.cause != Some(Cause::ShardFull),
        _ => true,
    }
}

/// Drops the advice, which may name a time, ids, and quoted text, which may be a user's.
fn reason_of(message: &str) -> String {
    let message = message.strip_suffix(errors::REJOIN_ADVICE).unwrap_or(message);
    let cause = message.split_once(';').map_or(message, |(cause, _)| cause);
    let cause = match (cause.split_once('"'), cause.rsplit_once('"')) {
        (Some((before, quoted)), Some((_, after))) if quoted != after => format!("{before}…{after}"),
        (Some((before, _)), _) => format!("{before}…"),
        (None, _) => cause.to_owned(),
    };
    let is_id = |word: &str| word.len() >= ID_LEN && word.contains(|it: char| it.is_ascii_digit());
    let words: Vec<&str> =
        cause.split_whitespace().map(|word| if is_id(word) { "…" } else { word }).collect();
    words.join(" ").chars().filter(|it| !it.is_control()).take(REASON_CHARS_MAX).collect()
}

#[cfg(test)]
#[path = "failures_test.rs"]
mod tests;

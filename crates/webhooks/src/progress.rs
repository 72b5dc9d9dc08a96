//! A webhook's lag and errors, for `webhook list`, the metrics and the log.

use std::time::Duration;

use roomkeeper_types::{LifeId, Offset, RoomName, Timestamp};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::transport::Failure;

/// Shortest time between two log lines of one kind and webhook.
const LOG_EVERY: Duration = Duration::from_secs(30);

/// Of one node, or merged for the cluster. Counts begin when the node starts, or the webhook is added or replaced.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Progress {
    /// Items that are stored but not delivered.
    pub lag_items: u64,
    /// The age of the oldest of them, less the delay of a notifying webhook.
    pub lag_ms: u64,
    /// Rooms whose last attempt failed.
    pub failing_rooms: u64,
    /// Items that the receiver has accepted, or the notifications of a notifying webhook.
    pub delivered: u64,
    /// Items that retention, a skip or a room's deletion removed before they were delivered.
    pub missed: u64,
    /// Failed attempts.
    pub failures: Failures,
    /// The latest failure, even if it has passed.
    pub last_error: Option<Incident>,
    /// The latest loss of items.
    pub last_missed: Option<Incident>,
    /// Up to 100 of each node.
    pub blockers: Vec<Blocker>,
}

/// An item that failed in a request of its own, and holds up its room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blocker {
    /// The room.
    pub room: RoomName,
    /// Its life.
    pub life: LifeId,
    /// The item.
    pub offset: Offset,
}

/// Counts by the kind of [`Failure`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each field counts the variant of its name")]
pub struct Failures {
    pub status: u64,
    pub timeout: u64,
    pub network: u64,
    pub storage: u64,
}

/// Something that went wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// When.
    pub time: Timestamp,
    /// The room, if it concerned one.
    pub room: Option<String>,
    /// What happened.
    pub message: String,
}

impl Progress {
    pub(crate) fn record_failure(&mut self, time: Timestamp, room: Option<&RoomName>, failure: &Failure) {
        *match failure {
            Failure::Status { .. } => &mut self.failures.status,
            Failure::Timeout => &mut self.failures.timeout,
            Failure::Network(_) => &mut self.failures.network,
            Failure::Storage(_) => &mut self.failures.storage,
        } += 1;
        self.last_error =
            Some(Incident { time, room: room.map(ToString::to_string), message: failure.to_string() });
    }

    pub(crate) fn record_missed(&mut self, time: Timestamp, room: &RoomName, count: u64, cause: &str) {
        if count > 0 {
            self.missed += count;
            let message =
                format!("{cause} removed {count} undelivered item{}", if count == 1 { "" } else { "s" });
            self.last_missed = Some(Incident { time, room: Some(room.to_string()), message });
        }
    }

    /// Adds another node's progress.
    pub(crate) fn merge(&mut self, other: &Self) {
        let latest =
            |a: &Option<Incident>, b: &Option<Incident>| a.iter().chain(b).max_by_key(|it| it.time).cloned();
        self.lag_items += other.lag_items;
        self.lag_ms = self.lag_ms.max(other.lag_ms);
        self.failing_rooms += other.failing_rooms;
        self.delivered += other.delivered;
        self.missed += other.missed;
        self.failures.status += other.failures.status;
        self.failures.timeout += other.failures.timeout;
        self.failures.network += other.failures.network;
        self.failures.storage += other.failures.storage;
        self.last_error = latest(&self.last_error, &other.last_error);
        self.blockers.extend_from_slice(&other.blockers);
        self.last_missed = latest(&self.last_missed, &other.last_missed);
    }
}

/// Limits how often incidents of one kind are logged.
#[derive(Default)]
pub(crate) struct LogLimit(Option<(Instant, Incident)>);

impl LogLimit {
    /// The latest incident, if it is to be logged now.
    pub(crate) fn admit<'i>(&mut self, latest: Option<&'i Incident>) -> Option<&'i Incident> {
        let is_due = |latest: &&Incident| {
            self.0.as_ref().is_none_or(|(at, logged)| logged != *latest && at.elapsed() >= LOG_EVERY)
        };
        latest.filter(is_due).inspect(|latest| self.0 = Some((Instant::now(), (*latest).clone())))
    }
}

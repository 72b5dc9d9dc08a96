//! Metrics of apps.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::{Registry, Unit};
use roomkeeper_host::label;
use roomkeeper_host::metrics::{PUBLISH_BOUNDS, Table};
use roomkeeper_telemetry::Histogram;
use roomkeeper_types::ShardId;
use tokio::time::Instant;

label! {
    /// What became of an event.
    pub(crate) EventOutcome, "outcome" {
        /// It is stored, with all that its app did.
        Accepted = "accepted",
        /// Its app refused it.
        Refused = "refused",
        /// Its app threw an error, took too long or exceeded a limit.
        Failed = "failed",
    }
}

label! {
    /// What became of an event that an app told a room.
    pub(crate) TellOutcome, "outcome" {
        /// The room took it.
        Delivered = "delivered",
        /// The room refused it for good.
        Refused = "refused",
    }
}

label! {
    /// How a call ended. Except for `ok`, the text is the result's `error`.
    pub(crate) CallOutcome, "outcome" {
        /// A whole response with a status of 2xx arrived.
        Ok = "ok",
        /// The response had another status.
        Status = "status",
        /// Every attempt's connection failed.
        Unreachable = "unreachable",
        /// The response exceeds a limit, or the model reached its token limit.
        TooLarge = "too_large",
        /// There is no such service for this app.
        NotConfigured = "not_configured",
        /// The call exceeds a limit of its room or node.
        TooManyCalls = "too_many_calls",
        /// The service took too long.
        Timeout = "timeout",
        /// The stream broke off, the model did not finish, or the room's owner changed.
        Interrupted = "interrupted",
        /// The app cancelled it, or its answer was redacted.
        Cancelled = "cancelled",
    }
}

/// Metrics of the apps of rooms owned here.
#[derive(Debug, Clone)]
pub(crate) struct AppMetrics {
    pub(crate) events: Table<EventOutcome, Counter>,
    pub(crate) run_duration: Histogram,
    pub(crate) tells: Table<TellOutcome, Counter>,
    pub(crate) calls: Table<CallOutcome, Counter>,
    pub(crate) overdue: Overdue,
}

impl Default for AppMetrics {
    fn default() -> Self {
        Self {
            events: Table::default(),
            run_duration: Histogram::new(&PUBLISH_BOUNDS),
            tells: Table::default(),
            calls: Table::default(),
            overdue: Overdue::default(),
        }
    }
}

impl AppMetrics {
    /// Adds the metrics to a registry. The sandbox counts `workers_lost`.
    pub(crate) fn register(&self, workers_lost: Arc<AtomicU64>, of: &mut Registry) {
        let help = "Events published in rooms with an app, by outcome. `failed`: the app threw an error, took too long or exceeded a limit";
        of.register("app_events", help, self.events.clone());
        let help = "Time that the worker takes for one round of a room's events";
        of.register_with_unit("app_run_duration", help, Unit::Seconds, self.run_duration.clone());
        let help = "Workers of apps that were killed, crashed or did not start";
        of.register("app_workers_lost", help, Shared(workers_lost));
        let help = "Events that apps sent with `tell`, including timers, by outcome";
        of.register("app_tells", help, self.tells.clone());
        let help = "Calls from apps to services, by outcome: `ok`, or the result's error";
        of.register("app_calls", help, self.calls.clone());
        let help = "Time that the oldest undelivered event of an app has been due";
        of.register_with_unit("app_tells_overdue", help, Unit::Seconds, self.overdue.clone());
    }
}

/// Since when the oldest undelivered event of an app has been due, by shard. Shown is the longest of these times.
#[derive(Debug, Clone, Default)]
pub(crate) struct Overdue(Arc<Mutex<BTreeMap<ShardId, Instant>>>);

impl Overdue {
    /// The oldest one in this shard has been due for so long; `None`: there is none, or another node delivers it.
    pub(crate) fn set(&self, shard: ShardId, overdue: Option<Duration>) {
        let since = overdue.and_then(|time| Instant::now().checked_sub(time));
        let mut shards = self.0.lock();
        match since {
            Some(since) => drop(shards.insert(shard, since)),
            None => drop(shards.remove(&shard)),
        }
    }

    fn longest(&self) -> Duration {
        self.0.lock().values().min().map(Instant::elapsed).unwrap_or_default()
    }
}

impl EncodeMetric for Overdue {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> Result<(), fmt::Error> {
        encoder.encode_gauge(&self.longest().as_secs_f64())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Gauge
    }
}

/// A counter that another crate increments.
#[derive(Debug)]
struct Shared(Arc<AtomicU64>);

impl EncodeMetric for Shared {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> Result<(), fmt::Error> {
        encoder.encode_counter::<NoLabelSet, _, u64>(&self.0.load(Ordering::Relaxed), None)
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Counter
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overdue_is_the_longest_time_of_all_shards() {
        let overdue = Overdue::default();
        let minute = Duration::from_secs(60);
        overdue.set(ShardId(1), Some(minute));
        overdue.set(ShardId(2), Some(minute / 2));
        assert!(overdue.longest() >= minute);
        overdue.set(ShardId(1), None);
        assert!((minute / 2..minute).contains(&overdue.longest()));
        overdue.set(ShardId(2), None);
        assert_eq!(overdue.longest(), Duration::ZERO);
    }
}

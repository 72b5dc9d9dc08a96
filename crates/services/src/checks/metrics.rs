//! Metrics of checks.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::{Registry, Unit};
use roomkeeper_host::label;
use roomkeeper_host::metrics::{PUBLISH_BOUNDS, Table};
use roomkeeper_telemetry::Histogram;

label! {
    /// How a request ended.
    pub(super) RequestOutcome, "outcome" {
        /// The service decided about each message.
        Ok = "ok",
        /// It took too long, or no slot became free in time.
        Timeout = "timeout",
        /// The connection failed.
        Unreachable = "unreachable",
        /// The status was not 200.
        Status = "status",
        /// The response was unreadable or too large.
        Malformed = "malformed",
        /// The check's service is missing.
        NotConfigured = "not_configured",
    }
}

label! {
    /// What a check made of a message.
    pub(super) MessageOutcome, "outcome" {
        /// Its service accepted it.
        Accepted = "accepted",
        /// Its service refused it.
        Refused = "refused",
        /// The request failed, and the message was retried or refused.
        Failed = "failed",
        /// The request failed, and the message was accepted.
        Unchecked = "unchecked",
    }
}

/// The metrics that all checks of a node share. Cheap to clone.
#[derive(Debug, Clone)]
pub struct CheckMetrics {
    pub(super) requests: Table<RequestOutcome, Counter>,
    pub(super) messages: Table<MessageOutcome, Counter>,
    pub(super) duration: Histogram,
}

impl Default for CheckMetrics {
    fn default() -> Self {
        Self {
            requests: Table::default(),
            messages: Table::default(),
            duration: Histogram::new(&PUBLISH_BOUNDS),
        }
    }
}

impl CheckMetrics {
    /// Registers them, named `roomkeeper_check_…`.
    pub(super) fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("roomkeeper_check");
        let help = "Requests of checks to their services, by outcome";
        registry.register("requests", help, self.requests.clone());
        let help = "Messages sent to a check, by outcome. `unchecked`: accepted although the request failed";
        registry.register("messages", help, self.messages.clone());
        let help = "Time that a check's request takes, including the wait for a free slot";
        registry.register_with_unit("duration", help, Unit::Seconds, self.duration.clone());
    }
}

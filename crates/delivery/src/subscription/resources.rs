//! What a subscription needs from its node.

use std::time::Duration;

use roomkeeper_cluster::Reads;
use roomkeeper_host::metrics::Metrics;
use roomkeeper_limits::Limiter;
use roomkeeper_types::Timestamp;

/// The parts of a node that all its subscriptions share.
pub trait Resources: Sync {
    /// Charges for pages of the log.
    fn limiter(&self) -> &Limiter;

    /// Counts deliveries.
    fn metrics(&self) -> &Metrics;

    /// Reads rows on threads that may block.
    fn reads(&self) -> &Reads;

    /// How long a read may take.
    fn command_timeout(&self) -> Duration;

    /// The cluster's time.
    fn now(&self) -> Timestamp;
}

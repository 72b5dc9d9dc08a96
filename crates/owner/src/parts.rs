//! The parts of [`Rooms`] that other crates use.

use std::sync::Arc;

use roomkeeper_cluster::Reads;
use roomkeeper_delivery::fanout::Hub;
use roomkeeper_host::Host;
use roomkeeper_host::metrics::Metrics;
use roomkeeper_host::probes::Probes;
use roomkeeper_host::router::Router;
use roomkeeper_identity::Access;
use roomkeeper_limits::customers::Customers;
use roomkeeper_limits::{Admission, Limiter};
use roomkeeper_net::Connections;
use roomkeeper_relay::Peers;
use roomkeeper_telemetry::Tracer;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::audit::Audit;
use crate::checks::Checks;
use crate::rooms::Rooms;
use crate::search::Searches;

impl Rooms {
    /// This node of the cluster.
    pub fn host(&self) -> &Arc<dyn Host> {
        &self.host
    }

    /// Samples publishes.
    pub fn tracer(&self) -> &Tracer {
        &self.tracer
    }

    /// The counters that all transports share.
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// The node's connection slots.
    pub fn connections(&self) -> &Connections {
        &self.connections
    }

    /// Rate limits and budgets.
    pub fn limiter(&self) -> &Limiter {
        &self.limiter
    }

    /// The limits of single users and prefixes of rooms.
    pub fn customers(&self) -> &Customers {
        &self.customers
    }

    /// The backends that may refuse a message.
    pub fn checks(&self) -> &Arc<Checks> {
        &self.checks
    }

    /// The queues in which reads wait for each owner.
    pub fn admission(&self) -> &Arc<Admission> {
        &self.admission
    }

    /// Verifies clients.
    pub fn access(&self) -> &Arc<Access> {
        &self.access
    }

    /// The client for other nodes.
    pub fn peers(&self) -> &Arc<Peers> {
        &self.peers
    }

    /// Finds a room's shard and owner.
    pub fn router(&self) -> &Arc<Router> {
        &self.router
    }

    /// Records that wait for the audit log.
    pub fn audit(&self) -> &Audit {
        &self.audit
    }

    /// Every task that serves a client. The node waits for them when it stops.
    pub fn tasks(&self) -> &TaskTracker {
        &self.tasks
    }

    /// Cancelled when the node stops.
    pub fn stop(&self) -> &CancellationToken {
        &self.stop
    }

    /// Reads rows on threads that may block.
    pub fn reads(&self) -> &Reads {
        &self.reads
    }

    /// Fan-out for the rooms that this node owns.
    pub fn hub(&self) -> &Arc<Hub> {
        &self.hub
    }

    /// Whether other nodes give signs of life.
    pub fn probes(&self) -> &Arc<Probes> {
        &self.probes
    }

    /// The filters and the queue of searches.
    pub fn searches(&self) -> &Searches {
        &self.searches
    }
}

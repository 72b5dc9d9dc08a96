//! Sends the items of rooms to backends: signed, in order per room, and at least once (`docs/webhooks.md`).
//!
//! A [`Webhook`] is a cluster-wide record. Each node runs one [`Dispatcher`] per webhook, for the shards that it owns. The position
//! in a room is one of that room's cursors, and every attempt reads from the room's log. Memory holds positions, never messages.
//! A notifying webhook uses the same position, but posts the users who have not read the items ([`notify`]).
//!
//! Absent here: who may use the admin routes, and their audit records (gateway).

// Each module imports only those below it in this list.
mod admin;
mod metrics;
mod supervisor;

mod dispatcher;

mod backlog;
mod inbox;
mod jobs;
mod throttle;

pub mod notify;

mod batch_size;
mod change;
mod progress;
mod request;
mod returned;
mod rows;
mod transport;
mod webhook;

use std::sync::Arc;

use prometheus_client::registry::Registry;
use roomkeeper_cluster::Node;
use roomkeeper_owner::Rooms;
use tokio_util::sync::CancellationToken;

pub use admin::{Listed, Listing, PATH, RotateSecret, Saved, SkipItem};
pub use change::{NotifyChange, WebhookChange};
pub use dispatcher::{Dispatcher, Environment, Handle};
pub use progress::{Blocker, Failures, Incident, Progress};
pub use roomkeeper_outbound::{Endpoint, Secret};
pub use transport::{Failure, Request, Transport};
pub use webhook::{BatchLimits, NotifyOptions, Webhook, WebhookName};

/// Starts this node's part, and returns the routes for the admin port.
pub fn start(
    node: Node,
    rooms: Arc<Rooms>,
    client: roomkeeper_outbound::Client,
    registry: &mut Registry,
    stop: CancellationToken,
) -> roomkeeper_gateway::admin::Routes {
    node.report_deletions_to(supervisor::deletion_reporters);
    let running = supervisor::Running::default();
    registry
        .sub_registry_with_prefix("roomkeeper_webhook")
        .register_collector(Box::new(metrics::Metrics(running.clone())));
    tokio::spawn(stop.run_until_cancelled_owned(supervisor::run(node.clone(), rooms, client, running)));
    admin::routes(node)
}

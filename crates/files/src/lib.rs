//! The upkeep of files: follows the cluster's place, sweeps the objects of removed ones from S3, and measures the embedded ones.
//!
//! Absent here: uploads and downloads (`gateway`, `client-node`, `owner`), rows (`room`), and what a sweep does in the bucket (`objects`).

mod place;
mod routes;
mod sweeper;

mod adoption;
mod readers;
mod schedule;
mod usage;

use std::sync::Arc;

use prometheus_client::registry::Registry;
use roomkeeper_cluster::Node;
use roomkeeper_gateway::admin::Routes;
use roomkeeper_owner::Rooms;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

pub use place::{OpenPlace, PlaceSetting};
pub use readers::Reader;
pub use routes::{NodeUsage, PATH, Status, adoption_path};
pub use usage::{FixedSettings, ShardUsage, Usage};

/// Starts this node's part, and returns the routes for the admin port. Call it before the node serves.
pub fn start(
    node: Node,
    rooms: Arc<Rooms>,
    place: PlaceSetting,
    fixed: FixedSettings,
    registry: &mut Registry,
    stop: CancellationToken,
) -> Routes {
    let keeper = place::PlaceKeeper::new(node.clone(), rooms.clone(), place);
    tokio::spawn(stop.clone().run_until_cancelled_owned(keeper.run()));
    let (found, readers) = watch::channel(Vec::new());
    let sweeper = sweeper::Sweeper::new(node.clone(), rooms.clone(), found);
    tokio::spawn(stop.clone().run_until_cancelled_owned(sweeper.run()));
    let meter = usage::Meter::new(node.clone(), rooms.clone(), fixed, readers, registry);
    tokio::spawn(stop.run_until_cancelled_owned(meter.run()));
    routes::routes(node, rooms)
}

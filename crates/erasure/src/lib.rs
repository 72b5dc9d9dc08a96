//! Exports and erases what a user has stored. `docs/erasure.md` says what that covers.
//!
//! No index leads from a user to their messages, because every publish would pay for it. So both operations walk all rooms, at each
//! shard's owner and outside its log. Absent here: what an erasure does to a room (`room`), and to the files (`consensus`).

// For the command line.
mod download;
mod report;

// The admin API.
mod routes;

// Erasing: each node works on the shards that it owns.
mod worker;

mod checkpoint;
mod record;
mod steps;
mod survey;

#[cfg(test)]
mod names_test;
#[cfg(test)]
mod settings_test;

// Erasing after a delay.
mod scheduler;

mod schedule;

// Erasing in a restored shard, before it serves.
mod replay;

// Exporting, and counting what an erasure would remove.
mod export;
mod preview;

mod lines;
mod pages;

// Reading a shard.
mod walk;

mod files;
#[cfg(test)]
mod files_test;

use std::sync::Arc;

use roomkeeper_cluster::Node;
use roomkeeper_owner::Rooms;
use tokio_util::sync::CancellationToken;

pub use download::Download;
pub use preview::{Preview, PreviewLine};
pub use record::{Counts, EraseRequest, Erasure};
pub use replay::replay;
pub use routes::{
    DELAY_MS_MAX, ERASURES_PATH, PREVIEW_PATH, PreviewRequest, SCHEDULED_PATH, ScheduleRequest, erasure_path,
    export_path, scheduled_path,
};
pub use schedule::{ScheduleState, ScheduledErasure};
pub use survey::USERS_MAX;

/// Starts this node's part, and returns the routes for the admin port.
pub fn start(node: Node, rooms: Arc<Rooms>, stop: CancellationToken) -> roomkeeper_gateway::admin::Routes {
    let pages = pages::Pages::start(node.clone(), rooms.clone(), stop.clone());
    tokio::spawn(stop.clone().run_until_cancelled_owned(scheduler::run(node.clone(), rooms.clone())));
    tokio::spawn(stop.run_until_cancelled_owned(worker::run(node.clone(), rooms)));
    routes::routes(node, pages)
}

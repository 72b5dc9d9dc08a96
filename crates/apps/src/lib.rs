//! Runs the apps of the rooms that this node owns.
//!
//! - `executor`: gives each room's events to the sandbox in rounds, proposes the results, and computes views.
//! - `sessions`: rooms that belong to one visitor: where they are placed, and how they end.
//! - `arrivals`: tells apps who has joined and left their rooms.
//! - `outbox`: delivers the events that apps tell, their timers, their calls to services, and the notices of grants.
//!
//! Absent here: JavaScript (the crate `sandbox`), and what an app's result does to a room's rows (the crate `room`).

mod arrivals;
mod executor;
mod metrics;
mod outbox;
mod owner;
mod sessions;

pub use arrivals::Arrivals;
pub use executor::Executor;
pub use outbox::{Outbox, PostError, Response, Service, Services};
pub use sessions::Sessions;

//! A node as both sides of a room see it: the client's node, and the owner.
//!
//! - [`Host`] is the cluster. [`router`] finds a room's owner, and [`probes`] asks whether that still answers.
//! - [`Deadline`], [`order`], [`window`] and [`file_wire`] are the rules for what travels to an owner.
//! - [`config`], [`metrics`] and [`errors`] are the node's settings, counters and refusals.
//!
//! Absent here: clients, limits, subscriptions and the commands on a room.

pub mod config;
mod deadline;
pub mod errors;
pub mod file_wire;
mod host;
mod idle;
pub mod metrics;
pub mod order;
pub mod probes;
mod reading;
pub mod router;
pub mod window;

pub use deadline::Deadline;
pub use host::*;
pub use idle::IdleTimer;
pub use reading::read_in_time;

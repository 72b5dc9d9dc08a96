//! Decides where replicas belong and how they get there. It does no I/O: the crate `cluster` carries out the decisions.
//!
//! [`next_plans`] compares meta's state with the ring. [`next_step`] returns the next membership change of one Raft group.
//! [`Loads`] keeps the nodes' load reports, which decide where a new room goes.

mod cost;
mod loads;
mod new_rooms;
mod report;
mod silence;
mod steps;
mod table;
#[cfg(test)]
mod walk_test;

pub use cost::Load;
pub use loads::Loads;
pub use new_rooms::{Candidate, choose};
pub use report::Report;
pub use silence::Watch;
pub use steps::{Step, Wanted, has_caught_up, next_step, wanted};
pub use table::{Bounds, NewPlan, Silence, members, new_beginnings, next_plans};

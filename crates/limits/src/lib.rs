//! How much clients may ask for.
//!
//! - The [`Limiter`] has the limits of the settings: rates, budgets of memory, and counts. [`Admission`] queues reads.
//! - [`customers`] has the limits that an operator sets for one user or one prefix of rooms.
//! - [`Admitted`] is what one write holds of both. [`units`] measures the commands in flight.
//!
//! Absent here: when to ask. The client's node and the owner decide that.

mod admitted;
pub mod customers;
mod limiter;
pub mod units;

pub use admitted::Admitted;
pub use limiter::*;

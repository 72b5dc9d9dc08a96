//! Decides whom a notifying webhook names, from a shard's rows and without other I/O (`docs/notifications.md`).
//!
//! A **round** takes a room's pending items that are older than the delay. [`decide`] reads it, and returns one request's users.
//! Nothing is stored for a recipient, so every attempt decides again from the present grants, cursors, settings and content.

mod decision;
mod round;

mod audience;
mod query;

pub(crate) mod changes;
pub(crate) mod check;
pub(crate) mod events;
pub(crate) mod notified;

pub use decision::{Decision, Recipient, decide};
pub use query::{Next, Query, Rest};

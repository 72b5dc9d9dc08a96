//! Checks: services that may refuse a message before it is stored (`docs/checks.md`).
//!
//! Absent here: the order of publishes, retries, and who may publish (rooms).

mod admin;
mod definition;
mod follower;
mod metrics;
mod service_check;
mod wire;

pub use admin::{Listed, Listing, PATH, Saved};
pub(crate) use definition::users_of;
pub use definition::{CheckChange, CheckDefinition, CheckName, OnFailure};
pub use follower::start;
pub use metrics::CheckMetrics;
pub use service_check::ServiceCheck;

//! The HTTP services that apps call (`docs/calls.md`): their cluster-wide records, their admin routes, and the requests to them.
//! [`checks`] asks them about messages.
//!
//! Absent here: retries, timeouts, limits and streams of calls (apps), and who may use the admin routes (gateway).

mod admin;
pub mod checks;
mod directory;

mod definition;

pub use admin::{Listed, Listing, PATH, routes};
pub use definition::{Definition, ServiceChange, ServiceName};
pub use directory::{Directory, HttpService, Signer, forget_removed};

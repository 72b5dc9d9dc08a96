//! Apps in a worker.

#![allow(clippy::unwrap_used, reason = "allowed in tests; clippy knows only functions with #[test] as such")]

mod examples;
mod files;
mod grants;
mod hostile;
mod worker;
mod world;

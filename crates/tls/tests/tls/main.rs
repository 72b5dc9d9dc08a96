//! Certificates in use, by connections in memory.

#![allow(clippy::unwrap_used, reason = "allowed in tests; clippy knows only functions with #[test] as such")]

mod faults;
mod person;
mod tls;

//! The state machine of rooms, through the public face of the crate.

#![allow(clippy::unwrap_used, reason = "allowed in tests; clippy knows only functions with #[test] as such")]

mod bounds;
mod chat;
mod codec;
mod fold;
mod model;
mod released;
mod trace;
mod traces;

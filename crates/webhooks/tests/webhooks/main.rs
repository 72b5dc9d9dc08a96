//! Delivery over a shard in memory with a paused clock, and the HTTP transport over loopback.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod fixture;

mod batches;
mod definition;
mod delivery;
mod failures;
mod transport;

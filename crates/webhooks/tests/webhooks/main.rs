//! Delivery over a shard in memory with a paused clock, and the HTTP transport over loopback.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod chat;
mod files;
mod fixture;

mod batches;
mod decisions;
mod definition;
mod deletions;
mod delivery;
mod failures;
mod notifying;
mod returned;
mod transport;

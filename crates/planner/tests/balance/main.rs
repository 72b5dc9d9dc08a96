//! The balancer and the ring's planner together, on simulated clusters.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod disks;
mod loads;
mod membership;
mod owners;
mod world;

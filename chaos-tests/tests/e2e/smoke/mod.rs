//! The process tests of `make verify`: few, and independent of the machine's speed.
//!
//! Their clusters have relaxed timers. They wait for conditions, never for a fixed time, and assert no latency.

mod access;
mod apps;
mod backups;
mod balancer;
mod clients;
mod customers;
mod failover;
mod file_commands;
mod input;
mod interface;
mod lives;
mod reading;
mod redirects;
mod releases;
mod reload;
mod room_commands;
mod start_up;
mod tls;
mod views;

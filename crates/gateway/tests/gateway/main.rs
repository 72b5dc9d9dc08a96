//! Gateways over a cluster in memory, seen from outside: by the sockets and the HTTP of clients.
//!
//! Every test runs on paused time (`common/clock.rs`): a sleep is an exact step of that clock, and computing takes no time.

#![allow(clippy::unwrap_used, reason = "allowed in tests; clippy knows only functions with #[test] as such")]

mod admin;
mod admission;
mod app_arrivals;
mod app_calls;
mod app_edits;
mod app_grants;
mod app_streams;
mod apps;
mod auth;
mod bad_input;
mod bulk;
mod centrifuge;
mod closing;
mod common;
mod conformance;
mod connections;
mod crowd;
mod cursors;
mod deleted;
mod disk_full;
mod drain;
mod edits;
mod events;
mod fallback;
mod ghosts;
mod grants;
mod handover;
mod heartbeat;
mod holds;
mod lagging;
mod limits;
mod links;
mod lives;
mod long_replies;
mod marks;
mod metrics;
mod moved;
mod options;
mod pages;
mod pipelined;
mod placement;
mod presence;
mod proofs;
mod quotas;
mod rates;
mod relay;
mod rest;
mod room_socket;
mod rooms;
mod routes;
mod session;
mod sessions;
mod signals;
mod slow_links;
mod tells;
mod traces;
mod transfer;
mod transports;
mod trimming;
mod unread;
mod views;
mod zombie;

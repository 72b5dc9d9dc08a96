//! The node that a client is connected to, whichever nodes own its rooms.
//!
//! [`ClientNode::connect`] connects a long-lived client. Its [`Connection`] sends commands through a pipeline for each room, which keeps
//! their order across changes of owner. Replies and pushes come out of its [`Deliveries`].
//!
//! Absent here: rows and log commands, which only the owner knows; frames and HTTP.

// One client.
mod client;
mod connection;
mod file_transfers;
mod pipeline;

// What all clients of a node share.
mod draining;
mod following;
mod isolation;
mod limits;
mod mirrors;
mod node;
mod rebalance;
mod summaries;
mod tenures;

pub use client::{Claim, Client, Deliveries, Delivery, Refusal, Scope};
pub use connection::{BACKGROUND_HEARTBEAT_MS, Connection, Ended, HEARTBEAT_MS, Received, Setup};
pub use draining::Draining;
pub use file_transfers::{Credential, Download, Upload};
pub use node::ClientNode;

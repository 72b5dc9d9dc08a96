//! The client edge of a node: HTTP and WebSocket on one port, fan-out, and the way to rooms of other nodes.
//!
//! Each module uses only those below it in this list:
//!
//! - `serve`: accepts connections. `http`: plain HTTP and handshakes.
//! - `socket`: frames in, frames out.
//! - `lane`: one room for one client. Its commands go to the room's owner, here or at another node.
//! - `subscription`: what a client gets of a room, from its position in the log on.
//! - `courier`: brings what apps have told, and what operators did, to the rooms that it is for.
//! - `room`: commands on rooms that this node owns.
//! - `edge`: what all requests and sockets share.
//! - `relay`: the ways to other nodes. `route`: where a room is. `app`: what a room's app makes of what is published.
//! - `hub`: from the apply thread to subscribers.
//! - `identity`: who a client is, and what it may do. `limits`: how much it may ask for. `audit`: what operators did.
//! - `metrics`, `config`, `host`: the cluster as the gateway sees it.
//!
//! Connections come encrypted or not from `roomkeeper_cluster::Listener`; nothing here knows which.

mod app;
mod audit;
mod config;
mod courier;
mod edge;
mod failure;
pub mod host;
mod http;
mod hub;
mod identity;
mod lane;
mod limits;
mod metrics;
mod origins;
mod relay;
mod room;
mod route;
mod serve;
mod socket;
mod subscription;

pub use audit::{Act, AuditEvent, AuditRecord, LeftOut, Note};
pub use config::{ConfigError, GatewayConfig, RateLimits, RoomDefaults};
pub use edge::is_in_client_task;
pub use http::Parameters;
pub use hub::Hub;
pub use identity::{AUTHORIZATION_FIELD, Access, Fetch, ask_provider};
pub use serve::{Drain, Gateway};

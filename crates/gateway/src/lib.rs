//! The transports of a node: HTTP and WebSocket for clients, and the admin API for operators.
//!
//! Each transport turns its requests into operations of the crates `client-node` and `owner`, and their results into responses or frames. Absent here:
//! where a room is, the order of publishes, fan-out.
//!
//! - `serve`: accepts connections. `routes`: every path of the client port.
//! - `admin`: the admin API, and who may use it.
//! - `socket`: WebSocket handshakes and frames.
//! - `events`: one room as server-sent events. `fallback`: a socket's frames over plain HTTP. `sse`: the format of both.
//! - `centrifuge`: Centrifuge's socket and Centrifugo's API.
//! - `files`: uploads and downloads.
//! - `follower`: a subscription that the node keeps up for its client.
//! - `link`: the links of other nodes, and their channels.
//! - `http`: the REST forms of commands, credentials, redirects.
//! - `edge`, `centrifuge_table`, `fallback_table`, `origins`, `metrics`: what all transports share.

pub mod admin;
mod centrifuge;
mod centrifuge_table;
mod edge;
mod events;
mod fallback;
mod fallback_table;
mod files;
mod follower;
mod http;
mod link;
mod metrics;
mod origins;
mod routes;
mod serve;
mod socket;
mod sse;

pub use centrifuge::CentrifugeConfig;
pub use serve::{Drain, Gateway};

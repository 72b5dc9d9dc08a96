//! A multiplexed socket's JSON frames over plain HTTP, for networks without WebSockets.
//!
//! Nothing is kept for a replay: after a lost request or response the connection ends, and the client resumes as after a broken socket.
//!
//! - `connection`: from `hello` to the end.
//! - `requests`: the requests that carry a connection's key.
//! - `output`: deliveries as events.

mod connection;
mod output;
mod requests;

pub(crate) use connection::open;
pub(crate) use requests::{close, poll, send};

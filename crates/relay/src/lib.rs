//! The client for other nodes' gateways.
//!
//! [`Peers`] reaches a room's owner in two ways. A single request goes over pooled HTTP connections. Commands that must keep their
//! order, and pushes, go over a [`RelaySocket`]. Everything is signed as relayed, and the receiver never relays it again.
//!
//! Absent here: which node to ask, and when to try again. The crate `rooms` decides that.

mod commands;
mod connect;
mod http;
mod socket;

pub use self::http::{
    CAUSE_HEADER, Forwarded, Misdirected, OwnerElsewhere, Peers, RELAY_HEADER, RelayError, Relayed,
    TIMEOUT_HEADER, USER_HEADER,
};
pub use commands::{APP_FAILED, Failure};
pub use connect::{Directory, PeerAddress};
pub use socket::{Done, FRAME_MAX, Listener, Protobuf, RelaySocket, socket_url};

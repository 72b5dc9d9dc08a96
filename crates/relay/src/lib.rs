//! The client for other nodes' gateways.
//!
//! [`Peers`] sends single requests to a room's owner, and opens a [`Channel`] for commands that must keep their order, and for pushes.
//! Both travel on the [`link`]s to that node.
//! Everything is signed as relayed, and the receiver never relays it again.
//!
//! Absent here: which node to ask, and when to try again. The crates `host` and `owner` decide that.

mod across;
mod blocks;
mod channel;
mod commands;
mod connect;
mod exchange;
mod files;
pub mod frames;
pub mod link;
mod outcome;
mod peers;
mod searched_rooms;

pub use blocks::BLOCK_COPIES_PATH;
pub use channel::Channel;
pub use commands::{APP_FAILED, Failure};
pub use connect::{Destination, Directory, PeerAddress, RELAY_HEADER, socket_url};
pub use exchange::{Done, Listener};
pub use frames::FRAME_MAX;
pub use outcome::{Misdirected, OwnerElsewhere, RelayError, Relayed, ResponseBody};
pub use peers::{
    CAUSE_HEADER, CLIENT_HEADER, CONNECTION_HEADER, Forwarded, Peers, TIMEOUT_HEADER, USER_HEADER,
};
pub use searched_rooms::SEARCHED_ROOMS_PATH;

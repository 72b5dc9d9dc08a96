//! Who a client is, and what it may do, whatever its transport.
//!
//! [`Access`] verifies tokens, follows the keys that providers publish, signs people in at a provider, and lets nodes vouch for
//! clients to each other. A [`Principal`] is the identity of one connection over time. [`check`] authorizes a command.
//!
//! The formats of tokens and scopes are in the pure crate `auth`.

mod access;
mod client_secret;
mod permissions;
mod principal;
mod sign_in;
mod tokens;

use roomkeeper_auth::Identity;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_types::{NodeId, RoomName, UserId};

pub use access::{Access, Hop, KeyFollower};
pub use client_secret::AUTHORIZATION_FIELD;
pub use permissions::{check, check_uploader, is_of_another, required_actions};
pub use principal::{HelloError, Principal};
pub use sign_in::{ClientChoice, Grant, ProviderResponse, SignIn};
pub use tokens::{Fetch, ask_provider};

/// The identity of a node that follows rooms for its clients, whose rights it has checked.
#[must_use]
pub fn node_identity(node: NodeId) -> Identity {
    // Without control characters, and short.
    Identity::of_node(format!("node {}", node.0).parse().unwrap_or_else(|_| UserId::anonymous()))
}

/// The answer to every invalid token.
#[must_use]
pub fn invalid() -> Error {
    Error::new(ErrorCode::Unauthorized, "the token is not valid")
}

/// The session's room is deleted, or will be in a moment.
#[must_use]
pub fn session_over() -> Error {
    Error::new(ErrorCode::Gone, "the session is over: begin a new one")
}

/// A token is needed, and there is none.
#[must_use]
pub fn missing() -> Error {
    let text = "a token is needed: in hello, as `Authorization: Bearer …`, or as a subprotocol";
    Error::new(ErrorCode::Unauthorized, text)
}

/// The client is not allowed to do that, whether the room exists or not.
#[must_use]
pub fn forbidden(room: &RoomName) -> Error {
    Error::new(ErrorCode::Forbidden, format!("this is not allowed in room {room}"))
}

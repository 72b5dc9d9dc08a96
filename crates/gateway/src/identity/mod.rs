//! Who a client is, and what it may do.
//!
//! [`Access`] has the settings: the keys of tokens, and how nodes vouch for clients to each other. [`tokens`] follows the keys that
//! providers publish, [`sign_in`] gets tokens of providers for people with a [`client_secret`],
//! [`request`] identifies the client of a request or handshake,
//! [`Who`] is the identity of a socket's client, and [`needs`] has the action that each command needs.

mod access;
mod client_secret;
mod needs;
mod request;
mod sign_in;
mod tokens;
mod who;

use roomkeeper_auth::Identity;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_types::{NodeId, RoomName, UserId};

pub use access::Access;
pub(crate) use access::Way;
pub use client_secret::AUTHORIZATION_FIELD;
pub(crate) use needs::{check, is_of_another};
pub(crate) use request::{Caller, Credentials, RELAY_HEADER, USER_HEADER, bearer, said, session_token};
pub(crate) use sign_in::{Answer, Choice, SignIn};
pub use tokens::{Fetch, ask_provider};
pub(crate) use who::{HelloError, Who};

/// The identity of a node that follows rooms for its clients, whose rights it has checked.
pub(crate) fn node_identity(node: NodeId) -> Identity {
    // Without control characters, and short.
    Identity::of_node(format!("node {}", node.0).parse().unwrap_or_else(|_| UserId::anonymous()))
}

/// The answer to every invalid token.
fn invalid() -> Error {
    Error::new(ErrorCode::Unauthorized, "the token is not valid")
}

/// The session's room is deleted, or will be in a moment.
pub(crate) fn session_over() -> Error {
    Error::new(ErrorCode::Gone, "the session is over: begin a new one")
}

/// A token is needed, and there is none.
fn missing() -> Error {
    let text = "a token is needed: in hello, as `Authorization: Bearer …`, or as a subprotocol";
    Error::new(ErrorCode::Unauthorized, text)
}

/// The client is not allowed to do that, whether the room exists or not.
pub(crate) fn forbidden(room: &RoomName) -> Error {
    Error::new(ErrorCode::Forbidden, format!("this is not allowed in room {room}"))
}

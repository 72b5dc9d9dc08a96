//! Plain HTTP: the REST forms of the commands, and the handshakes of the sockets.

mod answer;
mod commands;
mod deliver;
mod keep_alive;
mod proofs;
mod redirect;
mod request;
mod router;
mod sessions;
mod show;
mod sign_in;
mod sockets;

pub(crate) use keep_alive::HeadTimer;
pub use router::Parameters;
pub(crate) use router::{admin, client, health, word_refusal};

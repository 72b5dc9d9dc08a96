//! Centrifuge's client protocol, and its translation into ours. `docs/centrifuge.md` has the mapping.
//!
//! - [`wire`], [`Encoding`]: its messages, in JSON and protobuf.
//! - [`codes`]: its errors and close codes.
//! - [`channel`]: channels as rooms.
//! - [`publication`]: items as publications, and publishes as ours.
//! - [`backlog`]: the publications that a subscriber has missed.
//! - [`history`], [`presence`], [`rpc`]: its requests as commands, which a [`Runner`] runs.
//! - [`api`]: the requests of Centrifugo's HTTP API. [`order`]: those that act on sockets. [`batch`]: several in one body.
//!
//! Pure: sockets, tokens and subscriptions are in the gateway.

pub mod api;
pub mod backlog;
pub mod batch;
pub mod channel;
pub mod codes;
mod edits;
mod encoding;
pub mod history;
pub mod order;
pub mod presence;
pub mod publication;
pub mod rpc;
mod runner;
pub mod wire;

pub use encoding::Encoding;
pub use runner::Runner;

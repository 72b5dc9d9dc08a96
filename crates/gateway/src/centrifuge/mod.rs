//! Centrifuge's client protocol and Centrifugo's HTTP API, as clients of a [`Connection`](roomkeeper_client_node::Connection). The crate
//! `centrifuge` has the messages and their translation.
//!
//! ```text
//! socket ⇄ session ⇄ subscription, calls ⇄ commands ⇄ connection
//!             ↑                       api ⇄ commands ⇄ connection
//!             └──── centrifuge_table ← nodes ← api
//! ```

mod api;
mod calls;
mod commands;
mod config;
mod input;
mod nodes;
mod output;
mod rights;
mod session;
mod socket;
mod subscribing;
mod subscription;

pub(crate) use api::{API_KEY_HEADER, call, call_older};
pub(crate) use config::Centrifuge;
pub use config::CentrifugeConfig;
pub(crate) use nodes::link_paths;
pub(crate) use socket::accept;

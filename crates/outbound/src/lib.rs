//! How a node reaches the operator's HTTP services. Webhooks and calls share this client and this retry policy.

mod client;
mod endpoint;
pub mod retry;

pub use client::{Client, Proxy, describe};
pub use endpoint::Endpoint;

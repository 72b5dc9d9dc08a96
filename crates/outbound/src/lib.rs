//! How a node reaches the operator's HTTP services. Webhooks, calls and checks share this client, retry policy and signature.

mod client;
mod endpoint;
pub mod retry;
mod signature;

pub use client::{Client, Proxy, describe};
pub use endpoint::Endpoint;
pub use signature::{Secret, SignedRequest};

//! Load generators, benchmarks and chat log replay. All of them use the public client.
//!
//! - [`suite`]: the benchmarks of `roomkeeper bench`.
//! - [`replay`]: plays chat logs into rooms and verifies the result, for `roomkeeper replay`.
//! - [`publish`], [`follow`], [`read_back`]: publishers, subscribers and replica checks, also used by chaos-tests.
//! - [`times`], [`numbers`]: latency percentiles and number formatting.
//!
//! This crate returns reports and never prints them: they may contain untrusted text, which the caller must escape.

#![deny(clippy::print_stdout, clippy::print_stderr)]

pub mod follow;
pub mod numbers;
pub mod publish;
pub mod read_back;
pub mod replay;
pub mod suite;
pub mod times;

use roomkeeper_client::protocol::Codec;
use roomkeeper_client::types::MessageId;

/// The subprotocol to speak.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum CodecArg {
    /// JSON in text frames
    Json,
    /// Protobuf in binary frames
    Proto,
}

impl From<CodecArg> for Codec {
    fn from(arg: CodecArg) -> Self {
        match arg {
            CodecArg::Json => Self::Json,
            CodecArg::Proto => Self::Proto,
        }
    }
}

/// A room name prefix that is unique to this run, such as `bench-3f2a9c01d4e7`.
fn unique_prefix(command: &str) -> String {
    let id = MessageId::generate().to_string();
    format!("{command}-{}", id.rsplit('-').next().unwrap_or_default())
}

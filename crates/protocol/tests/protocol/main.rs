//! What clients and nodes say to each other, through the public face of the crate. One program: each one compiles the codecs anew.

#![allow(clippy::unwrap_used, reason = "allowed in tests; clippy knows only functions with #[test] as such")]

mod bad_publishes;
mod bad_requests;
mod causes;
mod common;
mod conversations;
mod edits;
mod files;
mod golden_json;
mod grants;
mod heartbeats;
mod never_panics;
mod pages;
mod readable_data;
mod round_trip;
mod search;
mod summaries;
mod tolerance;
mod whole_numbers;

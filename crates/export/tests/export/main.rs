//! The format of exports, and what importing one does to a shard's rows.

#![allow(clippy::unwrap_used, reason = "allowed in tests; clippy knows only functions with #[test] as such")]

mod conversation;
mod files;
mod format;
mod import;
mod removals;
mod shard;

/// Has every kind of line. Every release must read it, so it never changes.
const VERSION_1: &str = include_str!("version-1.jsonl");
const ROOM: &str = "quiz:1";

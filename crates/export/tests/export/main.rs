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

/// A sample of an open room as this release writes it. Earlier ones had other versions, and left its access out.
fn with_access(sample: &str) -> String {
    let sample = sample.replacen(r#"{"export":{"version":1,"#, r#"{"export":{"version":3,"#, 1);
    sample.replacen(r#""proofs":true"#, r#""proofs":true,"access":"token""#, 1)
}

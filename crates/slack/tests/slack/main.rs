//! Converting generated exports. Each result passes through the reader of imports.

#![allow(clippy::unwrap_used, reason = "allowed in tests; clippy knows only functions with #[test] as such")]

mod archives;
mod export;
mod messages;

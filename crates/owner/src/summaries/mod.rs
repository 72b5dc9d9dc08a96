//! Watched summaries: each user's unread count and the last message of a room. `docs/reading.md` describes them.
//!
//! A watched summary is a **line**, and lives at its client's node. That node follows each shard that it needs over one stream, also if
//! it owns the shard. The owner tells it once how a room has changed, and the node advances all its lines from that. Only where that is
//! not enough does the node ask for a user's position. The owner keeps nothing for a line.
//!
//! - `wire`: the requests and reports on the stream.
//! - `reporter` serves the streams, `intake` takes their requests, and `reported` decides which room is due.
//! - `reading` runs the jobs of those rooms, `compute` makes their reports, and `parts` reads the rows.
//! - `conversation`: what a room with `meta` or receipts adds for all its users. Other rooms pay nothing for it.

mod blockers;
mod compute;
mod conversation;
mod intake;
mod parts;
mod reading;
mod reported;
mod reporter;
pub mod schedule;
mod user_filter;
pub mod value;
pub mod wire;

pub(crate) use conversation::read_meta;
pub(crate) use parts::read_once;
pub(crate) use reporter::Reporters;

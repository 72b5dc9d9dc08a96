//! Watched summaries: each user's unread count and the last message of a room. `docs/reading.md` describes them.
//!
//! A watched summary is a **line**, and lives at its client's node. That node follows each shard that it needs over one stream, also if
//! it owns the shard. The owner tells it once how a room has changed, and the node advances all its lines from that. Only where that is
//! not enough does the node ask for a user's position. The owner keeps nothing for a line.
//!
//! - `wire`: the requests and reports on the stream.
//! - `value`: a summary, made of the room's part and the user's.
//! - `schedule`: the order in which rooms get their turn, on both sides.

pub mod schedule;
pub mod value;
pub mod wire;

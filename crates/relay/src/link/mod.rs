//! Links: the connections on which one node relays to another, two for each ordered pair of nodes.
//!
//! A link begins as an HTTP/1.1 upgrade at [`LINK_PATH`], and then carries HTTP/2. A single request is one of its streams. So is a
//! channel: a `POST` to [`CHANNEL_PATH`] with [frames] in both bodies. Each stream has its own flow-control window, and long bodies
//! travel in pieces of 16 KiB, so a stalled client or a long reply delays no other stream.

mod coalesce;
mod dial;
mod liveness;
mod streams;
mod window;

pub use crate::exchange::Lane;
pub use crate::frames;
pub use coalesce::coalesce;
pub(crate) use dial::Links;
pub use liveness::silence;
pub(crate) use liveness::{CHECK_EVERY, is_lost};
pub(crate) use streams::{ChannelStream, call, exchange_frames};

/// Where a link begins.
pub const LINK_PATH: &str = "/v1/link";
/// The protocol that its `Upgrade` header names.
pub const PROTOCOL: &str = "roomkeeper-link";
/// Where a channel begins, on a link only.
pub const CHANNEL_PATH: &str = "/v1/channel";
/// Where a node mirrors a shard, whose number is the next segment. On a link only.
pub const MIRRORS_PATH: &str = "/v1/mirrors";
/// Where a node follows the summaries of a shard, whose number is the next segment. On a link only.
pub const SUMMARIES_PATH: &str = "/v1/summaries";
/// Where a node sends a step of an upload or a download, in the room of the next segment. On a link only.
pub const FILES_PATH: &str = "/v1/files";

/// The window of a whole link: the largest that HTTP/2 allows, so that only the windows of its streams limit them. Only feeds arrive
/// under a smaller one, which `window` sizes.
pub const LINK_WINDOW: u32 = (1 << 31) - 1;

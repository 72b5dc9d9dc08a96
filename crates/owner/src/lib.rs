//! A room's owner, and the way to it.
//!
//! - [`Rooms::call`] runs one operation at the room's owner, on this node or another, under one deadline.
//! - A [`RoomHandle`] takes one sender's commands in order. [`Rooms::serve_channel`] brings it those of a sender at another node.
//! - [`Rooms::feed_mirror`] and [`Rooms::report_summaries`] serve the nodes that follow a shard.
//!
//! Absent here: connected clients, which the crate `client-node` keeps; what both sides use, which is in `host`, `limits` and
//! `delivery`; exports, imports and the trash; frames, HTTP, and the code of apps.

// The operations.
mod audit_writer;
mod background;
mod channel;
mod feeder;
mod file_steps;
mod handle;
mod opened;
mod single;

mod call;

// Commands on the rooms that this node owns.
mod local;

mod blocks;
mod new_room;
mod relaying;

// The state that all rooms of a node share, and its parts.
mod parts;
mod rooms;

mod app_runtime;
pub mod audit;
mod checks;
mod file_place;
mod search;
mod summaries;
mod tails;

pub use app_runtime::AppRuntime;
pub use call::{Attempt, Call, CallError};
pub use checks::{Check, CheckAnswer, Checks};
pub use file_place::{FilePlace, folder_prefix};
pub use handle::{Respond, RoomHandle};
pub use local::{
    Cursor, LocalRoom, Notifications, Proven, RowsQuery, VisibleRoom, Wanted, check_app,
    check_proofs_enabled, current_view, publish_of, unexpected,
};
pub use relaying::FORMER_OWNER_GRACE;
pub use rooms::{Rooms, is_in_client_task};
pub use search::{SearchConfig, SearchPage, Searches};
pub use single::SingleCommand;

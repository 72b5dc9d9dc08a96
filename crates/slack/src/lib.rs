//! Converts an export of Slack into one file for each room, in the format that `room import` reads.
//!
//! A [`Workspace`] lists the conversations of an archive, and converts one at a time in bounded memory. Ids derive from Slack's, so a
//! later export repeats those of an earlier one, and an append skips them.
//!
//! Absent here: the network. The caller fetches files, and sends the result to a cluster.

mod archive;
mod conversation;
mod convert;
mod emoji;
mod files;
mod message;
mod report;
mod room_file;
mod text;
mod users;
mod workspace;

pub use archive::Error;
pub use conversation::{Conversation, Kind};
pub use files::{Fetched, FileSource};
pub use report::{Omission, Report};
pub use workspace::Workspace;

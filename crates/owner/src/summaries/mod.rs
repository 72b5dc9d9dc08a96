//! The owner's side of [watched summaries](roomkeeper_delivery::summaries): tells each following node how its rooms have changed.
//!
//! - `reporter` serves the streams, `intake` takes their requests, and `reported` decides which room is due.
//! - `reading` runs the jobs of those rooms, `compute` makes their reports, `parts` reads the rows, and `follower` leaves out what a node has.
//! - `conversation`: what a room with `meta` or receipts adds for all its users. Other rooms pay nothing for it.

mod blockers;
mod compute;
mod conversation;
mod follower;
mod intake;
mod parts;
mod reading;
mod reported;
mod reporter;

pub(crate) use conversation::read_meta;
pub(crate) use parts::read_once;
pub(crate) use reporter::Reporters;

//! The peer port: accepts other nodes' connections, answers their requests, and issues and renews their certificates.

pub(crate) mod certificates;
pub(crate) mod enrol;
pub(crate) mod handler;
mod invitation_id;
pub(crate) mod join_line;
pub(crate) mod port;

//! The messages that nodes exchange outside Raft. The module `server` answers them.

pub(crate) mod checks;
pub(crate) mod message;
pub(crate) mod payload;

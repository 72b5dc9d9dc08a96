//! The messages that nodes exchange outside Raft. The module `server` answers them.

pub(crate) mod message;
pub(crate) mod payload;
pub(crate) mod records;
pub(crate) mod verification;

//! The data directory: its lock, its free space, and the positions that other nodes have reported.

pub(crate) mod datadir;
pub(crate) mod event_file;
pub(crate) mod peer_positions;
pub(crate) mod restoring;
pub(crate) mod space;

//! The free space of the data directory, and restores into it. The crate `datadir` opens it.

pub(crate) mod restoring;
pub(crate) mod space;

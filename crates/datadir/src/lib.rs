//! A node's data directory: its lock, its two databases, its events, and the positions that other nodes have reported.
//!
//! Absent here: the contents of the databases (storage), the identity file (meta), and free space and restores (cluster).

mod directory;
mod error;
pub mod event_file;
pub mod last_run;
mod peer_positions;

pub use directory::{
    BOOTSTRAP_FILE, DATABASES, DataDir, LOCK, LOST_AND_FOUND, RESTORED, SEARCH_FILTERS, TOKEN_KEYS,
    UNFINISHED_RESTORE, has_format_5, take_lock,
};
pub use error::DataDirError;
pub use peer_positions::{Memory, RememberedPositions};

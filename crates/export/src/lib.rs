//! The file format of an exported room: JSON Lines with a header, one line per record, and a trailer.
//!
//! [`Writer`] turns a shard's rows into such a file, whether they are a node's or a backup's. [`Reader`] turns the file into the
//! records of [`roomkeeper_room::transfer`]. Neither does I/O, and both need bounded memory.
//!
//! A stored format: every release reads all earlier versions. `docs/export.md` describes the lines, and `tests/` keeps a sample.

mod attributes;
mod lines;
mod read;
pub mod removals;
mod segment;
mod spool;
mod times;
mod write;

pub use read::{Error, Part, Reader};
pub use segment::{SealedPiece, Segment};
pub use spool::Spool;
pub use write::{Writer, error_line};

/// The media type of an export.
pub const MEDIA_TYPE: &str = "application/x-ndjson";

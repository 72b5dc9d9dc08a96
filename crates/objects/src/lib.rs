//! Reaches S3 for backups and files, and keeps the pieces of files there.
//!
//! An [`S3Place`] opens a [`Bucket`]. A [`FileStore`] encrypts each piece with its file's key, and sweeps the folders that no row names.

// The connection, which backups share.
mod place;
mod s3;
mod transport;

// Files.
mod error;
mod heartbeat;
mod inventory;
mod queue;
mod seal;
mod shared_reads;
mod store;
#[cfg(test)]
mod store_test;
mod sweep;
#[cfg(test)]
mod sweep_test;

pub use error::Error;
pub use heartbeat::{ClusterFolder, Heartbeat, Lease};
pub use inventory::Inventory;
pub use place::{Bucket, S3Place};
pub use s3::{Credentials, Unavailable, Usage, demands_checksum, reason};
pub use store::{FileStore, PIECE_BYTES_MAX};
pub use sweep::Swept;

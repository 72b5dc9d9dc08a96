//! Uploads and downloads at the client's node. Each is a series of short steps at the room's owner, so it outlasts that owner.
//!
//! This node watches the client's token, and talks to S3. The owner checks grants and tickets, and holds the embedded bytes.
//!
//! - `upload`, `pieces`: an upload, and how its body is cut.
//! - `download`: a file, read piece by piece.

mod download;
mod pieces;
mod upload;

use roomkeeper_host::errors;
use roomkeeper_objects::FileStore;
use roomkeeper_owner::Rooms;
use roomkeeper_protocol::{Cause, Error, ErrorCode};

pub use download::{Credential, Download};
pub use upload::Upload;

/// The store for a file that has a folder.
fn required_file_store(rooms: &Rooms) -> Result<FileStore, Error> {
    rooms.file_store().ok_or_else(|| {
        Error::new(
            ErrorCode::Unavailable,
            "the file is in S3, but this node lacks files.place or its credentials",
        )
    })
}

/// The client's error when S3 fails. The reason names the bucket, so it is only logged.
fn storage_failed(error: &roomkeeper_objects::Error) -> Error {
    tracing::warn!(%error, "the storage of files failed");
    match error.is_lost() {
        true => errors::file_lost(),
        false => {
            Error::caused_by(Cause::FileStorageUnavailable, "the storage of files is unavailable; try again")
        }
    }
}

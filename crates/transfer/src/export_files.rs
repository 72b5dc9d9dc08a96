//! Reads the pieces of files from S3 for the exports of rooms and users.

use bytes::Bytes;
use roomkeeper_export::SealedPiece;
use roomkeeper_owner::Rooms;
use roomkeeper_protocol::{Error, ErrorCode};

/// The piece's decrypted bytes. Only admins export, so an error may name the bucket.
///
/// # Errors
/// `internal`: the object is lost, or this node has no place for files; `unavailable`: S3 fails.
pub async fn read_for_export(rooms: &Rooms, piece: &SealedPiece) -> Result<Bytes, Error> {
    let SealedPiece { file, key, name, position, .. } = piece;
    let Some(store) = rooms.file_store() else {
        let text = format!("file {file} is in S3, but the room's owner lacks files.place or its credentials");
        return Err(Error::new(ErrorCode::Internal, text));
    };
    store.get(name, &key.0, *position).await.map_err(|error| {
        if error.is_lost() {
            let text =
                format!("file {file} is lost: {error}. Restore that object, or redact the file's message");
            Error::new(ErrorCode::Internal, text)
        } else {
            Error::new(ErrorCode::Unavailable, format!("file {file} cannot be read: {error}"))
        }
    })
}

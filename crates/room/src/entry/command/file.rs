//! The command that uploads a file, its limits and its refusals. It needs format 5.

use std::fmt;

use bytes::Bytes;
use roomkeeper_types::{AppName, FileId, LifeId, RoomName, THUMBNAIL_BYTES_MAX, UserId};

use super::RoomOptions;

/// Bytes of each embedded piece of a file, except its last one. Part of the stored format: never change it.
pub const PIECE_BYTES: usize = 64 << 10;
/// Most embedded bytes of one append, or of one record of an import. Replicas agree on it: never change it.
pub const APPEND_BYTES_MAX: usize = 1 << 20;
/// Most bytes of a file in one object. Replicas agree on it: never change it.
pub const OBJECT_BYTES_MAX: u32 = 4 << 20;
/// Most pieces of a file. Replicas agree on it: never change it.
pub const PIECES_MAX: u32 = 10_000;
/// An upload that is not attached expires after so long without new bytes: 24 hours. Replicas agree on it: never change it.
pub const UPLOAD_IDLE_MS: u64 = 24 * 60 * 60 * 1000;

/// Carry out a step of an upload. Except to drop it, the sender needs `publish`, and must not be restricted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upload {
    /// The room.
    pub room: RoomName,
    /// Only this life of it.
    pub life: Option<LifeId>,
    /// The uploader.
    pub from: UserId,
    /// Whether the uploader needs no grant.
    pub is_exempt: bool,
    /// The upload.
    pub id: FileId,
    /// What to do.
    pub step: UploadStep,
}

/// A step of an upload. Each may be repeated after an unknown outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UploadStep {
    /// Create the upload. If the uploader has one of this id and size, that stays as it is, with its first key and folder.
    Begin(NewUpload),
    /// Add bytes at the end. A piece that begins before the end stores nothing, and counts as a duplicate.
    Append(Piece),
    /// Remove the upload, unless it is attached.
    Drop,
}

/// An upload to create.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewUpload {
    /// The bytes that the file will have.
    pub size: u64,
    /// Random, because applying has no randomness.
    pub key: FileKey,
    /// The whole name of the folder for its objects. `None`: its bytes are embedded.
    pub folder: Option<String>,
    /// What it may not exceed.
    pub limits: UploadLimits,
    /// As [`Publish::create`](crate::Publish::create).
    pub create: Option<RoomOptions>,
    /// As [`Create::placed`](crate::Create::placed).
    pub placed: bool,
    /// The app of a room that this creates.
    pub app: Option<AppName>,
}

/// The limits for a new upload. They are settings of the shard's owner, which applying may not read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UploadLimits {
    /// Bytes of the file.
    pub file_bytes: u64,
    /// Unattached uploads of one user in the shard.
    pub uploads_per_user: u32,
    /// Embedded bytes of those. One file with its thumbnail may have more.
    pub embedded_bytes_per_user: u64,
    /// Embedded bytes of the shard. The whole file must fit beside them. The owner checks each piece again.
    pub embedded_bytes_per_shard: u64,
}

/// The secret of one file, which seals its objects and authenticates its tickets. `Debug` does not show it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct FileKey(pub [u8; 32]);

impl fmt::Debug for FileKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FileKey(..)")
    }
}

/// A range of a file's bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Piece {
    /// The number of bytes before it.
    pub position: u64,
    /// Its bytes, or where they are.
    pub content: PieceContent,
}

/// Where the bytes of a piece are. All pieces of a file are of one kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PieceContent {
    /// In the shard.
    Embedded(Bytes),
    /// In a sealed object.
    Object {
        /// Its whole name: the file's folder, a slash, and more.
        name: String,
        /// The bytes of the file that it holds.
        size: u32,
    },
}

impl Piece {
    /// The bytes of the file that it holds.
    #[must_use]
    pub fn size(&self) -> u64 {
        match &self.content {
            PieceContent::Embedded(bytes) => bytes.len() as u64,
            PieceContent::Object { size, .. } => u64::from(*size),
        }
    }
}

/// Why an upload cannot be created, continued, dropped or attached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UploadError {
    /// It does not exist, or belongs to another user (not found). SDKs know it by its first two words.
    #[error("no upload {0} of yours is in this room: upload the file again")]
    Unknown(FileId),
    /// Another user's upload has the id, or one of another size (conflict).
    #[error("upload id {0} is already used by another file of this room: use a new id")]
    IdInUse(FileId),
    /// It belongs to a message (conflict).
    #[error("upload {0} is already attached to a message")]
    Attached(FileId),
    /// A message names it before its last byte has arrived (conflict).
    #[error("upload {file} has only {received} of its {size} bytes: finish it first")]
    Incomplete {
        /// The upload.
        file: FileId,
        /// The bytes that it has.
        received: u64,
        /// The bytes that it needs.
        size: u64,
    },
    /// A message describes it with another size (conflict).
    #[error("upload {file} has {size} bytes, but the message states another size")]
    OtherSize {
        /// The upload.
        file: FileId,
        /// Its size.
        size: u64,
    },
    /// A message names it as a thumbnail (too large).
    #[error("upload {0} is too large for a thumbnail, which has at most {THUMBNAIL_BYTES_MAX} bytes")]
    LargeThumbnail(FileId),
    /// A piece would leave a gap (conflict).
    #[error("the upload continues at byte {received}")]
    Gap {
        /// The bytes that it has.
        received: u64,
    },
    /// A piece is not stored where the upload keeps its bytes, as after the upload was dropped and created again (conflict).
    #[error("the piece belongs to another upload with this id: ask for the offset, and send it again")]
    OtherPlace,
    /// A new upload exceeds the limit for a file (too large).
    #[error("a file has at most {max} bytes")]
    TooLarge {
        /// The limit.
        max: u64,
    },
    /// A new upload, or the files of a publish, exceed the room's `retain_bytes`. They would trim all its messages (too large).
    #[error(
        "the room keeps at most {max} bytes (retain_bytes), so the files of one publish cannot have more"
    )]
    AboveRetention {
        /// The limit.
        max: u64,
    },
    /// A piece ends behind the file's end (too large).
    #[error("the upload was created with a length of {size} bytes, and cannot take more")]
    BeyondEnd {
        /// Its size.
        size: u64,
    },
    /// The upload has as many objects as its size allows (too large).
    #[error(
        "the upload has too many pieces for its size: upload the file again, with more bytes in each request"
    )]
    TooManyPieces,
    /// See [`UploadLimits::embedded_bytes_per_shard`] (storage is full).
    #[error(
        "the room's shard would have more than {max} bytes of files: delete some, raise files.shard_max_bytes, or set files.place"
    )]
    ShardFull {
        /// The limit.
        max: u64,
    },
}

//! Rows of files. From format 5 on.
//!
//! ```text
//! file          version u8 │ uploader │ number u64 │ size u64 │ received u64 │ pieces u32 │ key (32) │ folder? │ state
//! state         0 │ touched u64 │ due u64      or 1 │ offset u64
//! piece         version u8 = 1 │ piece
//! uploads       version u8 = 1 │ count u32 │ (life │ file id (16) │ embedded bytes u64) …
//! file bytes    version u8 = 1 │ embedded bytes u64
//! ```
//!
//! `entry/codec/file.rs` draws folders and pieces. Only the message has a file's name and type. A file has version 1 if it
//! [is reserved](FileRow::is_reserved), and otherwise version 2, from format 6 on.

use bytes::{BufMut, Bytes};
use roomkeeper_types::{FileId, LifeId, Offset, Timestamp, UserId};

use super::{V1, V2, read, read_v1};
use crate::RowsError;
use crate::entry::codec::file::put_folder;
use crate::entry::command::file::{FileKey, Piece, UPLOAD_IDLE_MS};
use crate::entry::wire::{Reader, Reason, WriteExt};

/// Bytes of each upload in a user's list.
const LISTED_LEN: usize = 40;

/// The part of a room's row that counts its files. Attached files count in the room's `bytes` instead of `upload_bytes`.
///
/// ```text
/// next number u64 │ upload bytes u64 │ embedded bytes u64 │ object bytes u64
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FileTallies {
    /// The [number](FileRow::number) of its next file.
    pub next_number: u64,
    /// The bytes that its unattached uploads have received. A staged room has none, and counts the bytes that its files still lack.
    pub upload_bytes: u64,
    /// The counted bytes of its embedded files, attached or not: its part of the shard's sum.
    pub embedded_bytes: u64,
    /// The counted bytes of its files in S3, attached or not.
    pub object_bytes: u64,
}

impl FileTallies {
    pub(super) fn put(self, out: &mut impl BufMut) {
        out.put_u64(self.next_number);
        out.put_u64(self.upload_bytes);
        out.put_u64(self.embedded_bytes);
        out.put_u64(self.object_bytes);
    }

    pub(super) fn read(row: &mut Reader<'_>) -> Result<Self, Reason> {
        Ok(Self {
            next_number: row.u64()?,
            upload_bytes: row.u64()?,
            embedded_bytes: row.u64()?,
            object_bytes: row.u64()?,
        })
    }
}

/// An upload, or the file that it has become.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileRow {
    /// Who uploads it, and who sent its message.
    pub uploader: UserId,
    /// Names its pieces. Unlike an id, a room never uses it again.
    pub number: u64,
    /// Its bytes once it is complete.
    pub size: u64,
    /// The bytes that it has.
    pub received: u64,
    /// The rows that hold them.
    pub pieces: u32,
    /// Its secret.
    pub key: FileKey,
    /// The whole name of the folder with its objects. `None`: its bytes are embedded.
    pub folder: Option<String>,
    /// Whether a message has it.
    pub state: FileState,
    /// Whether its whole size counts before the bytes arrive. That holds for imports, and for uploads that began before format 6.
    pub is_reserved: bool,
}

/// Whether a file belongs to a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileState {
    /// Only its uploader knows it.
    Unattached {
        /// Stamp of the entry that created it, or added its last bytes.
        touched: Timestamp,
        /// Time of its [`DueKind::Upload`](crate::DueKind::Upload) in the due table.
        due: Timestamp,
    },
    /// It belongs to the message at this offset.
    Attached(Offset),
}

impl FileRow {
    /// When it expires unless it gets more bytes. `None` once it is attached.
    #[must_use]
    pub fn expires(&self) -> Option<Timestamp> {
        match self.state {
            FileState::Unattached { touched, .. } => {
                Some(Timestamp(touched.millis().saturating_add(UPLOAD_IDLE_MS)))
            }
            FileState::Attached(_) => None,
        }
    }

    /// What it counts for its room and its shard.
    pub(crate) fn counted_bytes(&self) -> u64 {
        if self.is_reserved { self.size } else { self.received }
    }

    /// The counted bytes that are in the shard.
    pub(crate) fn embedded_bytes(&self) -> u64 {
        if self.folder.is_none() { self.counted_bytes() } else { 0 }
    }

    /// The counted bytes that are in S3.
    pub(crate) fn object_bytes(&self) -> u64 {
        self.counted_bytes() - self.embedded_bytes()
    }

    /// The row's value.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = vec![if self.is_reserved { V1 } else { V2 }];
        out.put_name(self.uploader.as_str());
        out.put_u64(self.number);
        out.put_u64(self.size);
        out.put_u64(self.received);
        out.put_u32(self.pieces);
        out.put_slice(&self.key.0);
        put_folder(&mut out, self.folder.as_deref());
        match self.state {
            FileState::Unattached { touched, due } => {
                out.put_flag(false);
                out.put_time(touched);
                out.put_time(due);
            }
            FileState::Attached(offset) => {
                out.put_flag(true);
                out.put_u64(offset.get());
            }
        }
        out.into()
    }

    /// Reads the value of the row under `key`.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`].
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        read(key, value, V2, |version, row| {
            Ok(Self {
                uploader: row.user()?,
                number: row.u64()?,
                size: row.u64()?,
                received: row.u64()?,
                pieces: row.u32()?,
                key: FileKey(row.array()?),
                folder: row.option(Reader::string)?,
                state: match row.flag()? {
                    false => FileState::Unattached { touched: row.time()?, due: row.time()? },
                    true => FileState::Attached(row.offset()?),
                },
                is_reserved: version == V1,
            })
        })
    }
}

pub(crate) fn encode_piece(piece: &Piece) -> Bytes {
    let mut out = Vec::with_capacity(1 + piece.encoded_len());
    out.put_u8(V1);
    piece.put(&mut out);
    out.into()
}

/// Reads a piece that must exist. Embedded bytes are a slice of `value`.
pub(crate) fn decode_piece(key: &[u8], value: Option<Bytes>) -> Result<Piece, RowsError> {
    let value = value.ok_or_else(|| RowsError::missing(key))?;
    read_v1(key, &value, |row| Piece::read(row, &value))
}

/// An entry in the list of a user's unattached uploads. A user without any has no row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ListedUpload {
    pub(crate) life: LifeId,
    pub(crate) id: FileId,
    /// Its whole size if it is embedded. This limits only its own user.
    pub(crate) embedded_bytes: u64,
}

pub(crate) fn encode_uploads(uploads: &[ListedUpload]) -> Bytes {
    let mut out = vec![V1];
    out.put_list(uploads, |out, upload| {
        out.put_life(upload.life);
        out.put_slice(&upload.id.0);
        out.put_u64(upload.embedded_bytes);
    });
    out.into()
}

pub(crate) fn decode_uploads(key: &[u8], value: Option<Bytes>) -> Result<Vec<ListedUpload>, RowsError> {
    let Some(value) = value else { return Ok(Vec::new()) };
    read_v1(key, &value, |row| {
        row.list(LISTED_LEN, |row| {
            Ok(ListedUpload { life: row.life()?, id: row.file_id()?, embedded_bytes: row.u64()? })
        })
    })
}

pub(crate) fn encode_file_bytes(bytes: u64) -> Bytes {
    [&[V1], &bytes.to_be_bytes()[..]].concat().into()
}

/// A shard without embedded bytes has no row.
pub(crate) fn decode_file_bytes(key: &[u8], value: Option<Bytes>) -> Result<u64, RowsError> {
    value.map_or(Ok(0), |value| read_v1(key, &value, |row| row.u64()))
}

//! What a [`Writer`](crate::Writer) returns: lines, or a piece of a file that its caller must read from S3.

use bytes::Bytes;
use roomkeeper_room::{FileKey, PIECE_BYTES, RowsError};
use roomkeeper_types::FileId;

use crate::lines::Line;

/// The next part of an export.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Segment {
    /// Whole lines, which may be none.
    Lines(Bytes),
    /// Its [lines](SealedPiece::lines) belong here.
    Object(SealedPiece),
}

/// A piece of a file in S3, with what opens it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SealedPiece {
    /// The file.
    pub file: FileId,
    /// The file's key.
    pub key: FileKey,
    /// The object's whole name.
    pub name: String,
    /// The number of bytes before it in the file.
    pub position: u64,
    /// The bytes of the file that it holds.
    pub size: u32,
}

impl SealedPiece {
    /// The lines of a room's export for the object's decrypted bytes. They are as short as those of an embedded file.
    ///
    /// # Errors
    /// The object has another size than its row says.
    pub fn lines(&self, bytes: &[u8]) -> Result<Bytes, RowsError> {
        let Self { file, name, size, .. } = self;
        if bytes.len() != *size as usize {
            return Err(RowsError::Io(format!("{name} has {} bytes instead of {size}", bytes.len()).into()));
        }
        let mut out = Vec::new();
        for (position, chunk) in (self.position..).step_by(PIECE_BYTES).zip(bytes.chunks(PIECE_BYTES)) {
            Line::piece(*file, position, chunk).write(&mut out)?;
        }
        Ok(out.into())
    }

    pub(crate) fn line_count(&self) -> u64 {
        u64::from(self.size).div_ceil(PIECE_BYTES as u64)
    }
}

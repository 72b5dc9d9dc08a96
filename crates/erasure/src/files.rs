//! Reads a room's files for a walk, one row at a time. Each call may get another view of the rows.

use std::ops::ControlFlow;

use bytes::Bytes;
use roomkeeper_export::SealedPiece;
use roomkeeper_room::row::{FileRow, FileState};
use roomkeeper_room::{Piece, PieceContent, Rows, RowsError, Table, read};
use roomkeeper_types::{FileId, LifeId, Offset};
use serde::{Deserialize, Serialize};

/// What a walk finds of a file.
pub(crate) enum FileEntry {
    /// Its pieces follow. An unattached upload has no offset.
    Begin {
        id: FileId,
        offset: Option<Offset>,
        size: u64,
    },
    Embedded {
        id: FileId,
        position: u64,
        bytes: Bytes,
    },
    Object(SealedPiece),
    /// It was removed before its last piece was read.
    Removed(FileId),
}

/// A position in the files of a room.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum FilePosition {
    /// Before the first file with this key or a later one.
    From(Vec<u8>),
    /// In the file with this key.
    Within {
        key: Vec<u8>,
        /// Tells it from a later file with the same id.
        number: u64,
        position: u64,
        is_in_s3: bool,
    },
}

/// The result of one read.
pub(crate) struct FileRead {
    pub(crate) entry: Option<FileEntry>,
    /// `None`: the room has no further files.
    pub(crate) next: Option<FilePosition>,
}

impl FilePosition {
    pub(crate) fn start(life: LifeId) -> Self {
        Self::From(Table::File.of_life(life).start)
    }

    /// Whether the next read may return [`FileEntry::Object`].
    pub(crate) fn is_at_object(&self) -> bool {
        matches!(self, Self::Within { is_in_s3: true, .. })
    }

    /// Reads one file's row or one piece. It skips unfinished uploads, whose bytes still change.
    pub(crate) fn read<R: Rows>(
        self,
        rows: &R,
        life: LifeId,
        is_wanted: impl Fn(&FileRow) -> bool,
    ) -> Result<FileRead, RowsError> {
        match self {
            Self::From(from) => read_file(rows, life, &from, is_wanted),
            Self::Within { key, number, position, .. } => read_piece(rows, life, key, number, position),
        }
    }

    fn at(key: Vec<u8>, file: &FileRow, position: u64) -> Self {
        if position < file.size {
            Self::Within { key, number: file.number, position, is_in_s3: file.folder.is_some() }
        } else {
            Self::after(key)
        }
    }

    fn after(mut key: Vec<u8>) -> Self {
        key.push(0);
        Self::From(key)
    }
}

fn read_file<R: Rows>(
    rows: &R,
    life: LifeId,
    from: &[u8],
    is_wanted: impl Fn(&FileRow) -> bool,
) -> Result<FileRead, RowsError> {
    let mut first = None;
    rows.scan(from, &Table::File.of_life(life).end, &mut |key, value| {
        first = Some((key.to_vec(), FileRow::decode(key, value)));
        ControlFlow::Break(())
    })?;
    let Some((key, file)) = first else { return Ok(FileRead { entry: None, next: None }) };
    let file = file?;
    if file.received < file.size || !is_wanted(&file) {
        return Ok(FileRead { entry: None, next: Some(FilePosition::after(key)) });
    }
    let offset = match file.state {
        FileState::Attached(offset) => Some(offset),
        FileState::Unattached { .. } => None,
    };
    let entry = FileEntry::Begin { id: id_in(&key)?, offset, size: file.size };
    Ok(FileRead { entry: Some(entry), next: Some(FilePosition::at(key, &file, 0)) })
}

fn read_piece<R: Rows>(
    rows: &R,
    life: LifeId,
    key: Vec<u8>,
    number: u64,
    position: u64,
) -> Result<FileRead, RowsError> {
    let id = id_in(&key)?;
    let file = rows.get(&key)?.map(|value| FileRow::decode(&key, &value)).transpose()?;
    let Some(file) = file.filter(|file| file.number == number) else {
        return Ok(FileRead { entry: Some(FileEntry::Removed(id)), next: Some(FilePosition::after(key)) });
    };
    let piece = read::pieces(rows, life, &file, position, 0)?.pop();
    let piece = piece.ok_or_else(|| RowsError::corrupt(&key, "the file lacks a piece"))?;
    let next = FilePosition::at(key, &file, piece.position + piece.size());
    let Piece { position, content } = piece;
    let entry = match content {
        PieceContent::Embedded(bytes) => FileEntry::Embedded { id, position, bytes },
        PieceContent::Object { name, size } => {
            FileEntry::Object(SealedPiece { file: id, key: file.key, name, position, size })
        }
    };
    Ok(FileRead { entry: Some(entry), next: Some(next) })
}

fn id_in(key: &[u8]) -> Result<FileId, RowsError> {
    key.last_chunk().copied().map(FileId).ok_or_else(|| RowsError::corrupt(key, "invalid file id"))
}

//! Reads uploads, attached files and their pieces. The caller checks the reader's rights.

use roomkeeper_types::{Attachment, FileId, LifeId, Offset, UserId};

use crate::entry::command::file::{PIECE_BYTES, Piece};
use crate::message_log::MessageLog;
use crate::row::{FileRow, FileState, decode_file_bytes, decode_piece, decode_uploads};
use crate::tables::keys;
use crate::tables::scan::{Budget, Order, collect};
use crate::tables::table::Table;
use crate::{Rows, RowsError};

/// A file of a stored message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttachedFile {
    /// Its size, key and place.
    pub row: FileRow,
    /// The offset of its message.
    pub offset: Offset,
    /// Its description. For a thumbnail, that of the file which it shows.
    pub attachment: Attachment,
    /// Whether it is the attachment's thumbnail.
    pub is_thumbnail: bool,
}

/// A part of the search for a shard's folders.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Folders {
    /// Their whole names, in no order. May be empty before the search is complete.
    pub names: Vec<String>,
    /// The key at which the search continues, unless it is complete.
    pub next: Option<Vec<u8>>,
}

pub(crate) fn file_row<R: Rows>(rows: &R, life: LifeId, id: FileId) -> Result<Option<FileRow>, RowsError> {
    let key = keys::file(life, id);
    rows.get(&key)?.map(|value| FileRow::decode(&key, &value)).transpose()
}

fn piece<R: Rows>(rows: &R, life: LifeId, file: &FileRow, index: u32) -> Result<Piece, RowsError> {
    let key = keys::piece(life, file.number, index);
    decode_piece(&key, rows.get(&key)?)
}

/// A user's upload, attached or not. `None` for that of another user. Reads one row.
///
/// # Errors
/// The rows could not be read.
pub fn upload<R: Rows>(
    rows: &R,
    life: LifeId,
    user: &UserId,
    id: FileId,
) -> Result<Option<FileRow>, RowsError> {
    Ok(file_row(rows, life, id)?.filter(|file| file.uploader == *user))
}

/// A file or thumbnail, unless it is unknown, unattached or removed. Reads two rows.
///
/// # Errors
/// The rows could not be read.
pub fn file<R: Rows>(rows: &R, life: LifeId, id: FileId) -> Result<Option<AttachedFile>, RowsError> {
    let Some(row) = file_row(rows, life, id)? else { return Ok(None) };
    let FileState::Attached(offset) = row.state else { return Ok(None) };
    let attachment = MessageLog::new(life).item(rows, offset)?.payload.attachment(id);
    let attachment = attachment
        .ok_or_else(|| RowsError::corrupt(&keys::file(life, id), "its message does not describe it"))?;
    Ok(Some(AttachedFile { row, offset, is_thumbnail: attachment.id != id, attachment }))
}

/// Whole pieces of a file, beginning with the one that has the byte at `position`: `max_bytes` of the file, but at least one piece. None
/// from the file's end on. `file` must come from the same view.
///
/// # Errors
/// The rows could not be read, or a piece is missing.
pub fn pieces<R: Rows>(
    rows: &R,
    life: LifeId,
    file: &FileRow,
    position: u64,
    max_bytes: usize,
) -> Result<Vec<Piece>, RowsError> {
    let mut found = Vec::new();
    if position >= file.received {
        return Ok(found);
    }
    let mut budget = Budget::of(max_bytes);
    for index in index_at(rows, life, file, position)?..file.pieces {
        let piece = piece(rows, life, file, index)?;
        if !budget.takes(piece.size() as usize) {
            break;
        }
        found.push(piece);
        if budget.is_spent() {
            break;
        }
    }
    Ok(found)
}

/// The piece with the byte at `position`. Objects differ in size, so they need a binary search.
fn index_at<R: Rows>(rows: &R, life: LifeId, file: &FileRow, position: u64) -> Result<u32, RowsError> {
    if file.folder.is_none() {
        return Ok((position / PIECE_BYTES as u64) as u32);
    }
    let mut open = 0..file.pieces;
    while open.len() > 1 {
        let middle = open.start.midpoint(open.end);
        if piece(rows, life, file, middle)?.position <= position {
            open.start = middle;
        } else {
            open.end = middle;
        }
    }
    Ok(open.start)
}

/// The sizes of the shard's embedded files, including unfinished uploads and imports. Reads one row.
///
/// # Errors
/// The rows could not be read.
pub fn embedded_bytes<R: Rows>(rows: &R) -> Result<u64, RowsError> {
    decode_file_bytes(keys::FILE_BYTES, rows.get(keys::FILE_BYTES)?)
}

/// The folders of at most `limit` files from the key `from` on, including uploads and the files of imports. A search begins at the empty
/// key. A file's key never changes, so each page may have another view.
///
/// # Errors
/// The rows could not be read.
pub fn folders<R: Rows>(rows: &R, from: &[u8], limit: usize) -> Result<Folders, RowsError> {
    let all = Table::File.range();
    let range = (from.max(&all.start).to_vec(), all.end);
    let limit = limit.max(1);
    let files = collect(rows, range, Order::Forward, limit, |key, value| {
        Ok(Some((key.to_vec(), FileRow::decode(key, value)?.folder)))
    })?;
    let next = files.get(limit - 1).map(|(key, _)| [&key[..], &[0]].concat());
    Ok(Folders { names: files.into_iter().filter_map(|(_, folder)| folder).collect(), next })
}

/// A user's unattached uploads in a room, the oldest first. The user's messages name the attached ones. Reads one row, and one per upload.
///
/// # Errors
/// The rows could not be read.
pub fn uploads<R: Rows>(rows: &R, life: LifeId, user: &UserId) -> Result<Vec<(FileId, FileRow)>, RowsError> {
    let key = keys::uploads(user);
    let mut found = Vec::new();
    for listed in decode_uploads(&key, rows.get(&key)?)?.into_iter().filter(|listed| listed.life == life) {
        // The list outlasts a deleted room for a moment.
        found.extend(file_row(rows, life, listed.id)?.map(|file| (listed.id, file)));
    }
    Ok(found)
}

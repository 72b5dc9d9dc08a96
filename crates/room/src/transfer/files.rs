//! Reads the records of a message's files, a page at a time.

use std::collections::VecDeque;

use roomkeeper_types::{Attachment, FileId, LifeId, Offset};

use super::{FileRecord, Record};
use crate::read::{file_row, piece};
use crate::row::{FileRow, FileState};
use crate::{Item, Rows, RowsError};

/// A position in the files of one message. Every call must get the same view.
#[derive(Debug)]
pub struct FileRecords {
    life: LifeId,
    offset: Offset,
    /// The files whose records have not begun.
    waiting: VecDeque<FileId>,
    current: Option<Current>,
}

/// The file whose pieces are being read.
#[derive(Debug)]
struct Current {
    id: FileId,
    file: FileRow,
    next_piece: u32,
}

impl FileRecords {
    /// The start of a stored message's files and thumbnails, if it describes any.
    #[must_use]
    pub fn of(life: LifeId, message: &Item) -> Option<Self> {
        let waiting: VecDeque<FileId> = message.payload.files().iter().flat_map(Attachment::ids).collect();
        (!waiting.is_empty()).then_some(Self { life, offset: message.offset, waiting, current: None })
    }

    /// The next records: each file, and then its pieces. They hold about `max_bytes` of the files, whether embedded or in objects.
    /// Empty: all were read.
    ///
    /// # Errors
    /// The rows could not be read, or a piece is missing.
    pub fn page<R: Rows>(&mut self, rows: &R, max_bytes: usize) -> Result<Vec<Record>, RowsError> {
        let mut records = Vec::new();
        let mut bytes = 0;
        while bytes <= max_bytes as u64 {
            if let Some(current) = self.current.as_mut().filter(|it| it.next_piece < it.file.pieces) {
                let piece = piece(rows, self.life, &current.file, current.next_piece)?;
                current.next_piece += 1;
                bytes += piece.size();
                records.push(Record::Piece(current.id, piece));
                continue;
            }
            let Some(id) = self.waiting.pop_front() else { break };
            let offset = self.offset;
            let file =
                file_row(rows, self.life, id)?.filter(|file| file.state == FileState::Attached(offset));
            if let Some(file) = file {
                let folder = file.folder.clone();
                records.push(Record::File(FileRecord { id, offset, size: file.size, key: file.key, folder }));
                self.current = Some(Current { id, file, next_piece: 0 });
            }
        }
        Ok(records)
    }
}

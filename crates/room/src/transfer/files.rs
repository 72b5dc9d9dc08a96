//! Reads the records of a message's files, a page at a time.

use std::collections::VecDeque;

use bytes::Bytes;
use roomkeeper_types::{Attachment, FileId, LifeId, Offset};

use super::{FileRecord, Record};
use crate::item::Item;
use crate::read::file_row;
use crate::row::{FileRow, FileState, decode_piece};
use crate::tables::keys;
use crate::tables::scan::{Order, scan_while};
use crate::{Rows, RowsError};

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

impl Current {
    /// Adds the next pieces until they exceed `max_bytes`, and returns their size. It scans, because each read of a backup is a request.
    fn read_pieces<R: Rows>(
        &mut self,
        rows: &R,
        life: LifeId,
        max_bytes: u64,
        records: &mut Vec<Record>,
    ) -> Result<u64, RowsError> {
        let number = self.file.number;
        let key_of = |index: u32| keys::piece(life, number, index);
        let range = key_of(self.next_piece)..key_of(self.file.pieces);
        let mut bytes = 0;
        scan_while(rows, (&range.start, &range.end), Order::Forward, |key, value| {
            if key != key_of(self.next_piece).as_slice() {
                return Ok(false);
            }
            let piece = decode_piece(key, Some(Bytes::copy_from_slice(value)))?;
            self.next_piece += 1;
            bytes += piece.size();
            records.push(Record::Piece(self.id, piece));
            Ok(bytes <= max_bytes)
        })?;
        if bytes <= max_bytes && self.next_piece < self.file.pieces {
            return Err(RowsError::missing(&key_of(self.next_piece)));
        }
        Ok(bytes)
    }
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
                bytes += current.read_pieces(rows, self.life, max_bytes as u64 - bytes, &mut records)?;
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

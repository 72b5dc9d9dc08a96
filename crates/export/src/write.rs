//! Writes an export.

use std::collections::{HashSet, VecDeque};

use bytes::Bytes;
use roomkeeper_room::transfer::{FileRecord, Record, Records};
use roomkeeper_room::{FileKey, Piece, PieceContent, Rows, RowsError};
use roomkeeper_types::{FileId, Offset, RoomName};

use crate::lines::{HeaderLine, Line};
use crate::removals::AsOf;
use crate::segment::{SealedPiece, Segment};

/// The export of one room, a page at a time. Every call must get the same view of the rows.
pub struct Writer {
    /// `None` once it is written.
    header: Option<HeaderLine>,
    /// `None` once the trailer is written.
    records: Option<Records>,
    count: u64,
    /// The rest of the last page of records.
    segments: VecDeque<Segment>,
    /// The key of the latest file.
    key: Option<FileKey>,
    left_out: HashSet<FileId>,
}

impl Writer {
    /// `None`: the rows have no room of this name.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn open(rows: &impl Rows, room: &RoomName) -> Result<Option<Self>, RowsError> {
        let Some(records) = Records::open(rows, room)? else { return Ok(None) };
        Self::of(rows, records).map(Some)
    }

    /// Like `open`, for records that were already opened in these rows.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn of(rows: &impl Rows, records: Records) -> Result<Self, RowsError> {
        let lineage = records.lineage(rows)?;
        let header = HeaderLine::new(records.name(), records.header(), records.next_offset(), lineage);
        Ok(Self {
            header: Some(header),
            records: Some(records),
            count: 0,
            segments: VecDeque::new(),
            key: None,
            left_out: HashSet::new(),
        })
    }

    /// Whether an import needs the export's time to compare it with erasures: retention has trimmed all items, or the room has
    /// notification settings or restrictions, which may be newer than every item.
    #[must_use]
    pub fn needs_date(&self) -> bool {
        let is_emptied = |header: &HeaderLine| header.first > Offset::FIRST && header.first == header.next;
        self.header.as_ref().is_some_and(is_emptied)
            || self.records.as_ref().is_some_and(Records::have_settings)
    }

    /// Dates the export. Call it before the first page.
    pub fn set_as_of(&mut self, as_of: AsOf) {
        if let Some(header) = &mut self.header {
            header.as_of = Some(as_of);
        }
    }

    /// Leaves out the bytes of these files. Their messages keep the descriptions.
    pub fn leave_out(&mut self, files: HashSet<FileId>) {
        self.left_out = files;
    }

    /// The next segment, for about `max_bytes` of rows at most. `None`: the export is complete.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn page(&mut self, rows: &impl Rows, max_bytes: usize) -> Result<Option<Segment>, RowsError> {
        if self.segments.is_empty()
            && let Some(records) = &mut self.records
        {
            let page = records.page(rows, max_bytes)?;
            let mut out = Vec::new();
            if let Some(header) = self.header.take() {
                Line::Export(header).write(&mut out)?;
            }
            match page {
                Some(page) => page.into_iter().try_for_each(|record| self.add(record, &mut out))?,
                None => {
                    Line::End { records: self.count }.write(&mut out)?;
                    self.records = None;
                }
            }
            self.segments.push_back(Segment::Lines(out.into()));
        }
        Ok(self.segments.pop_front())
    }

    /// `out` has the lines since the last segment.
    fn add(&mut self, record: Record, out: &mut Vec<u8>) -> Result<(), RowsError> {
        if let Record::File(file) = &record {
            self.key = Some(file.key);
        }
        match record {
            Record::File(FileRecord { id, .. }) | Record::Piece(id, _) if self.left_out.contains(&id) => {}
            Record::Piece(file, Piece { position, content: PieceContent::Object { name, size } }) => {
                let key = self.key.ok_or_else(|| RowsError::Io("a piece precedes its file".into()))?;
                let piece = SealedPiece { file, key, name, position, size };
                self.count += piece.line_count();
                self.segments.push_back(Segment::Lines(std::mem::take(out).into()));
                self.segments.push_back(Segment::Object(piece));
            }
            record => {
                Line::of(record).map_err(|reason| RowsError::Io(reason.into()))?.write(out)?;
                self.count += 1;
            }
        }
        Ok(())
    }
}

/// The last line of an export that has failed. No release imports a file that has it.
#[must_use]
pub fn error_line(reason: &str) -> Bytes {
    format!("{}\n", serde_json::json!({ "error": reason })).into()
}

//! Writes an export.

use bytes::Bytes;
use roomkeeper_room::transfer::Records;
use roomkeeper_room::{Rows, RowsError};
use roomkeeper_types::{Offset, RoomName};

use crate::lines::{HeaderLine, Line};
use crate::removals::AsOf;

/// The export of one room, a page at a time. Every call must get the same view of the rows.
pub struct Writer {
    /// `None` once it is written.
    header: Option<HeaderLine>,
    /// `None` once the trailer is written.
    records: Option<Records>,
    count: u64,
}

impl Writer {
    /// `None`: the rows have no room of this name. Set `has_lineage` unless the cluster may still run a release before format 4.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn open(rows: &impl Rows, room: &RoomName, has_lineage: bool) -> Result<Option<Self>, RowsError> {
        let Some(records) = Records::open(rows, room)? else { return Ok(None) };
        // The oldest version that can say all of it, so that earlier releases import it.
        let version = if records.need_format_5(rows)? {
            3
        } else if has_lineage || records.need_format_4(rows)? {
            2
        } else {
            1
        };
        let lineage = if has_lineage { records.lineage(rows)? } else { Vec::new() };
        let header = HeaderLine::new(version, room, records.header(), records.next_offset(), lineage);
        Ok(Some(Self { header: Some(header), records: Some(records), count: 0 }))
    }

    /// Whether an import needs the export's time to compare it with erasures: retention has trimmed all items, or the room has
    /// notification settings or restrictions, which may be newer than every item.
    #[must_use]
    pub fn needs_date(&self) -> bool {
        let is_emptied = |header: &HeaderLine| header.first > Offset::FIRST && header.first == header.next;
        self.header.as_ref().is_some_and(is_emptied)
            || self.records.as_ref().is_some_and(Records::have_settings)
    }

    /// Dates the export, unless it has version 1. Call it before the first page.
    pub fn set_as_of(&mut self, as_of: AsOf) {
        if let Some(header) = self.header.as_mut().filter(|header| header.version > 1) {
            header.as_of = Some(as_of);
        }
    }

    /// The lines for about the next `max_bytes` of rows, which may be none. `None`: the export is complete.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn page(&mut self, rows: &impl Rows, max_bytes: usize) -> Result<Option<Bytes>, RowsError> {
        let Some(records) = &mut self.records else { return Ok(None) };
        let mut out = Vec::new();
        let mut write = |line: Line| {
            serde_json::to_writer(&mut out, &line)
                .map(|()| out.push(b'\n'))
                .map_err(|error| RowsError::Io(error.into()))
        };
        self.header.take().map(Line::Export).into_iter().try_for_each(&mut write)?;
        match records.page(rows, max_bytes)? {
            Some(page) => {
                for record in page {
                    write(Line::of(record).map_err(|reason| RowsError::Io(reason.into()))?)?;
                    self.count += 1;
                }
            }
            None => {
                write(Line::End { records: self.count })?;
                self.records = None;
            }
        }
        Ok(Some(out.into()))
    }
}

//! Reads an export ahead of its objects in S3, so that the view of its rows ends early. A view delays its node's scrubs.

use std::collections::VecDeque;

use roomkeeper_room::{Rows, RowsError};

use crate::segment::Segment;
use crate::write::Writer;

/// The segments of one export. It reads ahead only while an object is next, and keeps the view until the rest fits into its bound.
pub struct Spool<R> {
    /// `None` once all rows are read.
    source: Option<(Writer, R)>,
    segments: VecDeque<Segment>,
    /// The memory of those.
    bytes: usize,
    bytes_max: usize,
}

impl<R: Rows> Spool<R> {
    /// A spool that exceeds `bytes_max` by one page at most. `rows` is the view that opened the writer.
    #[must_use]
    pub fn new(writer: Writer, rows: R, bytes_max: usize) -> Self {
        Self { source: Some((writer, rows)), segments: VecDeque::new(), bytes: 0, bytes_max }
    }

    /// Whether to call [`Spool::read`] before [`Spool::pop`].
    #[must_use]
    pub fn needs_read(&self) -> bool {
        self.source.is_some()
            && match self.segments.front() {
                None => true,
                Some(Segment::Object(_)) => self.bytes < self.bytes_max,
                Some(Segment::Lines(_)) => false,
            }
    }

    /// Adds about `page_bytes` of segments, and drops the view after the last one.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn read(&mut self, page_bytes: usize) -> Result<(), RowsError> {
        let end = self.bytes + page_bytes;
        while self.needs_read()
            && self.bytes <= end
            && let Some((writer, rows)) = &mut self.source
        {
            match writer.page(&*rows, page_bytes)? {
                Some(segment) => {
                    self.bytes += memory_of(&segment);
                    self.segments.push_back(segment);
                }
                None => self.source = None,
            }
        }
        Ok(())
    }

    /// The next segment. `None`: the export is complete, unless the spool [needs a read](Spool::needs_read).
    pub fn pop(&mut self) -> Option<Segment> {
        let segment = self.segments.pop_front()?;
        self.bytes -= memory_of(&segment);
        Some(segment)
    }
}

fn memory_of(segment: &Segment) -> usize {
    size_of::<Segment>()
        + match segment {
            Segment::Lines(lines) => lines.len(),
            Segment::Object(piece) => piece.name.len(),
        }
}

//! Removes the parts of trimmed streams, from format 5 on.
//!
//! Retention deletes only the front of a log, and the parts of a trimmed stream may follow a retained message. Those keep their offsets
//! and lose their content. Trimming schedules that. The shard's owner [searches](page) for the parts that format 4 has left.

use roomkeeper_types::{LifeId, MessageId, Offset, StreamStep, Timestamp};

use super::orphans::Page;
use super::retention::after;
use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::Run;
use crate::entry::command::Rules;
use crate::entry::due::{Due, DueKind};
use crate::entry::payload::PARTS_MAX;
use crate::item::Item;
use crate::message_log::MessageLog;
use crate::read::{self, Related};
use crate::row::{RelationCounts, Removal};
use crate::tables::keys::{self, Relation};
use crate::tables::scan::{Order, collect};
use crate::tables::table::Table;
use crate::{Rows, RowsError};

/// How long such parts keep their content, so that a reader who has the stream's beginning can finish it. Replicas agree on it: never
/// change it.
pub const GRACE_MS: u64 = 60_000;

/// Most messages that one page of the search examines.
const PAGE_ROWS: usize = 256;

impl OpenRoom {
    /// Schedules the removal of a trimmed stream's parts, if it has any.
    pub(crate) fn remove_parts_later<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        stream: MessageId,
        now: Timestamp,
    ) -> Result<(), RowsError> {
        if run.rules >= Rules::Format5 && self.relation_counts(run, stream)?.parts > 0 {
            run.put_due(Due { time: after(now, GRACE_MS), life: self.life, what: DueKind::Parts(stream) });
        }
        Ok(())
    }

    /// Schedules the removal of new items whose stream is trimmed already: the rest of a call's answer, or parts of an import. Only the
    /// first and the last part of a stream schedule it.
    pub(crate) fn remove_late_parts<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        items: &[Item],
        now: Timestamp,
    ) -> Result<(), RowsError> {
        if run.rules < Rules::Format5 || self.row.first == Offset::FIRST {
            return Ok(());
        }
        for attributes in items.iter().filter_map(|item| item.payload.attributes()) {
            let Some(stream) = attributes.content_of().filter(|_| attributes.is_part()) else { continue };
            let is_end = attributes.stream == Some(StreamStep::End);
            let is_first = self.relation_counts(run, stream)?.parts <= items.len() as u64;
            if (is_first || is_end) && self.kept_offset(run, stream)?.is_none() {
                self.remove_parts_later(run, stream, now)?;
            }
        }
        Ok(())
    }

    /// Removes the content of a stream's parts, unless the room retains the stream.
    pub(crate) fn remove_parts<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        stream: MessageId,
        now: Timestamp,
    ) -> Result<(), RowsError> {
        if self.kept_offset(run, stream)?.is_some() {
            return Ok(());
        }
        if run.rules >= Rules::Format6 {
            self.hide_parts(run, stream, Removal::Retention)?;
            return self.trim_leading_parts_soon(run, now);
        }
        for offset in self.parts(run, stream)? {
            let part = self.item(run, offset)?;
            if part.has_content() {
                // Its id stays as it is. Restoring an older backup would otherwise take the part for a redacted one.
                self.log.remove_content(&mut run.writes, &mut self.row, part);
                self.changed = true;
            }
        }
        self.trim_leading_parts_soon(run, now)
    }
}

/// Searches some of a shard's streams, beginning at the key `from`, for trimmed ones whose parts have content. A search begins at the
/// empty key. The dues are in no table: sweeping one schedules the removal.
///
/// # Errors
/// The rows could not be read.
pub fn page<R: Rows>(rows: &R, from: &[u8]) -> Result<Page, RowsError> {
    let all = Table::RelationCounts.range();
    let range = (from.max(&all.start).to_vec(), all.end);
    let counted = collect(rows, range, Order::Forward, PAGE_ROWS, |key, value| {
        let counts = RelationCounts::decode(key, Some(value.to_vec().into()))?;
        Ok(Some((keys::read_relation_counts_key(key)?, counts)))
    })?;
    let after = |life, stream| Some([&keys::relation_counts(life, stream)[..], &[0]].concat());
    let last = counted.get(PAGE_ROWS - 1);
    let mut page = Page { orphans: Vec::new(), next: last.and_then(|((life, id), _)| after(*life, *id)) };
    for ((life, stream), _) in counted.into_iter().filter(|(_, counts)| counts.parts > 0) {
        let first = read::stored_row(rows, life)?.map_or(Offset::FIRST, |room| room.first);
        if first > Offset::FIRST && read::offset_of(rows, life, stream)?.is_none_or(|offset| offset < first) {
            let due = Due { time: Timestamp(0), life, what: DueKind::Parts(stream) };
            page.orphans.extend(has_work(rows, life, first, stream)?.then_some(due));
            // Examining one stream's parts can be all the work of a page.
            page.next = after(life, stream);
            break;
        }
    }
    Ok(page)
}

/// Whether a part of the stream has content, or is the first item of the log.
fn has_work<R: Rows>(rows: &R, life: LifeId, first: Offset, stream: MessageId) -> Result<bool, RowsError> {
    let parts = Related { life, target: stream, relation: Relation::Part };
    for offset in parts.offsets(rows, first..Offset::MAX, Order::Forward, PARTS_MAX + 1)? {
        if offset == first || MessageLog::new(life).item(rows, offset)?.has_content() {
            return Ok(true);
        }
    }
    Ok(false)
}

//! Reads the items from which filters are built, and the later ones that outdate them.

use std::collections::BTreeSet;
use std::ops::Range;

use roomkeeper_fair::spend;
use roomkeeper_host::View;
use roomkeeper_room::read::{self, SearchReader, Version};
use roomkeeper_room::{Item, RowsError};
use roomkeeper_search::{Coverage, FilterBuilder, SPAN_ITEMS, Span, Text, span_start};
use roomkeeper_types::{Offset, Timestamp};

/// A read stops inside its span after this much. That span gets no filter.
const READ_BYTES: usize = 1 << 20;
/// Most new items that are examined at once for their effect on the filters.
const CHANGES_ITEMS: usize = 1_024;
/// Matching this many bytes counts as reading one row in the fair queue.
const BYTES_PER_ROW: usize = 256;

pub(super) type Reader<'a> = SearchReader<'a, View>;

/// The result of reading one span backward.
pub(super) struct SpanRead {
    /// The lowest offset that it has covered.
    pub(super) reached: Offset,
    /// Newest first. An edit may have replaced some of them.
    pub(super) matches: Vec<Version>,
    pub(super) bytes: usize,
    /// Includes the item before the span, whose time gives the next position.
    pub(super) times: Vec<(Offset, Timestamp)>,
    /// If a filter was needed, and all items of the span were read.
    pub(super) span: Option<Span>,
}

/// Reads the last span of a range that the room retains, and that is not empty.
pub(super) fn read_span(
    reader: &Reader<'_>,
    offsets: Range<Offset>,
    needs_filter: bool,
    is_match: impl Fn(&Version, &Text<'_>) -> bool,
) -> Result<SpanRead, RowsError> {
    let end = offsets.end;
    let start = span_start(Offset(end.get() - 1)).max(reader.room.first);
    let before = Offset(start.get().saturating_sub(1));
    let items = reader.newest_items(before.max(offsets.start)..end, READ_BYTES)?;
    let times = items.iter().map(|item| (item.offset, item.time)).collect();
    let mut read = SpanRead { reached: end, matches: Vec::new(), bytes: 0, times, span: None };

    let ends_span = end == reader.room.next || end.get().is_multiple_of(SPAN_ITEMS);
    let mut builder = (needs_filter && ends_span).then(FilterBuilder::default);
    let mut oldest = start;
    for item in items.into_iter().take_while(|item| item.offset >= start) {
        read.reached = item.offset;
        let mut bytes = item.size();
        if let Some(version) = reader.version(item)? {
            bytes += version.cost;
            let text = text_of(&version);
            if let Some(builder) = &mut builder {
                builder.add(&version.message.from, &text);
                oldest = oldest.min(version.message.offset);
            }
            let matches = is_match(&version, &text);
            drop(text);
            if matches {
                read.matches.push(version);
            }
        }
        spend_bytes(bytes);
        read.bytes += bytes;
        if read.bytes >= READ_BYTES {
            break;
        }
    }

    if let Some(filter) = builder.filter(|_| read.reached == start).and_then(FilterBuilder::build) {
        let (newest, time) = read.times[0];
        read.span = Some(Span { coverage: Coverage { oldest, newest, time }, filter });
    }
    Ok(read)
}

/// Lets other users' reads take their turn.
pub(super) fn spend_bytes(bytes: usize) {
    spend(u32::try_from(bytes.div_ceil(BYTES_PER_ROW)).unwrap_or(u32::MAX));
}

pub(super) fn text_of(version: &Version) -> Text<'_> {
    let mut text = Text::default();
    text.add_parts(version.parts.iter().map(|part| &part[..]));
    for value in &version.values {
        text.add(value);
    }
    for file in &version.files {
        text.add_file(&file.name);
    }
    text
}

/// What some consecutive items did to earlier messages. An edit outdates no filter, because its text belongs to its own span.
pub(super) struct Changes {
    pub(super) items: Range<Offset>,
    pub(super) bytes: usize,
    /// The messages that they redact or continue. `None`: they may have changed any.
    changed: Option<BTreeSet<Offset>>,
}

impl Changes {
    pub(super) fn read(reader: &Reader<'_>, from: Offset) -> Result<Self, RowsError> {
        let items =
            read::history(reader.rows, reader.room.life, from, Offset::MAX, CHANGES_ITEMS, READ_BYTES)?;
        let end = items.last().map_or(reader.room.next, |item| item.offset.next());
        let bytes = items.iter().map(Item::size).sum();
        Ok(Self { items: from..end, bytes, changed: reader.changed_by(&items)? })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.changed.as_ref().is_some_and(BTreeSet::is_empty)
    }

    pub(super) fn outdates(&self, coverage: &Coverage) -> bool {
        self.changed.as_ref().is_none_or(|it| it.range(coverage.oldest..=coverage.newest).next().is_some())
    }
}

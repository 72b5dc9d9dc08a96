//! Steps backward through one room's log, and builds the filters of the spans that it reads.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::ops::Range;

use roomkeeper_protocol::Hit;
use roomkeeper_room::read::{self, RoomInfo, SearchReader, Version};
use roomkeeper_room::{Item, RowsError};
use roomkeeper_search::{FilterBuilder, Position, SPAN_ITEMS, Text, is_near_path, last_up_to};
use roomkeeper_types::{Epoch, Offset, Timestamp};

use super::Plan;
use super::cache::{RoomFilters, Span, Times, span_start};
use crate::fanout::current_to_protocol;
use crate::host::View;

/// A step stops inside its span after reading this much. That span gets no filter.
const STEP_BYTES: usize = 1 << 20;
/// Most spans that one step reads. A seek decompresses a block in each of several tables, which costs as much as matching a span.
const STEP_SPANS: usize = 4;
/// The items of a room's first step, if steps start short. Each further step doubles them, up to a span.
const SHORT_STEP_ITEMS: u64 = 4;
/// Most new items that one step examines for their effect on the filters.
const CATCH_UP_ITEMS: usize = 1_024;

/// A room that a reader may search.
pub(crate) struct Searched {
    pub(crate) rows: View,
    /// The whole room, because its filters serve all readers.
    pub(crate) info: RoomInfo,
    /// The first offset that this reader may see.
    pub(crate) first: Offset,
    pub(crate) epoch: Epoch,
    /// The shard's time.
    pub(crate) now: Timestamp,
}

/// The result of one step.
pub(super) struct Step {
    /// The lowest offset that it has covered.
    pub(super) reached: Offset,
    /// Newest first. An edit may have replaced some of them.
    pub(super) matches: Vec<Version>,
    /// Its cost. A skipped item counts as one byte.
    pub(super) bytes: usize,
}

/// One page's search of one room.
pub(super) struct RoomScan<'a> {
    room: &'a Searched,
    plan: &'a Plan,
    reader: SearchReader<'a, View>,
    filters: RoomFilters<'a>,
    /// The stored times that this page has read, or that an earlier one has left.
    times: HashMap<Offset, Timestamp>,
    /// Most items that the next step reads.
    step_items: u64,
}

impl<'a> RoomScan<'a> {
    pub(super) fn new(room: &'a Searched, plan: &'a Plan, filters: RoomFilters<'a>) -> Self {
        let reader = SearchReader { rows: &room.rows, room: &room.info };
        let times: HashMap<Offset, Timestamp> =
            filters.swap_times(Times::default()).iter().copied().collect();
        Self { room, plan, reader, filters, times, step_items: SPAN_ITEMS }
    }

    /// Leaves the next page the times that lead to the first unread item.
    pub(super) fn keep_times(&self, unread: Offset) {
        let known = self.times.iter().map(|(offset, time)| (*offset, *time));
        self.filters.swap_times(known.filter(|(offset, _)| is_near_path(*offset, unread)).collect());
    }

    /// Makes the first steps shorter than a span. They build no filters.
    pub(super) fn start_with_short_steps(&mut self) {
        self.step_items = SHORT_STEP_ITEMS;
    }

    /// The first item that the page has to read here.
    pub(super) fn start(&mut self) -> Result<Option<Position>, RowsError> {
        let plan = self.plan;
        let room = self.room;
        self.position(|time, offset| plan.compare_with_start(&room.info, time, offset))
    }

    /// The item to read after a step has reached this offset.
    pub(super) fn position_before(&mut self, reached: Offset) -> Result<Option<Position>, RowsError> {
        if reached <= self.room.first {
            return Ok(None);
        }
        self.position(|_, offset| offset.next().cmp(&reached))
    }

    /// `None` unless the match is its message's latest version.
    pub(super) fn position_of_hit(&mut self, version: &Version) -> Result<Option<Position>, RowsError> {
        if !self.reader.is_latest(version.message.id, version.offset)? {
            return Ok(None);
        }
        self.position(|_, offset| offset.cmp(&version.offset))
    }

    /// The last visible item that is not greater than a target, unless it precedes the searched period.
    fn position(
        &mut self,
        compare: impl Fn(Timestamp, Offset) -> Ordering,
    ) -> Result<Option<Position>, RowsError> {
        let Searched { info, first, .. } = self.room;
        let found = last_up_to(*first..info.next, |offset| self.stored_time(offset), compare)?;
        let found = found.filter(|(time, _)| *time >= self.plan.from_time);
        Ok(found.map(|(time, offset)| Position { time, room: info.room.clone(), life: info.life, offset }))
    }

    fn stored_time(&mut self, offset: Offset) -> Result<Timestamp, RowsError> {
        let time = match self.times.get(&offset).copied().or_else(|| self.filters.time(offset)) {
            Some(time) => time,
            None => self.reader.time(offset)?,
        };
        self.times.insert(offset, time);
        Ok(time)
    }

    /// Covers the item at `newest` and some before it: the spans that the filters rule out, or else the rest of its span and
    /// perhaps further ones.
    pub(super) fn step(&mut self, newest: Offset, page_bytes_left: usize) -> Result<Step, RowsError> {
        let caught_up = self.catch_up()?;
        let end = newest.next();
        let reached = self.filters.skip(self.room.first..end, &self.plan.probe);
        let step = if reached < end {
            Step { reached, matches: Vec::new(), bytes: (end.get() - reached.get()) as usize }
        } else {
            self.read(self.lowest_of_step(newest, page_bytes_left)..end)?
        };
        self.step_items = SPAN_ITEMS.min(2 * self.step_items);
        Ok(Step { bytes: step.bytes + caught_up, ..step })
    }

    /// Drops the filters that the room's new items have outdated. Returns the bytes that it has read.
    fn catch_up(&self) -> Result<usize, RowsError> {
        let Some(from) = self.filters.first_unchecked() else { return Ok(0) };
        let Searched { rows, info, .. } = self.room;
        let items = read::history(rows, info.life, from, Offset::MAX, CATCH_UP_ITEMS, STEP_BYTES)?;
        let end = items.last().map_or(info.next, |item| item.offset.next());
        self.filters.note_checked(from..end, self.reader.changed_by(&items)?.as_ref());
        Ok(items.iter().map(Item::size).sum())
    }

    /// The lowest offset that a step from `newest` reads.
    ///
    /// The next page needs filters to skip what this one has read beyond its end. So a step reads further spans only if it can build
    /// theirs, and if the filter of the span after it shows that the cache has space.
    fn lowest_of_step(&self, newest: Offset, page_bytes_left: usize) -> Offset {
        let first = self.room.first;
        let end = newest.next();
        if self.step_items < SPAN_ITEMS {
            return span_start(newest).max(Offset(end.get().saturating_sub(self.step_items)));
        }
        let mut lowest = span_start(newest);
        let reads_ahead = page_bytes_left >= STEP_BYTES
            && !self.plan.probe.is_empty()
            && self.filters.lacks(newest)
            && !self.filters.lacks(end);
        if reads_ahead {
            for _ in 1..STEP_SPANS {
                if lowest <= first || !self.filters.lacks(Offset(lowest.get() - 1)) {
                    break;
                }
                lowest = Offset(lowest.get() - SPAN_ITEMS);
            }
        }
        lowest
    }

    fn read(&mut self, offsets: Range<Offset>) -> Result<Step, RowsError> {
        // The time of the item before the step gives the next position.
        let before = Offset(offsets.start.get().saturating_sub(1));
        let items = self.reader.newest_items(before.max(self.room.first)..offsets.end, STEP_BYTES)?;
        self.times.extend(items.iter().map(|item| (item.offset, item.time)));

        let mut step = Step { reached: offsets.end, matches: Vec::new(), bytes: 0 };
        let mut items = items.into_iter().take_while(|item| item.offset >= offsets.start).peekable();
        while step.bytes < STEP_BYTES
            && let Some(newest) = items.peek()
        {
            let start = span_start(newest.offset);
            let newest = (newest.offset, newest.time);
            let of_span = std::iter::from_fn(|| items.next_if(|item| item.offset >= start));
            self.match_span(newest, offsets.start, of_span, &mut step)?;
        }
        Ok(step)
    }

    /// Adds the items of one span to a step that reads down to `lowest`. Builds the span's filter if they are all of its items.
    fn match_span(
        &self,
        (newest, time): (Offset, Timestamp),
        lowest: Offset,
        items: impl Iterator<Item = Item>,
        step: &mut Step,
    ) -> Result<(), RowsError> {
        let Searched { info, first, .. } = self.room;
        let end = newest.next();
        let start = span_start(newest).max(info.first);
        let is_whole = lowest <= start && (end == info.next || end.get().is_multiple_of(SPAN_ITEMS));
        let mut builder = (is_whole && self.filters.lacks(newest)).then(FilterBuilder::default);
        let mut oldest = start;
        for item in items {
            step.reached = item.offset;
            step.bytes += item.size();
            if let Some(version) = self.reader.version(item)? {
                step.bytes += version.cost;
                let text = text_of(&version);
                if let Some(builder) = &mut builder {
                    builder.add(&version.message.from, &text);
                    oldest = oldest.min(version.message.offset);
                }
                let is_match = version.message.offset >= *first && self.plan.matches(&version, &text);
                drop(text);
                if is_match {
                    step.matches.push(version);
                }
            }
            if step.bytes >= STEP_BYTES {
                break;
            }
        }

        if let Some(filter) = builder.filter(|_| step.reached == start).and_then(FilterBuilder::build) {
            self.filters.insert(Span { filter, oldest, newest, time });
        }
        Ok(())
    }

    pub(super) fn hit(&self, version: Version) -> Result<Hit, RowsError> {
        let Searched { info, now, .. } = self.room;
        let snippet = self.plan.query.snippet(&text_of(&version));
        let message = current_to_protocol(self.reader.preview(version.message, *now)?);
        Ok(Hit { room: info.room.clone(), life: info.life, message, snippet })
    }
}

fn text_of(version: &Version) -> Text<'_> {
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

//! Steps backward through one room's log, and builds the filters of the spans that it reads.

use std::cmp::Ordering;
use std::collections::HashMap;

use roomkeeper_delivery::fanout::current_to_protocol;
use roomkeeper_host::View;
use roomkeeper_protocol::Hit;
use roomkeeper_room::RowsError;
use roomkeeper_room::read::{RoomInfo, Version};
use roomkeeper_search::{Position, last_up_to};
use roomkeeper_types::{Epoch, Offset, Timestamp};

use super::Plan;
use super::filters::RoomFilters;
use super::span::{Reader, read_span, spend_bytes, text_of};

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

impl Searched {
    pub(super) fn reader(&self) -> Reader<'_> {
        Reader { rows: &self.rows, room: &self.info }
    }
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
    reader: Reader<'a>,
    filters: RoomFilters<'a>,
    /// The stored times that this page has read.
    times: HashMap<Offset, Timestamp>,
}

impl<'a> RoomScan<'a> {
    pub(super) fn new(room: &'a Searched, plan: &'a Plan, filters: RoomFilters<'a>) -> Self {
        Self { room, plan, reader: room.reader(), filters, times: HashMap::new() }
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

    /// Covers the item at `newest` and some before it: the spans that the filters rule out, or else the rest of its span.
    pub(super) fn step(&mut self, newest: Offset) -> Result<Step, RowsError> {
        let caught_up = self.filters.catch_up()?;
        let first = self.room.first;
        let end = newest.next();
        let reached = self.filters.skip(first..end, &self.plan.probe);
        if reached < end {
            let skipped = (end.get() - reached.get()) as usize;
            spend_bytes(skipped);
            return Ok(Step { reached, matches: Vec::new(), bytes: caught_up + skipped });
        }

        let read = read_span(&self.reader, first..end, self.filters.lacks(newest), |version, text| {
            version.message.offset >= first && self.plan.matches(version, text)
        })?;
        self.times.extend(read.times);
        if let Some(span) = read.span {
            self.filters.insert(span);
        }
        Ok(Step { reached: read.reached, matches: read.matches, bytes: caught_up + read.bytes })
    }

    pub(super) fn hit(&self, version: Version) -> Result<Hit, RowsError> {
        let Searched { info, now, .. } = self.room;
        spend_bytes(version.message.size() + version.cost);
        let snippet = self.plan.query.snippet(&text_of(&version));
        let message = current_to_protocol(self.reader.preview(version.message, *now)?);
        Ok(Hit { room: info.room.clone(), life: info.life, message, snippet })
    }
}

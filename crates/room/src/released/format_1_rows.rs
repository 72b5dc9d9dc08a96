//! Reads and writes rows of format 1. These layouts differ from the present ones, with the same version bytes:
//!
//! ```text
//! room row    version u8 = 1 │ created u64 │ first u64 │ next u64 │ messages u64 │ bytes u64 │ hash (32) │ name
//!             version u8 = 2 │ as version 1 │ options │ age_due?
//! cursor      05 │ life (16) │ consumer   →   version u8 = 1 │ offset u64 │ time u64
//! ```

use std::ops::Sub;

use bytes::{BufMut, Bytes};
use roomkeeper_types::{ConsumerId, LifeId, Offset, Timestamp};

use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::Run;
use crate::entry::command::RoomOptions;
use crate::entry::wire::{Reader, WriteExt};
use crate::hash::RoomHash;
use crate::row::{self, Conversation, RoomRow, Tallies, V1, V2};
use crate::tables::keys;
use crate::tables::table::Table;
use crate::{Rows, RowsError};

/// Where the layouts of a room row part: behind the version, five numbers and the hash.
const ROOM_NAME_AT: usize = 1 + 5 * 8 + 32;

impl OpenRoom {
    pub(crate) fn put_format_1_cursor<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        consumer: ConsumerId,
        offset: Offset,
        time: Timestamp,
    ) {
        let mut value = vec![V1];
        value.put_u64(offset.get());
        value.put_time(time);
        run.writes.put(cursor_key(self.life, &consumer), value.into());
        self.format_1_cursors.insert(consumer, offset);
    }

    /// The cursor that format 1 kept for all users' consumers of this name.
    pub(crate) fn format_1_cursor<R: Rows>(
        &self,
        run: &Run<'_, R>,
        consumer: &ConsumerId,
    ) -> Result<Option<Offset>, RowsError> {
        match self.format_1_cursors.get(consumer) {
            Some(offset) => Ok(Some(*offset)),
            None => self.row.read_format_1_cursor(run.rows, self.life, consumer),
        }
    }
}

/// No present key is equal to it: those have a zero behind the user, and names have no control characters.
fn cursor_key(life: LifeId, consumer: &ConsumerId) -> Vec<u8> {
    keys::named(Table::Cursor, life, consumer.as_str())
}

impl RoomRow {
    /// Whether an entry of format 1 created the room.
    pub(crate) fn is_of_format_1(&self) -> bool {
        self.creator.is_none()
    }

    /// Subtracts from one of the room's counts; `None` if the count is too low. A room of format 1 has holds and ids that
    /// were never counted, so its counts stop at zero.
    pub(crate) fn uncount<N: Copy + Ord + Sub<Output = N>>(&self, count: N, by: N) -> Option<N> {
        (by <= count || self.is_of_format_1()).then(|| count - by.min(count))
    }

    /// The cursor of format 1 in the rows. Reads nothing for a later room.
    pub(crate) fn read_format_1_cursor<R: Rows>(
        &self,
        rows: &R,
        life: LifeId,
        consumer: &ConsumerId,
    ) -> Result<Option<Offset>, RowsError> {
        if !self.is_of_format_1() {
            return Ok(None);
        }
        let key = cursor_key(life, consumer);
        let Some(value) = rows.get(&key)? else { return Ok(None) };
        let (offset, _) = row::read_v1(&key, &value, |row| Ok((row.offset()?, row.time()?)))?;
        Ok(Some(offset))
    }

    /// The row in the layout of format 1, if that layout holds all of it.
    pub(crate) fn encode_format_1(&self) -> Option<Bytes> {
        if !self.is_of_format_1() || self.gone > 0 || self.app.is_some() {
            return None;
        }
        let mut out = Vec::with_capacity(120 + self.name.as_str().len());
        out.put_u8(if self.is_plain() { V1 } else { V2 });
        out.put_time(self.created);
        for number in [self.first.get(), self.next.get(), self.messages, self.bytes] {
            out.put_u64(number);
        }
        out.put_slice(&self.hash.0);
        out.put_name(self.name.as_str());
        if !self.is_plain() {
            out.put_options(&self.options);
            out.put_option(self.age_due, WriteExt::put_time);
        }
        Some(out.into())
    }

    /// Whether a room row has the layout of format 1. That has the name's length, never 0, where the present one has the
    /// highest byte of `gone`, always 0.
    pub(crate) fn has_format_1_layout(value: &[u8]) -> bool {
        value.get(ROOM_NAME_AT).is_some_and(|byte| *byte != 0)
    }

    /// Reads [`RoomRow::encode_format_1`] back.
    pub(crate) fn decode_format_1(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        row::read(key, value, V2, |version, row| {
            let (created, first, next) = (row.time()?, row.offset()?, row.offset()?);
            if first < Offset::FIRST || first > next {
                return Err("its offsets are out of order");
            }
            let (messages, bytes, hash, name) = (row.u64()?, row.u64()?, RoomHash(row.array()?), row.room()?);
            let (options, age_due) = match version {
                V1 => (RoomOptions::default(), None),
                _ => (row.options()?, row.option(Reader::time)?),
            };
            let (creator, gone, app) = (None, 0, None);
            let read = Self {
                name,
                creator,
                created,
                first,
                next,
                messages,
                bytes,
                hash,
                gone,
                options,
                age_due,
                app,
                relations: None,
                tallies: Tallies::default(),
                conversation: Conversation::default(),
                files: None,
                trashed: None,
            };
            if version == V2 && read.is_plain() { Err("non-canonical encoding of a room") } else { Ok(read) }
        })
    }
}

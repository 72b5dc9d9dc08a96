//! Reads a room's records from a view of the rows, a page at a time.

use std::collections::VecDeque;

use bytes::Bytes;
use roomkeeper_types::{ConsumerId, LifeId, Offset, RoomName, Timestamp, Via};

use super::{Header, Record};
use crate::keys::{
    self, APP_TABLE, CURSOR_TABLE, GRANT_TABLE, HOLD_TABLE, ID_TABLE, LIFE_END, TELL_TABLE, life_range,
};
use crate::message_log::{IdState, KnownId, TreeRow, keys as log_keys};
use crate::read::{Found, find};
use crate::row::{self, CursorRow, GrantRow, HoldRow, RoomRow, TellRow, decode_app_row};
use crate::scan::{Order, scan_while};
use crate::wire::{Reader, Reason};
use crate::{Item, Rows, RowsError};

/// A position in the records of a room. Every call must get the same view.
///
/// Events that the room's app told other rooms are no records: they outlive the room in its shard's outbox, so a copy would double them.
#[derive(Debug)]
pub struct Records {
    life: LifeId,
    room: RoomRow,
    /// The ranges of keys that are left.
    ranges: VecDeque<(Vec<u8>, Vec<u8>)>,
    messages: u64,
}

impl Records {
    /// The start of the room of this name, if the shard holds it.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn open<R: Rows>(rows: &R, name: &RoomName) -> Result<Option<Self>, RowsError> {
        let Found::Here(life, room) = find(rows, name)? else { return Ok(None) };
        let mut ranges = VecDeque::new();
        if room.options.proofs {
            let [from, to] = [Offset::FIRST, room.first].map(|at| log_keys::tree(life, at).to_vec());
            ranges.push_back((from, to));
        }
        let [from, to] = [room.first, room.next].map(|at| log_keys::message(life, at).to_vec());
        ranges.push_back((from, to));
        ranges.extend([HOLD_TABLE, ID_TABLE, CURSOR_TABLE, GRANT_TABLE].map(|table| life_range(table, life)));
        if room.app.is_some() {
            ranges.push_back(life_range(APP_TABLE, life));
            // Timers are sorted by time, among those of all rooms of the shard.
            ranges.push_back(keys::due_range(TELL_TABLE, Timestamp(0)..=Timestamp(u64::MAX)));
        }
        ranges.retain(|(from, to)| from < to);
        Ok(Some(Self { life, room, ranges, messages: 0 }))
    }

    /// The room's header.
    #[must_use]
    pub fn header(&self) -> Header {
        let RoomRow { created, creator, first, options, app, .. } = self.room.clone();
        Header { created, creator, first, options, app: app.map(|app| (app.name, app.version)) }
    }

    /// The offset after the room's last message.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.room.next
    }

    /// The records in about the next `max_bytes` of rows, which may be none. `None`: all were read.
    ///
    /// # Errors
    /// The rows could not be read, or a message is missing.
    pub fn page<R: Rows>(&mut self, rows: &R, max_bytes: usize) -> Result<Option<Vec<Record>>, RowsError> {
        let Some((from, to)) = self.ranges.pop_front() else {
            let is_whole = self.messages == self.room.next.get() - self.room.first.get();
            let missing = || RowsError::corrupt(&keys::room(self.life), "some of its messages are missing");
            return if is_whole { Ok(None) } else { Err(missing()) };
        };
        let (mut records, mut bytes) = (Vec::new(), 0);
        scan_while(rows, (&from, &to), Order::Forward, |key, value| {
            if bytes > max_bytes {
                self.ranges.push_front((key.to_vec(), to.clone()));
                return Ok(false);
            }
            bytes += key.len() + value.len();
            records.extend(self.record(key, &Bytes::copy_from_slice(value))?);
            Ok(true)
        })?;
        Ok(Some(records))
    }

    fn record(&mut self, key: &[u8], value: &Bytes) -> Result<Option<Record>, RowsError> {
        let corrupt = |reason| RowsError::corrupt(key, reason);
        let rest = key.get(LIFE_END..).unwrap_or_default();
        let offset = || Reader::new(rest).offset().map_err(corrupt);
        Ok(match key[0] {
            keys::TREE_TABLE => TreeRow::decode(key, offset()?, value)?.0.first().copied().map(Record::Leaf),
            keys::MESSAGE_TABLE => {
                self.messages += 1;
                Some(Record::Message(Item::decode(key, offset()?, value)?))
            }
            HOLD_TABLE => Some(Record::Hold(HoldRow::decode(key, value)?)),
            ID_TABLE => {
                let (id, known) =
                    (Reader::new(rest).message_id().map_err(corrupt)?, KnownId::decode(key, value)?);
                let is_needed = match known.state {
                    IdState::Stored { offset, .. } => offset < self.room.first || self.room.app.is_some(),
                    IdState::Held(_) => false,
                    IdState::Dropped => true,
                };
                is_needed.then_some(Record::Id(id, known))
            }
            CURSOR_TABLE if rest.contains(&0) => {
                let user = Reader::new(rest).ended_user().map_err(corrupt)?;
                let consumer = consumer(&rest[user.as_str().len() + 1..]).map_err(corrupt)?;
                Some(Record::Cursor {
                    user: Some(user),
                    consumer,
                    offset: CursorRow::decode(key, value)?.offset,
                })
            }
            CURSOR_TABLE => {
                let (offset, _) = row::read_v1(key, value, |row| Ok((row.offset()?, row.time()?)))?;
                Some(Record::Cursor { user: None, consumer: consumer(rest).map_err(corrupt)?, offset })
            }
            GRANT_TABLE => {
                let GrantRow { actions, since, .. } = GrantRow::decode(key, value)?;
                Some(Record::Grant { user: keys::read_grant_key(key)?, actions, since })
            }
            APP_TABLE => {
                let value = value.slice_ref(decode_app_row(key, value)?);
                Some(Record::Row { key: Bytes::copy_from_slice(rest), value })
            }
            _ => {
                let (due, tell) = (keys::read_due_key(key)?, TellRow::decode(key, value)?);
                let is_timer = due.life == self.life && tell.via() == Via::Timer;
                is_timer.then_some(Record::Timer { id: tell.id, at: due.time, event: tell.event })
            }
        })
    }
}

fn consumer(name: &[u8]) -> Result<ConsumerId, Reason> {
    str::from_utf8(name)
        .ok()
        .and_then(|name| ConsumerId::from_stored(name).ok())
        .ok_or("invalid consumer name")
}

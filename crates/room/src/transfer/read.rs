//! Reads a room's records from a view of the rows, a page at a time.

use std::collections::VecDeque;

use bytes::Bytes;
use roomkeeper_types::{
    Ancestor, ConsumerId, GrantStart, LifeId, NotifySetting, Offset, Origin, RoomName, Via,
};

use super::{FileRecords, Header, Record};
use crate::entry::wire::{Reader, Reason};
use crate::hash::Digest;
use crate::item::Item;
use crate::message_log::mask::mask;
use crate::message_log::{IdState, KnownId, MessageLog, TreeRow, keys as log_keys};
use crate::read::{Found, find};
use crate::row::{
    self, CursorRow, GrantRow, HoldRow, RoomRow, Sender, SettingRow, TellRow, Trashed, decode_app_row,
    decode_meta, decode_restriction,
};
use crate::tables::keys::{self, LIFE_END};
use crate::tables::lineage::LineageRow;
use crate::tables::scan::{Order, scan_while};
use crate::tables::table::Table;
use crate::{Rows, RowsError};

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
    /// Whether the record of its description is still to come.
    owes_description: bool,
    /// The files of the last message, while some are still to come.
    files: Option<FileRecords>,
    /// Whether the messages so far include parts that a redaction has hidden.
    has_hidden_parts: bool,
}

impl Records {
    /// The start of the room of this name, if the shard holds it.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn open<R: Rows>(rows: &R, name: &RoomName) -> Result<Option<Self>, RowsError> {
        let Found::Here(life, room) = find(rows, name)? else { return Ok(None) };
        Ok(Some(Self::of(life, room)))
    }

    /// The start of the room that has this row in the view. It may be in the trash.
    #[must_use]
    pub fn of(life: LifeId, room: RoomRow) -> Self {
        let mut tables = Table::ALL.to_vec();
        tables.retain(|table| rank(*table).is_some() && !table.is_unused_by(&room));
        tables.sort_by_key(|table| rank(*table));
        let mut ranges = VecDeque::new();
        for table in tables {
            let range = match table {
                Table::Tree => table.of_life(life).start..log_keys::tree(life, room.first).to_vec(),
                Table::Message => {
                    log_keys::message(life, room.first).to_vec()..log_keys::message(life, room.next).to_vec()
                }
                Table::Tell if room.app.is_none() => continue,
                // Timers are sorted by time, among those of all rooms of the shard.
                Table::Tell => table.range(),
                _ => table.of_life(life),
            };
            ranges.push_back((range.start, range.end));
        }
        ranges.retain(|(from, to)| from < to);
        let owes_description = room.conversation.has_meta || room.conversation.receipts;
        Self { life, room, ranges, messages: 0, owes_description, files: None, has_hidden_parts: false }
    }

    /// The room's name.
    #[must_use]
    pub fn name(&self) -> &RoomName {
        &self.room.name
    }

    /// The room's header.
    #[must_use]
    pub fn header(&self) -> Header {
        let RoomRow { created, creator, first, options, app, .. } = self.room.clone();
        Header { created, creator, first, options, app: app.map(|app| (app.name, app.version)) }
    }

    /// Whether some records are notification settings or restrictions.
    #[must_use]
    pub fn have_settings(&self) -> bool {
        self.room.conversation.has_user_rows()
    }

    /// Omits an origin that a reader of the export can derive: the start's own offset, in the exported life.
    fn exported(&self, start: GrantStart) -> GrantStart {
        let offset = start.offset();
        let is_implied = offset > Offset::FIRST && start.origin() == Some(Origin { life: self.life, offset });
        if is_implied { GrantStart::new(offset, None) } else { start }
    }

    /// The lineage that a copy of the room has.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn lineage<R: Rows>(&self, rows: &R) -> Result<Vec<Ancestor>, RowsError> {
        let earlier = LineageRow::read(rows, self.life)?.map(|row| row.ancestors).unwrap_or_default();
        Ok(Ancestor { life: self.life, next: self.room.next }.before(&earlier))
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
        if std::mem::take(&mut self.owes_description) {
            return Ok(Some(vec![self.description(rows)?]));
        }
        if let Some(files) = &mut self.files {
            let records = files.page(rows, max_bytes)?;
            if !records.is_empty() {
                return Ok(Some(records));
            }
            self.files = None;
        }
        let Some((from, to)) = self.ranges.pop_front() else {
            let is_whole = self.messages == self.room.next.get() - self.room.first.get();
            let missing = || RowsError::corrupt(&keys::room(self.life), "some of its messages are missing");
            return if is_whole { Ok(None) } else { Err(missing()) };
        };
        let (mut records, mut bytes) = (Vec::new(), 0);
        scan_while(rows, (&from, &to), Order::Forward, |key, value| {
            if bytes > max_bytes || self.files.is_some() {
                self.ranges.push_front((key.to_vec(), to.clone()));
                return Ok(false);
            }
            bytes += key.len() + value.len();
            records.extend(self.record(key, &Bytes::copy_from_slice(value))?);
            Ok(true)
        })?;
        self.mask_hidden_parts(rows, &mut records)?;
        Ok(Some(records))
    }

    /// Exports hidden parts and their ids as they will be stored.
    fn mask_hidden_parts<R: Rows>(&mut self, rows: &R, records: &mut [Record]) -> Result<(), RowsError> {
        let items = records
            .iter_mut()
            .filter_map(|record| if let Record::Message(item) = record { Some(item) } else { None });
        self.has_hidden_parts |= mask(rows, self.life, items)?;
        if !self.has_hidden_parts {
            return Ok(());
        }
        let log = MessageLog::new(self.life);
        for record in records {
            if let Record::Id(_, known) = record
                && let IdState::Stored { offset, .. } = known.state
                && offset >= self.room.first
            {
                let mut item = log.item(rows, offset)?;
                if mask(rows, self.life, [&mut item])? {
                    known.digest = Digest::of_redacted((&item.from, item.via));
                    known.answer = None;
                }
            }
        }
        Ok(())
    }

    fn description<R: Rows>(&self, rows: &R) -> Result<Record, RowsError> {
        let key = keys::meta(self.life);
        let meta = rows.get(&key)?.map(|value| decode_meta(&key, &value)).transpose()?;
        Ok(Record::Description { meta, receipts: self.room.conversation.receipts })
    }

    fn record(&mut self, key: &[u8], value: &Bytes) -> Result<Option<Record>, RowsError> {
        let corrupt = |reason| RowsError::corrupt(key, reason);
        let rest = key.get(LIFE_END..).unwrap_or_default();
        let offset = || Reader::new(rest).offset().map_err(corrupt);
        Ok(match Table::of(key)? {
            Table::Tree => TreeRow::decode(key, offset()?, value)?.0.first().copied().map(Record::Leaf),
            Table::Message => {
                self.messages += 1;
                let item = Item::decode(key, offset()?, value)?;
                self.files = FileRecords::of(self.life, &item);
                Some(Record::Message(item))
            }
            Table::Hold => Some(Record::Hold(HoldRow::decode(key, value)?)),
            Table::Id => {
                let (id, known) =
                    (Reader::new(rest).message_id().map_err(corrupt)?, KnownId::decode(key, value)?);
                let is_needed = match known.state {
                    IdState::Stored { offset, .. } => offset < self.room.first || self.room.app.is_some(),
                    IdState::Held(_) => false,
                    IdState::Dropped => true,
                };
                is_needed.then_some(Record::Id(id, known))
            }
            Table::Cursor if rest.contains(&0) => {
                let user = Reader::new(rest).ended_user().map_err(corrupt)?;
                let consumer = consumer(&rest[user.as_str().len() + 1..]).map_err(corrupt)?;
                Some(Record::Cursor {
                    user: Some(user),
                    consumer,
                    offset: CursorRow::decode(key, value)?.offset,
                })
            }
            Table::Cursor => {
                let (offset, _) = row::read_v1(key, value, |row| Ok((row.offset()?, row.time()?)))?;
                Some(Record::Cursor { user: None, consumer: consumer(rest).map_err(corrupt)?, offset })
            }
            Table::Grant => {
                let GrantRow { actions, since, .. } = GrantRow::decode(key, value)?;
                Some(Record::Grant { user: keys::read_user_key(key)?, actions, since: self.exported(since) })
            }
            Table::App => {
                let value = value.slice_ref(decode_app_row(key, value)?);
                Some(Record::Row { key: Bytes::copy_from_slice(rest), value })
            }
            Table::Sender => Some(Record::Sender(offset()?, Sender::decode(key, value)?)),
            Table::Author if rest.is_empty() => Some(Record::Author(None)),
            Table::Author => Some(Record::Author(Some(keys::read_user_key(key)?))),
            Table::Notify => {
                let (level, user) = keys::read_notify_key(key)?;
                let SettingRow { setting, .. } = SettingRow::decode(key, value, level)?;
                (setting != NotifySetting::default()).then_some(Record::Notify(user, setting))
            }
            Table::Restriction => {
                Some(Record::Restriction(keys::read_user_key(key)?, decode_restriction(key, value)?))
            }
            Table::Tell => {
                let (due, tell) = (keys::read_due_key(key)?, TellRow::decode(key, value)?);
                let is_timer = due.life == self.life && tell.via() == Via::Timer;
                let at = Trashed::resumed(due.time);
                is_timer.then_some(Record::Timer { id: tell.id, at, event: tell.event })
            }
            _ => return Err(corrupt("its table has no records")),
        })
    }
}

/// The place of a table's records in an export, if it has any. An import checks each record against the earlier ones.
fn rank(table: Table) -> Option<u8> {
    match table {
        Table::Tree => Some(0),
        Table::Message => Some(1),
        Table::Hold => Some(2),
        Table::Id => Some(3),
        Table::Cursor => Some(4),
        Table::Grant => Some(5),
        Table::App => Some(6),
        Table::Tell => Some(7),
        Table::Author => Some(8),
        Table::Sender => Some(9),
        Table::Notify => Some(10),
        Table::Restriction => Some(11),
        // The description is read first, together with the room's receipts.
        Table::Meta => None,
        // These follow their messages. Unattached uploads are no records.
        Table::File | Table::Piece | Table::Uploads => None,
        // The header has these.
        Table::Name | Table::Room | Table::Lineage => None,
        // An import derives these.
        Table::Due
        | Table::Share
        | Table::Rooms
        | Table::Slot
        | Table::Granted
        | Table::Edits
        | Table::RelationCounts
        | Table::Related
        | Table::Uncounted => None,
        // These belong to the shard.
        Table::Stamp
        | Table::Staging
        | Table::Refusal
        | Table::Tombstone
        | Table::AppFence
        | Table::ReadOnlyFence
        | Table::Blocks
        | Table::BlockChange
        | Table::BlockSource
        | Table::PrivateName
        | Table::Deleted
        | Table::Trash
        | Table::FileBytes => None,
    }
}

fn consumer(name: &[u8]) -> Result<ConsumerId, Reason> {
    str::from_utf8(name)
        .ok()
        .and_then(|name| ConsumerId::from_stored(name).ok())
        .ok_or("invalid consumer name")
}

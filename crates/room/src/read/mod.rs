//! Reading rooms from a view of the rows.

mod block_list;
mod blocks;
mod conversation;
mod current;
mod files;
mod grants;
mod items;
mod news;
mod notifications;
mod page;
mod reactions;
mod retention;
mod search;
pub(crate) mod settings;
mod tail;
pub(crate) mod target;
mod thread;

use std::ops::RangeInclusive;

use bytes::Bytes;
use roomkeeper_types::{
    Life, LifeId, MessageId, Offset, RoomName, SMALL_ROOM_GRANTS, ShardId, Timestamp, Via,
};

pub use block_list::{BlockDelivery, StoredList};
pub use blocks::{
    BlockChange, are_blocks_migrated, block_changes, block_room, blocked, blocker_of, newest_block_change,
};
pub use conversation::{
    first_members, meta, notify_setting, restriction, restrictions, seen, stored_notify_setting,
    users_at_level,
};
pub(crate) use current::Related;
pub use current::{CurrentMessage, PageReader};
pub(crate) use files::file_row;
pub use files::{AttachedFile, Folders, embedded_bytes, file, folders, pieces, upload, uploads};
pub use grants::{candidates, grant, granted_names, grants};
pub use items::{backlog, digest, edited_message, last_message, message, offset_of, uncounted};
pub use news::{News, Reason, UnreadMessage};
pub use notifications::{Audience, Notified, notification_message};
pub use page::{Page, PageError, PageQuery, page};
pub use reactions::ReactionTotal;
pub use retention::{Deletions, deletions};
pub use search::{SearchReader, Version};
pub use tail::{Concerned, Growth, Stored, Tail};

use crate::entry::command::{CursorId, RoomOptions};
use crate::entry::due::{Due, HoldId};
use crate::hash::RoomHash;
use crate::item::Item;
use crate::message_log::{IdState, KnownId, MessageLog};
use crate::row::{
    self, CursorRow, HoldRow, NameRow, RelationIndex, RoomApp, RoomRow, SettingCounts, TellRow, data_bytes,
};
use crate::tables::keys;
use crate::tables::lineage::LineageRow;
use crate::tables::scan::{Budget, Order, collect, scan_while};
use crate::tables::table::Table;
use crate::{Rows, RowsError};

/// What is known of one room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomInfo {
    /// Its name.
    pub room: RoomName,
    /// Its present life.
    pub life: LifeId,
    /// Stamp of the entry that created it.
    pub created: Timestamp,
    /// First offset kept.
    pub first: Offset,
    /// Offset that the next message will get. `first == next`: empty.
    pub next: Offset,
    /// Messages kept.
    pub messages: u64,
    /// Bytes of their payloads and files.
    pub bytes: u64,
    /// Rolling hash of the log up to `next`, trimmed messages included.
    pub hash: RoomHash,
    /// Its options.
    pub options: RoomOptions,
    /// The app that handles all that is published there, if there is one. Its rows in the same view are those that `life`
    /// and `next` name.
    pub app: Option<RoomApp>,
    /// Items that do not count as unread, trimmed ones too.
    pub uncounted: u64,
    /// Grants, revocations and erasures among those. Each change of a grant adds one.
    pub admin_items: u64,
    /// Its index of replies, reactions and parts.
    pub relations: RelationIndex,
    /// How many users have a grant.
    pub grants: u32,
    /// See [`Tallies::is_pair`](row::Tallies::is_pair).
    pub is_pair: bool,
    /// Whether members see how far the others have read.
    pub receipts: bool,
    /// Whether it has a [`meta`].
    pub has_meta: bool,
    /// Whether it has ever had a message with mentions, or a reply that stays in its thread.
    pub has_mentions_or_threads: bool,
    /// How many notification settings it stores.
    pub settings: SettingCounts,
    /// How many restrictions it stores.
    pub restrictions: u32,
    /// Changes with its description, settings and restrictions, from format 6 on.
    pub settings_revision: u32,
    /// Whether it has ever had an upload, or a message with files.
    pub has_files: bool,
    /// See [`RoomRow::stored_bytes`].
    pub stored_bytes: u64,
}

impl RoomInfo {
    /// The room without the items before this offset.
    #[must_use]
    pub fn since(&self, since: Offset) -> Self {
        let first = self.first.max(since).min(self.next);
        Self { first, messages: self.next.get() - first.get(), ..self.clone() }
    }

    /// False if it surely has no reply that stays in its thread.
    #[must_use]
    pub fn may_have_threads(&self) -> bool {
        self.has_mentions_or_threads && self.relations.items > self.relations.parts
    }

    /// Whether its summaries name members. A large channel without a description is spared a push for each new member.
    #[must_use]
    pub fn names_members(&self) -> bool {
        self.grants > 0 && (self.has_meta || self.grants <= SMALL_ROOM_GRANTS)
    }
}

/// Messages that are neither confirmed nor dropped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenHold {
    /// Which hold it is: where to read on behind it.
    pub id: HoldId,
    /// At least one, in their order, with the offset 0.
    pub items: Vec<Item>,
    /// When they run out. It may be past: they are dropped soon then, and cannot be confirmed any more.
    pub expires: Timestamp,
}

/// The room of this name, if this shard holds it.
///
/// # Errors
/// The rows could not be read.
pub fn room<R: Rows>(rows: &R, name: &RoomName) -> Result<Option<RoomInfo>, RowsError> {
    Ok(match find(rows, name)? {
        Found::Here(life, row) => Some(info(life, row)),
        Found::Elsewhere(_) | Found::Absent => None,
    })
}

/// The room of this life, if that is not over.
///
/// # Errors
/// The rows could not be read.
pub fn life<R: Rows>(rows: &R, life: LifeId) -> Result<Option<RoomInfo>, RowsError> {
    Ok(room_row(rows, life)?.map(|row| info(life, row)))
}

/// The room of this life, even if it is in the trash. Only for erasing and exporting a user's data.
///
/// # Errors
/// The rows could not be read.
pub fn stored_life<R: Rows>(rows: &R, life: LifeId) -> Result<Option<RoomInfo>, RowsError> {
    Ok(stored_row(rows, life)?.map(|row| info(life, row)))
}

/// Describes a room's life. Reads one row.
///
/// # Errors
/// The rows could not be read.
pub fn describe<R: Rows>(rows: &R, room: &RoomInfo) -> Result<Life, RowsError> {
    let lineage = LineageRow::read(rows, room.life)?.map(|row| row.ancestors);
    Ok(Life { life: room.life, created: room.created, access: room.options.access, lineage })
}

/// Items of a life from `from` on, up to `last` (inclusive), at most `limit` of them and `max_bytes` by
/// [`Item::size`] (at least one item). In offset order without gaps; a gap in the rows is an error.
///
/// Offsets that the life does not keep in this view are left out: those below its first, those it has not
/// reached. A life that is over has none.
///
/// # Errors
/// The rows could not be read, or one that must be there is not.
pub fn history<R: Rows>(
    rows: &R,
    life: LifeId,
    from: Offset,
    last: Offset,
    limit: usize,
    max_bytes: usize,
) -> Result<Vec<Item>, RowsError> {
    let Some(room) = room_row(rows, life)? else { return Ok(Vec::new()) };
    stored_history(rows, (life, &room), from, last, limit, max_bytes)
}

/// As [`history`], of the room that has this row in the view. It may be in the trash.
///
/// # Errors
/// As [`history`].
pub fn stored_history<R: Rows>(
    rows: &R,
    (life, room): (LifeId, &RoomRow),
    from: Offset,
    last: Offset,
    limit: usize,
    max_bytes: usize,
) -> Result<Vec<Item>, RowsError> {
    let from = from.max(room.first);
    // Exclusive from here on. `next` bounds it, so that `last` may be as large as it likes.
    let end = if last < room.next { last.next() } else { room.next };
    if from >= end || limit == 0 {
        return Ok(Vec::new());
    }
    MessageLog::read(rows, life, from..end, limit, max_bytes)
}

/// A range of room names.
#[derive(Debug, Clone, Copy, Default)]
pub struct NameRange<'n> {
    /// What they begin with.
    pub prefix: &'n str,
    /// Only names below this one.
    pub below: Option<&'n str>,
    /// Only names above this one.
    pub after: Option<&'n str>,
}

/// Some names of a range.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Names {
    /// In their order, with the life of each room.
    pub found: Vec<(RoomName, LifeId)>,
    /// Where to go on: every name of the range up to this one was looked at. `None`: all were. It is the name of a room
    /// that was found, or the beginning that names which were passed over have in common, and one character more: a
    /// reader who may not see them learns none.
    pub next: Option<RoomName>,
}

/// Names of rooms of this shard that are `wanted`, in their order: at most `limit` of them, from 1. Each row that is looked
/// at is taken from `looks`, of which there is one at least. Names that this shard only forwards are not found.
///
/// # Errors
/// The rows could not be read.
pub fn names<R: Rows>(
    rows: &R,
    range: NameRange<'_>,
    limit: usize,
    looks: &mut usize,
    wanted: impl Fn(&RoomName, LifeId) -> Result<bool, RowsError>,
) -> Result<Names, RowsError> {
    let mut from = keys::name_prefix(range.prefix);
    let mut to = keys::successor(from.clone());
    if let Some(after) = range.after {
        let mut behind = keys::name_prefix(after);
        behind.push(0);
        from = from.max(behind);
    }
    if let Some(below) = range.below {
        to = to.min(keys::name_prefix(below));
    }
    let (mut found, mut first, mut last) = (Vec::new(), None, None);
    if from >= to {
        return Ok(Names { found, next: None });
    }
    scan_while(rows, (&from, &to), Order::Forward, |key, value| {
        let name = name_of(key)?;
        *looks = looks.saturating_sub(1);
        if let NameRow::Life(life) = NameRow::decode(key, value)?
            && name.is_addressable()
            && wanted(&name, life)?
        {
            found.push((name.clone(), life));
        }
        let is_enough = found.len() >= limit || *looks == 0;
        if is_enough {
            last = Some(name);
        } else {
            first.get_or_insert(name);
        }
        Ok(!is_enough)
    })?;
    let Some(last) = last else { return Ok(Names { found, next: None }) };
    let begin = range.after.unwrap_or_default().max(range.prefix);
    let passed = beginning_behind(first.as_ref().map_or(begin, RoomName::as_str), &last);
    let shown = found.last().map(|(name, _)| name.clone()).filter(|shown| *shown >= passed);
    let next = shown.unwrap_or(passed);
    found.retain(|(name, _)| *name <= next);
    Ok(Names { found, next: Some(next) })
}

/// The shortest beginning of `last` that is a name and stands behind `passed`.
fn beginning_behind(passed: &str, last: &RoomName) -> RoomName {
    let beginnings =
        (1..last.as_str().len()).filter_map(|len| RoomName::from_stored(last.as_str().get(..len)?).ok());
    let behind = |name: &RoomName| name.as_str() > passed;
    beginnings.into_iter().find(behind).unwrap_or_else(|| last.clone())
}

fn name_of(key: &[u8]) -> Result<RoomName, RowsError> {
    let name = key.get(1..).and_then(|name| RoomName::from_stored(std::str::from_utf8(name).ok()?).ok());
    name.ok_or_else(|| RowsError::corrupt(key, "invalid room name"))
}

/// The shard that a name is forwarded to. One that is stays so.
///
/// # Errors
/// The rows could not be read.
pub fn forward<R: Rows>(rows: &R, name: &RoomName) -> Result<Option<ShardId>, RowsError> {
    Ok(match name_row(rows, name)? {
        Some(NameRow::Forward { shard, .. }) => Some(shard),
        Some(NameRow::Life(_)) | None => None,
    })
}

/// How many names this shard forwards to others, counted up to `most`. Reads every name.
///
/// # Errors
/// The rows could not be read.
pub fn forwards<R: Rows>(rows: &R, most: u64) -> Result<u64, RowsError> {
    let from = keys::name_prefix("");
    let mut count = 0;
    scan_while(rows, (&from, &keys::successor(from.clone())), Order::Forward, |key, value| {
        count += u64::from(matches!(NameRow::decode(key, value)?, NameRow::Forward { .. }));
        Ok(count < most)
    })?;
    Ok(count)
}

/// The last offset that a consumer has committed in a life, if it ever did. Otherwise the cursor that format 1 kept for
/// its name, if there is one.
///
/// # Errors
/// The rows could not be read.
pub fn cursor<R: Rows>(rows: &R, life: LifeId, cursor: &CursorId) -> Result<Option<Offset>, RowsError> {
    let key = keys::cursor(life, cursor);
    if let Some(value) = rows.get(&key)? {
        return Ok(Some(CursorRow::decode(&key, &value)?.offset));
    }
    let Some(room) = room_row(rows, life)? else { return Ok(None) };
    room.read_format_1_cursor(rows, life, &cursor.consumer)
}

/// Whether a message id stands in a life's rows: it was published or held there, and is not forgotten yet.
///
/// # Errors
/// The rows could not be read.
pub fn knows<R: Rows>(rows: &R, life: LifeId, id: MessageId) -> Result<bool, RowsError> {
    MessageLog::contains_id(rows, life, id)
}

/// Whether the message belongs to a hold that is neither confirmed nor dropped.
///
/// # Errors
/// The rows could not be read.
pub fn is_held<R: Rows>(rows: &R, life: LifeId, id: MessageId) -> Result<bool, RowsError> {
    Ok(MessageLog::new(life).id(rows, id)?.is_some_and(|known| matches!(known.state, IdState::Held(_))))
}

/// The bytes of data in the hold that has this message. 0 if the message is not held.
///
/// # Errors
/// The rows could not be read.
pub fn held_bytes<R: Rows>(rows: &R, life: LifeId, id: MessageId) -> Result<u64, RowsError> {
    let Some(KnownId { state: IdState::Held(hold), .. }) = MessageLog::new(life).id(rows, id)? else {
        return Ok(0);
    };
    let key = keys::hold(life, hold);
    let row = rows.get(&key)?.map(|value| HoldRow::decode(&key, &value)).transpose()?;
    Ok(row.map_or(0, |row| data_bytes(&row.messages)))
}

/// The holds of a life that are not dropped yet, in the order in which they were made, behind `after`: `max_bytes` of them
/// by [`Item::size`], but at least one.
///
/// # Errors
/// The rows could not be read.
pub fn holds<R: Rows>(
    rows: &R,
    life: LifeId,
    after: Option<HoldId>,
    max_bytes: usize,
) -> Result<Vec<OpenHold>, RowsError> {
    let (mut from, to) = keys::life_range(Table::Hold, life);
    if let Some(after) = after {
        from = [&keys::hold(life, after)[..], &[0]].concat();
    }
    let mut budget = Budget::of(max_bytes);
    collect(rows, (from, to), Order::Forward, usize::MAX, |key, value| {
        let hold = HoldRow::decode(key, &Bytes::copy_from_slice(value))?;
        let items = hold.items();
        if !budget.takes(items.iter().map(Item::size).sum()) {
            return Ok(None);
        }
        Ok(Some(OpenHold { id: keys::read_hold_key(key)?, items, expires: hold.expires }))
    })
}

/// What is due within these times, the oldest first, at most `limit`. Not what apps have told: see [`tells`].
///
/// Entries add nothing that is due before their own stamp, except for [hidden parts](crate::hidden_parts), and stamps do not go back.
/// A reader that found nothing up to a time need not look there again: a store may be slow to pass what was deleted there.
///
/// # Errors
/// The rows could not be read.
pub fn due<R: Rows>(rows: &R, times: RangeInclusive<Timestamp>, limit: usize) -> Result<Vec<Due>, RowsError> {
    collect(rows, keys::due_range(Table::Due, times), Order::Forward, limit, |key, value| {
        row::check_due(key, value)?;
        keys::read_due_key(key).map(Some)
    })
}

/// What apps have told that is to be delivered within these times, the oldest first, behind `after`: `max_bytes` of
/// events, but at least one.
///
/// The node that delivers one, or learns that it is refused for good, sweeps it. It may be delivered again under the same id until
/// then. What a room told itself is only for the life that told it, that of the due.
///
/// # Errors
/// The rows could not be read.
pub fn tells<R: Rows>(
    rows: &R,
    times: RangeInclusive<Timestamp>,
    after: Option<&Due>,
    max_bytes: usize,
) -> Result<Vec<(Due, TellRow)>, RowsError> {
    let (mut from, to) = keys::due_range(Table::Tell, times);
    if let Some(after) = after {
        from = from.max([&keys::due(after)[..], &[0]].concat());
    }
    let mut budget = Budget::of(max_bytes);
    collect(rows, (from, to), Order::Forward, usize::MAX, |key, value| {
        let tell = TellRow::decode(key, &Bytes::copy_from_slice(value))?;
        if !budget.takes(value.len()) {
            return Ok(None);
        }
        Ok(Some((keys::read_due_key(key)?, tell)))
    })
}

/// The first timers of a life, the earliest first: at most `limit`, and `max_bytes` of events, but at least one. Also returns whether
/// there are more. May read everything that the shard's apps have told.
///
/// # Errors
/// The rows could not be read.
pub fn timers<R: Rows>(
    rows: &R,
    life: LifeId,
    limit: usize,
    max_bytes: usize,
) -> Result<(Vec<(Timestamp, TellRow)>, bool), RowsError> {
    let (from, to) = keys::due_range(Table::Tell, Timestamp(0)..=Timestamp(u64::MAX));
    let (mut found, mut budget, mut has_more) = (Vec::new(), Budget::of(max_bytes), false);
    scan_while(rows, (&from, &to), Order::Forward, |key, value| {
        let due = keys::read_due_key(key)?;
        if due.life == life {
            let tell = TellRow::decode(key, &Bytes::copy_from_slice(value))?;
            if tell.via() == Via::Timer {
                has_more = found.len() == limit || !budget.takes(value.len());
                found.extend((!has_more).then_some((due.time, tell)));
            }
        }
        Ok(!has_more)
    })?;
    Ok((found, has_more))
}

/// A row of a life's app.
///
/// # Errors
/// The rows could not be read.
pub fn app_row<R: Rows>(rows: &R, life: LifeId, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
    let stored = keys::app(life, key);
    let Some(value) = rows.get(&stored)? else { return Ok(None) };
    Ok(Some(value.slice_ref(row::decode_app_row(&stored, &value)?)))
}

/// A range of rows of an app.
#[derive(Debug, Clone, Copy, Default)]
pub struct AppRange<'k> {
    /// What their keys begin with.
    pub prefix: &'k [u8],
    /// Only keys from this one on.
    pub from: Option<&'k [u8]>,
    /// Only keys below this one.
    pub before: Option<&'k [u8]>,
    /// Whether the last rows of the range are wanted, not the first.
    pub last: bool,
}

/// Rows of a life's app with their keys, sorted by those: the first of the range, or the last. At most `limit`, and
/// `max_bytes` of keys and rows, but at least one. To read on, take up behind or before what was found until nothing is.
///
/// # Errors
/// The rows could not be read.
pub fn app_rows<R: Rows>(
    rows: &R,
    life: LifeId,
    range: AppRange<'_>,
    limit: usize,
    max_bytes: usize,
) -> Result<Vec<(Bytes, Bytes)>, RowsError> {
    let mut from = keys::app(life, range.prefix);
    let mut to = keys::successor(from.clone());
    if let Some(first) = range.from {
        from = from.max(keys::app(life, first));
    }
    if let Some(before) = range.before {
        to = to.min(keys::app(life, before));
    }
    let order = if range.last { Order::Backward } else { Order::Forward };
    let mut budget = Budget::of(max_bytes);
    let mut found = collect(rows, (from, to), order, limit, |stored, value| {
        let (key, row) = (keys::app_key(stored), row::decode_app_row(stored, value)?);
        if !budget.takes(key.len() + row.len()) {
            return Ok(None);
        }
        Ok(Some((Bytes::copy_from_slice(key), Bytes::copy_from_slice(row))))
    })?;
    if range.last {
        found.reverse();
    }
    Ok(found)
}

/// Where a name's room is.
#[expect(clippy::large_enum_variant, reason = "matched at once, and the large variant is the common one")]
pub(crate) enum Found {
    /// Nowhere, as far as this shard knows.
    Absent,
    /// In this shard.
    Here(LifeId, RoomRow),
    /// In that shard.
    Elsewhere(ShardId),
}

/// Finds the room of a name: two gets if it is here, else one.
pub(crate) fn find<R: Rows>(rows: &R, name: &RoomName) -> Result<Found, RowsError> {
    let life = match name_row(rows, name)? {
        Some(NameRow::Life(life)) => life,
        Some(NameRow::Forward { shard, .. }) => return Ok(Found::Elsewhere(shard)),
        None => return Ok(Found::Absent),
    };
    let row = room_row(rows, life)?.ok_or_else(|| RowsError::missing(&keys::room(life)))?;
    if row.name != *name {
        return Err(RowsError::corrupt(&keys::room(life), "the row belongs to another room"));
    }
    Ok(Found::Here(life, row))
}

/// What this shard's rows say of a name: one get.
///
/// # Errors
/// The rows could not be read.
pub fn name_row<R: Rows>(rows: &R, name: &RoomName) -> Result<Option<NameRow>, RowsError> {
    let key = keys::inline_name(name);
    rows.get(&key)?.map(|value| NameRow::decode(&key, &value)).transpose()
}

/// The row of a life that is not over.
pub(crate) fn room_row<R: Rows>(rows: &R, life: LifeId) -> Result<Option<RoomRow>, RowsError> {
    Ok(stored_row(rows, life)?.filter(|row| row.trashed.is_none()))
}

/// The row of a life that is not over, or of a room in the trash.
pub(crate) fn stored_row<R: Rows>(rows: &R, life: LifeId) -> Result<Option<RoomRow>, RowsError> {
    let key = keys::room(life);
    rows.get(&key)?.map(|value| RoomRow::decode(&key, &value)).transpose()
}

fn info(life: LifeId, row: RoomRow) -> RoomInfo {
    RoomInfo {
        stored_bytes: row.stored_bytes(),
        room: row.name,
        life,
        created: row.created,
        first: row.first,
        next: row.next,
        messages: row.messages,
        bytes: row.bytes,
        hash: row.hash,
        options: row.options,
        app: row.app,
        uncounted: row.tallies.uncounted,
        admin_items: row.tallies.admin_items,
        grants: row.tallies.grants,
        is_pair: row.tallies.is_pair(),
        receipts: row.conversation.receipts,
        has_meta: row.conversation.has_meta,
        has_mentions_or_threads: row.conversation.has_mentions_or_threads,
        settings: row.conversation.settings,
        restrictions: row.conversation.restrictions,
        settings_revision: row.conversation.revision,
        has_files: row.files.is_some(),
        relations: row.relations.unwrap_or(RelationIndex { from: row.next, items: 0, parts: 0 }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MemRows, Write};

    const LIFE: LifeId = LifeId { shard: ShardId(0), index: 1, ordinal: 0 };

    fn rows_with_name(of_room: Option<&str>) -> MemRows {
        let mut rows = MemRows::default();
        let name = "a".parse().unwrap();
        let mut writes = vec![Write::Put(keys::name(&name).into(), NameRow::Life(LIFE).encode())];
        if let Some(of_room) = of_room {
            let row = RoomRow::new(
                of_room.parse().unwrap(),
                "ann".parse().unwrap(),
                Timestamp(1),
                RoomOptions::default(),
            );
            writes.push(Write::Put(keys::room(LIFE).to_vec().into(), row.encode()));
        }
        rows.apply_writes(&writes);
        rows
    }

    fn is_corrupt<T>(result: &Result<T, RowsError>) -> bool {
        matches!(result, Err(RowsError::Corrupt { key, .. }) if *key == keys::room(LIFE))
    }

    #[test]
    fn room_without_its_row_is_corrupt_not_absent() {
        let rows = rows_with_name(None);
        assert!(is_corrupt(&room(&rows, &"a".parse().unwrap())));
    }

    #[test]
    fn room_with_the_row_of_another_is_corrupt() {
        let rows = rows_with_name(Some("b"));
        assert!(is_corrupt(&room(&rows, &"a".parse().unwrap())));
        assert!(room(&rows_with_name(Some("a")), &"a".parse().unwrap()).unwrap().is_some());
    }
}

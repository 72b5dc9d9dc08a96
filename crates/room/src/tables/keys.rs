//! Keys of the data store: the rows of one shard replica, sorted as their parts.
//!
//! The first byte names a table, numbers are big-endian, and a part of varying length is the last one or ends with a zero:
//!
//! ```text
//!           0        1                         17                   25              33
//! shard     00 │ the consensus adapter's own rows (applied position, membership)
//! name      01 │ name, 1 to 128 bytes                                                  → NameRow
//! room      02 │ life (16)                 │                                           → RoomRow
//! message   03 │ see `message_log/keys.rs`
//! id        04 │ see `message_log/keys.rs`
//! cursor    05 │ life (16)                 │ user, 00 │ consumer, 1 to 128 bytes       → CursorRow
//! hold      06 │ life (16)                 │ index u64          │ ordinal u32   │      → HoldRow
//! due       07 │ time u64     │ life (16)                      │ kind u8 │ rest         nothing but a version
//! stamp     08 │ alone                                    the shard's last time stamp, owned by cluster
//! share     09 │ life (16)                 │ user, 1 to 128 bytes                      → ShareRow
//! rooms     0a │ user, 1 to 128 bytes                                                  → CountRow
//! app       0b │ life (16)                 │ key, 1 to 1,024 bytes                       a row of the room's app
//! tell      0c │ as due                                                                → TellRow
//! tree      0d │ see `message_log/keys.rs`
//! staging   0e │ life (16)                 │ nothing, or timer u32                       see `apply/import/staging.rs`
//! grant     0f │ life (16)                 │ user, 1 to 128 bytes                      → GrantRow
//! slot      10 │ life (16)                 │ number u32                                → SlotRow
//! granted   11 │ user, 00 │ room name                                                    nothing but a version
//! edits     12 │ life (16)                 │ message id (16)                             see `apply/messages/edits.rs`
//! uncounted 13 │ life (16)                 │ offset u64                                  see `apply/messages/edits.rs`
//! refusal   14 │ publish id (16)                                                         see `apply/messages/refusals.rs`
//! sender    18 │ life (16)                 │ offset u64                                  see `apply/removal/trimmed.rs`
//! author    19 │ life (16)                 │ nothing, or user                            see `apply/removal/trimmed.rs`
//! tombstone 1a │ tombstone id (16)                                                       see `apply/removal/tombstones.rs`
//! lineage   1c │ life (16)                                                               see `lineage.rs`
//! private   1d │ BLAKE3 of a room's name (16)                                            version, BLAKE3 of its creator (16)
//! counts    1e │ life (16)                 │ message id (16)                           → RelationCounts
//! related   1f │ life (16)                 │ message id (16) │ relation u8 │ offset u64    see `apply/messages/relations.rs`
//! meta      20 │ life (16)                                                               see `row/conversation.rs`
//! notify    21 │ life (16)                 │ level u8 │ user, 1 to 128 bytes             see `row/conversation.rs`
//! restrict  22 │ life (16)                 │ user, 1 to 128 bytes                        see `row/conversation.rs`
//! file      23 │ life (16)                 │ file id (16)                              → FileRow
//! piece     24 │ life (16)                 │ file number u64    │ index u32     │        see `row/file.rs`
//! uploads   25 │ user, 1 to 128 bytes                                                    see `row/file.rs`
//! bytes     26 │ alone                                                                   see `row/file.rs`
//! deleted   2e │ consumer, 00 │ life (16)                                                see `apply/removal/deletions.rs`
//! fence     2f │ app                                                                     see `app_fences.rs`
//! trash     30 │ room name, 00 │ life (16)                                               see `apply/removal/trash.rs`
//! read-only 31 │ alone                                                                   see `read_only_fence.rs`
//! blocks    32 │ BLAKE3 of a user's name (16)                                            see `row/blocks.rs`
//! change    33 │ version u64                                                             see `row/blocks.rs`
//! source    34 │ alone                                                                   see `row/blocks.rs`
//!           1f │ life (16)                 │ nothing, or other relation bytes            see `reaction_keys.rs`
//!
//! kinds and rests of dues      1 │ hold: index u64, ordinal u32     2 │ message id (16)     3 │ nothing
//!                              4 │ consumer, 00 (nothing is done)   5 │ user, 00 │ consumer, 00
//!                              7 │ nothing                          8 │ timer u32           9 │ slot u32
//!                             10 │ publish id (16)                 12 │ tombstone id (16)             14 │ user, 00
//!                             15 │ user, 00 │ file id (16)    20 │ consumer, 00       13, 21 │ message id (16)     22 │ nothing
//! kind and rest of tells       6 │ at: offset u64, place u32
//! ```
//!
//! Keys of the cursor table without a zero are of format 1, whose cursors had no user: see `released/`.
//!
//! A life is shard u32, index u64, ordinal u32 (see [`LifeId::to_bytes`]). No room's rows are found by its
//! name but the first, so that a deleted room's rows can never be taken for those of its successor.

use std::ops::RangeInclusive;

pub(crate) use roomkeeper_rows::keys::LIFE_END;
pub use roomkeeper_rows::keys::successor;
use roomkeeper_types::{
    ConsumerId, FileId, LifeId, MessageId, NotifyLevel, Offset, RoomName, Timestamp, UserId,
};
use smallvec::SmallVec;

use super::table::Table;
use crate::RowsError;
use crate::entry::codec::conversation::{level_code, read_level};
use crate::entry::codec::{due_len, put_due, read_due};
use crate::entry::command::CursorId;
use crate::entry::command::blocks::user_hash;
use crate::entry::due::{Due, DueKind, HoldId, PublishId, TombstoneId};
use crate::entry::wire::{Reader, WriteExt};

/// Key of the sum of the shard's embedded files.
pub(crate) const FILE_BYTES: &[u8] = &[Table::FileBytes.byte()];

/// Key of what the shard knows of its own block lists.
pub(crate) const BLOCK_SOURCE: &[u8] = &[Table::BlockSource.byte()];

/// Key of the row that says where a room of this name is.
#[must_use]
pub fn name(name: &RoomName) -> Vec<u8> {
    inline_name(name).into_vec()
}

/// [`name`] without an allocation.
pub(crate) fn inline_name(name: &RoomName) -> SmallVec<u8, { 1 + RoomName::MAX_LEN }> {
    let mut key = SmallVec::new();
    key.push(Table::Name.byte());
    key.extend(name.as_str().as_bytes());
    key
}

/// What the keys of all names that begin with `prefix` begin with.
#[must_use]
pub fn name_prefix(prefix: &str) -> Vec<u8> {
    let mut key = Vec::with_capacity(1 + prefix.len());
    key.push(Table::Name.byte());
    key.extend_from_slice(prefix.as_bytes());
    key
}

/// Key of a life's counters.
#[must_use]
pub fn room(life: LifeId) -> [u8; LIFE_END] {
    of_life(Table::Room, life)
}

/// Key of a staged room's counters.
pub(crate) fn staging(life: LifeId) -> [u8; LIFE_END] {
    of_life(Table::Staging, life)
}

/// Key of an imported timer that the outbox does not have yet.
pub(crate) fn parked_timer(life: LifeId, number: u32) -> Vec<u8> {
    [&staging(life)[..], &number.to_be_bytes()].concat()
}

/// Key of a consumer's cursor.
#[must_use]
pub fn cursor(life: LifeId, cursor: &CursorId) -> Vec<u8> {
    let mut key = named(Table::Cursor, life, "");
    key.put_ended(cursor.user.as_str());
    key.extend_from_slice(cursor.consumer.as_str().as_bytes());
    key
}

/// Key of what a user has in a room.
#[must_use]
pub fn share(life: LifeId, user: &UserId) -> Vec<u8> {
    named(Table::Share, life, user.as_str())
}

/// Key of a user's grant.
#[must_use]
pub fn grant(life: LifeId, user: &UserId) -> Vec<u8> {
    named(Table::Grant, life, user.as_str())
}

/// The user in a key of the grant, author or restriction table.
pub(crate) fn read_user_key(key: &[u8]) -> Result<UserId, RowsError> {
    let user = key.get(LIFE_END..).and_then(|user| str::from_utf8(user).ok()?.parse().ok());
    user.ok_or_else(|| RowsError::corrupt(key, "invalid user name"))
}

pub(crate) fn slot(life: LifeId, number: u32) -> Vec<u8> {
    under(Table::Slot, life, &number.to_be_bytes())
}

/// Key of a room in the index of a user's rooms, or what such keys begin with.
pub(crate) fn granted(user: &UserId, room: &str) -> Vec<u8> {
    [&[Table::Granted.byte()], user.as_str().as_bytes(), &[0], room.as_bytes()].concat()
}

pub(crate) fn edits(life: LifeId, target: MessageId) -> Vec<u8> {
    under(Table::Edits, life, &target.0)
}

pub(crate) fn relation_counts(life: LifeId, target: MessageId) -> Vec<u8> {
    under(Table::RelationCounts, life, &target.0)
}

pub(crate) fn read_relation_counts_key(key: &[u8]) -> Result<(LifeId, MessageId), RowsError> {
    let read = |mut key: Reader<'_>| Ok((key.life()?, key.message_id()?));
    read(Reader::new(&key[1..])).map_err(|reason| RowsError::corrupt(key, reason))
}

/// How an item relates to the message that its `ref` names. The numbers are stored, and `reaction_keys.rs` uses the next ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Relation {
    Reply = 1,
    Reaction = 2,
    Part = 3,
}

pub(crate) fn related(life: LifeId, target: MessageId, relation: Relation, offset: Offset) -> Vec<u8> {
    under(Table::Related, life, &[&target.0[..], &[relation as u8], &offset.get().to_be_bytes()].concat())
}

pub(crate) fn uncounted(life: LifeId, offset: Offset) -> Vec<u8> {
    under(Table::Uncounted, life, &offset.get().to_be_bytes())
}

pub(crate) fn sender(life: LifeId, offset: Offset) -> Vec<u8> {
    under(Table::Sender, life, &offset.get().to_be_bytes())
}

pub(crate) fn author(life: LifeId, user: Option<&UserId>) -> Vec<u8> {
    named(Table::Author, life, user.map_or("", UserId::as_str))
}

pub(crate) fn meta(life: LifeId) -> Vec<u8> {
    under(Table::Meta, life, &[])
}

/// Key of a user's notification setting, or with an empty name what the keys of a level begin with.
pub(crate) fn notify(life: LifeId, level: NotifyLevel, user: &str) -> Vec<u8> {
    under(Table::Notify, life, &[&[level_code(level)], user.as_bytes()].concat())
}

pub(crate) fn read_notify_key(key: &[u8]) -> Result<(NotifyLevel, UserId), RowsError> {
    let mut parts = Reader::new(key.get(LIFE_END..).unwrap_or_default());
    let level = read_level(&mut parts).map_err(|reason| RowsError::corrupt(key, reason))?;
    let user = str::from_utf8(&key[LIFE_END + 1..]).ok().and_then(|user| user.parse().ok());
    Ok((level, user.ok_or_else(|| RowsError::corrupt(key, "invalid user name"))?))
}

pub(crate) fn restriction(life: LifeId, user: &UserId) -> Vec<u8> {
    named(Table::Restriction, life, user.as_str())
}

pub(crate) fn file(life: LifeId, id: FileId) -> Vec<u8> {
    under(Table::File, life, &id.0)
}

/// Key of a piece of the file with this [number](crate::row::FileRow::number).
pub(crate) fn piece(life: LifeId, number: u64, index: u32) -> Vec<u8> {
    under(Table::Piece, life, &[&number.to_be_bytes()[..], &index.to_be_bytes()].concat())
}

/// Key of the list of a user's unattached uploads.
pub(crate) fn uploads(user: &UserId) -> Vec<u8> {
    [&[Table::Uploads.byte()], user.as_str().as_bytes()].concat()
}

pub(crate) fn tombstone(id: TombstoneId) -> Vec<u8> {
    [&[Table::Tombstone.byte()], &id.0[..]].concat()
}

pub(crate) fn deleted(webhook: &ConsumerId, life: LifeId) -> Vec<u8> {
    [&deleted_prefix(webhook)[..], &life.to_bytes()].concat()
}

pub(crate) fn deleted_prefix(webhook: &ConsumerId) -> Vec<u8> {
    [&[Table::Deleted.byte()], webhook.as_str().as_bytes(), &[0]].concat()
}

pub(crate) fn trash(name: &RoomName, life: LifeId) -> Vec<u8> {
    [&trash_prefix(name.as_str())[..], &[0], &life.to_bytes()].concat()
}

pub(crate) fn trash_prefix(prefix: &str) -> Vec<u8> {
    [&[Table::Trash.byte()], prefix.as_bytes()].concat()
}

pub(crate) fn lineage(life: LifeId) -> Vec<u8> {
    under(Table::Lineage, life, &[])
}

pub(crate) fn private_name(name: &RoomName) -> Vec<u8> {
    [&[Table::PrivateName.byte()], &blake3::hash(name.as_str().as_bytes()).as_bytes()[..16]].concat()
}

pub(crate) fn blocks(user: &UserId) -> Vec<u8> {
    [&[Table::Blocks.byte()], &user_hash(user)[..]].concat()
}

pub(crate) fn block_change(version: u64) -> Vec<u8> {
    [&[Table::BlockChange.byte()], &version.to_be_bytes()[..]].concat()
}

pub(crate) fn refusal(id: PublishId) -> Vec<u8> {
    [&[Table::Refusal.byte()], &id.0[..]].concat()
}

/// Key of how many rooms of the shard a user created.
#[must_use]
pub fn rooms(user: &UserId) -> Vec<u8> {
    [&[Table::Rooms.byte()], user.as_str().as_bytes()].concat()
}

/// Key of a hold.
#[must_use]
pub fn hold(life: LifeId, hold: HoldId) -> [u8; LIFE_END + 12] {
    let mut key = of_life(Table::Hold, life);
    key[LIFE_END..LIFE_END + 8].copy_from_slice(&hold.index.to_be_bytes());
    key[LIFE_END + 8..].copy_from_slice(&hold.ordinal.to_be_bytes());
    key
}

/// Which hold a key of the hold table is of.
///
/// # Errors
/// [`RowsError::Corrupt`]: it is no such key.
pub fn read_hold_key(key: &[u8]) -> Result<HoldId, RowsError> {
    let read = || {
        let mut parts = Reader::new(key.get(LIFE_END..).ok_or("it is too short")?);
        let hold = parts.hold_id()?;
        parts.end()?;
        Ok(hold)
    };
    read().map_err(|reason| RowsError::corrupt(key, reason))
}

/// Key of a row of a room's app, which the app knows by `key`.
#[must_use]
pub fn app(life: LifeId, key: &[u8]) -> Vec<u8> {
    under(Table::App, life, key)
}

/// The key by which a room's app knows the row under `key`, which is one of the app table.
pub(crate) fn app_key(key: &[u8]) -> &[u8] {
    key.get(LIFE_END..).unwrap_or_default()
}

/// Key of what is due.
#[must_use]
pub fn due(due: &Due) -> Vec<u8> {
    let mut key = Vec::with_capacity(1 + due_len(due));
    key.push(due_table(due));
    put_due(&mut key, due);
    key
}

/// What was told waits for other rooms, maybe for long; nothing else that is due is to wait behind it.
fn due_table(due: &Due) -> u8 {
    if matches!(due.what, DueKind::Tell(_)) { Table::Tell.byte() } else { Table::Due.byte() }
}

/// What a key of the due or tell table says.
///
/// # Errors
/// [`RowsError::Corrupt`]: it is no such key.
pub fn read_due_key(key: &[u8]) -> Result<Due, RowsError> {
    let read = || {
        let mut parts = Reader::new(key);
        let table = parts.u8()?;
        let due = read_due(&mut parts)?;
        if table != due_table(&due) {
            return Err("it is in the wrong table");
        }
        parts.end()?;
        Ok(due)
    };
    read().map_err(|reason| RowsError::corrupt(key, reason))
}

/// The range of the keys of all that is due within these times in `table`, [`Table::Due`] or [`Table::Tell`]: from the
/// first key (inclusive) to the second (exclusive).
#[must_use]
pub fn due_range(table: Table, times: RangeInclusive<Timestamp>) -> (Vec<u8>, Vec<u8>) {
    let at = |time: &Timestamp| [&[table.byte()], &time.millis().to_be_bytes()[..]].concat();
    (at(times.start()), successor(at(times.end())))
}

/// The range of all keys of a life in a table whose keys are (table, life, …): from the first key
/// (inclusive) to the second (exclusive).
#[must_use]
pub fn life_range(table: Table, life: LifeId) -> (Vec<u8>, Vec<u8>) {
    let from: [u8; LIFE_END] = of_life(table, life);
    (from.to_vec(), successor(from.to_vec()))
}

pub(crate) fn named(table: Table, life: LifeId, name: &str) -> Vec<u8> {
    under(table, life, name.as_bytes())
}

fn under(table: Table, life: LifeId, rest: &[u8]) -> Vec<u8> {
    [&of_life::<LIFE_END>(table, life)[..], rest].concat()
}

pub(crate) fn of_life<const N: usize>(table: Table, life: LifeId) -> [u8; N] {
    roomkeeper_rows::keys::of_life(table.byte(), life)
}

#[cfg(test)]
pub(crate) mod tests {
    use proptest::prelude::*;
    use roomkeeper_types::ShardId;

    use super::*;
    use crate::{DueKind, TellId};

    pub(crate) fn any_life() -> impl Strategy<Value = LifeId> {
        // Small numbers meet each other often, large ones reach the upper bytes.
        let number = || prop_oneof![0..3u64, any::<u64>(), Just(u64::MAX)];
        (number(), number(), number()).prop_map(|(shard, index, ordinal)| LifeId {
            shard: ShardId(shard as u32),
            index,
            ordinal: ordinal as u32,
        })
    }

    fn any_cursor() -> impl Strategy<Value = CursorId> {
        ("[a-c]{1,3}", "[a-c]{1,3}").prop_map(|(user, consumer)| CursorId {
            user: user.parse().unwrap(),
            consumer: consumer.parse().unwrap(),
        })
    }

    fn any_due() -> impl Strategy<Value = Due> {
        let what = prop_oneof![
            (0..3_u64, any::<u32>()).prop_map(|(index, ordinal)| DueKind::Hold(HoldId { index, ordinal })),
            any::<[u8; 16]>().prop_map(|id| DueKind::Id(MessageId(id))),
            Just(DueKind::Age),
            Just(DueKind::Import),
            any::<u32>().prop_map(DueKind::Timers),
            any::<u32>().prop_map(DueKind::Grants),
            any::<[u8; 16]>().prop_map(|id| DueKind::Refusal(PublishId(id))),
            "[a-c]{1,3}".prop_map(|name| DueKind::FormerCursor(name.parse().unwrap())),
            any_cursor().prop_map(DueKind::Cursor),
            (0..3_u64, any::<u32>()).prop_map(|(at, place)| DueKind::Tell(TellId { at: Offset(at), place })),
        ];
        let time = prop_oneof![0..3_u64, any::<u64>(), Just(u64::MAX)].prop_map(Timestamp);
        (time, any_life(), what).prop_map(|(time, life, what)| Due { time, life, what })
    }

    proptest! {
        #[test]
        fn dues_sort_as_their_parts_and_read_back(
            a in any_due(), b in any_due(), since in any_due(), until in any_due(),
        ) {
            let (key, other) = (due(&a), due(&b));
            if key[0] == other[0] {
                prop_assert_eq!(key.cmp(&other), a.cmp(&b));
            }
            prop_assert_eq!(&read_due_key(&key).unwrap(), &a);
            let times = since.time..=until.time;
            let (from, to) = due_range(Table::of(&key).unwrap(), times.clone());
            prop_assert_eq!(from <= key && key < to, times.contains(&a.time));
        }

        #[test]
        fn holds_and_cursors_sort_as_their_parts(
            a in (any_life(), any::<u64>(), any::<u32>(), any_cursor()),
            b in (any_life(), any::<u64>(), any::<u32>(), any_cursor()),
        ) {
            let id = |index, ordinal| HoldId { index, ordinal };
            let holds = (id(a.1, a.2), id(b.1, b.2));
            prop_assert_eq!(hold(a.0, holds.0).cmp(&hold(b.0, holds.1)), (a.0, holds.0).cmp(&(b.0, holds.1)));
            prop_assert_eq!(cursor(a.0, &a.3).cmp(&cursor(b.0, &b.3)), (a.0, &a.3).cmp(&(b.0, &b.3)));
        }

        #[test]
        fn rooms_sort_as_their_lives(a in any_life(), b in any_life()) {
            prop_assert_eq!(room(a).cmp(&room(b)), a.cmp(&b));
        }

        #[test]
        fn names_sort_as_their_text(a in "[a-zA-Z0-9._~:-]{1,4}", b in "[a-zA-Z0-9._~:-]{1,4}") {
            prop_assert_eq!(name_prefix(&a).cmp(&name_prefix(&b)), a.cmp(&b));
        }

        #[test]
        fn life_range_holds_the_life_and_no_other(
            a in any_life(), b in any_life(), offset in any::<u64>(), by in any_cursor(),
        ) {
            let (from, to) = life_range(Table::Hold, a);
            let key = hold(b, HoldId { index: offset, ordinal: 1 });
            prop_assert_eq!(from[..] <= key[..] && key[..] < to[..], a == b);
            let (from, to) = life_range(Table::Cursor, a);
            let key = cursor(b, &by);
            prop_assert_eq!(from <= key && key < to, a == b);
        }
    }
}

//! Gives the rooms of a restored shard new lives.
//!
//! A restored log lacks what was published after the backup, and gives those offsets to other messages. Clients compare lives, so with a
//! new one none of them takes the new messages for the ones it has. An entry has at most 4,096 commands, which leaves the upper 20
//! bits of a life's ordinal for a tag that names the restore. Proofs name the life without it, and so stay valid.

use bytes::Bytes;
use roomkeeper_types::{LifeId, Timestamp};

use crate::row::NameRow;
use crate::{RowsError, Table};

const ORDINAL_BITS: u32 = 12;
/// Most commands of one log entry.
pub const ENTRY_COMMANDS_MAX: usize = 1 << ORDINAL_BITS;
/// Tags are 1 to this number.
const TAG_MAX: u64 = (1 << (u32::BITS - ORDINAL_BITS)) - 1;

/// The life that a room was created with, before any restore.
#[must_use]
pub fn original_life(life: LifeId) -> LifeId {
    LifeId { ordinal: life.ordinal & ((1 << ORDINAL_BITS) - 1), ..life }
}

/// Names one restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestoreTag(u32);

impl RestoreTag {
    /// The tag of a restore at this time. Restores within 12 days have different tags; of later ones, one in a million repeats a tag.
    #[must_use]
    pub fn at(time: Timestamp) -> Self {
        Self((1 + time.millis() / 1_000 % TAG_MAX) as u32)
    }

    /// A room's life after this restore.
    #[must_use]
    pub fn life(self, life: LifeId) -> LifeId {
        LifeId { ordinal: original_life(life).ordinal | self.0 << ORDINAL_BITS, ..life }
    }

    /// A row of a shard after this restore.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`], also for an unknown table: its keys might contain lives.
    pub fn row(self, key: Bytes, value: Bytes) -> Result<(Bytes, Bytes), RowsError> {
        let life_at = match Table::of(&key)? {
            Table::Name => {
                let row = match NameRow::decode(&key, &value)? {
                    NameRow::Life(life) => NameRow::Life(self.life(life)),
                    forward @ NameRow::Forward { .. } => forward,
                };
                return Ok((key, row.encode()));
            }
            Table::Stamp | Table::Rooms | Table::Granted | Table::Refusal | Table::Tombstone => {
                return Ok((key, value));
            }
            Table::Room
            | Table::Message
            | Table::Id
            | Table::Cursor
            | Table::Hold
            | Table::Share
            | Table::App
            | Table::Tree
            | Table::Staging
            | Table::Grant
            | Table::Slot
            | Table::Edits
            | Table::Uncounted
            | Table::Sender
            | Table::Author => 1,
            Table::Due | Table::Tell => 9,
        };
        let mut renamed = key.to_vec();
        let life = renamed.get_mut(life_at..).and_then(<[u8]>::first_chunk_mut::<{ LifeId::LEN }>);
        let life = life.ok_or_else(|| RowsError::corrupt(&key, "it is too short"))?;
        *life = self.life(LifeId::from_bytes(*life)).to_bytes();
        Ok((renamed.into(), value))
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::ShardId;

    use super::*;
    use crate::{Due, DueKind, keys};

    const LIFE: LifeId = LifeId { shard: ShardId(3), index: 70, ordinal: 4_095 };

    #[test]
    fn each_restore_gives_another_life_with_the_same_original() {
        let [first, second] = [0, 1_000].map(|ms| RestoreTag::at(Timestamp(ms)));
        let lives = [LIFE, first.life(LIFE), second.life(first.life(LIFE))];
        assert!(lives[0] != lives[1] && lives[1] != lives[2] && lives[2] != lives[0]);
        assert_eq!(lives.map(original_life), [LIFE; 3]);
    }

    #[test]
    fn rows_name_the_new_life() {
        let tag = RestoreTag::at(Timestamp(1_800_000_000_000));
        let rows = |life| {
            let due = Due { time: Timestamp(9), life, what: DueKind::Age };
            [
                (keys::name_prefix("a"), NameRow::Life(life).encode()),
                (keys::app(life, b"key"), Bytes::new()),
                (keys::due(&due), Bytes::new()),
            ]
            .map(|(key, value)| (Bytes::from(key), value))
        };
        assert_eq!(rows(LIFE).map(|(key, value)| tag.row(key, value).unwrap()), rows(tag.life(LIFE)));
        for key in [&[0x7f, 1][..], &[Table::Message.byte(), 1], &[]] {
            assert!(tag.row(Bytes::copy_from_slice(key), Bytes::new()).is_err(), "{key:?}");
        }
    }
}

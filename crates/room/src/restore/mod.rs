//! Gives the rooms of a restored shard new lives.
//!
//! A restored log lacks what was published after the backup, and gives those offsets to other messages. Clients compare lives, so with a
//! new one none of them takes the new messages for the ones it has. Each room's lineage tells them how much is still true.
//!
//! If the restore adds shards, [`split`] first distributes the rows. Before the shard has a log, [`offline`] applies commands to it, and
//! [`later_tombstones`] repeats the removals that followed the backup. Last, [`copy_block_lists`] makes the shards agree on blocks.

mod blocks;
mod later_settings;
pub mod later_tombstones;
pub mod offline;
pub mod split;

use bytes::Bytes;
use roomkeeper_types::{Ancestor, ClusterId, LifeId, ShardCount, ShardId};

pub use blocks::copy_block_lists;

use crate::entry::wire::Reader;
use crate::row::{NameRow, RoomRow, decode_uploads, encode_uploads};
use crate::tables::keys;
use crate::tables::lineage::{LineageRow, ORDINAL_BITS, salt, untagged};
use crate::tables::scan::{Order, scan_while};
use crate::tables::table::Table;
use crate::{Rows, RowsError, Write};

/// Most commands of one log entry.
pub const ENTRY_COMMANDS_MAX: usize = 1 << ORDINAL_BITS;
/// Lineages that are written at a time.
const PAGE_ROOMS: usize = 1_000;

/// Names one restore. It is added to the index of every life.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestoreTag {
    shift: u64,
    /// The backup's number of shards, if the restore may have added to them.
    split_from: Option<ShardCount>,
}

impl RestoreTag {
    /// The tag of the restore that founds this cluster.
    #[must_use]
    pub fn of(cluster: ClusterId) -> Self {
        // The cluster's new rooms get the salt itself.
        Self { shift: salt(cluster).reverse_bits(), split_from: None }
    }

    /// The tag for rows that a [`Split`](split::Split) may have moved out of a backup with this many shards.
    #[must_use]
    pub fn after_split(self, from: ShardCount) -> Self {
        Self { split_from: Some(from), ..self }
    }

    /// A room's life after this restore.
    #[must_use]
    pub fn life(self, life: LifeId) -> LifeId {
        LifeId { index: life.index.wrapping_add(self.shift), ..life }
    }

    /// A restored room's life in the backup.
    fn former_life(self, life: LifeId) -> LifeId {
        let shard = self.split_from.map_or(life.shard, |from| ShardId(life.shard.0 % from.get()));
        LifeId { shard, index: life.index.wrapping_sub(self.shift), ..life }
    }

    /// Records that each room continues its life in the backup. Call it once, after [`RestoreTag::row`] has renamed all rows, and before
    /// any item is appended.
    ///
    /// # Errors
    /// The rows could not be read or written.
    pub fn record_lineages<R: Rows>(
        self,
        rows: &R,
        mut write: impl FnMut(&[Write]) -> Result<(), RowsError>,
    ) -> Result<(), RowsError> {
        let mut rest = Table::Room.range();
        loop {
            let mut rooms = Vec::new();
            scan_while(rows, (&rest.start, &rest.end), Order::Forward, |key, value| {
                let life = Reader::new(&key[1..]).life().map_err(|reason| RowsError::corrupt(key, reason))?;
                rooms.push((life, RoomRow::decode(key, value)?.next));
                Ok(rooms.len() < PAGE_ROOMS)
            })?;
            let Some((last, _)) = rooms.last() else { return Ok(()) };
            rest.start = Table::Room.of_life(*last).end;
            let mut writes = Vec::new();
            for (life, next) in rooms {
                let former = self.former_life(life);
                let (original, earlier) = LineageRow::read(rows, life)?
                    .map_or((untagged(former), Vec::new()), |row| (row.original, row.ancestors));
                let ancestors = Ancestor { life: former, next }.before(&earlier);
                let row = LineageRow::new(original, ancestors);
                writes.push(Write::Put(keys::lineage(life).into(), row.encode()));
            }
            write(&writes)?;
        }
    }

    /// A row of a shard after this restore.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`], also for an unknown table: its keys might contain lives.
    pub fn row(self, key: Bytes, value: Bytes) -> Result<(Bytes, Bytes), RowsError> {
        rename_lives(key, value, |life| self.life(life))
    }
}

/// Replaces each life by which a row is found, or finds others.
fn rename_lives(
    key: Bytes,
    value: Bytes,
    mut rename: impl FnMut(LifeId) -> LifeId,
) -> Result<(Bytes, Bytes), RowsError> {
    let life_at = match Table::of(&key)? {
        Table::Name => {
            let row = match NameRow::decode(&key, &value)? {
                NameRow::Life(life) => NameRow::Life(rename(life)),
                forward @ NameRow::Forward { .. } => forward,
            };
            return Ok((key, row.encode()));
        }
        Table::Uploads => {
            let mut uploads = decode_uploads(&key, Some(value))?;
            for upload in &mut uploads {
                upload.life = rename(upload.life);
            }
            return Ok((key, encode_uploads(&uploads)));
        }
        Table::Stamp
        | Table::FileBytes
        | Table::Rooms
        | Table::Granted
        | Table::Refusal
        | Table::Tombstone
        | Table::AppFence
        | Table::ReadOnlyFence
        | Table::Blocks
        | Table::BlockChange
        | Table::BlockSource
        | Table::PrivateName => {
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
        | Table::RelationCounts
        | Table::Related
        | Table::Uncounted
        | Table::Sender
        | Table::Author
        | Table::Meta
        | Table::Notify
        | Table::Restriction
        | Table::File
        | Table::Piece
        | Table::Lineage => 1,
        Table::Due | Table::Tell => 9,
        Table::Deleted | Table::Trash => key.len().saturating_sub(LifeId::LEN),
    };
    let mut renamed = key.to_vec();
    let life = renamed.get_mut(life_at..).and_then(<[u8]>::first_chunk_mut::<{ LifeId::LEN }>);
    let life = life.ok_or_else(|| RowsError::corrupt(&key, "it is too short"))?;
    *life = rename(LifeId::from_bytes(*life)).to_bytes();
    Ok((renamed.into(), value))
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::{ShardId, Timestamp};

    use super::*;
    use crate::{Due, DueKind};

    const LIFE: LifeId = LifeId { shard: ShardId(3), index: 70, ordinal: 4_095 };

    #[test]
    fn rows_name_the_new_life() {
        let tag = RestoreTag::of(ClusterId(1u128.to_be_bytes()));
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

//! Distributes the rows of a backup's shard, the **parent**, over its **children** in a cluster with a multiple of its shards.
//!
//! With `n` shards before, the children of shard `s` are `s`, `s + n`, `s + 2n` and so on. A room's name chooses among them, so a room that
//! was in its name's hash shard is there again. A placed room stays placed: it goes to a child of the shard that held it. No row
//! therefore leaves its parent's children, which the search for later tombstones and the sweep of files rely on.

use std::collections::BTreeMap;

use bytes::Bytes;
use roomkeeper_types::{LifeId, RoomName, ShardCount, ShardId, UserId};

use super::rename_lives;
use crate::apply::import::staging::Staging;
use crate::apply::removal::deletions::DeletedRoom;
use crate::entry::due::DueKind;
use crate::entry::wire::Reader;
use crate::row::{
    CountRow, NameRow, RoomRow, SlotRow, TellRow, decode_block_change, decode_uploads, encode_file_bytes,
    encode_uploads,
};
use crate::tables::keys::{self, LIFE_END};
use crate::tables::scan::{Order, scan_while};
use crate::tables::table::Table;
use crate::{Rows, RowsError};

/// A key and its value.
pub type Row = (Bytes, Bytes);

/// Rows of a parent, sorted by where they go.
#[derive(Debug, Default)]
pub struct Distributed {
    /// The rows of single children.
    pub own: BTreeMap<ShardId, Vec<Row>>,
    /// The rows that every child gets.
    pub shared: Vec<Row>,
}

impl Distributed {
    fn add(&mut self, child: ShardId, row: Row) {
        self.own.entry(child).or_default().push(row);
    }
}

/// Where the rows of one parent go.
pub struct Split {
    parent: ShardId,
    from: ShardCount,
    to: ShardCount,
    /// The child of each life whose room's name is known.
    lives: BTreeMap<LifeId, ShardId>,
    /// How many rooms each user has created in each child.
    created: BTreeMap<(ShardId, UserId), u32>,
    /// The bytes of each child's embedded files.
    file_bytes: BTreeMap<ShardId, u64>,
}

impl Split {
    /// Reads the names of the parent's rooms, also of those that are being imported, are in the trash, or have left rows behind.
    ///
    /// # Errors
    /// The rows could not be read.
    ///
    /// # Panics
    /// `to` is no multiple of `from`.
    pub fn plan<R: Rows>(
        rows: &R,
        parent: ShardId,
        from: ShardCount,
        to: ShardCount,
    ) -> Result<Self, RowsError> {
        assert!(to.get().is_multiple_of(from.get()), "{to:?} is no multiple of {from:?}");
        let mut split = Self {
            parent,
            from,
            to,
            lives: BTreeMap::new(),
            created: BTreeMap::new(),
            file_bytes: BTreeMap::new(),
        };
        for_each_row(rows, Table::Room, |key, value| {
            let room = RoomRow::decode(key, value)?;
            // A room in the trash counts for no quota.
            if room.trashed.is_some() {
                split.add_life(life_at(key, 1)?, &room.name);
                return Ok(());
            }
            let child = split.add_room(life_at(key, 1)?, &room);
            if let Some(creator) = room.creator {
                *split.created.entry((child, creator)).or_default() += 1;
            }
            Ok(())
        })?;
        for_each_row(rows, Table::Staging, |key, value| {
            // The longer keys are those of parked timers.
            if key.len() == LIFE_END {
                let life = life_at(key, 1)?;
                split.add_room(life, &Staging::decode(life, value)?.room.row);
            }
            Ok(())
        })?;
        for_each_row(rows, Table::Slot, |key, value| {
            split.add_life(life_at(key, 1)?, &SlotRow::decode(key, value)?.room);
            Ok(())
        })?;
        for_each_row(rows, Table::Tell, |key, value| {
            let tell = TellRow::decode(key, &Bytes::copy_from_slice(value))?;
            split.add_life(keys::read_due_key(key)?.life, &tell.from);
            Ok(())
        })?;
        for_each_row(rows, Table::Deleted, |key, value| {
            let life = life_at(key, key.len().saturating_sub(LifeId::LEN))?;
            split.add_life(life, &DeletedRoom::decode(key, value)?.name);
            Ok(())
        })?;
        Ok(split)
    }

    fn add_room(&mut self, life: LifeId, room: &RoomRow) -> ShardId {
        let child = self.add_life(life, &room.name);
        *self.file_bytes.entry(child).or_default() += room.files.map_or(0, |files| files.embedded_bytes);
        child
    }

    fn add_life(&mut self, life: LifeId, name: &RoomName) -> ShardId {
        let child = self.child_of(self.parent, name);
        *self.lives.entry(life).or_insert(child)
    }

    /// The child of `parent` for a name.
    fn child_of(&self, parent: ShardId, name: &RoomName) -> ShardId {
        ShardId(parent.0 + name.hash_shard(self.to).0 - name.hash_shard(self.from).0)
    }

    /// A life without a name has left only rows that wait for their removal. They stay together in the first child.
    fn child_of_life(&self, life: LifeId) -> ShardId {
        self.lives.get(&life).copied().unwrap_or(self.parent)
    }

    /// The children's counters, which [`Split::distribute`] leaves out.
    #[must_use]
    pub fn counters(&self) -> Distributed {
        let mut counters = Distributed::default();
        for ((child, user), count) in &self.created {
            counters.add(*child, (keys::rooms(user).into(), CountRow(*count).encode()));
        }
        for (child, bytes) in self.file_bytes.iter().filter(|(_, bytes)| **bytes > 0) {
            counters.add(*child, (Bytes::from_static(keys::FILE_BYTES), encode_file_bytes(*bytes)));
        }
        counters
    }

    /// Sorts some of the parent's rows, and puts each child's number into its lives.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`].
    pub fn distribute(&self, rows: Vec<Row>) -> Result<Distributed, RowsError> {
        let mut out = Distributed::default();
        for (key, value) in rows {
            match Table::of(&key)? {
                // These belong to the shard, or are keyed by a hash that does not reveal the room.
                Table::Stamp
                | Table::AppFence
                | Table::ReadOnlyFence
                | Table::Blocks
                | Table::BlockSource
                | Table::Refusal
                | Table::Tombstone
                | Table::PrivateName => out.shared.push((key, value)),
                Table::Due if expires_shared_row(&key)? => out.shared.push((key, value)),
                Table::Rooms | Table::FileBytes => {}
                Table::Name => self.distribute_name(key, &value, &mut out)?,
                Table::Granted => {
                    let name = key.splitn(2, |byte| *byte == 0).nth(1).unwrap_or_default();
                    let child = self.child_of(self.parent, &stored_name(&key, name)?);
                    out.add(child, (key, value));
                }
                Table::BlockChange => {
                    let child = self.child_of(self.parent, &decode_block_change(&key, &value)?);
                    out.add(child, (key, value));
                }
                Table::Uploads => self.distribute_uploads(&key, value, &mut out)?,
                Table::Room
                | Table::Message
                | Table::Id
                | Table::Cursor
                | Table::Hold
                | Table::Due
                | Table::Share
                | Table::App
                | Table::Tell
                | Table::Tree
                | Table::Staging
                | Table::Grant
                | Table::Slot
                | Table::Edits
                | Table::Uncounted
                | Table::Sender
                | Table::Author
                | Table::Lineage
                | Table::RelationCounts
                | Table::Related
                | Table::Meta
                | Table::Notify
                | Table::Restriction
                | Table::File
                | Table::Piece
                | Table::Deleted
                | Table::Trash => {
                    let mut child = self.parent;
                    let row = rename_lives(key, value, |life| {
                        child = self.child_of_life(life);
                        LifeId { shard: child, ..life }
                    })?;
                    out.add(child, row);
                }
            }
        }
        Ok(out)
    }

    fn distribute_name(&self, key: Bytes, value: &[u8], out: &mut Distributed) -> Result<(), RowsError> {
        let name = stored_name(&key, &key[1..])?;
        let child = self.child_of(self.parent, &name);
        let row = match NameRow::decode(&key, value)? {
            NameRow::Life(life) => NameRow::Life(LifeId { shard: child, ..life }),
            NameRow::Forward { shard, life } => NameRow::Forward { shard: self.child_of(shard, &name), life },
        };
        out.add(child, (key, row.encode()));
        Ok(())
    }

    /// Each child lists the user's uploads in its own rooms.
    fn distribute_uploads(&self, key: &Bytes, value: Bytes, out: &mut Distributed) -> Result<(), RowsError> {
        let mut lists = BTreeMap::<_, Vec<_>>::new();
        for mut upload in decode_uploads(key, Some(value))? {
            upload.life.shard = self.child_of_life(upload.life);
            lists.entry(upload.life.shard).or_default().push(upload);
        }
        for (child, uploads) in lists {
            out.add(child, (key.clone(), encode_uploads(&uploads)));
        }
        Ok(())
    }
}

/// Whether a due removes a row that every child gets. Its life finds no room.
fn expires_shared_row(key: &[u8]) -> Result<bool, RowsError> {
    Ok(matches!(keys::read_due_key(key)?.what, DueKind::Tombstone(_) | DueKind::Refusal(_)))
}

fn life_at(key: &[u8], position: usize) -> Result<LifeId, RowsError> {
    Reader::new(&key[position..]).life().map_err(|reason| RowsError::corrupt(key, reason))
}

/// Format 1 allowed names that nobody can use today.
fn stored_name(key: &[u8], name: &[u8]) -> Result<RoomName, RowsError> {
    let name = str::from_utf8(name).ok().and_then(|name| RoomName::from_stored(name).ok());
    name.ok_or_else(|| RowsError::corrupt(key, "invalid room name"))
}

fn for_each_row<R: Rows>(
    rows: &R,
    table: Table,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), RowsError>,
) -> Result<(), RowsError> {
    let all = table.range();
    scan_while(rows, (&all.start, &all.end), Order::Forward, |key, value| visit(key, value).map(|()| true))
}

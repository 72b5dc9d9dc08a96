//! The table files of a column family at one moment.

use std::path::PathBuf;

use rocksdb::DB;

use crate::Error;

/// The level of a replica's family that holds most rows. RocksDB fills the levels from here upwards.
pub(crate) const LAST_LEVEL: i32 = 6;

pub(crate) struct Table {
    pub path: PathBuf,
    /// Tables of one level do not overlap, except in level 0.
    pub level: i32,
    pub first_key: Vec<u8>,
    pub last_key: Vec<u8>,
    pub bytes: u64,
    pub tombstones: u64,
}

impl Table {
    /// Both bounds are inclusive, like those of a manual compaction.
    pub(crate) fn overlaps(&self, first: &[u8], last: &[u8]) -> bool {
        *self.first_key <= *last && *first <= *self.last_key
    }
}

/// The tables that hold the current rows of one family, or of all, sorted by level and key.
pub(crate) fn list(db: &DB, family: Option<&str>) -> Result<Vec<Table>, Error> {
    let files = db.live_files().map_err(Error::rocks("listing tables"))?.into_iter();
    let mut tables: Vec<Table> = files
        .filter(|file| family.is_none_or(|family| file.column_family_name == family))
        .map(|file| Table {
            path: db.path().join(file.name.trim_start_matches('/')),
            level: file.level,
            first_key: file.start_key.unwrap_or_default(),
            last_key: file.end_key.unwrap_or_default(),
            bytes: file.size as u64,
            tombstones: file.num_deletions,
        })
        .collect();
    tables.sort_unstable_by(|a, b| (a.level, &a.first_key).cmp(&(b.level, &b.first_key)));
    Ok(tables)
}

/// The tables of the last level among those of [`list`].
pub(crate) fn last_level(tables: &[Table]) -> &[Table] {
    &tables[tables.partition_point(|table| table.level < LAST_LEVEL)..]
}

/// The place of the last table of a level that begins at or before `key`; 0 if there is none.
pub(crate) fn place_of(level: &[Table], key: &[u8]) -> usize {
    level.partition_point(|table| *table.first_key <= *key).saturating_sub(1)
}

//! Removes overwritten and deleted values from a database's files.
//!
//! RocksDB keeps such a value in its write-ahead log until a flush, and in a table until a compaction merges it with its
//! successor while no snapshot can see it. A manual compaction reports no errors through the C API, so a scrub checks its
//! result instead: every file that held the family's rows before must be gone from the disk.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use rocksdb::{AsColumnFamilyRef, BottommostLevelCompaction, CompactOptions, DB};

use crate::Error;

const ACTION: &str = "scrubbing";
/// Between two checks of a reader that holds up the scrub.
const POLL: Duration = Duration::from_millis(50);
/// Checks before the scrub gives up: ten minutes.
const POLLS_MAX: u32 = 12_000;

type Files = BTreeSet<PathBuf>;

/// Scrubs one database, and lets a stopping node interrupt that. One scrub runs at a time.
#[derive(Default)]
pub(crate) struct Scrubber {
    state: Mutex<State>,
    cancelled: Condvar,
}

#[derive(Default)]
struct State {
    is_compacting: bool,
    is_cancelled: bool,
}

impl Scrubber {
    /// Rewrites all tables of a family. On success, they hold no value that was overwritten or deleted before the call. Blocks.
    pub(crate) fn rewrite(&self, db: &DB, family: &impl AsColumnFamilyRef, name: &str) -> Result<(), Error> {
        let written = db.latest_sequence_number();
        self.wait_until("a backup or another reader still sees the old rows", || {
            // Zero: there is no snapshot.
            let oldest = property(db.property_int_value("rocksdb.oldest-snapshot-sequence"))?;
            Ok(oldest == 0 || oldest >= written)
        })?;
        db.flush_cf(family).map_err(Error::rocks(ACTION))?;
        let old = tables(db, Some(name))?;
        self.compact(db, family)?;
        if let Some(table) = tables(db, Some(name))?.intersection(&old).next() {
            return Err(failure(format!("the compaction stopped before {}", table.display())));
        }
        self.wait_until_deleted(&old)
    }

    fn compact(&self, db: &DB, family: &impl AsColumnFamilyRef) -> Result<(), Error> {
        let mut options = CompactOptions::default();
        // Other modes skip tables that reached the last level unmerged, or that were written for a snapshot.
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
        // Writes would stall if automatic compactions had to wait.
        options.set_exclusive_manual_compaction(false);
        {
            let mut state = self.state.lock();
            if state.is_cancelled {
                return Err(cancelled());
            }
            state.is_compacting = true;
        }
        db.compact_range_cf_opt(family, None::<&[u8]>, None::<&[u8]>, &options);
        let mut state = self.state.lock();
        state.is_compacting = false;
        if state.is_cancelled { Err(cancelled()) } else { Ok(()) }
    }

    /// Returns when the tables of dropped families are deleted. Blocks.
    pub(crate) fn delete_dropped_tables(&self, db: &DB) -> Result<(), Error> {
        let mut unused = files(db, "sst")?;
        self.wait_until("a backup or another reader still uses the tables of a removed replica", || {
            // Enabling deletions makes RocksDB look for obsolete files, which an idle database would not do.
            db.disable_file_deletions()
                .and_then(|()| db.enable_file_deletions())
                .map_err(Error::rocks(ACTION))?;
            // A table that was being written has become live since.
            let (live, stored) = (tables(db, None)?, files(db, "sst")?);
            unused.retain(|table| stored.contains(table) && !live.contains(table));
            Ok(unused.is_empty())
        })
    }

    /// RocksDB deletes an obsolete file in the background, once its last reader has finished.
    pub(crate) fn wait_until_deleted(&self, files: &Files) -> Result<(), Error> {
        for file in files {
            let is_deleted = || Ok(!file.try_exists().map_err(Error::io(ACTION))?);
            self.wait_until(&format!("{} is still in use", file.display()), is_deleted)?;
        }
        Ok(())
    }

    fn wait_until(
        &self,
        obstacle: &str,
        mut is_met: impl FnMut() -> Result<bool, Error>,
    ) -> Result<(), Error> {
        for _ in 0..POLLS_MAX {
            if is_met()? {
                return Ok(());
            }
            let mut state = self.state.lock();
            if !self.cancelled.wait_while_for(&mut state, |state| !state.is_cancelled, POLL).timed_out() {
                return Err(cancelled());
            }
        }
        Err(failure(obstacle.to_owned()))
    }

    /// Fails the running scrub and all later ones. The database may then be unable to flush, and must be closed. Blocks.
    pub(crate) fn cancel(&self, db: &DB) {
        let is_compacting = {
            let mut state = self.state.lock();
            state.is_cancelled = true;
            state.is_compacting
        };
        self.cancelled.notify_all();
        if is_compacting {
            // The first step of closing a database: it flushes the memtables, and then aborts compactions.
            db.cancel_all_background_work(false);
        }
    }
}

/// The database's write-ahead logs that a flush of `family` makes obsolete, if it is the only family with rows.
pub(crate) fn logs_to_flush(db: &DB, family: &impl AsColumnFamilyRef) -> Result<Files, Error> {
    let mut logs = files(db, "log")?;
    // Flushing an empty memtable keeps the newest log, which then has no rows.
    if property(db.property_int_value_cf(family, "rocksdb.num-entries-active-mem-table"))? == 0
        && let Some(newest) = logs.iter().max_by_key(|path| (path.as_os_str().len(), *path)).cloned()
    {
        logs.remove(&newest);
    }
    Ok(logs)
}

/// The bytes of a family's tables. A scrub needs at most as many free ones.
pub(crate) fn table_bytes(db: &DB, family: &impl AsColumnFamilyRef) -> Result<u64, Error> {
    property(db.property_int_value_cf(family, "rocksdb.live-sst-files-size"))
}

/// The files in the database's folder that have this extension.
fn files(db: &DB, extension: &str) -> Result<Files, Error> {
    let list = || fs::read_dir(db.path())?.map(|entry| Ok(entry?.path())).collect::<std::io::Result<Files>>();
    let mut files = list().map_err(Error::io(ACTION))?;
    files.retain(|path| crate::rocks::is_numbered(path, extension));
    Ok(files)
}

/// The tables that hold the current rows of one family, or of all.
fn tables(db: &DB, family: Option<&str>) -> Result<Files, Error> {
    let files = db.live_files().map_err(Error::rocks(ACTION))?.into_iter();
    let files = files.filter(|file| family.is_none_or(|family| file.column_family_name == family));
    Ok(files.map(|file| db.path().join(file.name.trim_start_matches('/'))).collect())
}

fn property(value: Result<Option<u64>, rocksdb::Error>) -> Result<u64, Error> {
    value.map_err(Error::rocks(ACTION))?.ok_or_else(|| failure("RocksDB lacks a property".to_owned()))
}

fn failure(reason: String) -> Error {
    Error::Io { action: ACTION, reason }
}

fn cancelled() -> Error {
    failure("the node is stopping".to_owned())
}

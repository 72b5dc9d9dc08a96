//! Removes overwritten and deleted values from a database's files.
//!
//! RocksDB keeps such a value in its write-ahead log until a flush, and in a table until a compaction merges it with its
//! successor while no snapshot can see it. A manual compaction reports no errors through the C API, so a scrub checks its
//! result instead: the files that held the rows before must be gone from the disk.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use rocksdb::{AsColumnFamilyRef, BottommostLevelCompaction, CompactOptions, DB};
use roomkeeper_rows::keys::KeyRange;

use crate::Error;
use crate::tables::{self, Table, last_level, place_of};

const ACTION: &str = "compacting";
/// Between two checks of a reader that holds up the scrub.
const POLL: Duration = Duration::from_millis(50);
/// Checks before the scrub gives up: ten minutes.
const POLLS_MAX: u32 = 12_000;

pub(crate) type Files = BTreeSet<PathBuf>;

/// The keys that a scrub covers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Extent {
    /// All keys.
    All,
    /// These ranges, which are unordered and may overlap.
    Ranges(Vec<KeyRange>),
}

/// Runs the manual compactions of one database, and lets a stopping node interrupt them.
#[derive(Default)]
pub(crate) struct Scrubber {
    state: Mutex<State>,
    cancelled: Condvar,
}

#[derive(Default)]
struct State {
    compactions: usize,
    is_cancelled: bool,
}

impl Scrubber {
    /// Rewrites tables of a family, and returns the former ones. Once those are [deleted](Self::wait_until_deleted), no file has a value
    /// in `extent` that was overwritten or deleted before the caller [waited for readers](Self::wait_for_readers) and flushed. Blocks.
    pub(crate) fn rewrite(
        &self,
        db: &DB,
        family: &impl AsColumnFamilyRef,
        name: &str,
        extent: Extent,
    ) -> Result<Files, Error> {
        let old = live_tables(db, Some(name))?;
        match extent {
            Extent::All => self.rewrite_range(db, family, name, None)?,
            Extent::Ranges(ranges) => {
                for range in join_by_table(ranges, last_level(&tables::list(db, Some(name))?)) {
                    self.rewrite_range(db, family, name, Some(&range))?;
                }
            }
        }
        Ok(&old - &live_tables(db, Some(name))?)
    }

    /// Returns when no reader sees values that were overwritten or deleted before the call. Blocks.
    pub(crate) fn wait_for_readers(&self, db: &DB) -> Result<(), Error> {
        let written = db.latest_sequence_number();
        self.wait_until("a backup or another reader still sees the old rows", || {
            // Zero: there is no snapshot.
            let oldest = property(db.property_int_value("rocksdb.oldest-snapshot-sequence"))?;
            Ok(oldest == 0 || oldest >= written)
        })
    }

    /// A range is widened to include a table of the last level. That level is compacted last, so the table's replacement shows that all
    /// levels succeeded. Without such a table, the family is small and is rewritten whole.
    fn rewrite_range(
        &self,
        db: &DB,
        family: &impl AsColumnFamilyRef,
        name: &str,
        range: Option<&KeyRange>,
    ) -> Result<(), Error> {
        let tables = tables::list(db, Some(name))?;
        let last = last_level(&tables);
        let bounds = range.and_then(|range| {
            let key = &last.get(place_of(last, &range.start))?.first_key[..];
            Some((key.min(&range.start), key.max(&range.end)))
        });
        let old: Vec<&Table> = match bounds {
            Some((start, end)) => last.iter().filter(|table| table.overlaps(start, end)).collect(),
            None => tables.iter().collect(),
        };
        // Other modes skip tables that reached the last level unmerged, or that were written for a snapshot.
        self.compact(db, family, bounds, BottommostLevelCompaction::Force)?;
        let live = live_tables(db, Some(name))?;
        match old.iter().find(|table| live.contains(&table.path)) {
            Some(table) => Err(failure(format!("the compaction stopped before {}", table.path.display()))),
            None => Ok(()),
        }
    }

    /// Moves the keys within `bounds` (both inclusive; `None`: all keys) down to the last level. Blocks.
    pub(crate) fn compact(
        &self,
        db: &DB,
        family: &impl AsColumnFamilyRef,
        bounds: Option<(&[u8], &[u8])>,
        mode: BottommostLevelCompaction,
    ) -> Result<(), Error> {
        let errors = || property(db.property_int_value("rocksdb.background-errors"));
        let errors_before = errors()?;
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(mode);
        // Writes would stall if automatic compactions had to wait.
        options.set_exclusive_manual_compaction(false);
        {
            let mut state = self.state.lock();
            if state.is_cancelled {
                return Err(cancelled());
            }
            state.compactions += 1;
        }
        let (start, end) = bounds.unzip();
        db.compact_range_cf_opt(family, start, end, &options);
        self.state.lock().compactions -= 1;
        self.check_not_cancelled()?;
        if errors()? > errors_before {
            return Err(failure(format!("a background job failed, see {}", db.path().join("LOG").display())));
        }
        Ok(())
    }

    /// Keeps manual compactions from beginning while the guard lives; `None` if one is running.
    pub(crate) fn try_pause(&self) -> Option<impl Sized + '_> {
        Some(self.state.lock()).filter(|state| state.compactions == 0)
    }

    pub(crate) fn check_not_cancelled(&self) -> Result<(), Error> {
        if self.is_cancelled() { Err(cancelled()) } else { Ok(()) }
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        self.state.lock().is_cancelled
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
            let live = live_tables(db, None)?;
            let stored = files(db, "sst")?;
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
            state.compactions > 0
        };
        self.cancelled.notify_all();
        if is_compacting {
            // The first step of closing a database: it flushes the memtables, and then aborts compactions.
            db.cancel_all_background_work(false);
        }
    }
}

/// Joins ranges that lie in the same or in neighbouring tables of a level, so that each table is in one compaction.
fn join_by_table(mut ranges: Vec<KeyRange>, level: &[Table]) -> Vec<KeyRange> {
    ranges.sort_unstable_by(|a, b| a.start.cmp(&b.start));
    ranges.dedup_by(|next, kept| {
        let is_close = place_of(level, &next.start) <= place_of(level, &kept.end) + 1;
        if is_close && next.end > kept.end {
            kept.end.clone_from(&next.end);
        }
        is_close
    });
    ranges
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
pub(crate) fn live_tables(db: &DB, family: Option<&str>) -> Result<Files, Error> {
    Ok(tables::list(db, family)?.into_iter().map(|table| table.path).collect())
}

fn property(value: Result<Option<u64>, rocksdb::Error>) -> Result<u64, Error> {
    value.map_err(Error::rocks(ACTION))?.ok_or_else(|| failure("RocksDB lacks a property".to_owned()))
}

pub(crate) fn failure(reason: String) -> Error {
    Error::Io { action: ACTION, reason }
}

fn cancelled() -> Error {
    failure("the node is stopping".to_owned())
}

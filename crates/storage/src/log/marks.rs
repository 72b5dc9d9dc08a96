//! Detects logs that lost entries: records outside the database how far each replica's log was synced.
//!
//! After a flipped bit in its WAL, RocksDB's point-in-time recovery silently drops the rest. So a small file has a slot
//! for each replica with a log ([`Table`]). A slot never says more than the log had on disk. The order of writes ensures that:
//!
//! 1. A replica's slot is on disk before its first row; a truncation lowers the mark, synced, before it cuts.
//! 2. The run is written to the database and synced.
//! 3. The marks are written before the run is answered, so a kill loses none. Those of a vote or a removal are synced at once.
//!    Those of appends are synced in the background ([`keeper`]), so a power cut loses about [`SYNC_DELAY`] of them.
//!
//! When a group is opened, what the database holds is compared with its slot ([`Marks::check`]) before anybody
//! may rely on it. A log without a slot is damaged too: a mark file that is lost or unreadable is never "nothing
//! there".

mod keeper;

#[cfg(test)]
mod sync_test;
#[cfg(test)]
mod table_test;

use std::path::Path;
use std::time::Duration;

use roomkeeper_types::{LogIndex, ReplicaId};
use xxhash_rust::xxh3::xxh3_64;

use self::keeper::Keeper;
pub(super) use self::keeper::{MarkDisk, MarkFile};
use super::queue::{Job, Op};
use super::recover;
use super::tail::{Recovered, Room};
use crate::Error;
use crate::mark_table::{Last, Mark, Table};
use crate::released::is_entry_digest;
use crate::rocks::Db;

/// How long the marks of appends wait for their sync. A sync for each run would be a fifth of a lone publish's CPU time.
const SYNC_DELAY: Duration = Duration::from_millis(100);

/// The marks of a node's logs.
pub(super) struct Marks {
    keeper: Keeper,
}

impl Marks {
    /// Reads the file at `path`, if it is there, and starts the thread that syncs it.
    ///
    /// # Errors
    /// It cannot be read at all. What is in it may be damaged: then the logs that it covered are found so.
    pub(super) fn open(path: &Path) -> Result<Self, Error> {
        let (file, bytes) = MarkFile::open(path).map_err(Error::io("opening the log marks"))?;
        Self::start(file, &bytes, SYNC_DELAY)
    }

    /// Over these contents of a file.
    pub(super) fn start(disk: impl MarkDisk, bytes: &[u8], sync_delay: Duration) -> Result<Self, Error> {
        let keeper = Keeper::start(disk, Table::read(bytes), sync_delay)
            .map_err(Error::io("starting the log mark thread"))?;
        Ok(Self { keeper })
    }

    /// The replicas that have a mark, in order.
    pub(super) fn replicas(&self) -> Vec<ReplicaId> {
        self.keeper.with(|table| table.replicas())
    }

    /// Writes the whole file again from memory, and waits for the disk.
    pub(super) fn rewrite(&self) -> Result<(), Error> {
        self.keeper.with(Table::touch_all);
        self.keeper.write_and_sync()
    }

    /// Whether the database holds what it once had of this replica.
    ///
    /// # Errors
    /// [`Error::Forgotten`] when it does not, or when nobody can tell.
    pub(super) fn check(&self, db: &Db, replica: ReplicaId, found: &Recovered) -> Result<(), Error> {
        let forgotten = |reason: String| Error::Forgotten { replica, reason };
        let Some(mark) = self.keeper.with(|table| table.get(replica)) else {
            let pristine = found.entries.is_empty() && found.purged.is_none() && found.vote.is_none();
            return match pristine && found.committed.is_none() {
                true => Ok(()),
                false => Err(forgotten("the log exists, but its mark is missing or unreadable".to_owned())),
            };
        };
        let votes = found.vote.as_ref().map_or(0, |(number, _)| *number);
        if votes < mark.votes {
            return Err(forgotten(format!(
                "vote number {} was on disk, the last one is {votes}",
                mark.votes
            )));
        }
        let Some(last) = mark.last else { return Ok(()) };
        if found.purged.as_ref().is_some_and(|(kept_from, _)| last.index < *kept_from) {
            return Ok(());
        }
        if !found.entries.contains(&last.index) {
            let index = LogIndex(last.index);
            let end = found.entries.end.checked_sub(1).map_or("nothing".to_owned(), |end| format!("i{end}"));
            return Err(forgotten(format!("entry {index} was on disk, the log ends at {end}")));
        }
        let mut entry = Vec::new();
        let range = last.index..last.index + 1;
        recover::read(db, replica, range, &mut Room::new(usize::MAX), &mut entry)?;
        match (entry.first(), last.digest) {
            (Some(entry), Some(digest)) if xxh3_64(entry) != digest && !is_entry_digest(entry, digest) => {
                Err(forgotten(format!("entry {} differs from the one that was synced", LogIndex(last.index))))
            }
            _ => Ok(()),
        }
    }

    /// Before a run is written: slots of new replicas, and lower marks where it cuts. Waits for the disk if there
    /// is anything to write, which there rarely is.
    pub(super) fn before(&self, run: &[Job]) -> Result<(), Error> {
        let changed = self.keeper.with(|table| {
            let mut changed = false;
            for job in run {
                let replica = job.group.replica();
                match &job.op {
                    Op::Sync | Op::Remove => {}
                    Op::Truncate { gone, kept } => {
                        changed |= table.change(replica, |mark| lower(mark, gone.start, *kept));
                    }
                    _ => changed |= table.change(replica, |_| {}),
                }
            }
            changed
        });
        match changed {
            true => self.keeper.write_and_sync(),
            false => Ok(()),
        }
    }

    /// After a run was written and synced; on the writer's thread only, like [`Marks::before`]. Waits for the disk only if the run
    /// has a vote or a removal.
    pub(super) fn after(&self, run: &[Job]) -> Result<(), Error> {
        self.keeper.with(|table| run.iter().for_each(|job| record(table, job)));
        match run.iter().any(|job| matches!(job.op, Op::Vote { .. } | Op::Remove)) {
            true => self.keeper.write_and_sync(),
            false => self.keeper.write(),
        }
    }
}

/// Records a job that is on disk.
fn record(table: &mut Table, job: &Job) {
    let replica = job.group.replica();
    match &job.op {
        Op::Append { first, entries } => {
            if let Some(entry) = entries.last() {
                let last = Last { index: first + entries.len() as u64 - 1, digest: Some(xxh3_64(entry)) };
                table.change(replica, |mark| mark.last = Some(last));
            }
        }
        Op::Truncate { gone, kept } => _ = table.change(replica, |mark| lower(mark, gone.start, *kept)),
        Op::Vote { number, .. } => _ = table.change(replica, |mark| mark.votes = *number),
        Op::Remove => _ = table.free(replica),
        Op::Committed(_) | Op::Purge { .. } | Op::Sync => {}
    }
}

/// The mark of a log of which everything from `cut` on goes. The last entry that is kept is there, but unread.
fn lower(mark: &mut Mark, cut: u64, kept: Option<u64>) {
    if mark.last.is_some_and(|last| last.index >= cut) {
        mark.last = kept.map(|index| Last { index, digest: None });
    }
}

//! The claim: **a kill loses no mark, and a power cut loses only those of recent appends.**

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use roomkeeper_types::{LogIndex, ReplicaId};
use tempfile::TempDir;

use super::{MarkDisk, Marks};
use crate::Error;
use crate::log::disk::{self, RocksDisk};
use crate::log::keys::{self, Kind};
use crate::log::{GroupLog, LogEngine, LogOptions};
use crate::mark_table::{Mark, Table};

const REPLICA: ReplicaId = ReplicaId(1);
const NEVER: Duration = Duration::from_hours(24);

/// A file of marks in memory.
#[derive(Default)]
struct CachedFile {
    images: Mutex<Images>,
    synced: Condvar,
}

#[derive(Default)]
struct Images {
    after_kill: Vec<u8>,
    after_power_cut: Vec<u8>,
}

impl MarkDisk for Arc<CachedFile> {
    fn write(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        let (cache, at) = (&mut self.images.lock().after_kill, usize::try_from(at).unwrap());
        cache.resize(cache.len().max(at + bytes.len()), 0);
        cache[at..][..bytes.len()].copy_from_slice(bytes);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut images = self.images.lock();
        images.after_power_cut = images.after_kill.clone();
        self.synced.notify_all();
        Ok(())
    }
}

fn mark_in(image: &[u8]) -> Mark {
    Table::read(image).get(REPLICA).unwrap()
}

fn last_in(image: &[u8]) -> Option<u64> {
    mark_in(image).last.map(|last| last.index)
}

/// A log with the entries 1 to 3, each of them written by a run of its own.
async fn three_runs(sync_delay: Duration) -> (TempDir, GroupLog, Arc<CachedFile>) {
    let (dir, options) = (tempfile::tempdir().unwrap(), LogOptions::default());
    let file = Arc::<CachedFile>::default();
    let db = Arc::new(disk::open(&dir.path().join("db"), &options).unwrap());
    let marks = Marks::start(Arc::clone(&file), &[], sync_delay).unwrap();
    let engine = LogEngine::start(dir.path(), Arc::clone(&db), RocksDisk::new(db), marks, &options).unwrap();
    let log = engine.group(REPLICA).unwrap();
    for index in 1..=3 {
        let (done, written) = tokio::sync::oneshot::channel();
        let done = Box::new(|result| done.send(result).unwrap());
        log.append(LogIndex(index), vec![Bytes::from(index.to_string())], done).await.unwrap();
        written.await.unwrap().unwrap();
    }
    (dir, log, file)
}

/// Opens the log in `dir` under these marks.
fn reopen(dir: &TempDir, marks: &[u8]) -> Result<GroupLog, Error> {
    std::fs::write(dir.path().join("marks"), marks).unwrap();
    LogEngine::open(dir.path()).unwrap().group(REPLICA)
}

#[tokio::test]
async fn lost_or_damaged_last_entry_is_found_after_a_kill() {
    for replacement in [None, Some(b"damaged")] {
        let (dir, log, file) = three_runs(NEVER).await;
        let marks = file.images.lock().after_kill.clone();
        drop(log);
        {
            let db = disk::open(&dir.path().join("db"), &LogOptions::default()).unwrap();
            let (family, key) = (disk::family(&db).unwrap(), keys::key(REPLICA, Kind::Entry, 3));
            match replacement {
                Some(entry) => db.put_cf(&family, key, entry).unwrap(),
                None => db.delete_cf(&family, key).unwrap(),
            }
        }
        let opened = reopen(&dir, &marks);
        assert!(matches!(opened, Err(Error::Forgotten { .. })), "{opened:?}");
    }
}

#[tokio::test]
async fn appends_wait_for_no_sync_of_marks_and_their_log_opens_after_a_power_cut() {
    let (dir, log, file) = three_runs(NEVER).await;
    let marks = file.images.lock().after_power_cut.clone();
    assert_eq!(last_in(&marks), None);
    drop(log);
    assert_eq!(reopen(&dir, &marks).unwrap().state().last, Some(LogIndex(3)));
}

#[tokio::test]
async fn marks_of_votes_and_truncations_are_synced_before_the_answer() {
    let (_dir, log, file) = three_runs(NEVER).await;
    log.save_vote(Bytes::from_static(b"vote")).await.unwrap();
    assert_eq!(mark_in(&file.images.lock().after_power_cut).votes, 1);
    log.truncate_after(Some(LogIndex(1))).await.unwrap();
    assert_eq!(last_in(&file.images.lock().after_power_cut), Some(1));
}

#[tokio::test]
async fn marks_of_appends_are_synced_after_the_delay_and_at_the_end() {
    let (_dir, _log, file) = three_runs(Duration::from_millis(1)).await;
    let is_behind = |images: &mut Images| last_in(&images.after_power_cut) < Some(3);
    assert!(
        !file.synced.wait_while_for(&mut file.images.lock(), is_behind, Duration::from_mins(1)).timed_out()
    );

    let (_dir, log, file) = three_runs(NEVER).await;
    drop(log);
    assert_eq!(last_in(&file.images.lock().after_power_cut), Some(3));
}

//! A node's part: it checks its files when that is due, repairs those that it can write again, and notes when a damaged one is gone.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_meta::IDENTITY_FILE;
use roomkeeper_net::shared_tick;
use roomkeeper_storage::{Error as StorageError, FileKind, StoredFile};
use roomkeeper_types::{ShardId, Timestamp};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::record::{CheckedFiles, DamagedFile, FileRecord};
use crate::node::verification::Stored;
use crate::node::verification::owner::{RETRY_PAUSE, SCHEDULE_AFTER, SLICE, TICK};
use crate::node::verification::record::next_turn;
use crate::node::{Node, Shared};

/// The node pauses after this many bytes.
const STEP_BYTES: u64 = 16 << 20;

struct Checker {
    node: Node,
    started: Instant,
    /// A pass, and the files that existed when this process began it. Newer ones wait for the next pass, so that this one ends.
    listed: Option<(u64, Arc<[StoredFile]>)>,
    /// The listed damage that this process has seen itself. After a rebuild, another file may have the same name.
    confirmed: BTreeSet<String>,
    next_review: Instant,
}

/// Runs until the node stops.
pub(crate) async fn check_files(shared: Arc<Shared>) {
    let (node, started) = (Node { shared }, Instant::now());
    let mut checker =
        Checker { node, started, listed: None, confirmed: BTreeSet::new(), next_review: started };
    loop {
        shared_tick(TICK).await;
        if checker.node.is_upgrade_finished()
            && let Err(why) = checker.visit().await
        {
            tracing::debug!(why, "the check of files waits");
            sleep(RETRY_PAUSE).await;
        }
    }
}

impl Checker {
    /// Does one slice of the pass, if that is due. An operator's request meanwhile replaces the record, and voids the slice.
    async fn visit(&mut self) -> Result<(), String> {
        let me = self.node.identity().node;
        let Stored { bytes, record: before } = self.node.shared.stored_file_check(me);
        let mut record = match before.clone() {
            Some(record) => record,
            None if self.started.elapsed() < SCHEDULE_AFTER => return Ok(()),
            None => FileRecord::new(self.node.identity().cluster, self.next_turn()),
        };
        record.obstacle = self.advance(&mut record).await.err();
        if before.as_ref() != Some(&record) {
            self.node.save_file_check(me, bytes, &record).await.map_err(|error| error.to_string())?;
        }
        record.obstacle.map_or(Ok(()), Err)
    }

    /// All nodes have the same turn, so that no replica is replaced on the strength of another's old result.
    fn next_turn(&self) -> Timestamp {
        next_turn(ShardId(0), self.node.shards(), self.node.clock().now())
    }

    async fn advance(&mut self, record: &mut FileRecord) -> Result<(), String> {
        let now = self.node.clock().now();
        let is_due = record.is_due(now);
        if record.lasting().next().is_some() && (is_due || Instant::now() >= self.next_review) {
            self.next_review = Instant::now() + RETRY_PAUSE;
            self.review(record).await?;
        }
        if !is_due {
            return Ok(());
        }
        // A pass that begins early must stay due.
        record.due = record.due.min(now);
        let files = match self.listed.take() {
            Some((pass, files)) if pass == record.pass => files,
            Some(_) | None => self.files().await?.into(),
        };
        self.listed = Some((record.pass, files.clone()));

        // Operators soon see that an obstacle is gone.
        let slice_end = Instant::now() + if record.obstacle.is_some() { Duration::ZERO } else { SLICE };
        let after = self.node.shared.dir.path().join(&record.after);
        let mut left = &files[files.partition_point(|file| file.path <= after)..];
        loop {
            let (begun, step_end, damaged) =
                (Instant::now(), record.bytes + STEP_BYTES, record.damaged.clone());
            while record.bytes < step_end
                && let Some(file) = left.split_off_first()
            {
                let result = self.check(file).await?;
                record.add(self.name_of(file), result);
            }
            if left.is_empty() {
                return self.finish(record).await;
            }
            sleep(self.node.shared.verification_pace.charge(begun.elapsed())).await;
            let stored = self.node.shared.stored_file_check(self.node.identity().node).record;
            let is_void = stored.is_none_or(|stored| stored.pass != record.pass);
            if is_void || record.damaged != damaged || Instant::now() >= slice_end {
                return Ok(());
            }
        }
    }

    async fn finish(&mut self, record: &mut FileRecord) -> Result<(), String> {
        self.node.forget_former_nodes().await.map_err(|error| error.to_string())?;
        tracing::info!(bytes = record.bytes, damaged = record.damaged.len(), "files checked");
        record.last = Some(CheckedFiles { finished: self.node.clock().now(), bytes: record.bytes });
        record.begin_pass(self.next_turn());
        self.listed = None;
        self.confirmed.retain(|path| record.lasting().any(|file| file.path == *path));
        Ok(())
    }

    /// The size of an intact file, or its damage. A file that a compaction has deleted counts as empty.
    async fn check(&mut self, file: &StoredFile) -> Result<Result<u64, DamagedFile>, String> {
        let reason = match read(file).await? {
            Ok(bytes) => return Ok(Ok(bytes)),
            Err(reason) => reason,
        };
        if !self.files().await?.contains(file) {
            return Ok(Ok(0));
        }
        let path = self.name_of(file);
        tracing::error!(file = path, reason, "a file is damaged");
        self.confirmed.insert(path.clone());
        let is_gone = self.repair(file).await.unwrap_or_else(|error| {
            tracing::error!(file = path, error, "the damaged file was not repaired");
            false
        });
        let state = self.node.shared.meta.state();
        let replica = file.replica.and_then(|replica| {
            state.shards().find(|(_, record)| record.has(replica)).map(|(shard, _)| (shard, replica))
        });
        Ok(Err(DamagedFile { path, replica, reason, is_gone }))
    }

    /// Replaces a file whose contents the node has in memory. Returns whether that is done already.
    async fn repair(&self, file: &StoredFile) -> Result<bool, String> {
        let (dir, contacts) = (self.node.shared.dir.clone(), self.node.shared.contacts.clone());
        if file.path == dir.path().join(IDENTITY_FILE) {
            return blocking(move || contacts.stored.lock().save(dir.path())).await.map(|()| true);
        }
        if file.kind == FileKind::Marks {
            blocking(move || dir.log.rewrite_marks()).await?;
            // That does not bring back a file that was deleted.
            return Ok(read(file).await?.is_ok());
        }
        if file.kind == FileKind::WriteAheadLog && !file.path.starts_with(dir.data.path()) {
            // RocksDB then deletes the file.
            blocking(move || dir.log.flush()).await?;
        }
        Ok(false)
    }

    /// Marks the damaged files that the node no longer uses.
    async fn review(&mut self, record: &mut FileRecord) -> Result<(), String> {
        let files = self.files().await?;
        for damaged in record.damaged.iter_mut().filter(|file| !file.is_gone) {
            let path = self.node.shared.dir.path().join(&damaged.path);
            damaged.is_gone = match files.binary_search_by(|file| file.path.cmp(&path)) {
                Ok(_) if self.confirmed.contains(&damaged.path) => false,
                Ok(place) => read(&files[place]).await?.is_ok(),
                Err(_) => true,
            };
            if !damaged.is_gone {
                self.confirmed.insert(damaged.path.clone());
            }
        }
        Ok(())
    }

    async fn files(&self) -> Result<Vec<StoredFile>, String> {
        let dir = self.node.shared.dir.clone();
        blocking(move || dir.files()).await
    }

    fn name_of(&self, file: &StoredFile) -> String {
        file.path.strip_prefix(self.node.shared.dir.path()).unwrap_or(&file.path).display().to_string()
    }
}

/// A file's size, or what is wrong with it.
async fn read(file: &StoredFile) -> Result<Result<u64, String>, String> {
    let file = file.clone();
    blocking(move || match file.check() {
        Err(StorageError::Corrupt { reason, .. }) => Ok(Err(reason)),
        checked => checked.map(Ok),
    })
    .await
}

async fn blocking<T: Send + 'static, E: ToString>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, String> {
    let work = move || work().map_err(|error| error.to_string());
    spawn_blocking(work).await.map_err(|error| error.to_string())?
}

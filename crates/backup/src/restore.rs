//! Fills an empty data directory with the first node of a new cluster, which holds every shard. Nodes that join get their share as in
//! any cluster that grows.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures::TryStreamExt;
use roomkeeper_cluster::{ReplicaStore, RestoreDir};
use roomkeeper_consensus::{Member, mark_for_scrub, seed_group};
use roomkeeper_export::removals::{Erased, redacted_event};
use roomkeeper_meta::{
    FORMAT, FOUNDER, FOUNDER_META, Founded, KeyRing, RelayKey, StoredIdentity, file_place, pause, read_only,
    read_records, refound,
};
use roomkeeper_room::offline::OfflineShard;
use roomkeeper_room::restore::split::{Distributed, Row, Split};
use roomkeeper_room::restore::{RestoreTag, copy_block_lists};
use roomkeeper_room::{ReadOnlyFence, RowsError, Write};
use roomkeeper_storage::{Error as StorageError, Extent};
use roomkeeper_types::{ClusterId, Epoch, LogIndex, LogPosition, ShardCount, ShardId, Timestamp};
use tokio_util::sync::CancellationToken;

use crate::chunk;
use crate::error::{Error, blocking};
use crate::newer::{LaterRemovals, OwnKeys};
use crate::room::Shard;
use crate::settle::settle;
use crate::store::{BackupId, Index, Manifest, OnProgress, PACKS, Progress, Repository};

/// Pause before a write is repeated while the database flushes.
const STALL_PAUSE: Duration = Duration::from_millis(5);

/// Repeats erasures in a restored shard. Blocks.
pub type Eraser = fn(&OfflineShard<'_, ReplicaStore>, &[Erased]) -> Result<(), RowsError>;

/// The cluster that a restore founds.
pub struct NewCluster {
    /// The data directory of its first node.
    pub dir: RestoreDir,
    /// Its number of shards: a multiple of the backup's.
    pub shards: ShardCount,
    /// How many copies of each shard it keeps.
    pub replicas: u32,
    /// It serves once this many nodes have joined.
    pub initial_nodes: u32,
    /// Applies the erasures that followed the backup.
    pub erase: Eraser,
    /// Decides which token keys it accepts.
    pub own_keys: OwnKeys,
    /// Whether it sends nothing to its webhooks and services until an operator says so.
    pub pauses: bool,
    /// Whether it has the backup's limits, webhooks, services and checks instead of the newest ones. Removals, blocks, restrictions and
    /// keys are the newest in any case.
    pub keeps_configuration: bool,
}

/// What a restore has decided for its cluster.
pub struct RestoredCluster {
    /// The keys that it accepts.
    pub token_keys: KeyRing,
    /// Whether it has webhooks or services, and [pauses](NewCluster::pauses) them.
    pub is_paused: bool,
}

impl Repository {
    /// Restores a backup as a new cluster.
    ///
    /// # Errors
    /// The directory is empty again, or else marked as unfinished.
    pub async fn restore(
        &self,
        id: BackupId,
        manifest: &Manifest,
        NewCluster { dir, shards, replicas, initial_nodes, erase, own_keys, pauses, keeps_configuration }: NewCluster,
        on_progress: OnProgress<'_>,
        stop: &CancellationToken,
    ) -> Result<RestoredCluster, Error> {
        let filling = async {
            let (cluster, relay_key) = (ClusterId::generate(), RelayKey::draw());
            let founded = Founded { cluster, format: FORMAT, shards, relay_key, replicas, initial_nodes };
            let mut later = self.later_removals(id, manifest, &own_keys, keeps_configuration).await?;
            let is_paused = pauses && later.has_receivers;
            later.writes.extend([pause::write(is_paused), read_only::removal()]);
            later.writes.extend(self.notes_for_sweeps(manifest, shards).await?);
            let restored = RestoredCluster { token_keys: later.token_keys.clone(), is_paused };
            self.fill(manifest, &dir, founded, later, erase, on_progress).await.map(|()| (founded, restored))
        };
        match stop.run_until_cancelled(filling).await.unwrap_or(Err(Error::Interrupted)) {
            Ok((Founded { cluster, format, shards, relay_key, .. }, restored)) => {
                let identity = StoredIdentity {
                    cluster,
                    node: FOUNDER,
                    format,
                    shards,
                    relay_key,
                    meta_replica: FOUNDER_META,
                    founding: None,
                    surviving: None,
                    peers: Vec::new(),
                };
                let time = manifest.time;
                blocking(move || Ok(dir.finish(&identity, time)?)).await.map(|()| restored)
            }
            // A write may still be running, so the directory stays marked.
            Err(Error::Interrupted) => Err(Error::Interrupted),
            Err(error) => {
                if let Err(error) = blocking(move || Ok(dir.abandon()?)).await {
                    tracing::warn!(%error, "cannot empty the data directory after a failed restore");
                }
                Err(error)
            }
        }
    }

    /// What the sweeps of files must know of the former cluster.
    async fn notes_for_sweeps(&self, manifest: &Manifest, shards: ShardCount) -> Result<Vec<Write>, Error> {
        let former = manifest.cluster;
        let former_shards = manifest.shard_count()?;
        let meta = self.rows_of(&manifest.meta).await?;
        meta.read(move |rows| {
            let records = read_records(rows)?;
            let mut writes = vec![file_place::add_former(&records, former)?];
            if shards != former_shards {
                writes.push(file_place::keep_original_shards(&records, former_shards)?);
            }
            Ok(writes)
        })
        .await
    }

    async fn fill(
        &self,
        manifest: &Manifest,
        dir: &RestoreDir,
        founded: Founded,
        later: LaterRemovals,
        erase: Eraser,
        on_progress: OnProgress<'_>,
    ) -> Result<(), Error> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let former_shards = manifest.shard_count()?;
        let tag = RestoreTag::of(founded.cluster).after_split(former_shards);
        let stored = self.objects_in(PACKS).await?;
        let mut progress = Progress { total: manifest.parts().count(), ..Progress::default() };
        let mut advance = |done, bytes| {
            (progress.done, progress.bytes) = (progress.done + done, progress.bytes + bytes);
            on_progress(progress);
        };

        let meta = dir.data().replica(FOUNDER_META).map_err(Error::restore)?;
        let store = meta.clone();
        let write_meta = move |rows: Vec<Row>| {
            write(&store, &Vec::from_iter(rows.into_iter().map(|(key, value)| Write::Put(key, value))))
        };
        self.load(&self.complete_index(&manifest.meta, &stored).await?, write_meta, &mut advance).await?;
        let (rows, founder) = (meta.clone(), dir.founder().clone());
        let state = blocking(move || {
            let (state, writes) = refound(&rows, founded, founder, Timestamp(now.as_millis() as u64))
                .map_err(Error::restore)?;
            write(&rows, &[writes, later.writes].concat()).map(|()| state)
        })
        .await?;

        let mut shards = Vec::new();
        // Each shard continues the log of its parent in the backup.
        for (record, part) in state.shards.iter().zip(manifest.shards.iter().cycle()) {
            let member = record.replicas[0];
            let rows = dir.data().replica(member.replica).map_err(Error::restore)?;
            shards.push((rows, member, beyond(part.at, now)));
        }
        let stores: Vec<_> = shards.iter().map(|(rows, ..)| rows.clone()).collect();
        for (parent, part) in former_shards.iter().zip(&manifest.shards) {
            let index = self.complete_index(part, &stored).await?;
            let plan = move |rows: &Shard| Split::plan(rows, parent, former_shards, founded.shards);
            let split = match founded.shards == former_shards {
                true => None,
                false => Some(self.rows_of(part).await?.read(plan).await?),
            };
            let children = former_shards.related_shards(parent, founded.shards);
            let children = children.map(|child| (child, stores[child.0 as usize].clone())).collect();
            let writer = Arc::new(ShardWriter { children, split, tag });
            let loading = writer.clone();
            self.load(&index, move |rows| loading.write(rows), &mut advance).await?;
            blocking(move || writer.finish()).await?;
        }
        blocking(move || settle(&stores, founded.shards, write)).await?;

        if !later.erasures.is_empty() {
            tracing::info!(users = later.erasures.len(), "applying the erasures that followed the backup");
        }
        let now = Timestamp(now.as_millis() as u64);
        for (shard, (rows, _, at)) in founded.shards.iter().zip(shards.clone()) {
            let tombstones = self
                .later_tombstones(&later.sources, (shard, founded.shards), Arc::new(rows.clone()))
                .await?;
            let erasures = later.erasures.clone();
            if erasures.is_empty() && tombstones.is_empty() {
                continue;
            }
            let keeps_limits = later.keeps_configuration;
            let remove = move || {
                let offline =
                    OfflineShard { rows: &rows, write: write_rows, shard, shards: founded.shards, at, now };
                if !tombstones.is_empty() {
                    tombstones.apply_settings(&offline, keeps_limits)?;
                }
                if !erasures.is_empty() {
                    erase(&offline, &erasures)?;
                }
                if !tombstones.is_empty() {
                    tombstones.apply(&offline, redacted_event)?;
                }
                write_rows(&rows, &mark_for_scrub(&rows, at.index, Extent::All)?)
            };
            blocking(move || remove().map_err(Error::restore)).await?;
        }

        let restored = shards.clone();
        let copy_blocks =
            move || {
                let offline = founded.shards.iter().zip(&restored).map(|(shard, (rows, _, at))| {
                    OfflineShard { rows, write: write_rows, shard, shards: founded.shards, at: *at, now }
                });
                copy_block_lists(&Vec::from_iter(offline)).map_err(Error::restore)
            };
        blocking(copy_blocks).await?;

        let founder = Member { replica: FOUNDER_META, node: FOUNDER };
        for (rows, member, at) in shards.into_iter().chain([(meta, founder, manifest.meta.at)]) {
            seed_group(dir.log(), rows, member, at).await.map_err(Error::restore)?;
        }
        Ok(())
    }

    /// Gives a group's rows to `write`, which may block.
    async fn load(
        &self,
        index: &Index,
        write: impl Fn(Vec<Row>) -> Result<(), Error> + Clone + Send + 'static,
        advance: &mut (impl FnMut(usize, u64) + Send),
    ) -> Result<(), Error> {
        let mut reads = self.chunks(index);
        while let Some(chunks) = reads.try_next().await? {
            let write = write.clone();
            let bytes = chunks.iter().map(|chunk| chunk.len() as u64).sum();
            blocking(move || write(rows_in(chunks)?)).await?;
            advance(0, bytes);
        }
        advance(1, 0);
        Ok(())
    }
}

fn rows_in(chunks: Vec<Bytes>) -> Result<Vec<Row>, Error> {
    let mut rows = Vec::new();
    for chunk in chunks {
        rows.extend(chunk::rows(chunk).ok_or_else(|| Error::restore("a chunk is malformed"))?);
    }
    Ok(rows)
}

/// Writes the rows of one shard of a backup into the shards that continue it. Blocks.
struct ShardWriter {
    children: Vec<(ShardId, ReplicaStore)>,
    /// `None`: there is one child.
    split: Option<Split>,
    tag: RestoreTag,
}

impl ShardWriter {
    fn write(&self, rows: Vec<Row>) -> Result<(), Error> {
        self.insert(match &self.split {
            Some(split) => split.distribute(rows).map_err(Error::restore)?,
            None => Distributed { shared: rows, ..Distributed::default() },
        })
    }

    /// Adds the counters and lineages, and ends the read-only mode, once all rows are written.
    fn finish(&self) -> Result<(), Error> {
        if let Some(split) = &self.split {
            self.insert(split.counters())?;
        }
        for (_, store) in &self.children {
            write(store, &[ReadOnlyFence::removal()])?;
            self.tag.record_lineages(store, |writes| write_rows(store, writes)).map_err(Error::restore)?;
        }
        Ok(())
    }

    fn insert(&self, Distributed { mut own, shared }: Distributed) -> Result<(), Error> {
        let shared = self.inserts(shared)?;
        for (child, store) in &self.children {
            let own = self.inserts(own.remove(child).unwrap_or_default())?;
            for writes in [&own, &shared].into_iter().filter(|writes| !writes.is_empty()) {
                write(store, writes)?;
            }
        }
        assert!(own.is_empty(), "rows go only to the children of their shard");
        Ok(())
    }

    fn inserts(&self, rows: Vec<Row>) -> Result<Vec<Write>, Error> {
        let renamed = rows.into_iter().map(|(key, value)| self.tag.row(key, value).map_err(Error::restore));
        renamed.map(|row| row.map(|(key, value)| Write::Insert(key, value))).collect()
    }
}

/// Blocks.
fn write(store: &ReplicaStore, writes: &[Write]) -> Result<(), Error> {
    loop {
        match store.write(writes) {
            Err(StorageError::Stalled { .. }) => std::thread::sleep(STALL_PAUSE),
            written => return written.map_err(Error::restore),
        }
    }
}

/// Like `write`, for code that works on any rows. Blocks.
fn write_rows(store: &ReplicaStore, writes: &[Write]) -> Result<(), RowsError> {
    write(store, writes).map_err(|error| RowsError::Io(error.into()))
}

/// Where a restored shard's log continues: beyond all that the former cluster, or an earlier restore, may have reached after the
/// backup. Otherwise a fencing token could fall. No shard has an election every
/// second or an entry every microsecond, so the time since 1970 is such a position.
fn beyond(backed_up: LogPosition, now: Duration) -> LogPosition {
    LogPosition {
        epoch: backed_up.epoch.next().max(Epoch(now.as_secs())),
        index: backed_up.index.next().max(LogIndex(now.as_micros() as u64)),
    }
}

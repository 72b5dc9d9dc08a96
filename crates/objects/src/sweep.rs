//! Removes the folders that no row names, by mark and sweep.
//!
//! ```text
//! PREFIX/FOLDER/RANDOM     a piece
//! PREFIX/FOLDER/removed    empty: no row has named the folder since this marker was written
//! PREFIX/clock             empty, and deleted at once: shows the storage's time
//! ```
//!
//! A folder's row is committed before its first object is written. So rows that are read after a folder was listed name it, unless its
//! file is gone. A sweep keeps no state outside the bucket, and may stop at any point.

use std::collections::{BTreeMap, HashSet};
use std::fmt::Display;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use object_store::ObjectMeta;
use object_store::path::Path;

use crate::error::Error;
use crate::store::{FileStore, parse_name};

pub(crate) const MARKER: &str = "removed";
/// The folder of [`FileStore::probe`]. An adopter skips it, or it would answer for the adopted cluster.
pub(crate) const PROBE: &str = "probe";
const CLOCK: &str = "clock";
/// The caller scans all its rows for each batch, so batches are large. A full one takes about 15 MB.
const BATCH_FOLDERS_MAX: usize = 50_000;
const CONCURRENT_FOLDERS_MAX: usize = 8;

/// What a sweep found and did. All but `deleted_pieces` count folders.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Swept {
    /// Named by rows.
    pub named: u64,
    /// Those of `named` that lost a marker.
    pub unmarked: u64,
    /// Unnamed for the first time.
    pub marked: u64,
    /// Marked earlier, but not long enough ago.
    pub waiting: u64,
    /// Deleted whole.
    pub deleted: u64,
    /// The objects in the deleted folders, without their markers.
    pub deleted_pieces: u64,
}

/// Listed folders, each with the time of its marker.
type Batch = BTreeMap<Path, Option<SystemTime>>;

#[derive(Clone, Copy)]
enum Change {
    Mark,
    Unmark,
    Delete,
}

impl FileStore {
    /// Sweeps the folders directly below `prefix`. An unnamed folder gets a marker, and a later sweep deletes the folder once the marker
    /// is `keep_removed` old, by both the storage's clock and this machine's. A named folder loses its marker.
    ///
    /// `adopted` is the time at which another cluster's prefix was adopted. An older marker counts from then, because that cluster judged
    /// by other rows. A newer piece shows that it still runs, and ends the sweep.
    ///
    /// `find_named` receives the whole names of up to 50,000 folders that have already been listed, and returns those that rows name.
    /// Each call must read rows that include every commit before that call.
    ///
    /// # Errors
    /// The first failure ends the sweep. If `find_named` fails, nothing of that batch or a later one changes.
    pub async fn sweep<F, E>(
        &self,
        prefix: &str,
        keep_removed: Duration,
        adopted: Option<SystemTime>,
        find_named: impl FnMut(Vec<String>) -> F,
    ) -> Result<Swept, Error>
    where
        F: Future<Output = Result<HashSet<String>, E>>,
        E: Display,
    {
        let sweep = Sweep { adopted, ..Sweep::new(self, prefix, keep_removed, SystemTime::now())? };
        sweep.run(find_named).await
    }
}

pub(crate) struct Sweep {
    store: FileStore,
    prefix: Path,
    keep_removed: Duration,
    adopted: Option<SystemTime>,
    pub(crate) batch_folders_max: usize,
    local_time: SystemTime,
    /// Read when the first marker's age matters.
    storage_time: Option<SystemTime>,
    counts: Swept,
}

impl Sweep {
    pub(crate) fn new(
        store: &FileStore,
        prefix: &str,
        keep_removed: Duration,
        local_time: SystemTime,
    ) -> Result<Self, Error> {
        Ok(Self {
            store: store.clone(),
            prefix: parse_name(prefix)?,
            keep_removed,
            adopted: None,
            batch_folders_max: BATCH_FOLDERS_MAX,
            local_time,
            storage_time: None,
            counts: Swept::default(),
        })
    }

    pub(crate) async fn run<F, E>(
        mut self,
        mut find_named: impl FnMut(Vec<String>) -> F,
    ) -> Result<Swept, Error>
    where
        F: Future<Output = Result<HashSet<String>, E>>,
        E: Display,
    {
        let mut listing = Listing::new(&self.store, &self.prefix);
        loop {
            let batch = listing.next_batch(self.batch_folders_max, self.adopted).await?;
            if batch.is_empty() {
                return Ok(self.counts);
            }
            let folders: Vec<String> = batch.keys().map(ToString::to_string).collect();
            let named = find_named(folders).await.map_err(|error| Error::Rows(error.to_string()))?;
            self.settle(batch, &named).await?;
        }
    }

    async fn settle(&mut self, batch: Batch, named: &HashSet<String>) -> Result<(), Error> {
        let mut changes = Vec::new();
        for (folder, marked) in batch {
            let name: &str = folder.as_ref();
            if let Some(change) = self.decide(named.contains(name), marked).await? {
                changes.push((folder, change));
            }
        }
        let store = self.store.clone();
        let requests =
            stream::iter(changes).map(move |(folder, change)| apply(store.clone(), folder, change));
        let mut results = requests.buffer_unordered(CONCURRENT_FOLDERS_MAX);
        while let Some(deleted_pieces) = results.next().await {
            self.counts.deleted_pieces += deleted_pieces?;
        }
        Ok(())
    }

    /// Chooses the change for one folder, and counts it.
    async fn decide(&mut self, is_named: bool, marked: Option<SystemTime>) -> Result<Option<Change>, Error> {
        if is_named {
            self.counts.named += 1;
            self.counts.unmarked += u64::from(marked.is_some());
            return Ok(marked.map(|_| Change::Unmark));
        }
        let Some(marked) = marked else {
            self.counts.marked += 1;
            return Ok(Some(Change::Mark));
        };
        // One clock that runs ahead must not shorten the time in which backups can be restored.
        let now = self.read_storage_time().await?.min(self.local_time);
        if now
            .duration_since(marked.max(self.adopted.unwrap_or(marked)))
            .is_ok_and(|age| age >= self.keep_removed)
        {
            self.counts.deleted += 1;
            Ok(Some(Change::Delete))
        } else {
            self.counts.waiting += 1;
            Ok(None)
        }
    }

    async fn read_storage_time(&mut self) -> Result<SystemTime, Error> {
        if let Some(time) = self.storage_time {
            return Ok(time);
        }
        let clock = self.prefix.clone().join(CLOCK);
        self.store.write(&clock, Bytes::new()).await?;
        let time = SystemTime::from(self.store.head(&clock).await?.last_modified);
        self.store.delete(&clock).await?;
        self.storage_time = Some(time);
        Ok(time)
    }
}

/// Returns the number of pieces that it deleted.
async fn apply(store: FileStore, folder: Path, change: Change) -> Result<u64, Error> {
    let marker = folder.clone().join(MARKER);
    let mut deleted_pieces = 0;
    match change {
        // Some buckets list in no order, so the marker may be in another batch. Writing it again would reset its age.
        Change::Mark => {
            // Ceph refuses a `HEAD` of a missing object if the credentials may list only a prefix.
            let mut listing = Listing::new(&store, &folder);
            while let Some(object) = listing.next_object().await? {
                if object.location == marker {
                    return Ok(0);
                }
            }
            store.write(&marker, Bytes::new()).await?;
        }
        Change::Unmark => store.delete(&marker).await?,
        Change::Delete => {
            let mut listing = Listing::new(&store, &folder);
            while let Some(object) = listing.next_object().await? {
                if object.location != marker && object.location.parent().as_ref() == Some(&folder) {
                    store.delete(&object.location).await?;
                    deleted_pieces += 1;
                }
            }
            // The marker goes last, so that the next sweep completes an interrupted deletion.
            store.delete(&marker).await?;
        }
    }
    Ok(deleted_pieces)
}

/// The objects below a prefix. It holds one page of them at a time.
pub(crate) struct Listing {
    store: FileStore,
    prefix: Path,
    objects: stream::Fuse<BoxStream<'static, object_store::Result<ObjectMeta>>>,
    /// The first object of the next batch.
    held_back: Option<ObjectMeta>,
}

impl Listing {
    pub(crate) fn new(store: &FileStore, prefix: &Path) -> Self {
        let objects = store.bucket.objects.list(Some(prefix)).fuse();
        Self { store: store.clone(), prefix: prefix.clone(), objects, held_back: None }
    }

    pub(crate) async fn next_object(&mut self) -> Result<Option<ObjectMeta>, Error> {
        if let Some(object) = self.held_back.take() {
            return Ok(Some(object));
        }
        let next = self.objects.next().await;
        next.transpose().map_err(|error| self.store.failed("list", &self.prefix, &error))
    }

    /// Returns an empty batch at the end. Skips objects that are not directly in a folder.
    async fn next_batch(&mut self, folders_max: usize, adopted: Option<SystemTime>) -> Result<Batch, Error> {
        let mut batch = Batch::new();
        while let Some(object) = self.next_object().await? {
            let Some(folder) = object.location.parent() else { continue };
            if folder.parent().as_ref() != Some(&self.prefix) {
                continue;
            }
            if adopted.is_some() && folder.filename() == Some(PROBE) {
                continue;
            }
            if batch.len() == folders_max && !batch.contains_key(&folder) {
                self.held_back = Some(object);
                break;
            }
            let marked = batch.entry(folder).or_default();
            if object.location.filename() == Some(MARKER) {
                *marked = Some(SystemTime::from(object.last_modified));
            } else if adopted.is_some_and(|adopted| SystemTime::from(object.last_modified) > adopted) {
                return Err(Error::StillWritten(self.store.show(&object.location)));
            }
        }
        Ok(batch)
    }
}

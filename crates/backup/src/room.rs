//! Reads one room of a backup as an export, which a running cluster can import.
//!
//! An index does not say which keys a chunk has, but its chunks are sorted. So each range of the room's rows is found by a binary search.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use roomkeeper_export::removals::AsOf;
use roomkeeper_export::{Segment, Writer};
use roomkeeper_objects::FileStore;
use roomkeeper_room::{Rows, RowsError, Visitor, read};
use roomkeeper_types::{FileId, RoomName, ShardId};
use tokio::runtime::Handle;

use crate::chunk;
use crate::error::{Error, blocking};
use crate::store::{Index, Manifest, Part, Repository};

/// Bytes of rows in one piece of the export.
const PAGE_BYTES: usize = 4 << 20;
/// A scan reads one chunk, then twice as many each time, up to this number.
const READ_AHEAD_MAX: usize = 64;
const RECENT_CHUNKS_MAX: usize = 32;

/// Where the export of a room gets the files that the backup only names.
#[derive(Debug, Clone, Default)]
pub struct FileSource {
    /// The place of files of the cluster that was backed up.
    pub store: Option<FileStore>,
    /// The files whose messages keep only the description.
    pub left_out: Vec<FileId>,
}

impl Repository {
    /// The export of a room as a backup has it, with the later removals in `as_of` for the import to apply. `None`: the backup has no such room.
    ///
    /// # Errors
    /// The storage failed, or what the room needs of the backup is damaged. The stream fails for the same reasons, and if
    /// a file cannot be read.
    pub async fn export_room(
        &self,
        manifest: &Manifest,
        room: &RoomName,
        as_of: AsOf,
        files: FileSource,
    ) -> Result<Option<BoxStream<'static, Result<Bytes, Error>>>, Error> {
        let shard = self.shard_of(manifest, room).await?;
        let name = room.clone();
        let Some(mut writer) = shard.read(move |rows| Writer::open(rows, &name)).await? else {
            return Ok(None);
        };
        writer.set_as_of(as_of);
        let FileSource { store, left_out } = files;
        writer.leave_out(left_out.into_iter().collect());
        let segments = stream::try_unfold(writer, move |mut writer| {
            shard.read(move |rows| Ok(writer.page(rows, PAGE_BYTES)?.map(|page| (page, writer))))
        });
        Ok(Some(segments.and_then(move |segment| lines_of(segment, store.clone())).boxed()))
    }

    /// The shard that holds the room, or would hold it.
    pub(crate) async fn shard_of(&self, manifest: &Manifest, room: &RoomName) -> Result<Arc<Shard>, Error> {
        let shard = self.shard(manifest, room.hash_shard(manifest.shard_count()?)).await?;
        let name = room.clone();
        match shard.read(move |rows| read::forward(rows, &name)).await? {
            Some(placed) => self.shard(manifest, placed).await,
            None => Ok(shard),
        }
    }

    pub(crate) async fn shard(&self, manifest: &Manifest, shard: ShardId) -> Result<Arc<Shard>, Error> {
        let part = manifest.shards.get(shard.0 as usize);
        self.rows_of(part.ok_or_else(|| Error::damaged(self.name(), format!("it has no shard {shard}")))?)
            .await
    }

    pub(crate) async fn rows_of(&self, part: &Part) -> Result<Arc<Shard>, Error> {
        let index = self.index(part).await?;
        let (repository, runtime) = (self.clone(), Handle::current());
        Ok(Arc::new(Shard {
            repository,
            index,
            runtime,
            first_keys: Mutex::default(),
            recent: Mutex::default(),
        }))
    }
}

async fn lines_of(segment: Segment, store: Option<FileStore>) -> Result<Bytes, Error> {
    let piece = match segment {
        Segment::Lines(lines) => return Ok(lines),
        Segment::Object(piece) => piece,
    };
    let file = piece.file;
    let store =
        store.ok_or_else(|| Error::Input(format!("file {file} is in S3, and its place was not given")))?;
    let bytes = store.get(&piece.name, &piece.key.0, piece.position).await?;
    blocking(move || piece.lines(&bytes).map_err(|error| Error::damaged(format!("file {file}"), error))).await
}

/// The rows of one shard of a backup, or of its meta. Reading them blocks.
pub(crate) struct Shard {
    repository: Repository,
    index: Index,
    runtime: Handle,
    /// Of the chunks that searches have read.
    first_keys: Mutex<HashMap<usize, Bytes>>,
    /// The chunks that were last read alone, so that lookups of neighbouring keys read theirs once.
    recent: Mutex<VecDeque<(usize, Bytes)>>,
}

impl Shard {
    pub(crate) fn read<T, F>(self: &Arc<Self>, read: F) -> impl Future<Output = Result<T, Error>> + use<T, F>
    where
        T: Send + 'static,
        F: FnOnce(&Self) -> Result<T, RowsError> + Send + 'static,
    {
        let shard = self.clone();
        blocking(move || {
            let damaged = |reason: &dyn std::fmt::Display| Error::damaged(shard.repository.name(), reason);
            read(&shard).map_err(|error| match error {
                RowsError::Io(source) => {
                    source.downcast().map_or_else(|other| damaged(&other), |error| *error)
                }
                other => damaged(&other),
            })
        })
    }

    fn chunks(&self, range: Range<usize>) -> Result<Vec<Bytes>, RowsError> {
        let first = range.start;
        if range.len() == 1
            && let Some((_, chunk)) = self.recent.lock().iter().find(|(number, _)| *number == first)
        {
            return Ok(vec![chunk.clone()]);
        }
        let reads = self.repository.some_chunks(&self.index, range).try_concat();
        let chunks = self.runtime.block_on(reads).map_err(|error| RowsError::Io(error.into()))?;
        if let [chunk] = &chunks[..] {
            let mut recent = self.recent.lock();
            recent.retain(|(number, _)| *number != first);
            recent.push_front((first, chunk.clone()));
            recent.truncate(RECENT_CHUNKS_MAX);
        }
        Ok(chunks)
    }

    /// The rows of these chunks.
    fn rows(&self, chunks: Range<usize>) -> Result<Vec<(Bytes, Bytes)>, RowsError> {
        let chunks = self.chunks(chunks)?;
        let rows: Option<Vec<_>> = chunks.into_iter().map(chunk::rows).collect();
        Ok(rows.ok_or_else(|| RowsError::Io("a chunk is malformed".into()))?.concat())
    }

    fn first_key(&self, chunk: usize) -> Result<Bytes, RowsError> {
        if let Some(key) = self.first_keys.lock().get(&chunk) {
            return Ok(key.clone());
        }
        let rows = self.rows(chunk..chunk + 1)?;
        let (key, _) = rows.first().ok_or_else(|| RowsError::Io("a chunk is empty".into()))?;
        Ok(self.first_keys.lock().entry(chunk).or_insert(Bytes::copy_from_slice(key)).clone())
    }

    /// The last chunk that begins at or before `key`, or else the first one.
    fn chunk_of(&self, key: &[u8]) -> Result<usize, RowsError> {
        let (mut low, mut high) = (0, self.index.chunks.len());
        while low + 1 < high {
            let middle = low.midpoint(high);
            if self.first_key(middle)? <= key { low = middle } else { high = middle }
        }
        Ok(low)
    }
}

impl Rows for Shard {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        let mut found = None;
        self.scan(key, &[key, &[0]].concat(), &mut |_, value| {
            found = Some(Bytes::copy_from_slice(value));
            std::ops::ControlFlow::Break(())
        })?;
        Ok(found)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        let (mut next, mut count) = (self.chunk_of(from)?, 1);
        let end = self.index.chunks.len().min(self.chunk_of(to)? + 1);
        while next < end {
            for (key, value) in self.rows(next..end.min(next + count))? {
                if key >= to || (key >= from && visit(&key, &value).is_break()) {
                    return Ok(());
                }
            }
            (next, count) = (next + count, READ_AHEAD_MAX.min(2 * count));
        }
        Ok(())
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        for chunk in (self.chunk_of(from)?..self.index.chunks.len().min(self.chunk_of(to)? + 1)).rev() {
            let mut rows = self.rows(chunk..chunk + 1)?.into_iter().rev();
            if rows.any(|(key, value)| key >= from && key < to && visit(&key, &value).is_break()) {
                break;
            }
        }
        Ok(())
    }
}

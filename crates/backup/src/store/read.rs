//! Lists, reads and verifies backups. None of this takes the lock, so a place may be read-only.

use std::collections::HashMap;
use std::ops::Range;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use object_store::{ObjectMeta, ObjectStoreExt};

use super::{
    BACKUPS, BackupId, Chunk, Index, Manifest, OnProgress, PACKS, Pack, Part, Progress, Repository, path,
};
use crate::chunk;
use crate::error::{Error, blocking};

/// Requests in flight.
const READS_AT_ONCE: usize = 8;
/// Most chunks of one request, which bounds their memory after decompression.
const READ_CHUNKS_MAX: usize = 128;
/// A request ends with the chunk that reaches this size.
const READ_BYTES: u64 = 2 << 20;

/// A backup in a place.
#[derive(Debug)]
pub struct Listed {
    /// Its id.
    pub id: BackupId,
    /// Its manifest, or [`Error::Damaged`].
    pub manifest: Result<Manifest, Error>,
}

impl Repository {
    /// The ids of all backups, oldest first.
    pub(crate) async fn ids(&self) -> Result<Vec<BackupId>, Error> {
        let mut ids: Vec<_> =
            self.objects_in(BACKUPS).await?.keys().filter_map(|name| name.parse().ok()).collect();
        ids.sort();
        Ok(ids)
    }

    /// All backups, oldest first.
    ///
    /// # Errors
    /// The storage failed, the key does not fit, or a backup is of a newer release.
    pub async fn list(&self) -> Result<Vec<Listed>, Error> {
        let read = |id| async move {
            match self.manifest(id).await {
                manifest @ (Ok(_) | Err(Error::Damaged { .. })) => Ok(Listed { id, manifest }),
                Err(error) => Err(error),
            }
        };
        stream::iter(self.ids().await?).map(read).buffered(READS_AT_ONCE).try_collect().await
    }

    /// The backup with this id, or the newest. It never falls back to an older one.
    ///
    /// # Errors
    /// There is none, or it cannot be read.
    pub async fn choose(&self, id: Option<BackupId>) -> Result<(BackupId, Manifest), Error> {
        let ids = self.ids().await?;
        let id = match id {
            Some(id) if ids.contains(&id) => id,
            Some(id) => return Err(self.unknown(id)),
            None => *ids.last().ok_or_else(|| Error::Input(format!("{} holds no backup", self.name)))?,
        };
        Ok((id, self.manifest(id).await?))
    }

    pub(crate) fn unknown(&self, id: BackupId) -> Error {
        Error::Input(format!("{} has no backup {id}: see `roomkeeper backup list`", self.name))
    }

    /// Reads all of a backup, and checks every chunk.
    ///
    /// # Errors
    /// [`Error::Damaged`] for the first damage, or the storage failed.
    pub async fn verify(&self, manifest: &Manifest, on_progress: OnProgress<'_>) -> Result<(), Error> {
        let stored = self.objects_in(PACKS).await?;
        let mut progress = Progress { total: manifest.parts().count(), ..Progress::default() };
        for part in manifest.parts() {
            let index = self.complete_index(part, &stored).await?;
            let mut reads = self.chunks(&index);
            while let Some(chunks) = reads.try_next().await? {
                progress.bytes += chunks.iter().map(|chunk| chunk.len() as u64).sum::<u64>();
                on_progress(progress);
            }
            progress.done += 1;
        }
        Ok(())
    }

    pub(crate) async fn index(&self, part: &Part) -> Result<Index, Error> {
        let path = path(PACKS, &part.index);
        let (sealed, seal, object, hash) =
            (self.get(&path).await?, self.seal(&path), self.show(&path), part.hash.clone());
        blocking(move || {
            let bytes = seal.open(&sealed).map_err(|why| Error::damaged(&object, why))?;
            if blake3::hash(&bytes).to_hex().as_str() != hash {
                return Err(Error::damaged(object, "it is not the index that the manifest names"));
            }
            Index::decode(&bytes).map_err(|why| Error::damaged(object, why))
        })
        .await
    }

    /// An index whose packs are all among the `stored` objects, with their full length.
    pub(crate) async fn complete_index(
        &self,
        part: &Part,
        stored: &HashMap<String, ObjectMeta>,
    ) -> Result<Index, Error> {
        let index = self.index(part).await?;
        index.packs.iter().try_for_each(|pack| self.check_size(pack, stored))?;
        Ok(index)
    }

    /// Reads and checks these chunks of one pack.
    pub(crate) async fn verify_pack(
        &self,
        pack: &Pack,
        chunks: &[&Chunk],
        stored: &HashMap<String, ObjectMeta>,
    ) -> Result<(), Error> {
        self.check_size(pack, stored)?;
        let chunks = chunks.iter().map(|chunk| Chunk { pack: 0, ..**chunk }).collect();
        let index = Index { packs: vec![pack.clone()], chunks };
        let mut reads = self.chunks(&index);
        while reads.try_next().await?.is_some() {}
        Ok(())
    }

    fn check_size(&self, pack: &Pack, stored: &HashMap<String, ObjectMeta>) -> Result<(), Error> {
        let reason = match stored.get(&pack.name) {
            Some(object) if object.size == pack.bytes => return Ok(()),
            Some(object) => format!("it has {} bytes instead of {}", object.size, pack.bytes),
            None => "it is missing".to_owned(),
        };
        Err(Error::damaged(self.show(&path(PACKS, &pack.name)), reason))
    }

    /// The checked chunks of an index, in order, several at a time.
    pub(crate) fn chunks<'a>(&'a self, index: &'a Index) -> BoxStream<'a, Result<Vec<Bytes>, Error>> {
        self.some_chunks(index, 0..index.chunks.len())
    }

    /// The checked chunks in a range of an index, in order.
    pub(crate) fn some_chunks<'a>(
        &'a self,
        index: &'a Index,
        range: Range<usize>,
    ) -> BoxStream<'a, Result<Vec<Bytes>, Error>> {
        let mut rest = &index.chunks[range];
        let reads = std::iter::from_fn(move || {
            let first = rest.first()?;
            let follows = |pair: &&[Chunk]| {
                let is_adjacent =
                    (pair[1].pack, pair[1].offset) == (first.pack, pair[0].offset + pair[0].len);
                is_adjacent && pair[1].offset - first.offset < READ_BYTES
            };
            let count = 1 + rest.windows(2).take(READ_CHUNKS_MAX - 1).take_while(follows).count();
            let run = rest.split_off(..count)?;
            Some(self.read(&index.packs[first.pack].name, first.offset, run))
        });
        stream::iter(reads).buffered(READS_AT_ONCE).boxed()
    }

    /// Reads adjacent chunks, which begin at `start`.
    async fn read(&self, pack: &str, start: u64, run: &[Chunk]) -> Result<Vec<Bytes>, Error> {
        let (path, run) = (path(PACKS, pack), run.to_vec());
        let range = start..start + run.iter().map(|chunk| chunk.len).sum::<u64>();
        let read = self.outages.retry(|| self.objects.get_range(&path, range.clone())).await;
        let bytes = read.map_err(|error| self.unread(&path, &error))?;
        let (seal, object) = (self.seal(&path), self.show(&path));
        let open = move |chunk: &Chunk| {
            let at = (chunk.offset - start) as usize;
            let plain = seal.open(bytes.get(at..at + chunk.len as usize).ok_or("it is cut short")?)?;
            if chunk::hash(&plain) == chunk.hash { Ok(plain.into()) } else { Err("a chunk has another hash") }
        };
        blocking(move || {
            run.iter().map(open).collect::<Result<_, _>>().map_err(|why| Error::damaged(object, why))
        })
        .await
    }
}

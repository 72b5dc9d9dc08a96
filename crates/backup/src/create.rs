//! Creates a backup: takes a cut, stores the chunks that the previous backup lacks, and writes the manifest last.
//! Every byte that the backup needs is read back from the place, whether it is new or shared.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::ObjectMeta;
use parking_lot::Mutex;
use roomkeeper_consensus::FIRST_MACHINE_KEY;
use roomkeeper_meta::NEWEST_FORMAT;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::chunk::{self, Hash};
use crate::error::{Error, blocking};
use crate::priority::with_low_priority;
use crate::protocol::{Answer, Cut, Request, Source, Step, UNEXPECTED, Viewed, notify};
use crate::store::{
    BACKUPS, BackupId, Chunk, Index, Lock, Manifest, OnProgress, PACKS, Pack, Part, Progress, Repository,
    path,
};

/// Groups that are copied at the same time. Each holds a page and a pack in memory.
const GROUPS_AT_ONCE: usize = 2;
/// A pack is stored when it reaches this size.
const PACK_BYTES: usize = 8 << 20;
/// How often nodes are told to keep their views.
const TOUCH_EVERY: Duration = Duration::from_secs(60);

/// An outage must not keep a failed backup from ending.
const UNDO_TIMEOUT: Duration = Duration::from_secs(20);

/// Which packs of the cluster's previous backup a new one uses.
#[derive(Debug, Clone, Copy)]
pub enum Sharing {
    /// None.
    Nothing,
    /// Those that are intact and mostly in use.
    Unchanged {
        /// A pack of this age is replaced if it has any unused chunk, which may hold erased content.
        repack_after: Duration,
    },
}

/// A backup that was just created.
#[derive(Debug)]
pub struct Created {
    /// Its id.
    pub id: BackupId,
    /// Its manifest.
    pub manifest: Manifest,
    /// The previous backup, if it is damaged, with the first damage. The new one has its own copy of those rows.
    pub damaged: Option<(BackupId, Error)>,
}

impl Repository {
    /// Backs up a cluster.
    ///
    /// # Errors
    /// Earlier backups are unchanged, and this one does not exist, unless the storage wrote its manifest and reported a failure.
    pub async fn create(
        &self,
        source: &dyn Source,
        sharing: Sharing,
        on_progress: OnProgress<'_>,
        stop: &CancellationToken,
    ) -> Result<Created, Error> {
        let lock = Lock::take(self).await?;
        let created = self.create_locked(&lock, source, sharing, on_progress, stop).await;
        lock.release().await;
        created
    }

    pub(crate) async fn create_locked(
        &self,
        lock: &Lock<'_>,
        source: &dyn Source,
        sharing: Sharing,
        on_progress: OnProgress<'_>,
        stop: &CancellationToken,
    ) -> Result<Created, Error> {
        let prepare = async {
            let (listed, stored) = (self.list().await?, self.objects_in(PACKS).await?);
            Ok((listed, stored, source.cut().await.map_err(Error::Cluster)?))
        };
        let (listed, stored, cut) = lock.during(stop, prepare).await?;
        let id = BackupId::after(listed.last().map(|newest| newest.id), cut.time);
        let mut earlier =
            listed.into_iter().rev().filter_map(|listed| Some((listed.id, listed.manifest.ok()?)));
        let (previous, repack_after) = match sharing {
            Sharing::Nothing => (None, Duration::ZERO),
            Sharing::Unchanged { repack_after } => {
                (earlier.find(|(_, manifest)| manifest.cluster == cut.cluster), repack_after)
            }
        };
        let (previous_id, previous) = previous.unzip();
        let attempt = Attempt {
            repository: self,
            source,
            cut: &cut,
            stored,
            repack_after,
            damage: Mutex::default(),
            prefix: format!("{id}-{:08x}-", rand::random::<u32>()),
            added_bytes: AtomicU64::new(0),
            progress: Mutex::new(Progress { total: cut.views.len(), ..Progress::default() }),
            on_progress,
        };

        let nodes: BTreeSet<_> = cut.views.iter().map(|view| view.node).collect();
        let touching = async {
            loop {
                tokio::time::sleep(TOUCH_EVERY).await;
                notify(source, cut.id, &nodes, Step::Touch).await;
            }
        };
        let copied = tokio::select! {
            copied = lock.during(stop, attempt.all(previous.as_ref())) => copied,
            never = touching => never,
        };
        notify(source, cut.id, &nodes, Step::End).await;
        match copied {
            Ok(manifest) => {
                self.commit(lock, id, &manifest).await?;
                Ok(Created { id, manifest, damaged: previous_id.zip(attempt.damage.into_inner()) })
            }
            Err(error) => {
                if let Err(error) =
                    timeout(UNDO_TIMEOUT, attempt.undo()).await.unwrap_or(Err(Error::Interrupted))
                {
                    tracing::warn!(%error, "the packs of a failed backup stay until the next prune");
                }
                Err(error)
            }
        }
    }

    /// Writes the manifest, which makes the backup visible. Not interruptible, so that the outcome is known.
    async fn commit(&self, lock: &Lock<'_>, id: BackupId, manifest: &Manifest) -> Result<(), Error> {
        let mut may_be_written = false;
        let committing = async {
            loop {
                // While the lock had lapsed, another backup may have taken the id, and a prune may have deleted packs.
                let term = lock.held().await;
                if !may_be_written && self.ids().await?.contains(&id) {
                    return Err(lock.lost());
                }
                let stored = self.objects_in(PACKS).await?;
                for part in manifest.parts() {
                    self.complete_index(part, &stored).await?;
                }
                if lock.check_term(term).is_ok() {
                    may_be_written = true;
                    self.put_manifest(id, manifest).await?;
                }
                if lock.check_term(term).is_ok() {
                    return Ok(());
                }
            }
        };
        let committed = lock.during(&CancellationToken::new(), committing).await;
        if committed.is_err() && may_be_written {
            self.delete(&path(BACKUPS, &id.to_string())).await?;
        }
        committed
    }
}

/// One attempt to copy a cut.
struct Attempt<'a> {
    repository: &'a Repository,
    source: &'a dyn Source,
    cut: &'a Cut,
    /// The packs that were there before.
    stored: HashMap<String, ObjectMeta>,
    repack_after: Duration,
    /// The first damage that was found in the previous backup.
    damage: Mutex<Option<Error>>,
    /// Begins the name of every object of this attempt.
    prefix: String,
    added_bytes: AtomicU64,
    progress: Mutex<Progress>,
    on_progress: OnProgress<'a>,
}

impl Attempt<'_> {
    async fn all(&self, previous: Option<&Manifest>) -> Result<Manifest, Error> {
        let Cut { cluster, format, time, ref views, needs_key, .. } = *self.cut;
        if format > NEWEST_FORMAT {
            return Err(Error::Cluster(format!(
                "it has format {format}: use the release that its nodes run"
            )));
        }
        if needs_key && !self.repository.has_key() {
            let why = "this cluster encrypts its backups, so it makes no plain copy: name a key with --key-file, or with \
                       backup.key_file in a node's settings";
            return Err(Error::Input(why.to_owned()));
        }
        let mut previous = previous.into_iter().flat_map(Manifest::parts);
        let copies: Vec<_> = views.iter().map(|view| self.group(*view, previous.next())).collect();
        let mut shards: Vec<Part> = stream::iter(copies).buffered(GROUPS_AT_ONCE).try_collect().await?;
        let meta = shards.pop().ok_or_else(unexpected)?;
        Ok(Manifest {
            cluster,
            format,
            time,
            added_bytes: self.added_bytes.load(Ordering::Relaxed),
            shards,
            meta,
        })
    }

    async fn group(
        &self,
        Viewed { group, node, at }: Viewed,
        previous: Option<&Part>,
    ) -> Result<Part, Error> {
        let (previous, old) = match previous {
            None => (None, Index::default()),
            Some(part) => match self.repository.index(part).await {
                Ok(index) => (Some(part), index),
                Err(error @ Error::Damaged { .. }) => {
                    self.note_damage(error);
                    (None, Index::default())
                }
                Err(error) => return Err(error),
            },
        };
        let reusable = self.reusable(&old).await?;
        let ask = async |step| {
            Request { node, cut: self.cut.id, step }.send(self.source).await.map_err(Error::Cluster)
        };
        let mut packer = Packer {
            attempt: self,
            name: format!("{}{group}", self.prefix),
            index: Index::default(),
            open: None,
            reused: HashMap::new(),
        };
        let (mut next, mut bytes) = (Some(Bytes::from_static(FIRST_MACHINE_KEY)), 0);
        while let Some(from) = next {
            let Answer::Scanned { chunks, next: after } = ask(Step::Scan { group, from }).await? else {
                return Err(unexpected());
            };
            let wanted = chunks.iter().map(|(hash, _)| !reusable.contains_key(hash)).collect();
            let Answer::Fetched(fetched) = ask(Step::Fetch { group, wanted }).await? else {
                return Err(unexpected());
            };
            let mut sealed = packer.seal(fetched).await?.into_iter();
            for (hash, _) in &chunks {
                match reusable.get(hash) {
                    Some(chunk) => packer.reuse(chunk, &old.packs[chunk.pack]),
                    None => {
                        packer.add(sealed.next().filter(|(found, _)| found == hash).ok_or_else(unexpected)?)
                    }
                }
            }
            packer.store_pack(PACK_BYTES).await?;
            let page_bytes: u64 = chunks.iter().map(|(_, len)| u64::from(*len)).sum();
            self.advance(0, page_bytes);
            (next, bytes) = (after, bytes + page_bytes);
        }
        packer.store_pack(0).await?;

        let encoded = packer.index.encode();
        let hash = blake3::hash(&encoded).to_hex().to_string();
        let index = match previous.filter(|previous| previous.hash == hash) {
            Some(unchanged) => unchanged.index.clone(),
            None => {
                let name = format!("{}.index", packer.name);
                let seal = self.repository.seal(&path(PACKS, &name));
                self.put(&name, blocking(move || Ok(seal.close(&encoded))).await?).await?;
                name
            }
        };
        self.advance(1, 0);
        Ok(Part { at, bytes, index, hash })
    }

    /// The chunks of the previous backup that need not be stored again. Storing the others again lets a prune delete their packs.
    async fn reusable<'i>(&self, old: &'i Index) -> Result<HashMap<Hash, &'i Chunk>, Error> {
        let mut by_pack = vec![Vec::new(); old.packs.len()];
        old.chunks.iter().for_each(|chunk| by_pack[chunk.pack].push(chunk));
        let mut reusable = HashMap::new();
        for (pack, chunks) in old.packs.iter().zip(by_pack) {
            let used: u64 = chunks.iter().map(|chunk| chunk.len).sum();
            let is_young =
                BackupId::of_object(&pack.name).is_some_and(|id| id.age(self.cut.time) < self.repack_after);
            let is_wanted = used == pack.bytes || (is_young && used * 2 >= pack.bytes);
            match self.repository.verify_pack(pack, &chunks, &self.stored).await {
                Ok(()) if is_wanted => reusable.extend(chunks.into_iter().map(|chunk| (chunk.hash, chunk))),
                Ok(()) => {}
                Err(error @ Error::Damaged { .. }) => self.note_damage(error),
                Err(error) => return Err(error),
            }
        }
        Ok(reusable)
    }

    fn note_damage(&self, error: Error) {
        tracing::warn!(%error, "the previous backup is damaged: copying those rows again");
        self.damage.lock().get_or_insert(error);
    }

    async fn put(&self, name: &str, bytes: Vec<u8>) -> Result<(), Error> {
        self.added_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        self.repository.put_verified(&path(PACKS, name), bytes.into()).await
    }

    fn advance(&self, done: usize, bytes: u64) {
        let mut progress = self.progress.lock();
        (progress.done, progress.bytes) = (progress.done + done, progress.bytes + bytes);
        (self.on_progress)(*progress);
    }

    /// Deletes what this attempt has stored.
    async fn undo(&self) -> Result<(), Error> {
        for (name, object) in self.repository.objects_in(PACKS).await? {
            if name.starts_with(&self.prefix) {
                self.repository.delete(&object.location).await?;
            }
        }
        Ok(())
    }
}

fn unexpected() -> Error {
    Error::Cluster(UNEXPECTED.to_owned())
}

/// Builds one group's packs and index.
struct Packer<'a> {
    attempt: &'a Attempt<'a>,
    /// Begins the names of the group's objects.
    name: String,
    index: Index,
    /// The pack that is being filled: its position in the index, and its contents.
    open: Option<(usize, Vec<u8>)>,
    /// The positions in the new index of the packs of the previous one.
    reused: HashMap<usize, usize>,
}

impl Packer<'_> {
    /// Hashes chunks, and seals them for the open pack. Opens one if necessary.
    async fn seal(&mut self, chunks: Vec<Bytes>) -> Result<Vec<(Hash, Vec<u8>)>, Error> {
        if chunks.is_empty() {
            return Ok(Vec::new());
        }
        let packs = &mut self.index.packs;
        let (pack, _) = self.open.get_or_insert_with(|| {
            packs.push(Pack { name: format!("{}-{}.pack", self.name, packs.len()), bytes: 0 });
            (packs.len() - 1, Vec::new())
        });
        let seal = self.attempt.repository.seal(&path(PACKS, &packs[*pack].name));
        let seal_all = move || chunks.iter().map(|it| (chunk::hash(it), seal.close(it))).collect();
        let no_thread = |error| Error::Input(format!("cannot start a thread: {error}"));
        blocking(move || with_low_priority(seal_all).map_err(no_thread)).await
    }

    /// Appends a result of [`Packer::seal`].
    fn add(&mut self, (hash, sealed): (Hash, Vec<u8>)) {
        let Some((pack, bytes)) = &mut self.open else { unreachable!("sealing opens a pack") };
        self.index.chunks.push(Chunk {
            hash,
            pack: *pack,
            offset: bytes.len() as u64,
            len: sealed.len() as u64,
        });
        bytes.extend_from_slice(&sealed);
    }

    fn reuse(&mut self, chunk: &Chunk, pack: &Pack) {
        let packs = &mut self.index.packs;
        let pack = *self.reused.entry(chunk.pack).or_insert_with(|| {
            packs.push(pack.clone());
            packs.len() - 1
        });
        self.index.chunks.push(Chunk { pack, ..*chunk });
    }

    /// Stores the open pack, if it has at least this many bytes.
    async fn store_pack(&mut self, bytes_min: usize) -> Result<(), Error> {
        let Some((pack, bytes)) = self.open.take_if(|(_, bytes)| bytes.len() >= bytes_min) else {
            return Ok(());
        };
        let pack = &mut self.index.packs[pack];
        pack.bytes = bytes.len() as u64;
        self.attempt.put(&pack.name, bytes).await
    }
}

//! The pieces of files, as encrypted objects. A client waits for each request, so none waits out an outage.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, PutOptions, PutPayload, PutResult};

use crate::error::Error;
use crate::place::{Bucket, S3Place};
use crate::queue::Queue;
use crate::s3::{self, Credentials, Unavailable, Usage};
use crate::seal::{CUT_SHORT, OVERHEAD_BYTES, Seal};
use crate::shared_reads::{PieceId, SharedReads};

/// The most bytes of a file in one object.
pub const PIECE_BYTES_MAX: usize = 4 << 20;
/// Larger pieces are encrypted, hashed and decrypted off the async threads.
const INLINE_BYTES_MAX: usize = 64 << 10;
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// The place of files. Cheap to clone. Names of folders and objects are relative to the place.
#[derive(Clone)]
pub struct FileStore {
    pub(crate) bucket: Bucket,
    place: Arc<str>,
    needs_checksums: Arc<AtomicBool>,
    reads: Arc<Queue>,
    writes: Arc<Queue>,
    shared_reads: SharedReads,
}

impl fmt::Debug for FileStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FileStore").field(&self.place).finish()
    }
}

impl FileStore {
    /// Configures the place from the process's `AWS_` variables. Sends no request, so a node starts while S3 is down.
    ///
    /// # Errors
    /// A variable is missing or invalid. The message may name `credentials_setting`.
    pub fn open(
        place: &S3Place,
        credentials: Credentials,
        credentials_setting: &'static str,
        http: reqwest::ClientBuilder,
    ) -> Result<Self, Error> {
        Self::open_in(|name| std::env::var(name).ok(), place, credentials, credentials_setting, http)
    }

    pub(crate) fn open_in(
        environment: impl Fn(&str) -> Option<String>,
        place: &S3Place,
        credentials: Credentials,
        credentials_setting: &'static str,
        http: reqwest::ClientBuilder,
    ) -> Result<Self, Error> {
        let usage = Usage { credentials_setting, silence_max: SILENCE_MAX };
        let bucket = place.open(usage, credentials, http, environment).map_err(Error::Input)?;
        Ok(Self::new(bucket, &place.to_string()))
    }

    /// An empty store for tests. Its clones share its objects.
    #[must_use]
    pub fn in_memory() -> Self {
        let objects: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        Self::new(Bucket { with_checksums: objects.clone(), objects }, "memory")
    }

    fn new(bucket: Bucket, place: &str) -> Self {
        Self {
            bucket,
            place: place.into(),
            needs_checksums: Arc::default(),
            reads: Arc::default(),
            writes: Arc::default(),
            shared_reads: SharedReads::default(),
        }
    }

    /// Its `s3://BUCKET/PREFIX`.
    #[must_use]
    pub fn place(&self) -> &str {
        &self.place
    }

    /// Whether pieces are arriving from S3, however slowly.
    #[must_use]
    pub fn is_reading(&self) -> bool {
        self.reads.is_moving()
    }

    /// Whether pieces are leaving for S3, however slowly.
    #[must_use]
    pub fn is_writing(&self) -> bool {
        self.writes.is_moving()
    }

    /// Durably stores the piece that begins at `position` of a file, as a new object in `folder`. Returns the object's whole name.
    ///
    /// # Errors
    /// S3 fails, or the piece exceeds [`PIECE_BYTES_MAX`]. An object may remain until its folder is swept.
    pub async fn put(
        &self,
        folder: &str,
        key: &[u8; 32],
        position: u64,
        bytes: Bytes,
    ) -> Result<String, Error> {
        if bytes.len() > PIECE_BYTES_MAX {
            return Err(Error::Input(format!("a piece has {} bytes, above {PIECE_BYTES_MAX}", bytes.len())));
        }
        let path = parse_name(folder)?.join(format!("{:032x}", rand::random::<u128>()));
        let object = path.to_string();
        let seal = Seal::new(key, &object, position);
        let length = bytes.len();
        let sealed = compute(length, move || seal.close(&bytes)).await?;
        self.writes.run(length, self.write(&path, sealed.into())).await?;
        Ok(object)
    }

    /// Reads a whole piece, with the key and position that [`Self::put`] received.
    ///
    /// # Errors
    /// S3 fails, or the object [is lost](Error::is_lost).
    pub async fn get(&self, object: &str, key: &[u8; 32], position: u64) -> Result<Bytes, Error> {
        self.get_sized(object, key, position, PIECE_BYTES_MAX).await
    }

    /// Reads a whole piece of at most `bytes_max`. A small one does not wait behind large ones.
    ///
    /// # Errors
    /// As [`Self::get`].
    pub async fn get_sized(
        &self,
        object: &str,
        key: &[u8; 32],
        position: u64,
        bytes_max: usize,
    ) -> Result<Bytes, Error> {
        let id = PieceId { object: object.to_owned(), key: *key, position };
        let read = self.clone().read_piece(id.clone(), bytes_max).boxed();
        self.shared_reads.join(id, read).await
    }

    async fn read_piece(self, id: PieceId, bytes_max: usize) -> Result<Bytes, Error> {
        let path = parse_name(&id.object)?;
        let sealed = self.reads.run(bytes_max, self.read(&path)).await?;
        let seal = Seal::new(&id.key, &id.object, id.position);
        let piece = compute(sealed.len(), move || seal.open(&sealed)).await?;
        piece.map(Bytes::from).map_err(|reason| Error::Damaged { object: self.show(&path), reason })
    }

    /// Returns the length of the piece in an object, without reading or authenticating it.
    ///
    /// # Errors
    /// S3 fails, or the object [is lost](Error::is_lost). Objects also count as missing if their bucket is.
    pub async fn size(&self, object: &str) -> Result<u64, Error> {
        let path = parse_name(object)?;
        let size = self.head(&path).await?.size.checked_sub(OVERHEAD_BYTES as u64);
        size.ok_or_else(|| Error::Damaged { object: self.show(&path), reason: CUT_SHORT })
    }

    /// Tries to delete an object at once, and logs a failure: the object then remains until its folder is swept.
    ///
    /// Call this only if no row can ever name the object. After a commit with an unknown outcome, one may.
    pub async fn discard(&self, object: &str) {
        let deletion = async { self.delete(&parse_name(object)?).await };
        if let Err(error) = deletion.await {
            tracing::warn!(%error, "cannot delete an unused piece of a file");
        }
    }

    pub(crate) async fn read(&self, path: &Path) -> Result<Bytes, Error> {
        let read = async { self.bucket.objects.get(path).await?.bytes().await };
        read.await.map_err(|error| self.unread(path, &error))
    }

    pub(crate) async fn write(&self, path: &Path, bytes: Bytes) -> Result<(), Error> {
        loop {
            let has_checksum = self.needs_checksums.load(Ordering::Relaxed);
            let objects = if has_checksum { &self.bucket.with_checksums } else { &self.bucket.objects };
            let write = Write::new(objects.clone(), path.clone(), bytes.clone().into());
            let write = compute(bytes.len(), move || write.begin()).await?;
            match write.0.await {
                Ok(_) => return Ok(()),
                Err(error) if !has_checksum && s3::demands_checksum(&error) => {
                    self.needs_checksums.store(true, Ordering::Relaxed);
                }
                Err(error) => return Err(self.failed("write", path, &error)),
            }
        }
    }

    pub(crate) async fn head(&self, path: &Path) -> Result<ObjectMeta, Error> {
        self.bucket.objects.head(path).await.map_err(|error| self.unread(path, &error))
    }

    pub(crate) async fn delete(&self, path: &Path) -> Result<(), Error> {
        match self.bucket.objects.delete(path).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.failed("delete", path, &error)),
        }
    }

    pub(crate) fn failed(&self, action: &'static str, path: &Path, error: &object_store::Error) -> Error {
        match Unavailable::cause_of(error) {
            Some(cause) => Error::Unavailable { place: self.place.to_string(), reason: cause.to_string() },
            None => Error::Refused { action, object: self.show(path), reason: s3::reason(error) },
        }
    }

    fn unread(&self, path: &Path, error: &object_store::Error) -> Error {
        match error {
            object_store::Error::NotFound { .. } if !s3::reason(error).starts_with("NoSuchBucket:") => {
                Error::Missing(self.show(path))
            }
            _ => self.failed("read", path, error),
        }
    }

    pub(crate) fn show(&self, path: &Path) -> String {
        format!("{}/{path}", self.place)
    }
}

/// Accepts only names that S3 lists unchanged, because a sweep compares listed names with those in rows.
pub(crate) fn parse_name(name: &str) -> Result<Path, Error> {
    let path = Path::from(name);
    let stored: &str = path.as_ref();
    if name.is_empty() || stored != name {
        return Err(Error::Input(format!("{name:?} is not the name of an object or a folder")));
    }
    Ok(path)
}

/// A write whose first poll may run on another thread. That poll hashes the payload for the signature, which costs more than encryption.
struct Write(BoxFuture<'static, object_store::Result<PutResult>>);

impl Write {
    fn new(objects: Arc<dyn ObjectStore>, path: Path, payload: PutPayload) -> Self {
        Self(Box::pin(async move { objects.put_opts(&path, payload, PutOptions::default()).await }))
    }

    fn begin(mut self) -> Self {
        match self.0.as_mut().now_or_never() {
            Some(result) => Self(Box::pin(std::future::ready(result))),
            None => self,
        }
    }
}

/// Runs work on that many bytes, on a blocking thread if they are many.
async fn compute<T: Send + 'static>(
    bytes: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    if bytes <= INLINE_BYTES_MAX {
        return Ok(work());
    }
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => Ok(result),
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        Err(_) => Err(Error::Interrupted),
    }
}

//! Manifests and indexes. Stored formats:
//!
//! ```text
//! manifest    "RKBACKUP" │ version u8 = 1 │ key id (8) │ sealed JSON of `Manifest` │ BLAKE3 of all before (32)
//! index       sealed: version u8 = 1 │ postcard of `Index`
//! ```
//!
//! Every later version keeps a manifest's first nine and last 32 bytes, so that any release can tell a newer backup from a damaged one.

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use roomkeeper_consensus::versioned;
use roomkeeper_meta::NEWEST_FORMAT;
use roomkeeper_types::{ClusterId, LogPosition, ShardCount, Timestamp};
use serde::{Deserialize, Serialize};

use super::seal::KeyId;
use super::{BACKUPS, Key, Repository, path};
use crate::chunk::{Hash, hash};
use crate::error::Error;

const MAGIC: &[u8] = b"RKBACKUP";
const VERSION: u8 = 1;
const INDEX_VERSION: u8 = 1;

/// Names a backup in its place by its time in UTC: `2026-12-26T10-44-21Z`. Later backups have greater ids, whatever clocks say.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackupId {
    seconds: u64,
}

impl BackupId {
    /// Characters of an id.
    const LEN: usize = 20;

    /// The backup that wrote an object, whose name begins with the id.
    pub(crate) fn of_object(name: &str) -> Option<Self> {
        name.get(..Self::LEN)?.parse().ok()
    }

    /// An id from the future, after a clock was wrong, counts as old too.
    pub(crate) fn age(self, now: Timestamp) -> Duration {
        Duration::from_secs(self.seconds.abs_diff(now.millis() / 1_000))
    }

    pub(crate) fn after(newest: Option<Self>, time: Timestamp) -> Self {
        Self { seconds: (time.millis() / 1_000).max(newest.map_or(0, |newest| newest.seconds + 1)) }
    }
}

impl fmt::Display for BackupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(self.seconds));
        // Some file systems refuse colons.
        f.write_str(&time.to_string().replace(':', "-"))
    }
}

impl FromStr for BackupId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let read = || {
            let (day, time) = text.split_once('T')?;
            let time = humantime::parse_rfc3339(&format!("{day}T{}", time.replace('-', ":"))).ok()?;
            Some(Self { seconds: time.duration_since(UNIX_EPOCH).ok()?.as_secs() })
        };
        let id = read().filter(|id| id.to_string() == text);
        id.ok_or("expected an id from `roomkeeper backup list`, for example 2026-12-26T10-44-21Z")
    }
}

/// Describes a complete backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The cluster that was backed up.
    pub cluster: ClusterId,
    /// The format of its rows.
    pub format: u32,
    /// The backup has everything that was acked before this time.
    pub time: Timestamp,
    /// Bytes of packs and indexes that this backup added to the place.
    pub added_bytes: u64,
    pub(crate) shards: Vec<Part>,
    pub(crate) meta: Part,
}

/// One group's rows in a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Part {
    /// The last entry that the rows hold.
    pub(crate) at: LogPosition,
    /// Bytes of its chunks before compression.
    pub(crate) bytes: u64,
    /// The name of its index.
    pub(crate) index: String,
    /// BLAKE3 of the index before it is sealed, in hexadecimal.
    pub(crate) hash: String,
}

/// Where a group's chunks are.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Index {
    pub(crate) packs: Vec<Pack>,
    /// In the order of their rows.
    pub(crate) chunks: Vec<Chunk>,
}

/// An object that holds sealed chunks, one after the other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pack {
    pub(crate) name: String,
    pub(crate) bytes: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Chunk {
    /// Of the chunk before it is sealed.
    pub(crate) hash: Hash,
    /// A position in [`Index::packs`].
    pub(crate) pack: usize,
    pub(crate) offset: u64,
    pub(crate) len: u64,
}

impl Manifest {
    /// The number of shards of the cluster that was backed up.
    ///
    /// # Errors
    /// No cluster has that number.
    pub fn shard_count(&self) -> Result<ShardCount, Error> {
        ShardCount::try_from(self.shards.len() as u32).map_err(Error::Input)
    }

    /// Bytes of all rows before compression.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.parts().map(|part| part.bytes).fold(0, u64::saturating_add)
    }

    /// The shards in order, then meta.
    pub(crate) fn parts(&self) -> impl Iterator<Item = &Part> {
        self.shards.iter().chain([&self.meta])
    }
}

impl Index {
    pub(crate) fn encode(&self) -> Bytes {
        versioned::encode(INDEX_VERSION, self)
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let index: Self = versioned::decode(INDEX_VERSION, bytes).map_err(|error| error.to_string())?;
        let fits = |chunk: &Chunk| {
            index
                .packs
                .get(chunk.pack)
                .is_some_and(|pack| chunk.offset.saturating_add(chunk.len) <= pack.bytes)
        };
        if index.chunks.iter().all(fits) {
            Ok(index)
        } else {
            Err("a chunk lies outside its pack".to_owned())
        }
    }
}

impl Repository {
    /// Completes a backup.
    pub(crate) async fn put_manifest(&self, id: BackupId, manifest: &Manifest) -> Result<(), Error> {
        let path = path(BACKUPS, &id.to_string());
        let text = serde_json::to_vec(manifest).map_err(|error| Error::damaged(self.show(&path), error))?;
        let mut bytes =
            [MAGIC, &[VERSION], &Key::id(self.key.as_ref()), &self.seal(&path).close(&text)].concat();
        bytes.extend(hash(&bytes));
        self.put_verified(&path, bytes.into()).await
    }

    pub(super) async fn manifest(&self, id: BackupId) -> Result<Manifest, Error> {
        let path = path(BACKUPS, &id.to_string());
        let (bytes, object) = (self.get(&path).await?, self.show(&path));
        let whole = bytes.split_last_chunk().filter(|(body, checksum)| hash(body) == **checksum);
        let (body, _) = whole.ok_or_else(|| Error::damaged(&object, "it is cut short or was changed"))?;
        let (key, sealed): (&KeyId, _) = match body.strip_prefix(MAGIC) {
            Some([VERSION, rest @ ..]) => rest.split_first_chunk(),
            Some([_, ..]) => return Err(Error::TooNew(object)),
            _ => None,
        }
        .ok_or_else(|| Error::damaged(&object, "it is not a manifest"))?;
        if *key != Key::id(self.key.as_ref()) {
            let reason = match self.key {
                None => {
                    "is encrypted: name its key with --key-file, or with backup.key_file in a node's settings"
                }
                // Otherwise anyone who can write to the place could plant a backup.
                Some(_) if *key == Key::id(None) => {
                    "is not encrypted, but a key was given: omit the key, or use another place"
                }
                Some(_) => "is encrypted with another key: use that key, or another place",
            };
            return Err(Error::Key { object, reason });
        }
        let text = self.seal(&path).open(sealed).map_err(|why| Error::damaged(&object, why))?;
        let manifest: Manifest =
            serde_json::from_slice(&text).map_err(|error| Error::damaged(&object, error))?;
        if manifest.format > NEWEST_FORMAT { Err(Error::TooNew(object)) } else { Ok(manifest) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absurd_sizes_do_not_overflow() {
        let meta =
            Part { at: LogPosition::default(), bytes: u64::MAX, index: String::new(), hash: String::new() };
        let shards = vec![meta.clone()];
        let manifest = Manifest {
            cluster: ClusterId([1; 16]),
            format: 3,
            time: Timestamp(1),
            added_bytes: 0,
            shards,
            meta,
        };
        assert_eq!(manifest.bytes(), u64::MAX);
    }
}

//! What the tests of this crate share.

use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use roomkeeper_rows::block::{self, CompressedBlock};
use roomkeeper_rows::keys;
use roomkeeper_rows::{Rows, RowsError, Write};
use roomkeeper_storage::{DataOptions, DataStore, Error, GroupLog, ReplicaStore};
use roomkeeper_types::{LifeId, LogIndex, Offset, ReplicaId, ShardId};
use xxhash_rust::xxh3::xxh3_64;

pub(crate) fn entry(index: u64) -> Bytes {
    Bytes::from(format!("entry {index}"))
}

pub(crate) fn entries(range: Range<u64>) -> Vec<Bytes> {
    range.map(entry).collect()
}

/// Appends, and waits until it is on disk.
pub(crate) async fn append(log: &GroupLog, first: u64, entries: Vec<Bytes>) -> Result<(), Error> {
    let (sender, written) = tokio::sync::oneshot::channel();
    log.append(LogIndex(first), entries, Box::new(move |result| sender.send(result).unwrap())).await?;
    written.await.unwrap()
}

pub(crate) fn put(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Write {
    Write::Put(key.into(), value.into())
}

pub(crate) fn life(room: u64) -> LifeId {
    LifeId { shard: ShardId(0), index: room, ordinal: 0 }
}

/// The key of a room's message.
pub(crate) fn message(room: u64, offset: u64) -> Bytes {
    keys::message(life(room), Offset(offset)).to_vec().into()
}

/// Offers a compressed block of the messages that these writes insert.
pub(crate) fn offer(inserts: &[Write]) -> Write {
    let (mut first, mut body, mut value) = (None, Vec::new(), Vec::new());
    for write in inserts {
        let Write::Insert(key, message) = write else { panic!("{write:?} is no insert") };
        first.get_or_insert_with(|| key.clone());
        block::put_message(&mut body, |out| out.extend_from_slice(message));
    }
    block::put_compressed(&mut value, &body);
    Write::OfferBlock(first.unwrap(), Box::new(CompressedBlock::read(&value).unwrap()))
}

/// Writes as soon as the disk takes it.
pub(crate) fn write(store: &ReplicaStore, writes: &[Write]) {
    while let Err(error) = store.write(writes) {
        assert!(error.may_pass(), "{error}");
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
}

/// Rows from `from` to `to`, as text.
pub(crate) fn rows_between(
    rows: &impl Rows,
    from: &str,
    to: &str,
) -> Result<Vec<(String, String)>, RowsError> {
    let mut found = Vec::new();
    rows.scan(from.as_bytes(), to.as_bytes(), &mut |key, value| {
        found.push((String::from_utf8_lossy(key).into_owned(), String::from_utf8_lossy(value).into_owned()));
        ControlFlow::Continue(())
    })?;
    Ok(found)
}

/// All rows whose keys are text.
pub(crate) fn all_rows(rows: &impl Rows) -> Result<Vec<(String, String)>, RowsError> {
    rows_between(rows, "", "\u{7f}")
}

/// Files below `dir` that end so, in order.
pub(crate) fn files(dir: &Path, end: &str) -> Vec<PathBuf> {
    let mut found: Vec<PathBuf> = std::fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.to_string_lossy().ends_with(end))
        .collect();
    found.sort();
    found
}

/// Flips one bit of a file.
pub(crate) fn flip(file: &Path, at: usize) {
    let mut bytes = std::fs::read(file).unwrap();
    bytes[at] ^= 0x10;
    std::fs::write(file, bytes).unwrap();
}

/// Bytes that do not compress.
pub(crate) fn noise(seed: u64, bytes: u64) -> Vec<u8> {
    (0..bytes / 8)
        .flat_map(|word| xxh3_64(&[seed, word].map(u64::to_be_bytes).concat()).to_be_bytes())
        .collect()
}

/// A store with blocks, in which a few MiB fill many tables and several levels.
pub(crate) fn open_with_small_tables(dir: &Path) -> ReplicaStore {
    let data =
        DataStore::open_with(dir, DataOptions { table_bytes: 128 << 10, ..DataOptions::default() }).unwrap();
    data.enable_blocks();
    data.replica(ReplicaId(1)).unwrap()
}

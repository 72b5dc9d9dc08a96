//! Lets a fuzzer reach the private parsers of stored objects, behind the checksums that it cannot guess.

#![allow(clippy::unwrap_used, reason = "a fuzz target reports a finding by panicking")]

use std::sync::Arc;

use bytes::Bytes;
use futures::executor::block_on;
use object_store::memory::InMemory;
use roomkeeper_room::{MemRows, Write};
use roomkeeper_types::{ClusterId, LogPosition, Timestamp};
use serde_json::json;
use xxhash_rust::xxh3::xxh3_64;

use super::{BACKUPS, BackupId, Chunk, Index, Pack, Repository, Seal, path};
use crate::chunk::{self, hash};

/// How a manifest of version 1 begins if it is not encrypted.
const HEAD: &[u8] = b"RKBACKUP\x01\0\0\0\0\0\0\0\0";

/// Reads the input as each layer of a manifest, as an index, as a chunk and as an id. Returns whether it is any of them.
#[must_use]
pub fn parse(input: &Bytes) -> bool {
    [
        is_manifest(input),
        is_manifest(&[HEAD, input, &xxh3_64(input).to_le_bytes()].concat()),
        is_manifest(&with_text(input)),
        Index::decode(input).is_ok(),
        chunk::rows(input.clone()).is_some(),
        String::from_utf8_lossy(input).parse::<BackupId>().is_ok(),
    ]
    .contains(&true)
}

fn with_text(text: &[u8]) -> Vec<u8> {
    [HEAD, &Seal::new(None, "").close(text)].concat()
}

fn is_manifest(body: &[u8]) -> bool {
    let repository = Repository::new(Arc::new(InMemory::new()), String::new(), None);
    let id = BackupId::after(None, Timestamp(0));
    block_on(repository.put(&path(BACKUPS, &id.to_string()), [body, &hash(body)].concat().into())).unwrap();
    block_on(repository.manifest(id)).map(|manifest| manifest.bytes()).is_ok()
}

/// A valid input for each of the parsers.
#[must_use]
pub fn seeds() -> Vec<Bytes> {
    let part =
        json!({ "at": LogPosition::default(), "bytes": u64::MAX / 2, "index": "s0.index", "hash": "00" });
    let cluster = ClusterId([1; 16]);
    let manifest = json!({ "cluster": cluster, "format": 3, "time": 1, "added_bytes": 9, "shards": [part], "meta": part });
    let text = Bytes::from(manifest.to_string());
    let index = Index {
        packs: vec![Pack { name: "s0-0.pack".to_owned(), bytes: 9 }],
        chunks: vec![Chunk { hash: hash(b""), pack: 0, offset: 0, len: 9 }],
    };
    let mut rows = MemRows::default();
    rows.apply_writes(&[Write::Put("key".into(), "value".into())]);
    vec![
        with_text(&text).into(),
        lz4_flex::block::compress_prepend_size(&text).into(),
        text,
        index.encode(),
        chunk::page(&rows, b"").unwrap().chunks.remove(0),
        BackupId::after(None, Timestamp(0)).to_string().into(),
    ]
}

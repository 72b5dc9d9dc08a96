//! Cuts sorted rows into chunks. A stored format:
//!
//! ```text
//! chunk    row …
//! row      key length u32 │ value length u32 │ key │ value        big-endian
//! ```
//!
//! Whether a chunk ends after a row depends on that row, not on its position. So a change leaves the other chunks as they were.

use std::ops::ControlFlow;

use bytes::{Buf, BufMut, Bytes};
use roomkeeper_room::{Rows, RowsError};
use roomkeeper_types::LifeId;
use xxhash_rust::xxh3::xxh3_64;

/// Average bytes of a chunk. A change costs about one chunk, and each chunk costs 40 bytes in every index.
const CHUNK_BYTES: u64 = 16 << 10;
/// A chunk ends at this size, whatever its rows are.
const CHUNK_BYTES_MAX: usize = 128 << 10;
/// A chunk of this size ends with its room, so that a room's new messages do not change the next room's first chunk.
const ROOM_BYTES_MIN: usize = 2 << 10;
/// A page ends with the chunk that reaches this size.
const PAGE_BYTES: usize = 2 << 20;
/// Most keys begin with a table and a life.
const ROOM_PREFIX: usize = 1 + LifeId::LEN;
/// No table has this number.
const AFTER_ALL_KEYS: &[u8] = &[0xff];

/// BLAKE3.
pub(crate) type Hash = [u8; 32];

pub(crate) fn hash(bytes: &[u8]) -> Hash {
    blake3::hash(bytes).into()
}

/// Consecutive chunks.
#[derive(Debug, Default)]
pub(crate) struct Page {
    pub(crate) chunks: Vec<Bytes>,
    /// The first key of the next page.
    pub(crate) next: Option<Bytes>,
}

/// Reads the page that begins at `from`. Blocks.
pub(crate) fn page(rows: &impl Rows, from: &[u8]) -> Result<Page, RowsError> {
    let (mut page, mut bytes) = (Page::default(), 0);
    let (mut chunk, mut room, mut is_boundary) = (Vec::new(), Vec::new(), false);
    rows.scan(from, AFTER_ALL_KEYS, &mut |key, value| {
        let prefix = key.get(..ROOM_PREFIX).unwrap_or(key);
        // Only rooms with many rows count: in other tables, each key has another prefix.
        let ends_room = prefix != room && chunk.len() >= ROOM_BYTES_MIN && starts_with_key(&chunk, &room);
        if is_boundary || ends_room {
            bytes += chunk.len();
            page.chunks.push(Bytes::copy_from_slice(&chunk));
            chunk.clear();
            if bytes >= PAGE_BYTES {
                page.next = Some(Bytes::copy_from_slice(key));
                return ControlFlow::Break(());
            }
        }
        prefix.clone_into(&mut room);
        chunk.put_u32(key.len() as u32);
        chunk.put_u32(value.len() as u32);
        chunk.put_slice(key);
        chunk.put_slice(value);
        let row_bytes = (8 + key.len() + value.len()) as u64;
        is_boundary = xxh3_64(key) % CHUNK_BYTES < row_bytes || chunk.len() >= CHUNK_BYTES_MAX;
        ControlFlow::Continue(())
    })?;
    if !chunk.is_empty() {
        page.chunks.push(chunk.into());
    }
    Ok(page)
}

/// Whether the chunk's first key begins with `prefix`.
fn starts_with_key(chunk: &[u8], prefix: &[u8]) -> bool {
    chunk.get(8..).is_some_and(|key| key.starts_with(prefix))
}

/// The keys and values in a chunk; `None` if it is malformed.
pub(crate) fn rows(mut chunk: Bytes) -> Option<Vec<(Bytes, Bytes)>> {
    let mut rows = Vec::new();
    while !chunk.is_empty() {
        let (key, value) = (chunk.try_get_u32().ok()? as usize, chunk.try_get_u32().ok()? as usize);
        if key + value > chunk.len() {
            return None;
        }
        rows.push((chunk.split_to(key), chunk.split_to(value)));
    }
    Some(rows)
}

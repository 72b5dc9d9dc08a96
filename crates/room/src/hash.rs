//! Hashes that the rows keep: a room's rolling hash and a message's digest. Their layouts are stored formats;
//! they stand apart from the rows' layouts, so that a new row version changes no hash.

use std::fmt;

use bytes::{BufMut, Bytes};
use roomkeeper_types::{UserId, Via};

use crate::entry::command::{Payload, PayloadKind};
use crate::entry::wire::WriteExt;
use crate::item::Item;

/// Longest head: a hash of 32 bytes, an id and numbers of 58, and a name of 256 with its length.
const HEAD_MAX: usize = 346;

/// BLAKE3 of the head that `put` writes, the data, and what stands behind them. The data are not copied.
fn hash(put: impl FnOnce(&mut &mut [u8]), data: &[u8], behind: &[u8]) -> blake3::Hash {
    let mut head = [0; HEAD_MAX];
    let mut free = &mut head[..];
    put(&mut free);
    let len = HEAD_MAX - free.len();
    if data.is_empty() && behind.is_empty() {
        // Needs no hasher, whose state has 2 KiB.
        return blake3::hash(&head[..len]);
    }
    blake3::Hasher::new().update(&head[..len]).update(data).update(behind).finalize()
}

/// A room's rolling hash: BLAKE3 over the hash before and the message appended. Equal hashes at equal
/// `next` prove that two replicas have applied the same log. Only their verification reads the stored data again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RoomHash(pub [u8; 32]);

impl RoomHash {
    /// The hash after `item` was appended, from format 7 on. A room without messages has the default hash, 32 zeros.
    /// `content` is the digest of the item as it is stored, so the hash reveals nothing about an app's private input.
    ///
    /// BLAKE3 of, numbers big-endian:
    ///
    /// ```text
    /// hash before (32) │ offset u64 │ epoch u64 │ id (16) │ 0 │ time u64 │ sent: 0, or 1 and u64 │ digest (16)
    /// ```
    #[must_use]
    pub fn append_digest(self, item: &Item, content: Digest) -> Self {
        let head = |head: &mut &mut [u8]| {
            self.put_place(head, item);
            head.put_name("");
            head.put_time(item.time);
            head.put_option(item.sent, WriteExt::put_time);
            head.put_slice(&content.0);
        };
        Self(*hash(head, &[], &[]).as_bytes())
    }

    /// The same before format 7.
    ///
    /// BLAKE3 of, numbers big-endian:
    ///
    /// ```text
    /// hash before (32) │ offset u64 │ epoch u64 │ id (16) │ from: len u8, text │ time u64
    ///   │ sent: 0, or 1 and u64 │ kind u8 │ data: len u64, bytes │ via u8, if not a client
    /// ```
    #[must_use]
    pub fn append(self, item: &Item) -> Self {
        let data = &item.payload.bytes;
        let head = |head: &mut &mut [u8]| {
            self.put_place(head, item);
            head.put_name(item.from.as_str());
            head.put_time(item.time);
            head.put_option(item.sent, WriteExt::put_time);
            head.put_u8(item.payload.kind.code());
            head.put_u64(data.len() as u64);
        };
        let mut via = Vec::new();
        if item.via != Via::Client {
            via.put_via(item.via);
        }
        Self(*hash(head, data, &via).as_bytes())
    }

    fn put_place(self, head: &mut &mut [u8], item: &Item) {
        head.put_slice(&self.0);
        head.put_u64(item.offset.get());
        head.put_u64(item.epoch.get());
        head.put_slice(&item.id.0);
    }
}

impl fmt::Display for RoomHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// What tells two messages under one id apart: sender, kind and data. `sent` is not part of it: a client that
/// sends a message again may stamp it again.
///
/// The first 16 bytes of BLAKE3 of `from: len u8, text │ kind u8 │ data`. A message that no client published has
/// `0 │ via u8` before that: no client's name has the length 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Digest(pub [u8; 16]);

impl Digest {
    /// Replaces the digest of a redacted message whose sender is unknown. Any retry of it is a duplicate.
    pub const UNKNOWN: Self = Self([0xff; 16]);

    /// Replaces the digest of a message that was redacted. No valid payload has it.
    #[must_use]
    pub fn of_redacted(sender: (&UserId, Via)) -> Self {
        Self::of(sender, &Payload { kind: PayloadKind::Extended, bytes: Bytes::new() })
    }

    /// The digest of a message as it is stored, which may be without its content.
    #[must_use]
    pub fn of_stored(sender: (&UserId, Via), payload: &Payload) -> Self {
        match payload.attributes().is_some_and(|attributes| attributes.is_redacted) {
            true => Self::of_redacted(sender),
            false => Self::of(sender, payload),
        }
    }

    /// The digest of a message.
    pub(crate) fn of((from, via): (&UserId, Via), payload: &Payload) -> Self {
        let head = |head: &mut &mut [u8]| {
            if via != Via::Client {
                head.put_u8(0);
                head.put_via(via);
            }
            head.put_name(from.as_str());
            head.put_u8(payload.kind.code());
        };
        let mut digest = [0; 16];
        digest.copy_from_slice(&hash(head, &payload.bytes, &[]).as_bytes()[..16]);
        Self(digest)
    }
}

//! A room's rolling hash. Its layout is a stored format. It stands apart from the rows' layouts, so that a new row version changes no hash.

use std::fmt;

use bytes::BufMut;
use roomkeeper_types::Via;

pub use crate::entry::digests::Digest;
use crate::entry::digests::hash;
use crate::entry::wire::WriteExt;
use crate::item::Item;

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

    /// The hash after `item` was appended, before format 7.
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

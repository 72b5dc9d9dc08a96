//! Rows of block lists.

use bytes::{BufMut, Bytes};
use roomkeeper_types::RoomName;

use super::{V1, read_v1};
use crate::RowsError;
use crate::entry::command::blocks::{BlockList, USER_HASH_LEN};
use crate::entry::wire::WriteExt;

/// The shard's copy of one user's list. An empty one stays, so that no older copy replaces it.
///
/// ```text
/// version u8 = 1 │ version of the list u64 │ hash of a user (16) …, ascending
/// ```
pub(crate) struct BlocksRow {
    pub(crate) version: u64,
    pub(crate) list: BlockList,
}

impl BlocksRow {
    pub(crate) fn encode(&self) -> Bytes {
        [&[V1][..], &self.version.to_be_bytes(), &self.list.0].concat().into()
    }

    pub(crate) fn decode(key: &[u8], value: &Bytes) -> Result<Self, RowsError> {
        read_v1(key, value, |row| {
            let version = row.u64()?;
            let hashes = row.bytes(row.left() - row.left() % USER_HASH_LEN)?;
            Ok(Self { version, list: BlockList(value.slice_ref(hashes)) })
        })
    }
}

/// What the shard knows of the lists that it holds itself.
///
/// ```text
/// version u8 = 1 │ newest version of a list u64 │ migrated flag
/// ```
#[derive(Default)]
pub(crate) struct BlockSourceRow {
    pub(crate) version: u64,
    /// Whether its lists from before format 8 have been treated as changed.
    pub(crate) is_migrated: bool,
}

impl BlockSourceRow {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = vec![V1];
        out.put_u64(self.version);
        out.put_flag(self.is_migrated);
        out.into()
    }

    /// A shard without the row has had no change.
    pub(crate) fn decode(key: &[u8], value: Option<Bytes>) -> Result<Self, RowsError> {
        let Some(value) = value else { return Ok(Self::default()) };
        read_v1(key, &value, |row| Ok(Self { version: row.u64()?, is_migrated: row.flag()? }))
    }
}

/// The value of a pending change of a list.
///
/// ```text
/// version u8 = 1 │ the list's room
/// ```
pub(crate) fn encode_block_change(room: &RoomName) -> Bytes {
    let mut out = vec![V1];
    out.put_name(room.as_str());
    out.into()
}

pub(crate) fn decode_block_change(key: &[u8], value: &[u8]) -> Result<RoomName, RowsError> {
    read_v1(key, value, |row| row.room())
}

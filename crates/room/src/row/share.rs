//! Quota counters of a user, per room and per shard.

use bytes::{BufMut, Bytes};

use super::{V1, read_v1};
use crate::RowsError;

/// What one user has in a room. A user who has nothing has no row.
///
/// ```text
/// version u8 = 1 │ cursors u32 │ holds u32 │ held bytes u64
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ShareRow {
    /// Cursors that belong to it.
    pub cursors: u32,
    /// Its open holds.
    pub holds: u32,
    /// Bytes of data in those.
    pub held_bytes: u64,
}

impl ShareRow {
    /// The row's value.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(17);
        out.put_u8(V1);
        out.put_u32(self.cursors);
        out.put_u32(self.holds);
        out.put_u64(self.held_bytes);
        out.into()
    }

    /// Reads the value of the row under `key`.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`].
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        read_v1(key, value, |row| {
            let read = Self { cursors: row.u32()?, holds: row.u32()?, held_bytes: row.u64()? };
            if read == Self::default() { Err("all counters are zero") } else { Ok(read) }
        })
    }
}

/// How many rooms of a shard one user created that exist. A user without any has no row.
///
/// ```text
/// version u8 = 1 │ count u32
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CountRow(pub u32);

impl CountRow {
    /// The row's value.
    #[must_use]
    pub fn encode(self) -> Bytes {
        let mut out = Vec::with_capacity(5);
        out.put_u8(V1);
        out.put_u32(self.0);
        out.into()
    }

    /// Reads the value of the row under `key`.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`].
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        read_v1(key, value, |row| match row.u32()? {
            0 => Err("the counter is zero"),
            count => Ok(Self(count)),
        })
    }
}

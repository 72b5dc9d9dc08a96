//! Rows of grants.

use bytes::{BufMut, Bytes};
use roomkeeper_types::{Actions, Offset, RoomName, UserId};

use super::{V1, read_v1};
use crate::RowsError;
use crate::wire::WriteExt;

/// What a user may do in a room with the access `granted`.
///
/// ```text
/// version u8 = 1 │ actions u8 │ since u64 │ slot u32
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GrantRow {
    /// At least one.
    pub actions: Actions,
    /// The first offset that the user may read.
    pub since: Offset,
    /// The number of its [`SlotRow`].
    pub slot: u32,
}

impl GrantRow {
    /// The row's value.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = vec![V1, self.actions.bits()];
        out.put_u64(self.since.get());
        out.put_u32(self.slot);
        out.into()
    }

    /// Reads the value of the row under `key`.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`].
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        read_v1(key, value, |row| {
            Ok(Self { actions: row.actions()?, since: row.offset()?, slot: row.u32()? })
        })
    }
}

/// Numbers a room's grants from 0 without gaps. Applying cannot scan, and finds the grants of a deleted room by these numbers.
///
/// ```text
/// version u8 = 1 │ user │ room
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SlotRow {
    /// The user of the grant.
    pub user: UserId,
    /// The room's name, which outlasts the room's own row here.
    pub room: RoomName,
}

impl SlotRow {
    /// The row's value.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = vec![V1];
        out.put_name(self.user.as_str());
        out.put_name(self.room.as_str());
        out.into()
    }

    /// Reads the value of the row under `key`.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`].
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        read_v1(key, value, |row| Ok(Self { user: row.user()?, room: row.room()? }))
    }
}

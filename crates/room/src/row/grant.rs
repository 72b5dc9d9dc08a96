//! Rows of grants.

use bytes::{BufMut, Bytes};
use roomkeeper_types::{Actions, GrantStart, Origin, RoomName, UserId};

use super::{V1, V2, read, read_v1};
use crate::RowsError;
use crate::entry::wire::{Reader, Reason, WriteExt};

/// What a user may do in a room with the access `granted`.
///
/// ```text
/// version u8 = 1 │ actions u8 │ since u64 │ slot u32
/// version u8 = 2 │ actions u8 │ since u64 │ origin: life │ offset u64 │ slot u32      from format 5 on
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GrantRow {
    /// At least one.
    pub actions: Actions,
    /// What the user may read of the room's past.
    pub since: GrantStart,
    /// The number of its [`SlotRow`].
    pub slot: u32,
}

impl GrantRow {
    /// The row's value.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = vec![version_for(self.since), self.actions.bits()];
        put_start(&mut out, self.since);
        out.put_u32(self.slot);
        out.into()
    }

    /// Reads the value of the row under `key`.
    ///
    /// # Errors
    /// [`RowsError::Corrupt`].
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        read(key, value, V2, |version, row| {
            Ok(Self { actions: row.actions()?, since: read_start(row, version)?, slot: row.u32()? })
        })
    }
}

/// The version of a row that holds this start.
pub(crate) fn version_for(start: GrantStart) -> u8 {
    if start.origin().is_some() { V2 } else { V1 }
}

pub(crate) fn put_start(out: &mut Vec<u8>, start: GrantStart) {
    out.put_u64(start.offset().get());
    if let Some(origin) = start.origin() {
        out.put_life(origin.life);
        out.put_u64(origin.offset.get());
    }
}

pub(crate) fn read_start(row: &mut Reader<'_>, version: u8) -> Result<GrantStart, Reason> {
    let offset = row.offset()?;
    let origin = if version == V1 { None } else { Some(Origin { life: row.life()?, offset: row.offset()? }) };
    Ok(GrantStart::new(offset, origin))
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

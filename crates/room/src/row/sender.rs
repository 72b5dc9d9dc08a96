//! The row of a trimmed message's sender. `apply/removal/trimmed.rs` draws its layout.

use bytes::Bytes;
use roomkeeper_types::{UserId, Via};

use super::{V1, read_v1};
use crate::RowsError;
use crate::entry::wire::WriteExt;

/// Who sent a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sender {
    /// The user, or the room.
    pub from: UserId,
    /// How the message came.
    pub via: Via,
}

impl Sender {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = vec![V1];
        out.put_via(self.via);
        out.put_name(self.from.as_str());
        out.into()
    }

    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        read_v1(key, value, |row| Ok(Self { via: row.via()?, from: row.user()? }))
    }
}

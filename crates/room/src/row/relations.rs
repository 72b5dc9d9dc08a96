//! The counters of the index of replies, reactions and parts.

use bytes::{BufMut, Bytes};
use roomkeeper_types::Offset;

use super::{V1, read_v1};
use crate::RowsError;

/// The state of a room's index of relations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RelationIndex {
    /// It covers the items from this offset on. Earlier formats stored those below.
    pub from: Offset,
    /// The items in it.
    pub items: u64,
    /// The parts of streams among those.
    pub parts: u64,
}

/// The retained items that refer to one message. The row is deleted with the last of them.
///
/// ```text
/// version u8 = 1 │ replies u64 │ reactions u64 │ parts u64 │ part bytes u64 │ last part u64
/// ```
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct RelationCounts {
    pub(crate) replies: u64,
    pub(crate) reactions: u64,
    pub(crate) parts: u64,
    /// The size of the parts when they were appended. From format 5 on, redacting the stream resets it.
    pub(crate) part_bytes: u64,
    /// 0 without parts.
    pub(crate) last_part: Offset,
}

impl RelationCounts {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = vec![V1];
        for number in [self.replies, self.reactions, self.parts, self.part_bytes, self.last_part.get()] {
            out.put_u64(number);
        }
        out.into()
    }

    /// A missing row counts nothing.
    pub(crate) fn decode(key: &[u8], value: Option<Bytes>) -> Result<Self, RowsError> {
        let Some(value) = value else { return Ok(Self::default()) };
        read_v1(key, &value, |row| {
            Ok(Self {
                replies: row.u64()?,
                reactions: row.u64()?,
                parts: row.u64()?,
                part_bytes: row.u64()?,
                last_part: row.offset()?,
            })
        })
    }
}

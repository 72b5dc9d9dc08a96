//! The counters of the index of replies, reactions and parts.

use bytes::{BufMut, Bytes};
use roomkeeper_types::Offset;

use super::{V1, V2, read};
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
/// version u8 = 2 │ as version 1 │ newest hidden part u64 │ 0 for retention, 1 for a redaction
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
    /// Needs format 6.
    pub(crate) hidden: Option<HiddenParts>,
}

/// The [parts](crate::hidden_parts) of a stream whose rows have yet to lose their content.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HiddenParts {
    /// All older parts are hidden too.
    pub(crate) newest: Offset,
    pub(crate) cause: Removal,
}

/// Why parts lose their content. The greater variant removes more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Removal {
    /// Their stream is trimmed. Their ids stay as they are.
    Retention,
    /// Their ids also lose their digests and answers, and the files are scrubbed.
    Redaction,
}

impl RelationCounts {
    /// Why the part at this offset is hidden, if it is.
    pub(crate) fn removal_of(&self, part: Offset) -> Option<Removal> {
        self.hidden.filter(|hidden| part <= hidden.newest).map(|hidden| hidden.cause)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = vec![if self.hidden.is_some() { V2 } else { V1 }];
        for number in [self.replies, self.reactions, self.parts, self.part_bytes, self.last_part.get()] {
            out.put_u64(number);
        }
        if let Some(HiddenParts { newest, cause }) = self.hidden {
            out.put_u64(newest.get());
            out.put_u8(u8::from(cause == Removal::Redaction));
        }
        out.into()
    }

    /// A missing row counts nothing.
    pub(crate) fn decode(key: &[u8], value: Option<Bytes>) -> Result<Self, RowsError> {
        let Some(value) = value else { return Ok(Self::default()) };
        read(key, &value, V2, |version, row| {
            let mut counts = Self {
                replies: row.u64()?,
                reactions: row.u64()?,
                parts: row.u64()?,
                part_bytes: row.u64()?,
                last_part: row.offset()?,
                hidden: None,
            };
            if version == V2 {
                let newest = row.offset()?;
                let cause = if row.flag()? { Removal::Redaction } else { Removal::Retention };
                counts.hidden = Some(HiddenParts { newest, cause });
            }
            Ok(counts)
        })
    }
}

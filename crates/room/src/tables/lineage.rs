//! Records which history a restored, imported or undeleted room continues, and which items imports have appended. Other rooms have no row.
//!
//! ```text
//! lineage    version u8 = 1 │ original life │ count u32 │ (life │ next u64) …
//!            version u8 = 2 │ the same │ import end u64                  imported in format 5
//!            version u8 = 3 │ as 2 │ returned u64                        undeleted in format 8
//!            version u8 = 4 │ as 1 │ import end u64? │ returned u64? │ count u32 │ (start u64 │ end u64) …    appended to, in format 8
//! ```

use std::ops::Range;

use bytes::{BufMut, Bytes};
use roomkeeper_types::{Ancestor, ClusterId, LINEAGE_MAX, LifeId, Offset, Timestamp};

use super::keys;
use crate::entry::wire::{Reader, Reason, WriteExt};
use crate::row::{self, V1, V2, V3, V4};
use crate::{Rows, RowsError};

pub(crate) const ORDINAL_BITS: u32 = 12;
pub(crate) const ANCESTOR_LEN: usize = LifeId::LEN + 8;
/// Most ranges of [`appended`]. Replicas agree on it: never change it.
const APPENDED_MAX: usize = 256;

/// 64 random bits of a cluster's id. Replicas agree on it: never change it.
pub(crate) fn salt(cluster: ClusterId) -> u64 {
    let id = u128::from_be_bytes(cluster.0);
    (id >> 64) as u64 ^ id as u64
}

pub(crate) struct LineageRow {
    /// See [`original_life`].
    pub(crate) original: LifeId,
    pub(crate) ancestors: Vec<Ancestor>,
    /// The room's next offset when its import or undelete finished. A generated file has no ancestor that tells this.
    pub(crate) import_end: Option<Offset>,
    /// See [`returned`]. Only with an `import_end`.
    pub(crate) returned: Option<Timestamp>,
    /// See [`appended`].
    pub(crate) appended: Vec<Range<Offset>>,
}

impl LineageRow {
    pub(crate) fn new(original: LifeId, ancestors: Vec<Ancestor>) -> Self {
        Self { original, ancestors, import_end: None, returned: None, appended: Vec::new() }
    }

    /// Adds the newest range. A full row merges its two oldest, whose notifications are long past.
    pub(crate) fn add_appended(&mut self, range: Range<Offset>) {
        match self.appended.last_mut() {
            Some(last) if last.end == range.start => last.end = range.end,
            Some(_) | None => self.appended.push(range),
        }
        if self.appended.len() > APPENDED_MAX {
            let second = self.appended.remove(1);
            self.appended[0].end = second.end;
        }
    }

    /// The offsets of all items that imports have brought. An undeleted room does not know where its first import ended.
    pub(crate) fn imported_ranges(&self) -> Vec<Range<Offset>> {
        let first_import = self.import_end.filter(|_| self.returned.is_none()).map(|end| Offset::FIRST..end);
        first_import.into_iter().chain(self.appended.iter().cloned()).collect()
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = vec![match (self.import_end, self.returned) {
            _ if !self.appended.is_empty() => V4,
            (None, _) => V1,
            (Some(_), None) => V2,
            (Some(_), Some(_)) => V3,
        }];
        out.put_life(self.original);
        put_ancestors(&mut out, &self.ancestors);
        if !self.appended.is_empty() {
            out.put_option(self.import_end, |out, end| out.put_u64(end.get()));
            out.put_option(self.returned, WriteExt::put_time);
            out.put_list(&self.appended, |out, range| {
                out.put_u64(range.start.get());
                out.put_u64(range.end.get());
            });
        } else if let Some(end) = self.import_end {
            out.put_u64(end.get());
            if let Some(returned) = self.returned {
                out.put_time(returned);
            }
        }
        out.into()
    }

    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        row::read(key, value, V4, |version, row| {
            let mut read = Self::new(row.life()?, read_ancestors(row)?);
            if version == V4 {
                read.import_end = row.option(Reader::offset)?;
                read.returned = row.option(Reader::time)?;
                read.appended = row.list(2 * size_of::<u64>(), |row| Ok(row.offset()?..row.offset()?))?;
            } else {
                read.import_end = (version >= V2).then(|| row.offset()).transpose()?;
                read.returned = (version == V3).then(|| row.time()).transpose()?;
            }
            Ok(read)
        })
    }

    pub(crate) fn read<R: Rows>(rows: &R, life: LifeId) -> Result<Option<Self>, RowsError> {
        let key = keys::lineage(life);
        rows.get(&key)?.map(|value| Self::decode(&key, &value)).transpose()
    }
}

pub(crate) fn put_ancestors(out: &mut Vec<u8>, ancestors: &[Ancestor]) {
    out.put_list(ancestors, |out, ancestor| {
        out.put_life(ancestor.life);
        out.put_u64(ancestor.next.get());
    });
}

pub(crate) fn read_ancestors(bytes: &mut Reader<'_>) -> Result<Vec<Ancestor>, Reason> {
    let ancestors =
        bytes.list(ANCESTOR_LEN, |bytes| Ok(Ancestor { life: bytes.life()?, next: bytes.offset()? }))?;
    if ancestors.len() <= LINEAGE_MAX { Ok(ancestors) } else { Err("the lineage is too long") }
}

/// A life without the tag that restores of format 3 put into the upper bits of its ordinal.
pub(crate) fn untagged(life: LifeId) -> LifeId {
    LifeId { ordinal: life.ordinal & ((1 << ORDINAL_BITS) - 1), ..life }
}

/// The life that a room was created or imported with. Proofs name it, so they stay valid when the cluster is restored.
///
/// # Errors
/// The rows could not be read.
pub fn original_life<R: Rows>(rows: &R, life: LifeId) -> Result<LifeId, RowsError> {
    Ok(LineageRow::read(rows, life)?.map_or(untagged(life), |row| row.original))
}

/// The offset behind the items that a restore, an import or an undelete has brought into a room. Reads one row.
///
/// # Errors
/// The rows could not be read.
pub fn copied_end<R: Rows>(rows: &R, life: LifeId) -> Result<Offset, RowsError> {
    let Some(row) = LineageRow::read(rows, life)? else { return Ok(Offset::FIRST) };
    let ends = row.ancestors.iter().map(|ancestor| ancestor.next);
    Ok(row.import_end.or(ends.max()).unwrap_or(Offset::FIRST))
}

/// The offsets of the history that imports have appended to a live room, in ascending order. It notifies nobody. Reads one row.
///
/// # Errors
/// The rows could not be read.
pub fn appended<R: Rows>(rows: &R, life: LifeId) -> Result<Vec<Range<Offset>>, RowsError> {
    Ok(LineageRow::read(rows, life)?.map(|row| row.appended).unwrap_or_default())
}

/// When this life last left the trash. Each undelete has a later time than the one before. Reads one row.
///
/// # Errors
/// The rows could not be read.
pub fn returned<R: Rows>(rows: &R, life: LifeId) -> Result<Option<Timestamp>, RowsError> {
    Ok(LineageRow::read(rows, life)?.and_then(|row| row.returned))
}

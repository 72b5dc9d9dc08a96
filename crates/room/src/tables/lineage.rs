//! Records which history a restored or imported room continues. Other rooms have no row.
//!
//! ```text
//! lineage    version u8 = 1 │ original life │ count u32 │ (life │ next u64) …
//!            version u8 = 2 │ the same │ import end u64                  imported in format 5
//! ```

use bytes::{BufMut, Bytes};
use roomkeeper_types::{Ancestor, ClusterId, LINEAGE_MAX, LifeId, Offset};

use super::keys;
use crate::entry::wire::{Reader, Reason, WriteExt};
use crate::row::{self, V1, V2};
use crate::{Rows, RowsError};

pub(crate) const ORDINAL_BITS: u32 = 12;
pub(crate) const ANCESTOR_LEN: usize = LifeId::LEN + 8;

/// 64 random bits of a cluster's id. Replicas agree on it: never change it.
pub(crate) fn salt(cluster: ClusterId) -> u64 {
    let id = u128::from_be_bytes(cluster.0);
    (id >> 64) as u64 ^ id as u64
}

pub(crate) struct LineageRow {
    /// See [`original_life`].
    pub(crate) original: LifeId,
    pub(crate) ancestors: Vec<Ancestor>,
    /// The room's next offset when its import finished. A generated file has no ancestor that tells this.
    pub(crate) import_end: Option<Offset>,
}

impl LineageRow {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = vec![if self.import_end.is_some() { V2 } else { V1 }];
        out.put_life(self.original);
        put_ancestors(&mut out, &self.ancestors);
        if let Some(end) = self.import_end {
            out.put_u64(end.get());
        }
        out.into()
    }

    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<Self, RowsError> {
        row::read(key, value, V2, |version, row| {
            Ok(Self {
                original: row.life()?,
                ancestors: read_ancestors(row)?,
                import_end: (version == V2).then(|| row.offset()).transpose()?,
            })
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

/// The offset behind the items that a restore or an import has copied into a room. Reads one row.
///
/// # Errors
/// The rows could not be read.
pub fn copied_end<R: Rows>(rows: &R, life: LifeId) -> Result<Offset, RowsError> {
    let Some(row) = LineageRow::read(rows, life)? else { return Ok(Offset::FIRST) };
    let ends = row.ancestors.iter().map(|ancestor| ancestor.next);
    Ok(row.import_end.or(ends.max()).unwrap_or(Offset::FIRST))
}

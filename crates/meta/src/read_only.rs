//! The record of the read-only mode, in which the rooms stay as they are. A restore drops it. From format 7 on.

use bytes::Bytes;
use roomkeeper_rows::Write;

use crate::records::{self, RecordTable, Records};

/// The record's table.
pub const TABLE: RecordTable = RecordTable::ReadOnly;
/// Its key.
pub const KEY: &str = "";
/// Its value: only a version.
pub const VALUE: Bytes = Bytes::from_static(&[1]);
/// What operators read meanwhile.
pub const NOTICE: &str = "the cluster is read-only until you run `roomkeeper read-only off`";

/// Whether the cluster is read-only.
#[must_use]
pub fn is_on(records: &Records) -> bool {
    records.contains_key(&(TABLE, KEY.to_owned()))
}

/// Removes the record from restored rows.
#[must_use]
pub fn removal() -> Write {
    records::write(TABLE, KEY, None)
}

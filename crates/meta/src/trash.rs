//! The record that makes owners keep deleted rooms. It can only be set from format 7 on, so it is also the format gate of the trash.

use bytes::Bytes;

use crate::records::{RecordTable, Records};

/// The record's key.
pub const KEY: &str = "keep";
/// Its value: only a version.
pub const VALUE: Bytes = Bytes::from_static(&[1]);
const KEEP_MS: u64 = 24 * 60 * 60 * 1000;

/// How long a room that is deleted now is kept. `None`: its rows are deleted at once.
#[must_use]
pub fn keep_ms(records: &Records) -> Option<u64> {
    records.contains_key(&(RecordTable::Trash, KEY.to_owned())).then_some(KEEP_MS)
}

//! The record that keeps a restored cluster from posting to the webhooks and services of production. Only a restore writes it.

use bytes::Bytes;
use roomkeeper_rows::Write;

use crate::read_only;
use crate::records::{self, RecordTable, Records};

/// The record's key.
pub const KEY: &str = "outbound";
/// Its value: only a version.
pub const VALUE: Bytes = Bytes::from_static(&[1]);
/// What operators read meanwhile.
pub const NOTICE: &str = "webhooks, calls and checks are paused after a restore: unless this is a drill, run `roomkeeper outbound resume`";

/// Whether a restore has paused outbound requests.
#[must_use]
pub fn is_paused(records: &Records) -> bool {
    records.contains_key(&(RecordTable::Pause, KEY.to_owned()))
}

/// Why webhooks and calls wait, if they do. A read-only cluster could not store that they were sent.
#[must_use]
pub fn reason_to_wait(records: &Records) -> Option<&'static str> {
    is_paused(records).then_some(NOTICE).or(read_only::is_on(records).then_some(read_only::NOTICE))
}

/// Whether the cluster has a webhook or service.
#[must_use]
pub fn has_receivers(records: &Records) -> bool {
    records.keys().any(|(table, _)| matches!(table, RecordTable::Webhooks | RecordTable::Services))
}

/// Sets or removes the record in restored rows.
#[must_use]
pub fn write(is_paused: bool) -> Write {
    records::write(RecordTable::Pause, KEY, is_paused.then_some(VALUE).as_ref())
}

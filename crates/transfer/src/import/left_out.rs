//! Counts the lines of a file that an import has not stored as they are.

use std::collections::BTreeMap;

use roomkeeper_room::transfer::Record;
use serde::Serialize;

/// The numbers of such lines, by their kind in the file.
#[derive(Debug, Default, Serialize)]
pub(crate) struct LeftOut(BTreeMap<&'static str, u64>);

impl LeftOut {
    pub(crate) fn add(&mut self, kind: &'static str, count: u64) {
        if count > 0 {
            *self.0.entry(kind).or_default() += count;
        }
    }

    pub(crate) fn add_record(&mut self, record: &Record) {
        self.add_kind(kind_of(record));
    }

    /// Takes the result of [`kind_of`].
    pub(crate) fn add_kind(&mut self, kind: Option<&'static str>) {
        if let Some(kind) = kind {
            self.add(kind, 1);
        }
    }
}

/// `None`: the record only describes other records.
pub(crate) fn kind_of(record: &Record) -> Option<&'static str> {
    Some(match record {
        Record::Description { .. } => "description",
        Record::Message(_) => "message",
        Record::File(_) => "file",
        Record::Hold(_) => "hold",
        Record::Cursor { .. } => "cursor",
        Record::Grant { .. } => "grant",
        Record::Row { .. } => "row",
        Record::Timer { .. } => "timer",
        Record::Notify(..) => "notify",
        Record::Restriction(..) => "restriction",
        Record::Leaf(_)
        | Record::Piece(..)
        | Record::Id(..)
        | Record::Author(_)
        | Record::Sender(..)
        | Record::Lineage(_) => return None,
    })
}

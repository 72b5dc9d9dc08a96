//! What meta's leader tells a starting node about the checks, so that the node needs nothing else from meta to serve publishes.

use std::fmt;

use roomkeeper_meta::{RecordTable, Records};
use roomkeeper_types::LogPosition;
use serde::{Deserialize, Serialize};

/// The checks at meta's leader. The default is for a node whose own copy of meta has them all.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaderChecks {
    /// How far the leader had applied meta's log.
    pub(crate) applied: Option<LogPosition>,
    /// The records of checks, services and their pause. Empty without checks.
    records: Records,
}

impl LeaderChecks {
    pub(crate) fn new(all: &Records, applied: Option<LogPosition>) -> Self {
        let has_checks = all.keys().any(|(table, _)| *table == RecordTable::Checks);
        let tables = [RecordTable::Checks, RecordTable::Services, RecordTable::Pause];
        let needed = all.iter().filter(|((table, _), _)| has_checks && tables.contains(table));
        Self { applied, records: needed.map(|(id, record)| (id.clone(), record.clone())).collect() }
    }

    /// The records, if they are newer than a copy of meta that has applied its log up to `applied`.
    pub(crate) fn newer_than(&self, applied: Option<LogPosition>) -> Option<&Records> {
        (applied < self.applied).then_some(&self.records)
    }
}

/// Leaves out the records, because they hold secrets.
impl fmt::Debug for LeaderChecks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LeaderChecks").field("applied", &self.applied).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use roomkeeper_types::{Epoch, LogIndex};

    use super::*;

    fn records(tables: &[RecordTable]) -> Records {
        tables.iter().map(|table| ((*table, "key".to_owned()), Bytes::from_static(b"value"))).collect()
    }

    #[test]
    fn checks_of_the_leader_apply_until_the_local_copy_is_as_new() {
        let [before, at, after] =
            [6, 7, 8].map(|index| Some(LogPosition { epoch: Epoch(2), index: LogIndex(index) }));
        let all = records(&[RecordTable::Webhooks, RecordTable::Services, RecordTable::Checks]);
        let checks = LeaderChecks::new(&all, at);
        let needed = records(&[RecordTable::Services, RecordTable::Checks]);
        for (applied, expected) in [(None, Some(&needed)), (before, Some(&needed)), (at, None), (after, None)]
        {
            assert_eq!(checks.newer_than(applied), expected, "{applied:?}");
        }

        let without_checks = LeaderChecks::new(&records(&[RecordTable::Services]), at);
        assert_eq!(without_checks.newer_than(before), Some(&Records::new()));
        assert_eq!(LeaderChecks::default().newer_than(None), None);
    }
}

//! The records that meta's leader sends to a starting node, which may own shards before it has applied meta's log.

use std::fmt;

use roomkeeper_meta::{Format, RecordTable, Records};
use roomkeeper_types::LogPosition;
use serde::{Deserialize, Serialize};

/// The default is for a node whose own copy of meta is current.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaderRecords {
    /// How far the leader had applied meta's log.
    pub(crate) applied: Option<LogPosition>,
    /// Without the erasures, which are many, and only describe background work.
    records: Records,
}

impl LeaderRecords {
    pub(crate) fn new(all: &Records, applied: Option<LogPosition>) -> Self {
        let sent = all.iter().filter(|((table, _), _)| *table != RecordTable::Erasures);
        Self { applied, records: sent.map(|(id, record)| (id.clone(), record.clone())).collect() }
    }

    /// Brings older records up to date. A leader of ef52f7c sends only the checks and their services.
    pub(crate) fn update(self, mut older: Records, format: Format) -> Records {
        older.retain(|(table, _), _| {
            *table == RecordTable::Erasures || (format < Format(6) && *table != RecordTable::Checks)
        });
        older.extend(self.records);
        older
    }
}

/// Leaves out the records, because they hold secrets.
impl fmt::Debug for LeaderRecords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LeaderRecords").field("applied", &self.applied).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use RecordTable::{Checks, Erasures, Limits, Webhooks};

    use super::*;

    fn records(values: &[(RecordTable, &'static str)]) -> Records {
        values.iter().map(|(table, value)| ((*table, "key".to_owned()), (*value).into())).collect()
    }

    #[test]
    fn missing_record_counts_as_removed_only_if_every_leader_sends_its_table() {
        let own = records(&[(Webhooks, "old"), (Erasures, "old"), (Limits, "old"), (Checks, "old")]);
        let leader = LeaderRecords::new(&records(&[(Erasures, "new"), (Limits, "new")]), None);
        let updated = |format| leader.clone().update(own.clone(), Format(format));
        assert_eq!(updated(6), records(&[(Erasures, "old"), (Limits, "new")]));
        assert_eq!(updated(5), records(&[(Webhooks, "old"), (Erasures, "old"), (Limits, "new")]));
    }
}

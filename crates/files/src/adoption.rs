//! The other clusters whose folders this one sweeps. Each has a record in meta:
//!
//! ```text
//! adopted cluster's id, as text    version u8 = 1 │ adopting cluster's id (16) │ time u64, big-endian
//! ```
//!
//! A restore copies these records. They count only for the cluster that wrote them, or a drill would sweep what production has adopted.

use bytes::Bytes;
use roomkeeper_cluster::{Node, OperateError, RecordTable, Records};
use roomkeeper_types::{ClusterId, Timestamp};

pub(crate) const TABLE: RecordTable = RecordTable::Files;
const VERSION: u8 = 1;

/// Another cluster whose folders this one sweeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Adoption {
    pub(crate) cluster: ClusterId,
    /// None of its folders is deleted until `files.keep_removed` after this.
    pub(crate) time: Timestamp,
}

fn record_by(adopter: ClusterId, time: Timestamp) -> Bytes {
    [&[VERSION], &adopter.0[..], &time.millis().to_be_bytes()[..]].concat().into()
}

/// `None` for the record of another adopter.
fn time_in(record: &[u8], adopter: ClusterId) -> Option<Timestamp> {
    let time = record.strip_prefix(&[VERSION])?.strip_prefix(&adopter.0[..])?;
    Some(Timestamp(u64::from_be_bytes(time.try_into().ok()?)))
}

fn adopted_in(records: &Records, adopter: ClusterId) -> Vec<Adoption> {
    let of_files = records.iter().filter(|((table, _), _)| *table == TABLE);
    of_files
        .filter_map(|((_, key), record)| {
            Some(Adoption { cluster: key.parse().ok()?, time: time_in(record, adopter)? })
        })
        .collect()
}

/// The adoptions by this cluster, as far as this node knows.
pub(crate) fn adopted(node: &Node) -> Vec<Adoption> {
    let records = node.records().borrow().clone();
    adopted_in(&records, node.identity().cluster)
}

/// Adopts a cluster. A repeated adoption keeps its time. Returns false after a concurrent change.
pub(crate) async fn add(node: &Node, cluster: ClusterId) -> Result<bool, OperateError> {
    let adopter = node.identity().cluster;
    let present = record_of(node, cluster);
    let time = present.as_ref().and_then(|record| time_in(record, adopter));
    let record = record_by(adopter, time.unwrap_or_else(|| node.clock().now()));
    node.set_record(TABLE, cluster.to_string(), present, Some(record)).await
}

/// Deletes a cluster's record, even one from a backup. Returns false after a concurrent change.
pub(crate) async fn remove(node: &Node, cluster: ClusterId) -> Result<bool, OperateError> {
    let present = record_of(node, cluster);
    node.set_record(TABLE, cluster.to_string(), present, None).await
}

fn record_of(node: &Node, cluster: ClusterId) -> Option<Bytes> {
    node.records().borrow().get(&(TABLE, cluster.to_string())).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restored_cluster_inherits_no_adoption() {
        let [former, production, drill] = [1, 2, 3].map(|byte| ClusterId([byte; 16]));
        let time = Timestamp(7);
        let records = Records::from([
            ((TABLE, former.to_string()), record_by(production, time)),
            ((RecordTable::Limits, drill.to_string()), record_by(production, time)),
        ]);
        assert_eq!(adopted_in(&records, production), [Adoption { cluster: former, time }]);
        assert!(adopted_in(&records, drill).is_empty());
    }
}

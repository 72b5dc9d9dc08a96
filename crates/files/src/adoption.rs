//! The other clusters whose folders this one sweeps. Each has a record in meta:
//!
//! ```text
//! adopted cluster's id, as text    version u8 = 1 │ adopting cluster's id (16)
//! ```
//!
//! A restore copies these records. They count only for the cluster that wrote them, or a drill would sweep what production has adopted.

use bytes::Bytes;
use roomkeeper_cluster::{Node, OperateError, RecordTable, Records};
use roomkeeper_types::ClusterId;

pub(crate) const TABLE: RecordTable = RecordTable::Files;
const VERSION: u8 = 1;

fn record_by(adopter: ClusterId) -> Bytes {
    [&[VERSION], &adopter.0[..]].concat().into()
}

fn adopted_in(records: &Records, adopter: ClusterId) -> Vec<ClusterId> {
    let own = record_by(adopter);
    let adoptions = records.iter().filter(|((table, _), record)| *table == TABLE && **record == own);
    adoptions.filter_map(|((_, key), _)| key.parse().ok()).collect()
}

/// The clusters that this one has adopted, as far as this node knows.
pub(crate) fn adopted(node: &Node) -> Vec<ClusterId> {
    let records = node.records().borrow().clone();
    adopted_in(&records, node.identity().cluster)
}

/// Adopts a cluster. Returns false after a concurrent change.
pub(crate) async fn add(node: &Node, cluster: ClusterId) -> Result<bool, OperateError> {
    replace(node, cluster, Some(record_by(node.identity().cluster))).await
}

/// Deletes a cluster's record, even one from a backup. Returns false after a concurrent change.
pub(crate) async fn remove(node: &Node, cluster: ClusterId) -> Result<bool, OperateError> {
    replace(node, cluster, None).await
}

async fn replace(node: &Node, cluster: ClusterId, record: Option<Bytes>) -> Result<bool, OperateError> {
    let present = node.records().borrow().get(&(TABLE, cluster.to_string())).cloned();
    node.set_record(TABLE, cluster.to_string(), present, record).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restored_cluster_inherits_no_adoption() {
        let [former, production, drill] = [1, 2, 3].map(|byte| ClusterId([byte; 16]));
        let records = Records::from([
            ((TABLE, former.to_string()), record_by(production)),
            ((RecordTable::Limits, drill.to_string()), record_by(production)),
        ]);
        assert_eq!(adopted_in(&records, production), [former]);
        assert!(adopted_in(&records, drill).is_empty());
    }
}

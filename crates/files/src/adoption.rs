//! The other clusters whose folders this one sweeps. Each has a record in meta:
//!
//! ```text
//! adopted cluster's id, as text    version u8 = 1 │ adopting cluster's id (16) │ time u64, big-endian
//! ```
//!
//! A restore copies these records. They count only for the cluster that wrote them, or a drill would sweep what production has adopted.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use roomkeeper_cluster::{Node, OperateError, RecordTable, Records};
use roomkeeper_objects::{Error, FileStore};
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

impl Adoption {
    pub(crate) fn system_time(self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.time.millis())
    }

    /// Fails if the cluster has run since its adoption. It may only have been frozen or cut off then.
    pub(crate) async fn check_silence(self, store: &FileStore) -> Result<(), Error> {
        let heartbeat = store.cluster_folder(&self.cluster.to_string()).await?.heartbeat;
        if heartbeat.is_some_and(|heartbeat| heartbeat.time > self.system_time()) {
            return Err(Error::StillWritten(format!("the heartbeat of {}", self.cluster)));
        }
        Ok(())
    }
}

/// A request to adopt a cluster.
pub(crate) struct Candidate {
    pub(crate) cluster: ClusterId,
    /// The clusters that the adopter is known to be restored from.
    pub(crate) former: Vec<ClusterId>,
}

impl Candidate {
    /// Why it cannot be adopted, at this time of the storage's clock.
    pub(crate) async fn refusal(&self, store: &FileStore, now: SystemTime) -> Result<Option<String>, Error> {
        let cluster = self.cluster;
        let folder = store.cluster_folder(&cluster.to_string()).await?;
        if folder.is_empty && !self.former.contains(&cluster) {
            let place = store.place();
            return Ok(Some(format!(
                "cluster {cluster} is unknown in {place}: `roomkeeper files status` shows the former clusters"
            )));
        }
        if let Some(wait) = folder.heartbeat.and_then(|heartbeat| heartbeat.remaining(now)) {
            let seconds = wait.as_secs() + 1;
            return Ok(Some(format!(
                "cluster {cluster} still runs. If it has just stopped for good, try again in {seconds} s"
            )));
        }
        // Any other reader may be a drill, so it only delays the deletions.
        for other in &self.former {
            let folder = store.cluster_folder(&other.to_string()).await?;
            let is_running = folder.heartbeat.is_some_and(|heartbeat| heartbeat.remaining(now).is_some());
            if is_running && folder.former.contains(&cluster.to_string()) {
                return Ok(Some(format!("cluster {other} uses the files of {cluster}, and still runs")));
            }
        }
        Ok(None)
    }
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
    node.catch_up_records().await?;
    let present = record_of(node, cluster);
    let time = present.as_ref().and_then(|record| time_in(record, adopter));
    let record = record_by(adopter, time.unwrap_or_else(|| node.clock().now()));
    node.set_record(TABLE, cluster.to_string(), present, Some(record)).await
}

/// Deletes a cluster's record, even one from a backup. Returns false after a concurrent change.
pub(crate) async fn remove(node: &Node, cluster: ClusterId) -> Result<bool, OperateError> {
    node.catch_up_records().await?;
    let present = record_of(node, cluster);
    node.set_record(TABLE, cluster.to_string(), present, None).await
}

fn record_of(node: &Node, cluster: ClusterId) -> Option<Bytes> {
    node.records().borrow().get(&(TABLE, cluster.to_string())).cloned()
}

#[cfg(test)]
mod tests {
    use roomkeeper_objects::Lease;

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);
    const LEASE: Lease = Lease { length: MINUTE, is_provisional: false };

    #[tokio::test]
    async fn only_a_known_cluster_whose_files_no_former_cluster_serves_is_adopted() {
        let [cluster, other] = [1, 2].map(|byte| ClusterId([byte; 16]));
        let store = FileStore::in_memory();
        let refusal = async |former: Vec<ClusterId>, now: SystemTime| {
            Candidate { cluster, former }.refusal(&store, now).await.unwrap()
        };
        assert!(refusal(vec![], UNIX_EPOCH).await.unwrap().contains("is unknown"));
        assert_eq!(refusal(vec![cluster], UNIX_EPOCH).await, None);

        let time = store.write_heartbeat(&cluster.to_string(), LEASE).await.unwrap();
        assert!(refusal(vec![cluster], time).await.unwrap().contains("still runs"));
        assert_eq!(refusal(vec![], time + 2 * MINUTE).await, None);

        let longer = Lease { length: 3 * MINUTE, ..LEASE };
        let time = store.write_heartbeat(&other.to_string(), longer).await.unwrap();
        store.add_former(&other.to_string(), [cluster.to_string()].into()).await.unwrap();
        assert!(refusal(vec![other, cluster], time + 2 * MINUTE).await.unwrap().contains("uses the files"));
        assert_eq!(refusal(vec![cluster], time + 2 * MINUTE).await, None);
        assert_eq!(refusal(vec![other, cluster], time + 4 * MINUTE).await, None);
    }

    #[tokio::test]
    async fn heartbeat_after_an_adoption_stops_its_sweeps() {
        let store = FileStore::in_memory();
        let adoption = Adoption { cluster: ClusterId([1; 16]), time: Timestamp(7) };
        assert_eq!(adoption.check_silence(&store).await, Ok(()));
        store.write_heartbeat(&adoption.cluster.to_string(), LEASE).await.unwrap();
        assert!(matches!(adoption.check_silence(&store).await, Err(Error::StillWritten(_))));
    }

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

//! Finds the other clusters that may still read an adopted cluster's objects.
//!
//! Nothing tells a drill from production if both were restored from one cluster, so each keeps the objects for the other. A cluster
//! does not wait for those that were restored from itself: `files.keep_removed` protects them, and regular drills would stop its sweeps.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use roomkeeper_objects::{Error, FileStore};
use roomkeeper_types::ClusterId;
use serde::{Deserialize, Serialize};

/// Only a sweep answers a probe, and the other cluster's `files.sweep_every` is unknown. This allows for a weekly one.
const PROBE_LEASE: Duration = Duration::from_secs(8 * 24 * 3_600);

/// Another cluster for which sweeps keep all objects of an adopted one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reader {
    /// The cluster that may still run. It can be the adopted one.
    pub cluster: ClusterId,
    /// The cluster whose objects it may read.
    pub adopted: ClusterId,
    /// For how long it must be silent before they are deleted.
    pub silence_s: u64,
}

/// A search for readers, by the cluster `own`.
pub(crate) struct Search {
    pub(crate) own: ClusterId,
    /// One of these may run without ever having written to the place.
    pub(crate) former: Vec<ClusterId>,
    pub(crate) adopted: Vec<ClusterId>,
    pub(crate) keep_removed: Duration,
}

impl Search {
    /// The readers at this time of the storage's clock. Probes each cluster that may run without a heartbeat.
    pub(crate) async fn find_readers(
        &self,
        store: &FileStore,
        now: SystemTime,
    ) -> Result<Vec<Reader>, Error> {
        let names = store.top_folders().await?;
        let mut clusters: BTreeSet<ClusterId> = names.iter().filter_map(|name| name.parse().ok()).collect();
        clusters.extend(self.adopted.iter().chain(&self.former).copied());
        clusters.remove(&self.own);
        let mut readers = Vec::new();
        for cluster in clusters {
            let folder = store.cluster_folder(&cluster.to_string()).await?;
            // Some servers still list a folder that was deleted.
            let is_deleted =
                folder.is_empty && !self.adopted.contains(&cluster) && !self.former.contains(&cluster);
            if is_deleted || folder.former.contains(&self.own.to_string()) {
                continue;
            }
            let mut read = self.adopted.clone();
            let (silent_since, lease) = match folder.heartbeat {
                Some(heartbeat) if !heartbeat.lease.is_provisional => {
                    read.retain(|adopted| folder.former.contains(&adopted.to_string()));
                    (heartbeat.time, heartbeat.lease.length)
                }
                // It may not have said whose objects it reads.
                Some(_) | None => (store.probe(&cluster.to_string()).await?, PROBE_LEASE),
            };
            let silence = lease.max(self.keep_removed);
            if now.duration_since(silent_since).unwrap_or_default() <= silence {
                let silence_s = silence.as_secs();
                readers.extend(read.into_iter().map(|adopted| Reader { cluster, adopted, silence_s }));
            }
        }
        Ok(readers)
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_objects::Lease;

    use super::*;

    const OWN: ClusterId = ClusterId([1; 16]);
    const ADOPTED: ClusterId = ClusterId([2; 16]);
    const OTHER: ClusterId = ClusterId([3; 16]);
    const HOUR: Duration = Duration::from_secs(3_600);
    const LEASE: Lease = Lease { length: Duration::from_secs(180), is_provisional: false };

    async fn run(store: &FileStore, cluster: ClusterId, former: &[ClusterId]) -> SystemTime {
        let former = former.iter().map(ToString::to_string).collect();
        store.add_former(&cluster.to_string(), former).await.unwrap();
        store.write_heartbeat(&cluster.to_string(), LEASE).await.unwrap()
    }

    async fn readers(store: &FileStore, now: SystemTime) -> Vec<ClusterId> {
        let search = Search { own: OWN, former: vec![OTHER], adopted: vec![ADOPTED], keep_removed: HOUR };
        search.find_readers(store, now).await.unwrap().iter().map(|reader| reader.cluster).collect()
    }

    #[tokio::test]
    async fn restored_cluster_is_a_reader_until_it_has_been_silent_for_keep_removed() {
        let store = FileStore::in_memory();
        run(&store, ADOPTED, &[]).await;
        let time = run(&store, OTHER, &[ClusterId([4; 16]), ADOPTED]).await;
        assert_eq!(readers(&store, time + HOUR).await, [OTHER]);
        assert!(readers(&store, time + 2 * HOUR).await.is_empty());
    }

    #[tokio::test]
    async fn unrelated_cluster_and_drill_of_this_one_are_no_readers() {
        let store = FileStore::in_memory();
        run(&store, ADOPTED, &[]).await;
        run(&store, OWN, &[ADOPTED]).await;
        for former in [vec![], vec![OWN, ADOPTED]] {
            let time = run(&store, OTHER, &former).await;
            assert!(readers(&store, time).await.is_empty());
        }
    }

    #[tokio::test]
    async fn cluster_that_may_run_without_a_heartbeat_is_a_reader_until_its_probe_expires() {
        let store = FileStore::in_memory();
        let uploader = ClusterId([4; 16]);
        store.put(&format!("{uploader}/0/file"), &[0; 32], 0, "abc".into()).await.unwrap();
        let provisional = Lease { is_provisional: true, ..LEASE };
        let time = store.write_heartbeat(&ADOPTED.to_string(), provisional).await.unwrap();
        assert_eq!(readers(&store, time + PROBE_LEASE - HOUR).await, [ADOPTED, OTHER, uploader]);
        assert!(readers(&store, time + 2 * PROBE_LEASE).await.is_empty());
    }
}

//! The latest load report of each node.
//!
//! Every node measures itself once a second (`cluster/node/meter.rs`) and tells all others with its digests ([`Report`]). What it
//! hears is good for `load_age_max`.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_protocol::admin::{NodeLoad, ShardUsage};
use roomkeeper_types::{NodeId, ShardId};
use tokio::time::Instant;

use crate::cost::Load;
use crate::new_rooms::Candidate;
use crate::report::{Clients, Disk, Report};

/// What this node knows of every node's load, its own included.
#[derive(Default)]
pub struct Loads {
    pub(crate) reports: Mutex<BTreeMap<NodeId, (Report, Instant)>>,
    /// Counts placements: those that are equally good take turns.
    pub turn: AtomicU64,
    /// For this node's next report. `None` until it serves clients.
    pub own_clients: Mutex<Option<Clients>>,
}

impl Loads {
    /// Stores a node's report.
    pub fn learn(&self, node: NodeId, report: Report) {
        self.reports.lock().insert(node, (report, Instant::now()));
    }

    /// A node's last report.
    pub fn report(&self, node: NodeId) -> Option<Report> {
        self.reports.lock().get(&node).map(|(report, _)| report.clone())
    }

    /// Reads the disk in a node's last report.
    pub fn disk<T>(&self, node: NodeId, read: impl FnOnce(&Disk) -> T) -> Option<T> {
        self.reports.lock().get(&node)?.0.disk.as_ref().map(read)
    }

    /// The reports that are at most this old.
    pub fn recent(&self, age_max: Duration) -> BTreeMap<NodeId, Report> {
        let reports = self.reports.lock();
        let recent = reports.iter().filter(|(_, (_, at))| at.elapsed() <= age_max);
        recent.map(|(node, (report, _))| (*node, report.clone())).collect()
    }

    /// A node's load.
    pub fn load(&self, node: NodeId) -> Option<NodeLoad> {
        let reports = self.reports.lock();
        let (report, at) = reports.get(&node)?;
        let age_ms = u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX);
        let Load { messages_per_s, bytes_per_s, deliveries_per_s, subscribers } = report.total;
        Some(NodeLoad { messages_per_s, bytes_per_s, deliveries_per_s, subscribers, age_ms })
    }

    /// A shard's figures in its owner's last report. `None`: that node has reported no disk yet.
    pub fn shard_usage(&self, shard: ShardId, owner: NodeId) -> Option<ShardUsage> {
        let reports = self.reports.lock();
        let (report, _) = reports.get(&owner)?;
        // A report leaves out the shards that are idle or empty.
        let load = report.shards.get(&shard).copied().unwrap_or_default();
        let mut usage = ShardUsage::default();
        usage.shard = shard;
        usage.owner = owner;
        usage.messages_per_s = load.messages_per_s;
        usage.bytes_per_s = load.bytes_per_s;
        usage.deliveries_per_s = load.deliveries_per_s;
        usage.subscribers = load.subscribers;
        usage.size_bytes = report.disk.as_ref()?.replica_bytes.get(&shard).copied().unwrap_or(0);
        Some(usage)
    }

    /// Forgets nodes that are not of the cluster any more.
    pub fn retain(&self, is_member: impl Fn(NodeId) -> bool) {
        self.reports.lock().retain(|node, _| is_member(*node));
    }

    /// A node with these shards as a candidate for a new room. Reports older than `age_max` do not count.
    pub fn candidate(&self, node: NodeId, weight: u32, shards: &[ShardId], age_max: Duration) -> Candidate {
        let reports = self.reports.lock();
        let report = reports.get(&node).filter(|(_, at)| at.elapsed() <= age_max).map(|(report, _)| report);
        let of_shard = |shard: &ShardId| {
            let known = report.and_then(|report| report.shards.get(shard));
            (*shard, known.copied().unwrap_or_default())
        };
        Candidate {
            weight,
            total: report.map(|report| report.total),
            shards: shards.iter().map(of_shard).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_has_the_figures_of_its_owner() {
        let loads = Loads::default();
        let shards = BTreeMap::from([(ShardId(0), Load { messages_per_s: 3, ..Load::default() })]);
        let disk = Disk { replica_bytes: BTreeMap::from([(ShardId(1), 70)]), ..Disk::default() };
        loads.learn(NodeId(1), Report { shards, disk: Some(disk), ..Report::default() });
        let figures = |shard, owner| {
            let usage = loads.shard_usage(ShardId(shard), NodeId(owner))?;
            Some((usage.messages_per_s, usage.size_bytes))
        };
        assert_eq!([figures(0, 1), figures(1, 1), figures(0, 2)], [Some((3, 0)), Some((0, 70)), None]);
    }

    #[test]
    fn figures_that_are_too_old_are_unknown() {
        let (loads, node) = (Loads::default(), NodeId(1));
        let load = Load { subscribers: 3, ..Load::default() };
        let shards = [ShardId(0), ShardId(1)];
        let owned = std::collections::BTreeSet::from([ShardId(0)]);
        let candidate = |age_max| loads.candidate(node, 1, &shards, age_max);
        assert_eq!(candidate(Duration::MAX).total, None);
        loads.learn(node, Report::new(BTreeMap::from([(ShardId(0), load)]), &owned));
        assert_eq!(candidate(Duration::MAX).total, Some(load));
        assert_eq!(candidate(Duration::MAX).shards, [(ShardId(0), load), (ShardId(1), Load::default())]);
        std::thread::sleep(Duration::from_millis(2));
        assert_eq!(candidate(Duration::from_millis(1)).total, None);
        assert_eq!(loads.recent(Duration::MAX).len(), 1);
        assert_eq!(loads.recent(Duration::from_millis(1)).len(), 0);
        loads.retain(|_| false);
        assert_eq!(loads.load(node), None);
    }
}

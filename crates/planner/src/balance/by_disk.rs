//! Relieves a nearly full disk: its largest replica that fits elsewhere goes to the emptiest disk.

use std::cmp::Reverse;

use roomkeeper_meta::MoveCause;
use roomkeeper_types::{NodeId, ShardId};

use super::round::{Round, exchanged};
use crate::report::Disk;

/// A disk is nearly full above this usage.
const NEARLY_FULL: f64 = 0.85;
/// Moves cannot relieve a disk that other files fill, so the replicas must take at least this part of it.
const REPLICAS_MIN: f64 = 0.05;
/// A replica is worth moving from this part of the mean size of the node's replicas.
const SIZE_MIN: f64 = 0.1;

impl Round<'_> {
    /// The nodes whose replicas fill their disks, and that neither gain nor lose a replica now.
    pub(super) fn filling_nodes(&self) -> Vec<NodeId> {
        let is_filling = |disk: &Disk| {
            disk.usage_with(0) > NEARLY_FULL && replica_bytes(disk) >= REPLICAS_MIN * disk.total_bytes as f64
        };
        let idle = self.reports.keys().copied().filter(|node| !self.busy.involves(*node));
        idle.filter(|node| self.disk(*node).is_some_and(is_filling)).collect()
    }

    /// Plans to move one replica away from the node. Returns whether one can move.
    pub(super) fn relieve_disk(&mut self, from: NodeId) -> bool {
        let Some(disk) = self.disk(from) else { return false };
        let bytes_min = SIZE_MIN * replica_bytes(disk) / disk.replica_bytes.len() as f64;
        let mut replicas: Vec<(&ShardId, &u64)> = disk.replica_bytes.iter().collect();
        replicas.retain(|(_, bytes)| **bytes as f64 >= bytes_min);
        replicas.sort_by_key(|(_, bytes)| Reverse(**bytes));
        let found = replicas.into_iter().find_map(|(&shard, &bytes)| {
            let record = self.movable(shard).filter(|record| record.on(from).is_some())?;
            let usage = |node: &NodeId| self.disk(*node).map_or(1.0, |disk| disk.usage_with(bytes));
            let may_take = |to: &NodeId| {
                self.fits(shard, record, from, *to) && self.busy.allows(record, &exchanged(record, from, *to))
            };
            let nodes = self.takers(record, from).filter(may_take);
            Some((shard, record, nodes.min_by(|one, other| usage(one).total_cmp(&usage(other)))?))
        });
        let Some((shard, record, to)) = found else { return false };
        let cause = MoveCause::Disk { percent: (100.0 * disk.usage_with(0)).round() as u32 };
        self.plan(shard, record, from, to, cause);
        true
    }
}

fn replica_bytes(disk: &Disk) -> f64 {
    disk.replica_bytes.values().map(|bytes| *bytes as f64).sum()
}

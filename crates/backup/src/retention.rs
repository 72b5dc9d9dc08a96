//! Which backups a schedule deletes.
//!
//! A backup's age is the sum of the gaps between it and its cluster's newest backup, where no gap counts as more than one interval.
//! So extra backups make no other one older, and neither an outage nor a jump of the clock costs more than one.

use std::num::NonZeroUsize;
use std::time::Duration;

use roomkeeper_types::ClusterId;

use crate::choice::{Origin, drills};
use crate::error::Error;
use crate::store::{BackupId, Manifest, Repository};

/// The backups that a cluster's schedule keeps.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Retention {
    pub(crate) cluster: ClusterId,
    pub(crate) every: Duration,
    pub(crate) keep: NonZeroUsize,
}

impl Retention {
    /// Whether the cluster's own backups cover `keep` intervals since this backup. `all` are oldest first, and `at` is its position.
    fn has_outlived(&self, all: &[Origin], at: usize) -> bool {
        let newer = all[at + 1..].iter().filter(|backup| backup.cluster == self.cluster);
        let (mut age, mut previous) = (Duration::ZERO, all[at].time);
        for backup in newer {
            let gap = Duration::from_millis(backup.time.millis().abs_diff(previous.millis()));
            age = age.saturating_add(gap.min(self.every));
            previous = backup.time;
        }
        age >= self.every.saturating_mul(u32::try_from(self.keep.get()).unwrap_or(u32::MAX))
    }

    /// The position of the newest backup of each other cluster that has stopped backing up. A drill outlives none, because
    /// production may only have paused.
    fn outlived_clusters(&self, all: &[Origin]) -> Vec<usize> {
        if drills(all.to_vec()).contains(&self.cluster) {
            return Vec::new();
        }
        let is_newest = |at: usize| all[at + 1..].iter().all(|newer| newer.cluster != all[at].cluster);
        (0..all.len()).filter(|&at| is_newest(at) && self.has_outlived(all, at)).collect()
    }
}

impl Repository {
    /// The backups that the schedule deletes: old ones of its own cluster, and all of a related cluster that it has outlived.
    pub(crate) async fn outdated(&self, retention: Retention) -> Result<Vec<BackupId>, Error> {
        let (mut readable, mut damaged) = (Vec::new(), Vec::new());
        for listed in self.list().await? {
            match listed.manifest {
                Ok(manifest) => readable.push((listed.id, manifest)),
                Err(_) => damaged.push(listed.id),
            }
        }
        let origins: Vec<Origin> = readable.iter().map(|(_, manifest)| Origin::of(manifest)).collect();
        let own: Vec<_> =
            readable.iter().filter(|(_, manifest)| manifest.cluster == retention.cluster).collect();
        let Some((_, newest)) = own.last() else { return Ok(Vec::new()) };
        let mut former = Vec::new();
        for at in retention.outlived_clusters(&origins) {
            if self.is_related(newest, &readable[at].1).await? {
                former.push(origins[at].cluster);
            }
        }
        let is_outdated = |at: usize| match origins[at].cluster {
            cluster if cluster == retention.cluster => retention.has_outlived(&origins, at),
            cluster => former.contains(&cluster),
        };
        // A damaged manifest has no time, and cannot be restored.
        damaged.retain(|id| own.iter().filter(|(newer, _)| newer > id).count() >= retention.keep.get());
        Ok((0..readable.len())
            .filter(|&at| is_outdated(at))
            .map(|at| readable[at].0)
            .chain(damaged)
            .collect())
    }

    /// Whether restores are known to connect the clusters of two backups.
    pub(crate) async fn is_related(&self, one: &Manifest, other: &Manifest) -> Result<bool, Error> {
        let compare = async { Ok(self.removals(one).await?.is_related_to(&self.removals(other).await?)) };
        match Box::pin(compare).await {
            Err(Error::Damaged { .. }) => Ok(false),
            compared => compared,
        }
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::Timestamp;

    use super::*;

    /// The backups of the cluster that was founded at `founded_ms`.
    fn backups(founded_ms: u128, times_ms: &[u64]) -> Vec<Origin> {
        let cluster = ClusterId((founded_ms << 80).to_be_bytes());
        times_ms.iter().map(|time| Origin { cluster, time: Timestamp(*time) }).collect()
    }

    /// Keeps three intervals of 100 ms for the cluster of the newest backup.
    fn retention(all: &[Origin]) -> Retention {
        let cluster = all.last().unwrap().cluster;
        Retention { cluster, every: Duration::from_millis(100), keep: NonZeroUsize::new(3).unwrap() }
    }

    fn deleted(times_ms: &[u64]) -> Vec<u64> {
        let all = backups(0, times_ms);
        (0..all.len()).filter(|&at| retention(&all).has_outlived(&all, at)).map(|at| times_ms[at]).collect()
    }

    #[test]
    fn schedule_alone_keeps_its_number_of_backups() {
        assert_eq!(deleted(&[100, 200, 301, 402, 502]), [100, 200]);
    }

    #[test]
    fn extra_backups_displace_none_and_age_out_too() {
        assert!(deleted(&[100, 200, 300, 301, 302, 303, 304]).is_empty());
        assert_eq!(deleted(&[100, 101, 102, 202, 302, 401]), [100, 101]);
    }

    #[test]
    fn outage_or_wrong_clock_counts_as_one_interval() {
        assert_eq!(deleted(&[100, 200, 300, 9_000, 9_001, 9_002]), [100]);
        assert_eq!(deleted(&[100, 200, 9_000, 400]), [100]);
    }

    #[test]
    fn successor_outlives_a_cluster_once_it_has_its_own_intervals() {
        let outlived = |times_ms: &[u64]| {
            let all = [backups(0, &[100, 200]), backups(250, times_ms)].concat();
            retention(&all).outlived_clusters(&all)
        };
        assert!(outlived(&[9_000, 9_001, 9_002, 9_100]).is_empty());
        assert_eq!(outlived(&[9_000, 9_100, 9_200]), [1]);
    }

    #[test]
    fn drill_does_not_outlive_production() {
        let all = [backups(0, &[100, 200]), backups(150, &[300, 400, 500, 600])].concat();
        assert!(retention(&all).outlived_clusters(&all).is_empty());
    }
}

//! Finds the removals that newer backups record, so that restoring an older one does not undo them.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_cluster::ReplicaStore;
use roomkeeper_export::removals::Erased;
use roomkeeper_meta::{Fingerprint, KeyRing, RecordTable, Removals};
use roomkeeper_room::Write;
use roomkeeper_room::later_tombstones::LaterTombstones;
use roomkeeper_types::{ShardCount, ShardId, Timestamp};

use crate::choice::{Origin, drills};
use crate::error::Error;
use crate::room::Shard;
use crate::store::{BackupId, Listed, Manifest, Repository};

/// What the node that restores knows of token keys.
#[derive(Debug, Clone, Default)]
pub struct OwnKeys {
    /// The keys that it is configured with, or can derive.
    pub fingerprints: Vec<Fingerprint>,
    /// Its copy of the former cluster's ring, which may be newer than all backups.
    pub ring: KeyRing,
}

/// What a restore adds to its backup.
pub(crate) struct LaterRemovals {
    /// The erasures to repeat in the shards.
    pub(crate) erasures: Vec<Erased>,
    /// The backups whose tombstones count: for each cluster, newest first.
    pub(crate) backups: Vec<Vec<(BackupId, Manifest)>>,
    /// The changes to meta's rows.
    pub(crate) writes: Vec<Write>,
    /// The ring that they store.
    pub(crate) token_keys: KeyRing,
}

/// What several backups of one cluster record.
struct ClusterRemovals {
    newest: Origin,
    removals: Removals,
    /// Newest first.
    backups: Vec<(BackupId, Manifest)>,
}

impl ClusterRemovals {
    /// A revocation can be withdrawn and a scheduled erasure cancelled, so only the newest backup's lists count.
    fn add_older(&mut self, older: Removals, backup: (BackupId, Manifest)) {
        self.backups.push(backup);
        self.removals.token_keys.merge(older.token_keys.keys());
        for (user, record) in older.erasures {
            self.removals.erasures.entry(user).or_insert(record);
        }
    }
}

impl Repository {
    /// The erasures after a backup that the place records.
    ///
    /// # Errors
    /// The storage failed, or the chosen backup is damaged.
    pub async fn later_erasures(&self, chosen: BackupId, manifest: &Manifest) -> Result<Vec<Erased>, Error> {
        Ok(self.later_removals(chosen, manifest, &OwnKeys::default()).await?.erasures)
    }

    /// Merges the removals of the backups after `chosen` into its own. Those of drills are left out.
    pub(crate) async fn later_removals(
        &self,
        chosen: BackupId,
        manifest: &Manifest,
        own_keys: &OwnKeys,
    ) -> Result<LaterRemovals, Error> {
        let stored = self.removals(manifest).await?;
        let mut merged = stored.clone();
        let mut erasures = BTreeMap::new();
        let newer = self.newer_removals(chosen, &stored).await?;
        let origins = newer.iter().map(|cluster| cluster.newest).chain([Origin::of(manifest)]);
        let drills = drills(origins.collect());
        let mut counted = Vec::new();
        let mut scheduled = BTreeMap::new();
        for ClusterRemovals { newest, removals, backups } in newer {
            if newest.cluster != manifest.cluster && drills.contains(&newest.cluster) {
                tracing::warn!(
                    cluster = %newest.cluster,
                    "a cluster that ran beside an older one counts as a drill: its removals are not applied"
                );
                continue;
            }
            counted.push(backups);
            merged.token_keys.merge(removals.token_keys.keys());
            for (user, record) in removals.erasures {
                let erased = Erased::decode(&record).map_err(Error::restore)?;
                if erased.covers(manifest.time) && !erasures.contains_key(&user) {
                    merged.erasures.insert(user.clone(), record);
                    erasures.insert(user, erased);
                }
            }
            for (user, record) in removals.scheduled_erasures {
                scheduled.entry(user).or_insert(record);
            }
            for revocation in removals.revocations.iter().filter(|it| it.at >= manifest.time) {
                if let Err(error) = merged.revoke(revocation.clone()) {
                    tracing::warn!(subject = %revocation.subject, %error, "a revocation of a newer backup is not applied");
                }
            }
        }
        // Each record names its cluster, so the new cluster suspends these like the backup's own.
        merged.scheduled_erasures.extend(scheduled);
        // A backup reads meta after the shards, so it may record an erasure as finished that they lack.
        for (user, record) in &stored.erasures {
            let erased = Erased::decode(record).map_err(Error::restore)?;
            if erased.finished.is_some() && erased.covers(manifest.time) {
                erasures.entry(user.clone()).or_insert(erased);
            }
        }
        forget_oldest(&mut merged)?;
        merged.token_keys = merged.token_keys.restored_with(&own_keys.fingerprints);
        merged.token_keys.merge(own_keys.ring.keys());
        let writes = merged.replace(&stored);
        Ok(LaterRemovals {
            erasures: erasures.into_values().collect(),
            backups: counted,
            writes,
            token_keys: merged.token_keys,
        })
    }

    /// Reads the backups after `chosen` that are of the same cluster, or of one that restores connect with it. The cluster with the
    /// newest backup comes first.
    async fn newer_removals(
        &self,
        chosen: BackupId,
        stored: &Removals,
    ) -> Result<Vec<ClusterRemovals>, Error> {
        let mut clusters: Vec<ClusterRemovals> = Vec::new();
        for Listed { id, manifest } in
            self.list().await?.into_iter().rev().filter(|listed| listed.id > chosen)
        {
            let read = async {
                let manifest = manifest?;
                Ok((self.removals(&manifest).await?, manifest))
            };
            let (removals, manifest) = match read.await {
                Ok(read) => read,
                // This may be the reason for restoring an older one.
                Err(error @ (Error::Damaged { .. } | Error::TooNew(_) | Error::Key { .. })) => {
                    tracing::warn!(backup = %id, %error, "the removals of a newer backup are unreadable, and are not applied");
                    continue;
                }
                Err(error) => return Err(error),
            };
            if !removals.is_related_to(stored) {
                continue;
            }
            let origin = Origin::of(&manifest);
            match clusters.iter_mut().find(|known| known.newest.cluster == origin.cluster) {
                Some(known) => known.add_older(removals, (id, manifest)),
                None => {
                    clusters.push(ClusterRemovals { newest: origin, removals, backups: vec![(id, manifest)] })
                }
            }
        }
        Ok(clusters)
    }

    /// Reads a shard's tombstones from each cluster's newest intact backup, which also has those of its earlier ones. That cluster may
    /// have another number of `shards`.
    pub(crate) async fn later_tombstones(
        &self,
        backups: &[Vec<(BackupId, Manifest)>],
        (shard, shards): (ShardId, ShardCount),
        restored: &ReplicaStore,
    ) -> Result<LaterTombstones, Error> {
        let later = Arc::new(Mutex::new(LaterTombstones::default()));
        for of_cluster in backups {
            for (id, manifest) in of_cluster {
                let mut is_intact = true;
                for related in shards.related_shards(shard, manifest.shard_count()?) {
                    let later = later.clone();
                    let restored = restored.clone();
                    let add = move |newer: &Shard| later.lock().add(newer, &restored);
                    match async { self.shard(manifest, related).await?.read(add).await }.await {
                        Ok(()) => {}
                        Err(error @ Error::Damaged { .. }) => {
                            tracing::warn!(backup = %id, shard = %related, %error, "some removals of a newer backup are unreadable, and are not applied");
                            is_intact = false;
                        }
                        Err(error) => return Err(error),
                    }
                }
                if is_intact {
                    break;
                }
            }
        }
        Ok(std::mem::take(&mut *later.lock()))
    }

    pub(crate) async fn removals(&self, manifest: &Manifest) -> Result<Removals, Error> {
        self.rows_of(&manifest.meta).await?.read(Removals::read).await
    }
}

/// Keeps as many records of erasures as their table holds.
fn forget_oldest(removals: &mut Removals) -> Result<(), Error> {
    let erasures = removals.erasures.values().map(|record| Erased::decode(record));
    let mut erasures = erasures.collect::<Result<Vec<_>, _>>().map_err(Error::restore)?;
    erasures.sort_by_key(|erased| erased.finished.unwrap_or(Timestamp(u64::MAX)));
    for erased in erasures.iter().rev().skip(RecordTable::Erasures.records_max()) {
        removals.erasures.remove(erased.user.as_str());
    }
    Ok(())
}

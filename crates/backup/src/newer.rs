//! Finds the removals that newer backups and journals record, so that a restore does not undo them.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_export::removals::{AsOf, Erased, Grant};
use roomkeeper_meta::{Fingerprint, KeyRing, RecordTable, Removals, Revocation};
use roomkeeper_room::later_tombstones::LaterTombstones;
use roomkeeper_room::{Rows, Write, read};
use roomkeeper_types::{ClusterId, LogPosition, RoomName, ShardCount, ShardId, Timestamp};

use crate::choice::{Origin, drills, founded};
use crate::error::{Error, blocking};
use crate::journal::{Lists, Records};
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
    /// Where the later tombstones are, for each cluster.
    pub(crate) sources: Vec<TombstoneSource>,
    /// The changes to meta's rows.
    pub(crate) writes: Vec<Write>,
    /// The ring that they store.
    pub(crate) token_keys: KeyRing,
    /// Whether meta has a webhook or service after them.
    pub(crate) has_receivers: bool,
    /// See [`NewCluster::keeps_configuration`](crate::NewCluster::keeps_configuration).
    pub(crate) keeps_configuration: bool,
}

/// What the place has of one cluster's tombstones.
#[derive(Default)]
pub(crate) struct TombstoneSource {
    /// Newest first.
    backups: Vec<(BackupId, Manifest)>,
    journal: Option<Arc<Records>>,
}

/// What the newer backups and the journal of one cluster record.
struct ClusterRemovals {
    newest: Origin,
    lists: Lists,
    /// The journal's changes after this position are not in `lists` yet.
    lists_at: LogPosition,
    source: TombstoneSource,
}

impl ClusterRemovals {
    fn without_newer_backup(newest: Origin, lists_at: LogPosition) -> Self {
        Self { newest, lists: Lists::default(), lists_at, source: TombstoneSource::default() }
    }
}

impl Repository {
    /// What the import of a room from a backup must remove.
    ///
    /// # Errors
    /// The storage failed, or the chosen backup or a journal is damaged.
    pub async fn later_removals_in_room(
        &self,
        chosen: BackupId,
        manifest: &Manifest,
        room: &RoomName,
    ) -> Result<AsOf, Error> {
        let LaterRemovals { erasures, mut sources, .. } =
            self.later_removals(chosen, manifest, &OwnKeys::default(), false).await?;
        let as_of = AsOf { erasures, ..AsOf::new(manifest.time) };
        // The cluster may still run a release that refuses the other fields. It has these tombstones itself.
        sources.iter_mut().for_each(|source| source.backups.retain(|(_, newer)| newer.format >= 8));
        let (shard, name) = (self.shard_of(manifest, room).await?, room.clone());
        let Some(room) = shard.read(move |rows| read::room(rows, &name)).await? else { return Ok(as_of) };
        let shards = (room.life.shard, manifest.shard_count()?);
        let later = self.later_tombstones(&sources, shards, shard.clone()).await?;
        if later.is_empty() {
            return Ok(as_of);
        }
        let find = move |rows: &Shard| {
            let revoked = later.revocations(rows, &room)?.into_iter();
            let revoked = revoked.map(|(user, latest)| Grant::of_tombstone(user, latest));
            Ok(AsOf { redactions: later.redactions(rows, &room)?, revocations: revoked.collect(), ..as_of })
        };
        shard.read(find).await
    }

    /// Merges the removals after `chosen` into its own.
    pub(crate) async fn later_removals(
        &self,
        chosen: BackupId,
        manifest: &Manifest,
        own_keys: &OwnKeys,
        keeps_configuration: bool,
    ) -> Result<LaterRemovals, Error> {
        let stored = self.removals(manifest).await?;
        let mut merged = stored.clone();
        let mut erasures = BTreeMap::new();
        let mut sources = Vec::new();
        let mut scheduled = BTreeMap::new();
        let mut settings = None;
        for cluster in self.clusters_that_count(chosen, manifest, &stored).await? {
            let ClusterRemovals { newest, lists, source, .. } = cluster;
            sources.push(source);
            settings = settings.or(lists.settings);
            merged.token_keys.merge(lists.token_keys.keys());
            for (user, record) in lists.erasures {
                let erased = Erased::decode(&record).map_err(Error::restore)?;
                if erased.covers(manifest.time) && !erasures.contains_key(&user) {
                    merged.erasures.insert(user.clone(), record);
                    erasures.insert(user, erased);
                }
            }
            for (user, record) in lists.scheduled_erasures {
                scheduled.entry(user).or_insert(record);
            }
            // A revocation may have been under way during the backup, and so have an earlier time.
            let is_later = |it: &Revocation| match newest.cluster == manifest.cluster {
                true => stored.revocations.get(&it.subject) != Some(it),
                false => it.at >= manifest.time,
            };
            for revocation in lists.revocations.into_values().filter(is_later) {
                if let Err(error) = merged.revoke(revocation.clone()) {
                    tracing::warn!(subject = %revocation.subject, %error, "a later revocation is not applied");
                }
            }
        }
        if let Some(newest) = settings {
            merged.settings = if keeps_configuration { merged.settings.with_keys_of(newest) } else { newest };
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
            sources,
            writes,
            keeps_configuration,
            has_receivers: merged.settings.has_receivers(),
            token_keys: merged.token_keys,
        })
    }

    /// The removals of the backup's cluster, and of those that restores connect with it, except for drills. The latest cluster comes first.
    async fn clusters_that_count(
        &self,
        chosen: BackupId,
        manifest: &Manifest,
        stored: &Removals,
    ) -> Result<Vec<ClusterRemovals>, Error> {
        let mut newer = self.newer_removals(chosen, stored).await?;
        let lacks = |newer: &[ClusterRemovals], id: ClusterId| newer.iter().all(|it| it.newest.cluster != id);
        if lacks(&newer, manifest.cluster) {
            newer.push(ClusterRemovals::without_newer_backup(Origin::of(manifest), manifest.meta.at));
        }
        // A successor may have been lost before its first backup. Ids are in the order of founding.
        for cluster in self.journals().await?.into_keys() {
            if cluster > manifest.cluster && lacks(&newer, cluster) {
                let origin = Origin { cluster, time: founded(cluster) };
                newer.insert(0, ClusterRemovals::without_newer_backup(origin, LogPosition::default()));
            }
        }
        let drills =
            drills(newer.iter().map(|cluster| cluster.newest).chain([Origin::of(manifest)]).collect());
        let mut counted = Vec::new();
        for mut removals in newer {
            let cluster = removals.newest.cluster;
            let is_own = cluster == manifest.cluster;
            if !is_own && drills.contains(&cluster) {
                tracing::warn!(%cluster, "a cluster that ran beside an older one counts as a drill: its removals are not applied");
                continue;
            }
            let is_related = is_own || !removals.source.backups.is_empty();
            let journal = self.journal(cluster).await?;
            if let Some(journal) = journal.filter(|it| is_related || Some(it.ancestor) == stored.ancestor) {
                tracing::info!(%cluster, "applying the journal of removals");
                journal.update(&mut removals.lists, removals.lists_at);
                removals.source.journal = Some(Arc::new(journal));
            }
            counted.push(removals);
        }
        Ok(counted)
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
                Some(known) => {
                    known.lists.add_older(removals);
                    known.source.backups.push((id, manifest));
                }
                None => clusters.push(ClusterRemovals {
                    newest: origin,
                    lists: removals.into(),
                    lists_at: manifest.meta.at,
                    source: TombstoneSource { backups: vec![(id, manifest)], journal: None },
                }),
            }
        }
        Ok(clusters)
    }

    /// Reads a shard's tombstones from each cluster's journal, and from its newest intact backup, which also has those of its earlier
    /// ones. That cluster may have another number of `shards`.
    pub(crate) async fn later_tombstones<R: Rows + Send + Sync + 'static>(
        &self,
        sources: &[TombstoneSource],
        (shard, shards): (ShardId, ShardCount),
        restored: Arc<R>,
    ) -> Result<LaterTombstones, Error> {
        let later = Arc::new(Mutex::new(LaterTombstones::default()));
        for TombstoneSource { backups, journal } in sources {
            for (id, manifest) in backups {
                let mut is_intact = true;
                for related in shards.related_shards(shard, manifest.shard_count()?) {
                    let later = later.clone();
                    let restored = restored.clone();
                    let add = move |newer: &Shard| later.lock().add(newer, &*restored);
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
            if let Some(journal) = journal.clone() {
                let (later, restored) = (later.clone(), restored.clone());
                let add = move || {
                    let mut related = shards.related_shards(shard, journal.shards);
                    related.try_for_each(|related| later.lock().add(&journal.tombstones(related), &*restored))
                };
                blocking(move || add().map_err(Error::restore)).await?;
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

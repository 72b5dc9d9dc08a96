//! Deletes backups, and then the packs that no backup needs.

use std::collections::{HashMap, HashSet};
use std::num::NonZeroUsize;

use futures::{TryStreamExt, stream};
use tokio_util::sync::CancellationToken;

use crate::error::Error;
use crate::store::{BACKUPS, BackupId, Listed, Lock, PACKS, Repository, path};

const DELETES_AT_ONCE: usize = 8;

/// Which backups a prune deletes.
#[derive(Debug, Clone, Default)]
pub struct Selection {
    /// All but this many newest of each cluster. So the backups of an empty cluster that was founded by mistake displace no others.
    pub keep: Option<NonZeroUsize>,
    /// These, even if they are damaged.
    pub delete: Vec<BackupId>,
}

/// What a prune did.
#[derive(Debug)]
pub struct Pruned {
    /// The backups that were deleted, oldest first.
    pub deleted: Vec<BackupId>,
    /// The number of those that are left.
    pub kept: usize,
    /// Bytes of the deleted packs and indexes.
    pub freed_bytes: u64,
}

impl Repository {
    /// Deletes the selected backups, and whatever failed backups have left. Safe to interrupt.
    ///
    /// # Errors
    /// Nothing is deleted if a backup that would stay is unreadable or lacks a pack.
    pub async fn prune(&self, selection: &Selection, stop: &CancellationToken) -> Result<Pruned, Error> {
        let lock = Lock::take(self).await?;
        let pruned = lock.during(stop, self.prune_locked(&lock, selection)).await;
        lock.release().await;
        pruned
    }

    pub(crate) async fn prune_locked(&self, lock: &Lock<'_>, selection: &Selection) -> Result<Pruned, Error> {
        let (stored, listed) = (self.objects_in(PACKS).await?, self.list().await?);
        if let Some(id) = selection.delete.iter().find(|id| listed.iter().all(|listed| listed.id != **id)) {
            return Err(self.unknown(*id));
        }
        let (mut deleted, mut needed, mut kept) = (Vec::new(), HashSet::new(), HashMap::<_, usize>::new());
        for Listed { id, manifest } in listed.into_iter().rev() {
            if selection.delete.contains(&id) {
                deleted.push(id);
                continue;
            }
            let manifest = manifest.map_err(|error| blocks_prune(id, error))?;
            let newer = kept.entry(manifest.cluster).or_default();
            if selection.keep.is_some_and(|keep| *newer >= keep.get()) {
                deleted.push(id);
                continue;
            }
            *newer += 1;
            for part in manifest.parts() {
                if needed.insert(part.index.clone()) {
                    let index =
                        self.complete_index(part, &stored).await.map_err(|error| blocks_prune(id, error))?;
                    needed.extend(index.packs.into_iter().map(|pack| pack.name));
                }
            }
        }

        deleted.reverse();
        for id in &deleted {
            lock.check()?;
            self.delete(&path(BACKUPS, &id.to_string())).await?;
        }
        let (mut unused, mut freed_bytes) = (Vec::new(), 0);
        for (name, object) in stored {
            if is_ours(&name) && !needed.contains(&name) {
                freed_bytes += object.size;
                unused.push(Ok(object.location));
            }
        }
        let delete = |path| async move {
            lock.check()?;
            self.delete(&path).await
        };
        stream::iter(unused).try_for_each_concurrent(DELETES_AT_ONCE, delete).await?;
        Ok(Pruned { deleted, kept: kept.values().sum(), freed_bytes })
    }
}

/// Whether a backup wrote the object. The place may be a folder that has other files.
fn is_ours(name: &str) -> bool {
    name.get(..BackupId::LEN).is_some_and(|id| id.parse::<BackupId>().is_ok())
        && (name.ends_with(".pack") || name.ends_with(".index"))
}

fn blocks_prune(id: BackupId, error: Error) -> Error {
    let Error::Damaged { object, reason } = error else { return error };
    Error::damaged(
        object,
        format!(
            "{reason}. Nothing was deleted: remove that backup with `roomkeeper backup prune --delete {id}`"
        ),
    )
}

//! Chooses the backup to restore in a place that holds the backups of several clusters.

use roomkeeper_types::ClusterId;

use crate::error::Error;
use crate::store::{BackupId, Manifest, Repository};

impl Repository {
    /// As [`Repository::choose`], but without an id, restores must connect all clusters in the place, and they must have run one after
    /// the other. Otherwise the newest backup may be that of a drill, or of an empty cluster that wiped nodes have founded.
    ///
    /// # Errors
    /// As [`Repository::choose`]; an id is needed.
    pub async fn choose_to_restore(&self, id: Option<BackupId>) -> Result<(BackupId, Manifest), Error> {
        if id.is_some() {
            return self.choose(id).await;
        }
        let listed = self.list().await?.into_iter();
        let readable: Vec<_> = listed.filter_map(|it| Some((it.id, it.manifest.ok()?))).collect();
        let mut newest: Vec<&(BackupId, Manifest)> = Vec::new();
        for backup in &readable {
            newest.retain(|(_, older)| older.cluster != backup.1.cluster);
            newest.push(backup);
        }
        let clusters: Vec<ClusterId> = readable.iter().map(|(_, manifest)| manifest.cluster).collect();
        if newest.len() > 1 && (overlap(&clusters) || !self.are_related(&newest).await?) {
            let choices: Vec<_> =
                newest.iter().map(|(id, it)| format!("{id} of cluster {}", it.cluster)).collect();
            return Err(Error::Input(format!(
                "{} holds backups of several clusters that are unrelated or ran side by side: choose one with --backup ID. The \
                 newest are {}",
                self.name(),
                choices.join(", ")
            )));
        }
        self.choose(None).await
    }

    /// Whether restores are known to connect the cluster of each backup with that of the next one.
    async fn are_related(&self, backups: &[&(BackupId, Manifest)]) -> Result<bool, Error> {
        let mut previous = None;
        for (_, manifest) in backups {
            let removals = match Box::pin(self.removals(manifest)).await {
                Ok(removals) => removals,
                Err(Error::Damaged { .. }) => return Ok(false),
                Err(error) => return Err(error),
            };
            if previous.as_ref().is_some_and(|previous| !removals.is_related_to(previous)) {
                return Ok(false);
            }
            previous = Some(removals);
        }
        Ok(true)
    }
}

/// Whether a cluster made a backup after another cluster had followed it. `clusters` has one entry for each backup, oldest first.
fn overlap(clusters: &[ClusterId]) -> bool {
    let mut runs = clusters.to_vec();
    runs.dedup();
    runs.iter().enumerate().any(|(at, cluster)| runs[..at].contains(cluster))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusters_overlap_if_one_returns_after_another() {
        let [real, restored] = [ClusterId::generate(), ClusterId::generate()];
        assert!(!overlap(&[real, real, restored, restored]));
        assert!(overlap(&[real, restored, real, restored]));
    }
}

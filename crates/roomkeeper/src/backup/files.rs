//! The files that a backup names in S3, for the commands that create, verify and restore one.

use anyhow::{Result, bail};
use clap::Args;
use roomkeeper_backup::{CheckedFiles, Credentials, Error, FileSource, Manifest, Repository};
use roomkeeper_objects::{FileStore, S3Place};
use roomkeeper_types::RoomName;

use crate::cli::{input, print};
use crate::config::Config;
use crate::files::open_place;

#[derive(Debug, Default, Args)]
pub(crate) struct FilesArgs {
    /// The place of the backup's files, reached with the same credentials as PLACE [default: the one that the backup records]
    #[arg(long, value_name = "s3://BUCKET/PREFIX", value_parser = input::value::<S3Place>)]
    files_place: Option<S3Place>,
}

/// The result of checking a backup's files, with the line that tells it.
pub(super) enum Verdict {
    NoFiles,
    Complete(String),
    Lost(String),
    /// The backup records no place, and none was given.
    NoPlace(String),
    /// This machine has no credentials for the recorded place.
    Unopened(String),
    /// The recorded place refuses them, or does not answer.
    Unreadable(String),
}

impl FilesArgs {
    async fn open(
        &self,
        repository: &Repository,
        manifest: &Manifest,
        credentials: Credentials,
    ) -> Result<Option<FileStore>, Error> {
        let place = match &self.files_place {
            Some(place) => Some(place.to_string()),
            None => repository.file_place(manifest).await?,
        };
        Ok(place.map(|place| open_place(&place, credentials, "--s3-credentials")).transpose()?)
    }

    /// Checks the objects of all files of a backup.
    pub(super) async fn check(
        &self,
        repository: &Repository,
        manifest: &Manifest,
        credentials: Credentials,
    ) -> Result<Verdict, Error> {
        let count = repository.check_files(manifest, None).await?.count;
        if count == 0 {
            return Ok(Verdict::NoFiles);
        }
        let named = format!("It names {} in S3", print::count(count, "file"));
        let opened = self.open(repository, manifest, credentials).await;
        let is_open = opened.is_ok();
        let checked = match opened {
            Ok(Some(store)) => repository.check_files(manifest, Some(&store)).await,
            Ok(None) => {
                return Ok(Verdict::NoPlace(format!("{named}: add --files-place to check their objects.")));
            }
            Err(error) => Err(error),
        };
        match checked.map(|checked| loss(&checked)) {
            Ok(None) => Ok(Verdict::Complete(format!("{named}, and no object is missing."))),
            Ok(Some(loss)) => Ok(Verdict::Lost(format!("{named}, and {loss}."))),
            Err(Error::File(error)) if self.files_place.is_none() => {
                let line = format!("{named}, whose objects are NOT verified: {error}.");
                Ok(if is_open { Verdict::Unreadable(line) } else { Verdict::Unopened(line) })
            }
            Err(error) => Err(error),
        }
    }

    /// Checks those of one room. A room without files in S3 needs no credentials.
    pub(super) async fn check_room(
        &self,
        repository: &Repository,
        manifest: &Manifest,
        room: &RoomName,
        credentials: Credentials,
    ) -> Result<(CheckedFiles, Option<FileStore>), Error> {
        let counted = repository.check_files_of(manifest, room, None).await?;
        if counted.count == 0 {
            return Ok((counted, None));
        }
        let store = self.open(repository, manifest, credentials).await?;
        Ok((repository.check_files_of(manifest, room, store.as_ref()).await?, store))
    }
}

/// What the operator of a cluster that is restored with these settings must do about its files.
pub(crate) async fn restore_warnings(
    repository: &Repository,
    manifest: &Manifest,
    config: &Config,
) -> Result<Vec<String>, Error> {
    let count = repository.check_files(manifest, None).await?.count;
    if count == 0 {
        return Ok(Vec::new());
    }
    let files = print::count(count, "file");
    let access = match (&config.files.place, repository.file_place(manifest).await?) {
        (None, None) => Some(format!(
            "the backup names {files} in S3, but not their place: set files.place to the former cluster's"
        )),
        (None, Some(place)) => Some(format!(
            "the backup names {files} in {place}, but has no credentials: every node needs the AWS_ variables for that place"
        )),
        (Some(own), Some(place)) if own.trim_end_matches('/') != place => Some(format!(
            "the backup names {files} in {place}, but files.place is {own}: copy the objects there, or correct the setting"
        )),
        (Some(_), _) => None,
    };
    let adoption = format!(
        "unless this is a drill, run `roomkeeper files adopt {}`, or that cluster's removed files stay in S3",
        manifest.cluster
    );
    Ok(access.into_iter().chain([adoption]).collect())
}

/// Decides, before anything is imported, whether a room with these files can be restored.
pub(super) fn source(
    checked: CheckedFiles,
    store: Option<FileStore>,
    skips_lost: bool,
) -> Result<FileSource> {
    let files = print::count(checked.count, "file");
    if checked.count > 0 && store.is_none() {
        bail!(
            "it has {files} in S3: add --files-place with the files.place of the cluster that was backed up"
        );
    }
    match loss(&checked) {
        Some(loss) if skips_lost => eprintln!("warning: the room has {files} in S3, and {loss}"),
        Some(loss) => bail!(
            "it has {files} in S3, and {loss}. Check --files-place, or add --skip-lost-files to restore the rest"
        ),
        None => {}
    }
    Ok(FileSource { store, left_out: checked.lost })
}

fn loss(checked: &CheckedFiles) -> Option<String> {
    let first = checked.first_loss.as_ref()?;
    Some(format!("{} cannot be restored. The first: {first}", print::number(checked.lost.len() as u64)))
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::FileId;

    use super::*;

    #[test]
    fn restore_needs_the_place_and_leaves_out_lost_files_only_on_request() {
        let lost = vec![FileId([1; 16])];
        let checked =
            || CheckedFiles { count: 2, lost: lost.clone(), first_loss: Some("a is missing".to_owned()) };
        let store = || Some(FileStore::in_memory());
        assert!(source(CheckedFiles::default(), None, false).is_ok());
        assert!(source(checked(), None, false).unwrap_err().to_string().contains("add --files-place"));
        assert!(source(checked(), store(), false).unwrap_err().to_string().contains("a is missing"));
        assert_eq!(source(checked(), store(), true).unwrap().left_out, lost);
    }
}

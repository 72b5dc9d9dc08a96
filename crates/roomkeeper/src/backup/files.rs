//! The files that a backup names in S3, for `backup verify` and `backup restore`.

use anyhow::{Result, bail};
use clap::Args;
use roomkeeper_backup::{CheckedFiles, Credentials, FileSource};
use roomkeeper_objects::{FileStore, S3Place};
use roomkeeper_tls::Roots;

use crate::cli::{http, input, print};

#[derive(Debug, Args)]
pub(crate) struct FilesArgs {
    /// The files.place of the cluster that was backed up, reached with the same credentials as PLACE
    #[arg(long, value_name = "s3://BUCKET/PREFIX", value_parser = input::value::<S3Place>)]
    files_place: Option<S3Place>,
}

impl FilesArgs {
    pub(super) fn open(&self, credentials: Credentials) -> Result<Option<FileStore>> {
        let open = |place| FileStore::open(place, credentials, http(&Roots::default()));
        Ok(self.files_place.as_ref().map(open).transpose()?)
    }
}

/// The line of `backup verify` about a backup's files, if it names any.
pub(super) fn verdict(checked: &CheckedFiles, has_place: bool) -> Option<String> {
    let files = print::count(checked.count, "file");
    match loss(checked) {
        Some(loss) => Some(format!("It names {files} in S3, and {loss}.")),
        None if checked.count == 0 => None,
        None if has_place => Some(format!("It names {files} in S3, and no object is missing.")),
        None => Some(format!("It names {files} in S3: add --files-place to check their objects.")),
    }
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

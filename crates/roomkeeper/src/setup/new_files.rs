//! Removes the set-up that a failed `init --restore` has written, so that the next attempt may have other flags.
//!
//! Only the process that has written a file removes it. A marker on disk could outlive the attempt, and then cost a cluster its keys.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use roomkeeper_datadir::{LOCK, LOST_AND_FOUND, UNFINISHED_RESTORE};

use super::folder::CONFIG;

/// The files that this process has created, with their contents.
pub(super) struct NewFiles(Vec<(PathBuf, Vec<u8>)>);

impl NewFiles {
    /// Runs `write`, and records those of `paths` that did not exist before.
    pub(super) fn record<T>(mut paths: Vec<PathBuf>, write: impl FnOnce() -> Result<T>) -> Result<(T, Self)> {
        paths.retain(|path| !path.is_symlink() && !path.exists());
        let output = write()?;
        let read = |path: PathBuf| fs::read(&path).map(|bytes| (path, bytes));
        Ok((output, Self(paths.into_iter().map(read).collect::<io::Result<_>>()?)))
    }

    /// Removes them, and the restore's marker. Removes nothing if a file has changed, or the data directory has data.
    pub(super) fn remove(self, data_dir: &Path) -> Result<()> {
        for (path, bytes) in &self.0 {
            ensure!(fs::read(path).is_ok_and(|now| now == *bytes), "{} has changed", path.display());
        }
        for entry in fs::read_dir(data_dir)? {
            let name = entry?.file_name();
            let is_data = ![LOCK, LOST_AND_FOUND, UNFINISHED_RESTORE].iter().any(|other| name == *other);
            ensure!(!is_data, "{} has data", data_dir.display());
        }
        let mut paths: Vec<PathBuf> = self.0.into_iter().map(|(path, _)| path).collect();
        paths.extend([data_dir.join(LOCK), data_dir.join(UNFINISHED_RESTORE)]);
        // The configuration first, because the service does not start without it.
        paths.sort_by_key(|path| !path.ends_with(CONFIG));
        for path in paths {
            match fs::remove_file(&path) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                result => result.with_context(|| format!("cannot remove {}", path.display()))?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_files_stay_and_an_edit_or_data_keeps_all() {
        for changed in [None, Some(CONFIG), Some("data/identity")] {
            let root = tempfile::tempdir().unwrap();
            let path = |name: &str| root.path().join(name);
            fs::create_dir(path("data")).unwrap();
            fs::write(path("earlier"), "a").unwrap();
            let paths = vec![path("earlier"), path("new"), path(CONFIG)];
            let write = || Ok(paths.iter().try_for_each(|path| fs::write(path, "b"))?);
            let ((), files) = NewFiles::record(paths.clone(), write).unwrap();
            if let Some(name) = changed {
                fs::write(path(name), "c").unwrap();
            }
            let is_kept = changed.is_some();
            assert_eq!(files.remove(&path("data")).is_err(), is_kept, "{changed:?}");
            let remaining: Vec<bool> = paths.iter().map(|path| path.exists()).collect();
            assert_eq!(remaining, [true, is_kept, is_kept], "{changed:?}");
        }
    }
}

//! A data directory that a backup is restored into.
//!
//! The file `unfinished-restore` is created first, and renamed to `restored` last. No node starts on a directory that contains it, and the
//! next restore discards what is there.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use roomkeeper_datadir::{
    BOOTSTRAP_FILE, DataDir, LOCK, LOST_AND_FOUND, RESTORED, UNFINISHED_RESTORE, last_run, take_lock,
};
use roomkeeper_detector::now_ms;
use roomkeeper_meta::{Format, NodeSpec, StoredIdentity};
use roomkeeper_net::FileBudget;
use roomkeeper_storage::{DataStore, LogEngine, StorageBudget};
use roomkeeper_types::Timestamp;

use crate::error::{StartError, io};

/// A locked data directory that held nothing.
pub struct RestoreDir {
    dir: DataDir,
    founder: NodeSpec,
}

impl RestoreDir {
    /// What [`RestoreDir::open`] was given as `source`, if a restore into this directory has finished. Blocks.
    #[must_use]
    pub fn restored_from(path: &Path) -> Option<String> {
        fs::read_to_string(path.join(RESTORED)).ok()
    }

    /// Opens a directory that is missing, is empty, or holds an unfinished restore. Blocks.
    pub(crate) fn open(
        path: &Path,
        files: &FileBudget,
        founder: NodeSpec,
        source: &str,
    ) -> Result<Self, StartError> {
        let failed = |source| io(path, source);
        fs::create_dir_all(path).map_err(failed)?;
        let marker = path.join(UNFINISHED_RESTORE);
        let check_empty = || match contents(path).map_err(failed)?.pop() {
            Some(entry) if !marker.exists() => {
                Err(StartError::RestoreIntoData { path: path.to_owned(), entry })
            }
            _ => Ok(()),
        };
        // Before the lock's file is created in a stranger's folder, and again once nobody else can write.
        check_empty()?;
        let lock = take_lock(path)?;
        check_empty()?;
        discard(path).map_err(failed)?;
        let mut file = File::create(&marker).map_err(failed)?;
        file.write_all(source.as_bytes()).and_then(|()| file.sync_all()).map_err(failed)?;
        File::open(path).and_then(|folder| folder.sync_all()).map_err(failed)?;
        let dir = DataDir::open_locked(path, files, StorageBudget::of_machine(1), Format::UNMARKED, lock)?;
        // Every backup has a format that allows them.
        dir.data.enable_blocks();
        Ok(Self { dir, founder })
    }

    /// The addresses, zone and weight of the node that will start here.
    #[must_use]
    pub fn founder(&self) -> &NodeSpec {
        &self.founder
    }

    /// Its Raft logs.
    #[must_use]
    pub fn log(&self) -> &LogEngine {
        &self.dir.log
    }

    /// Its rows.
    #[must_use]
    pub fn data(&self) -> &DataStore {
        &self.dir.data
    }

    /// Makes the directory this node's. Logs and rows must be synced. The first start compares its clock with `backup_time`. Blocks.
    ///
    /// # Errors
    /// The disk failed.
    pub fn finish(self, identity: &StoredIdentity, backup_time: Timestamp) -> Result<(), StartError> {
        let path = self.dir.path();
        let failed = |source| io(path, source);
        self.dir.log.close();
        self.dir.mark(identity.format).map_err(failed)?;
        last_run::seed(&self.dir, backup_time.millis(), now_ms())
            .map_err(|error| failed(std::io::Error::other(error)))?;
        identity.save(path)?;
        fs::rename(path.join(UNFINISHED_RESTORE), path.join(RESTORED)).map_err(failed)?;
        File::open(path).and_then(|folder| folder.sync_all()).map_err(failed)
    }

    /// Empties the directory again. Blocks.
    ///
    /// # Errors
    /// The disk failed.
    pub fn abandon(self) -> Result<(), StartError> {
        let path = self.dir.path().to_owned();
        self.dir.log.close();
        let _lock = self.dir.into_lock();
        discard(&path)
            .and_then(|()| fs::remove_file(path.join(UNFINISHED_RESTORE)))
            .map_err(|source| io(&path, source))
    }
}

/// The entries that hold data.
fn contents(path: &Path) -> std::io::Result<Vec<PathBuf>> {
    let is_data = |entry: &PathBuf| {
        ![LOCK, LOST_AND_FOUND, BOOTSTRAP_FILE, UNFINISHED_RESTORE].iter().any(|name| entry.ends_with(name))
    };
    let entries: Vec<PathBuf> =
        fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect::<std::io::Result<_>>()?;
    Ok(entries.into_iter().filter(is_data).collect())
}

/// Removes what a restore has written, and nothing that an operator has put there.
fn discard(path: &Path) -> std::io::Result<()> {
    for entry in contents(path)? {
        if !DataDir::creates(&entry.file_name().unwrap_or_default().to_string_lossy()) {
            continue;
        }
        if entry.is_dir() { fs::remove_dir_all(entry)? } else { fs::remove_file(entry)? }
    }
    Ok(())
}

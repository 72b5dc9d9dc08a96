//! Snapshots in transit: SST files that are written when a peer needs them, and deleted afterwards.
//!
//! The files may therefore be newer than the snapshot that Raft asked for, and state their own position. The receiver skips entries
//! that it has already applied.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use roomkeeper_storage::{ReplicaStore, SnapshotFiles};

use crate::disk_threads;
use crate::machine::snapshot_meta;
use crate::raft_types::SnapshotMeta;

/// What openraft passes around as a snapshot's data.
#[derive(Debug)]
pub(crate) enum SnapshotData {
    /// This replica's own rows: exported at the moment they are sent.
    Local(ReplicaStore),
    /// Files that came from the leader.
    Received(TempFiles),
}

/// SST files in a folder of their own that goes when this is dropped.
#[derive(Debug)]
pub(crate) struct TempFiles {
    dir: PathBuf,
    files: SnapshotFiles,
}

impl TempFiles {
    /// No files yet, in a folder below `scratch` that no other transfer of this process uses.
    pub(crate) fn below(scratch: &Path) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let dir = scratch.join(format!("transfer-{}", NEXT.fetch_add(1, Ordering::Relaxed)));
        Self { dir, files: SnapshotFiles { files: Vec::new() } }
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Adds the next file, and returns the path at which to create it.
    pub(crate) fn add(&mut self) -> PathBuf {
        let path = self.dir.join(format!("{:06}.sst", self.files.files.len()));
        self.files.files.push(path.clone());
        path
    }

    pub(crate) fn files(&self) -> &SnapshotFiles {
        &self.files
    }
}

impl Drop for TempFiles {
    fn drop(&mut self) {
        let dir = std::mem::take(&mut self.dir);
        disk_threads::start(move || {
            // What an ingest moved away is gone already; what cannot be removed now goes at the next start.
            if let Err(error) = std::fs::remove_dir_all(&dir)
                && error.kind() != io::ErrorKind::NotFound
            {
                tracing::warn!(dir = %dir.display(), %error, "snapshot files not removed");
            }
        });
    }
}

/// Writes a store's rows to files, and says what they hold: both from one view, so they agree whatever is
/// applied meanwhile. Blocks.
pub(crate) fn export(store: &ReplicaStore, scratch: &Path) -> io::Result<(SnapshotMeta, TempFiles)> {
    let view = store.view();
    // First, so that an export that fails leaves no files.
    let mut files = TempFiles::below(scratch);
    files.files = view.export(&files.dir)?;
    Ok((snapshot_meta(&view)?, files))
}

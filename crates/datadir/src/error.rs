//! Errors of opening a data directory.

use std::path::{Path, PathBuf};

use roomkeeper_meta::TooOld;

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// A restore into the directory was interrupted.
    #[error(
        "{path} holds an unfinished restore: repeat the `init` or `serve` command with --restore, or empty the directory"
    )]
    RestoreUnfinished {
        /// The data directory.
        path: PathBuf,
    },
    /// The directory holds no node, but something else.
    #[error("{path} holds no node but is not empty (it contains '{entry}'): choose another data directory")]
    NotEmpty {
        /// The data directory.
        path: PathBuf,
        /// What is in it.
        entry: String,
    },
    /// Another process uses the directory.
    #[error("another process uses {path}")]
    Locked {
        /// The data directory.
        path: PathBuf,
    },
    /// The directory has a newer format than this binary reads.
    #[error(transparent)]
    TooOld(#[from] TooOld),
    /// The directory cannot be read or made.
    #[error("{path} cannot be used: {source}")]
    Io {
        /// The path that failed.
        path: PathBuf,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// A database in the directory cannot be used.
    #[error(transparent)]
    Storage(#[from] roomkeeper_storage::Error),
}

pub(crate) fn io(path: &Path, source: std::io::Error) -> DataDirError {
    DataDirError::Io { path: path.to_owned(), source }
}

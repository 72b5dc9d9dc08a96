//! Why an operation on backups failed.

use std::fmt::Display;

use roomkeeper_cluster::StartError;

/// Why an operation on backups failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The place, the key or the choice of a backup is invalid.
    #[error("{0}")]
    Input(String),
    /// The storage failed. A retry may help.
    #[error("cannot {action} {object}: {reason}")]
    Storage {
        /// What was attempted.
        action: &'static str,
        /// The file or object.
        object: String,
        /// The storage's words.
        reason: String,
    },
    /// S3 is down or overloaded, or its address is wrong.
    #[error("{place} is unavailable: {reason}")]
    Unavailable {
        /// The place.
        place: String,
        /// The words of the server or the system.
        reason: String,
    },
    /// The objects of a message's file cannot be read.
    #[error(transparent)]
    File(#[from] roomkeeper_objects::Error),
    /// Stored bytes are missing or have changed.
    #[error("{object} is damaged: {reason}")]
    Damaged {
        /// The file or object.
        object: String,
        /// What is wrong with it.
        reason: String,
    },
    /// A newer release wrote the backup.
    #[error("{0} was written by a newer release of roomkeeper: install that release")]
    TooNew(String),
    /// The key does not fit the backup.
    #[error("{object} {reason}")]
    Key {
        /// The backup.
        object: String,
        /// How the key differs, and what to do.
        reason: &'static str,
    },
    /// Another process holds the place's lock.
    #[error(
        "another backup or prune is running in {0}: wait for it. If its process was killed, its lock expires after 2 minutes"
    )]
    Locked(String),
    /// This process could not renew its lock in time.
    #[error("the lock of {0} has expired, because the storage or this process stalled: try again")]
    LockLost(String),
    /// The cluster did not deliver its rows. A retry may help.
    #[error("cannot read the cluster: {0}")]
    Cluster(String),
    /// The data directory or the cluster refuses a restore.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The restored rows cannot be written.
    #[error("cannot restore into the data directory: {0}")]
    Restore(String),
    /// The caller cancelled the operation.
    #[error("interrupted")]
    Interrupted,
}

impl Error {
    pub(crate) fn damaged(object: impl Display, reason: impl Display) -> Self {
        Self::Damaged { object: object.to_string(), reason: reason.to_string() }
    }

    pub(crate) fn restore(reason: impl Display) -> Self {
        Self::Restore(reason.to_string())
    }
}

/// Runs work that computes or waits for a disk on a thread for that purpose.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        Err(_) => Err(Error::Interrupted),
    }
}

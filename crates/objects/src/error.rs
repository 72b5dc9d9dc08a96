//! Why an operation on the objects of files failed.

/// Why an operation on the objects of files failed. The messages name the bucket, so they are for operators, not for clients.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The environment, a name or a piece is invalid.
    #[error("{0}")]
    Input(String),
    /// S3 is down or overloaded, or its address is wrong. A retry may help, and a write may have taken effect.
    #[error("{place} is unavailable: {reason}")]
    Unavailable {
        /// The place.
        place: String,
        /// The words of the server or the system.
        reason: String,
    },
    /// S3 refuses the request, usually for its credentials or its bucket. This says nothing about the object.
    #[error("cannot {action} {object}: {reason}")]
    Refused {
        /// What was attempted.
        action: &'static str,
        /// The object or folder.
        object: String,
        /// The server's words.
        reason: String,
    },
    /// S3 has no such object.
    #[error("{0} is missing")]
    Missing(String),
    /// The object's bytes have changed, or belong to another name, position or key.
    #[error("{object} is damaged: {reason}")]
    Damaged {
        /// The object.
        object: String,
        /// What is wrong with it.
        reason: &'static str,
    },
    /// The caller of a sweep could not tell which folders its rows name.
    #[error("cannot tell which files are in use: {0}")]
    Rows(String),
    /// An adopted cluster has written this object after its adoption.
    #[error(
        "{0} was written after the adoption of its cluster, which may still run: end the adoption with `roomkeeper files disown`"
    )]
    StillWritten(String),
    /// The runtime is shutting down.
    #[error("interrupted")]
    Interrupted,
}

impl Error {
    /// Whether the object is missing or damaged, so that neither waiting nor other credentials will help.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        matches!(self, Self::Missing(_) | Self::Damaged { .. })
    }
}

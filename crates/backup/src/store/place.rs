//! Where backups are kept.

use std::fmt;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

use object_store::ObjectStore;
use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;

use super::{BACKUPS, Credentials, Key, LOCKS, PACKS, Repository, s3};
use crate::error::Error;

/// Where backups are kept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    /// A folder of this machine.
    Folder(PathBuf),
    /// `s3://BUCKET/PREFIX`.
    S3 {
        /// The bucket.
        bucket: String,
        /// What the names of all objects begin with. It may be empty.
        prefix: Path,
    },
}

impl FromStr for Place {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        const EXPECTED: &str = "expected a folder, or s3://BUCKET/PREFIX";
        let Some(rest) = text.strip_prefix("s3://") else {
            let is_url = text.contains("://") || text.to_lowercase().starts_with("s3:");
            return if is_url || text.is_empty() {
                Err(EXPECTED.to_owned())
            } else {
                Ok(Self::Folder(text.into()))
            };
        };
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        if bucket.is_empty() || !bucket.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c)) {
            return Err(format!("{EXPECTED}; the address of the server belongs in AWS_ENDPOINT_URL"));
        }
        let prefix = Path::parse(prefix).map_err(|error| error.to_string())?;
        Ok(Self::S3 { bucket: bucket.to_owned(), prefix })
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(folder) => folder.components().as_path().display().fmt(f),
            Self::S3 { bucket, prefix } if prefix.as_ref().is_empty() => write!(f, "s3://{bucket}"),
            Self::S3 { bucket, prefix } => write!(f, "s3://{bucket}/{prefix}"),
        }
    }
}

impl Place {
    /// Creates a folder that is missing. Only its owner may read the backups: they contain the cluster's keys.
    ///
    /// # Errors
    /// It cannot be created.
    pub fn prepare(&self) -> Result<(), Error> {
        let Self::Folder(folder) = self else { return Ok(()) };
        let create = |name: &&str| DirBuilder::new().recursive(true).mode(0o700).create(folder.join(name));
        [BACKUPS, PACKS, LOCKS].iter().try_for_each(create).map_err(|error| self.failed("create", error))
    }

    /// Opens the place. S3 is reached with `http`.
    ///
    /// # Errors
    /// The folder is missing, or the environment lacks something.
    pub fn open(
        &self,
        key: Option<Key>,
        credentials: Credentials,
        http: reqwest::ClientBuilder,
    ) -> Result<Repository, Error> {
        self.open_in(|name| std::env::var(name).ok(), key, credentials, http)
    }

    pub(super) fn open_in(
        &self,
        environment: impl Fn(&str) -> Option<String>,
        key: Option<Key>,
        credentials: Credentials,
        http: reqwest::ClientBuilder,
    ) -> Result<Repository, Error> {
        match self {
            Self::Folder(folder) => {
                folder.read_dir().map_err(|error| self.failed("open", error))?;
                let files =
                    LocalFileSystem::new_with_prefix(folder).map_err(|error| self.failed("open", error))?;
                let repository = Repository::new(Arc::new(files.with_fsync(true)), self.to_string(), key);
                Ok(Repository { folder: Some(folder.clone()), ..repository })
            }
            Self::S3 { bucket, prefix } => {
                let invalid = |why: String| Error::Input(format!("{self}: {why}"));
                let bucket = s3::configure(bucket, credentials, http, environment).map_err(invalid)?;
                let build = |bucket: AmazonS3Builder| -> Result<Arc<dyn ObjectStore>, Error> {
                    let bucket = bucket.build().map_err(|error| invalid(error.to_string()))?;
                    Ok(Arc::new(PrefixStore::new(bucket, prefix.clone())))
                };
                let with_checksums = build(bucket.clone().with_checksum_algorithm(Checksum::SHA256))?;
                Ok(Repository { with_checksums, ..Repository::new(build(bucket)?, self.to_string(), key) })
            }
        }
    }

    fn failed(&self, action: &'static str, error: impl fmt::Display) -> Error {
        Error::Storage { action, object: self.to_string(), reason: error.to_string() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistyped_url_is_not_taken_for_a_folder() {
        for text in ["", "s3:/b", "S3://b", "s3://", "s3://host:9000/b", "s3://b/../c", "https://host/b"] {
            assert!(text.parse::<Place>().is_err(), "{text}");
        }
        for (text, shown) in
            [("s3://b", "s3://b"), ("s3://b/c/d/", "s3://b/c/d"), ("my backups/", "my backups")]
        {
            assert_eq!(text.parse::<Place>().unwrap().to_string(), shown);
        }
    }
}

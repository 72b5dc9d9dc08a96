//! The address of objects in S3.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use object_store::ObjectStore;
use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::path::Path;
use object_store::prefix::PrefixStore;

use crate::s3::{self, Credentials, Usage};

/// `s3://BUCKET/PREFIX`. The prefix may be empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct S3Place {
    bucket: String,
    prefix: Path,
}

/// The objects of a place, named without its prefix.
#[derive(Clone)]
pub struct Bucket {
    /// Writes without checksums, which some providers refuse.
    pub objects: Arc<dyn ObjectStore>,
    /// Writes the same objects with checksums, which Object Lock requires.
    pub with_checksums: Arc<dyn ObjectStore>,
}

impl S3Place {
    /// Parses a setting. `expected` tells the operator which forms that setting accepts.
    ///
    /// # Errors
    /// The text is not an S3 URL with a valid bucket and prefix.
    pub fn parse(text: &str, expected: &str) -> Result<Self, String> {
        let rest = text.strip_prefix("s3://").ok_or(expected)?;
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        if bucket.is_empty() || !bucket.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c)) {
            return Err(format!("{expected}; the address of the server belongs in AWS_ENDPOINT_URL"));
        }
        let prefix = Path::parse(prefix).map_err(|error| error.to_string())?;
        Ok(Self { bucket: bucket.to_owned(), prefix })
    }

    /// Configures the place from the `AWS_` variables of `environment`. Sends no request.
    ///
    /// # Errors
    /// A variable is missing or invalid. The message begins with the place.
    pub fn open(
        &self,
        usage: Usage,
        credentials: Credentials,
        http: reqwest::ClientBuilder,
        environment: impl Fn(&str) -> Option<String>,
    ) -> Result<Bucket, String> {
        let invalid = |why: String| format!("{self}: {why}");
        let builder = s3::configure(&self.bucket, usage, credentials, http, environment).map_err(invalid)?;
        let build = |builder: AmazonS3Builder| -> Result<Arc<dyn ObjectStore>, String> {
            let bucket = builder.build().map_err(|error| invalid(error.to_string()))?;
            Ok(Arc::new(PrefixStore::new(bucket, self.prefix.clone())))
        };
        let with_checksums = build(builder.clone().with_checksum_algorithm(Checksum::SHA256))?;
        Ok(Bucket { objects: build(builder)?, with_checksums })
    }
}

impl FromStr for S3Place {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::parse(text, "expected s3://BUCKET/PREFIX")
    }
}

impl fmt::Display for S3Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s3://{}", self.bucket)?;
        if self.prefix.is_root() { Ok(()) } else { write!(f, "/{}", self.prefix) }
    }
}

//! What clusters that share a place can learn about each other. Stored formats:
//!
//! ```text
//! CLUSTER/heartbeat    decimal seconds: for how long after this write the cluster counts as running
//! CLUSTER/adopter      the id of the cluster that has adopted this one
//! ```

use std::time::{Duration, SystemTime};

use object_store::path::Path;

use crate::error::Error;
use crate::store::{FileStore, parse_name};

const HEARTBEAT: &str = "heartbeat";
const ADOPTER: &str = "adopter";

/// A cluster's latest sign of life.
#[derive(Debug, Clone, Copy)]
pub struct Heartbeat {
    /// By the storage's clock.
    pub time: SystemTime,
    lease: Duration,
}

impl Heartbeat {
    /// For how much longer the cluster counts as running, at this time of the storage's clock.
    #[must_use]
    pub fn remaining(self, now: SystemTime) -> Option<Duration> {
        self.lease.checked_sub(now.duration_since(self.time).unwrap_or_default())
    }
}

/// What a place has below a cluster's id.
#[derive(Debug, Default)]
pub struct ClusterFolder {
    /// Whether it has no object at all.
    pub is_empty: bool,
    /// Releases before format 6 write none.
    pub heartbeat: Option<Heartbeat>,
    /// The cluster that has adopted it last.
    pub adopter: Option<String>,
}

impl FileStore {
    /// Shows for the length of `lease` that a cluster runs. Returns the storage's time.
    ///
    /// # Errors
    /// S3 fails.
    pub async fn write_heartbeat(&self, cluster: &str, lease: Duration) -> Result<SystemTime, Error> {
        let path = parse_name(cluster)?.join(HEARTBEAT);
        self.write(&path, lease.as_secs().to_string().into()).await?;
        Ok(self.head(&path).await?.last_modified.into())
    }

    /// Sets or removes a cluster's adopter.
    ///
    /// # Errors
    /// S3 fails.
    pub async fn set_adopter(&self, cluster: &str, adopter: Option<&str>) -> Result<(), Error> {
        let path = parse_name(cluster)?.join(ADOPTER);
        match adopter {
            Some(adopter) => self.write(&path, adopter.to_owned().into()).await,
            None => self.delete(&path).await,
        }
    }

    /// Reads the top of a cluster's folder.
    ///
    /// # Errors
    /// S3 fails, or the heartbeat is damaged.
    pub async fn cluster_folder(&self, cluster: &str) -> Result<ClusterFolder, Error> {
        let prefix = parse_name(cluster)?;
        let listed = self.bucket.objects.list_with_delimiter(Some(&prefix)).await;
        let listed = listed.map_err(|error| self.failed("list", &prefix, &error))?;
        let is_empty = listed.objects.is_empty() && listed.common_prefixes.is_empty();
        let mut folder = ClusterFolder { is_empty, ..ClusterFolder::default() };
        for object in listed.objects {
            let path = &object.location;
            match path.filename() {
                Some(HEARTBEAT) => {
                    let seconds = self.read_text(path).await?.parse::<u64>();
                    let seconds = seconds.map_err(|_| Error::Damaged {
                        object: self.show(path),
                        reason: "it is not a number",
                    })?;
                    folder.heartbeat = Some(Heartbeat {
                        time: object.last_modified.into(),
                        lease: Duration::from_secs(seconds),
                    });
                }
                Some(ADOPTER) => folder.adopter = Some(self.read_text(path).await?),
                Some(_) | None => {}
            }
        }
        Ok(folder)
    }

    async fn read_text(&self, path: &Path) -> Result<String, Error> {
        Ok(String::from_utf8_lossy(&self.read(path).await?).into_owned())
    }
}

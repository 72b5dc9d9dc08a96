//! What clusters that share a place can learn about each other. Stored formats:
//!
//! ```text
//! CLUSTER/heartbeat          decimal seconds: for how long after this write the cluster counts as running; then ` provisional`, if it is
//! CLUSTER/former-OTHER       empty: the cluster reads objects of the cluster OTHER
//! CLUSTER/0/probe/request    empty: another cluster asks whether this one runs
//! ```

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use object_store::path::Path;

use crate::error::Error;
use crate::store::{FileStore, parse_name};
use crate::sweep::{Listing, MARKER, PROBE};

const HEARTBEAT: &str = "heartbeat";
const PROVISIONAL: &str = " provisional";
const FORMER: &str = "former-";

/// What a heartbeat promises.
#[derive(Debug, Clone, Copy)]
pub struct Lease {
    /// For how long the cluster counts as running.
    pub length: Duration,
    /// Whether it can still return to a release without heartbeats, so that their end proves nothing. Only release 0.6 writes that.
    pub is_provisional: bool,
}

impl Lease {
    fn encode(self) -> String {
        let suffix = if self.is_provisional { PROVISIONAL } else { "" };
        format!("{}{suffix}", self.length.as_secs())
    }

    fn decode(text: &str) -> Option<Self> {
        let seconds = text.strip_suffix(PROVISIONAL).unwrap_or(text).parse().ok()?;
        Some(Self { length: Duration::from_secs(seconds), is_provisional: text.ends_with(PROVISIONAL) })
    }
}

/// A cluster's latest sign of life.
#[derive(Debug, Clone, Copy)]
pub struct Heartbeat {
    /// By the storage's clock.
    pub time: SystemTime,
    /// It begins at that time.
    pub lease: Lease,
}

impl Heartbeat {
    /// For how much longer the cluster counts as running, at this time of the storage's clock.
    #[must_use]
    pub fn remaining(self, now: SystemTime) -> Option<Duration> {
        self.lease.length.checked_sub(now.duration_since(self.time).unwrap_or_default())
    }
}

/// What a place has below a cluster's id.
#[derive(Debug, Default)]
pub struct ClusterFolder {
    /// Whether it has no object at all.
    pub is_empty: bool,
    /// Releases before format 6 write none.
    pub heartbeat: Option<Heartbeat>,
    /// The clusters whose objects it reads.
    pub former: BTreeSet<String>,
}

impl FileStore {
    /// Shows for the length of `lease` that a cluster runs. Returns the storage's time.
    ///
    /// # Errors
    /// S3 fails.
    pub async fn write_heartbeat(&self, cluster: &str, lease: Lease) -> Result<SystemTime, Error> {
        let path = parse_name(cluster)?.join(HEARTBEAT);
        self.write(&path, lease.encode().into()).await?;
        Ok(self.head(&path).await?.last_modified.into())
    }

    /// Shows that a cluster reads the objects of these others.
    ///
    /// # Errors
    /// S3 fails.
    pub async fn add_former(&self, cluster: &str, former: BTreeSet<String>) -> Result<(), Error> {
        if former.is_empty() {
            return Ok(());
        }
        let known = self.cluster_folder(cluster).await?.former;
        for other in former.difference(&known) {
            let path = parse_name(&format!("{cluster}/{FORMER}{other}"))?;
            self.write(&path, Bytes::new()).await?;
        }
        Ok(())
    }

    /// Returns the storage's time since which a cluster is known not to have swept.
    ///
    /// The probe is a folder that no row names, so the sweeps of every release mark and then delete it. After either, it is renewed.
    ///
    /// # Errors
    /// S3 fails.
    pub async fn probe(&self, cluster: &str) -> Result<SystemTime, Error> {
        let folder = parse_name(&format!("{cluster}/0/{PROBE}"))?;
        let request = folder.clone().join("request");
        let marker = folder.clone().join(MARKER);
        let mut has_request = false;
        let mut has_marker = false;
        let mut listing = Listing::new(self, &folder);
        while let Some(object) = listing.next_object().await? {
            has_request |= object.location == request;
            has_marker |= object.location == marker;
        }
        if has_marker || !has_request {
            // In this order, an answered request never looks unanswered.
            self.write(&request, Bytes::new()).await?;
            self.delete(&marker).await?;
        }
        Ok(self.head(&request).await?.last_modified.into())
    }

    /// The names of the folders at the top of the place.
    ///
    /// # Errors
    /// S3 fails.
    pub async fn top_folders(&self) -> Result<Vec<String>, Error> {
        let listed = self.bucket.objects.list_with_delimiter(None).await;
        let listed = listed.map_err(|error| self.failed("list", &Path::default(), &error))?;
        Ok(listed.common_prefixes.iter().map(ToString::to_string).collect())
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
                    let text = self.read_text(path).await?;
                    let lease = Lease::decode(&text).ok_or_else(|| Error::Damaged {
                        object: self.show(path),
                        reason: "it is not a number",
                    })?;
                    folder.heartbeat = Some(Heartbeat { time: object.last_modified.into(), lease });
                }
                Some(name) => folder.former.extend(name.strip_prefix(FORMER).map(str::to_owned)),
                None => {}
            }
        }
        Ok(folder)
    }

    async fn read_text(&self, path: &Path) -> Result<String, Error> {
        Ok(String::from_utf8_lossy(&self.read(path).await?).into_owned())
    }
}

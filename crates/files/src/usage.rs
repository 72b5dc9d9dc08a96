//! Measures the embedded files in the shards that this node owns, for metrics and for `files status`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};
use roomkeeper_cluster::{Node, ReplicaStore};
use roomkeeper_owner::Rooms;
use roomkeeper_room::read;
use roomkeeper_types::ShardId;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::adoption::TABLE;
use crate::readers::Reader;
use crate::sweeper::owned_shards;

const INTERVAL: Duration = Duration::from_secs(5);

/// The settings that change only with a restart.
#[derive(Debug, Clone)]
pub struct FixedSettings {
    /// For how long this node's schedule keeps a backup, if it has one.
    pub backups_kept: Option<Duration>,
}

/// One node's settings and shards, a few seconds ago. It is JSON between nodes too, so later releases can add fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Usage {
    /// The place that it uses. `None`: new files are embedded.
    pub place: Option<String>,
    /// The most bytes of a new file.
    pub max_bytes: u64,
    /// `files.shard_max_bytes`.
    pub shard_max_bytes: u64,
    /// `files.keep_removed`.
    pub keep_removed_s: u64,
    /// As [`FixedSettings::backups_kept`].
    pub backups_kept_s: Option<u64>,
    /// The shards that it owns.
    pub shards: Vec<ShardUsage>,
    /// The clusters for which its latest sweep has kept adopted objects.
    pub readers: Vec<Reader>,
}

/// The embedded files of one shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardUsage {
    /// The shard.
    pub shard: ShardId,
    /// Their bytes, including those that uploads have received.
    pub embedded_bytes: u64,
}

pub(crate) struct Meter {
    node: Node,
    rooms: Arc<Rooms>,
    fixed: FixedSettings,
    readers: watch::Receiver<Vec<Reader>>,
    /// The latest [`Usage`] as JSON.
    published: watch::Sender<Bytes>,
    embedded: Gauge,
    fullest_shard: Gauge,
    shard_max: Gauge,
    disk_reserve: Gauge,
}

impl Meter {
    pub(crate) fn new(
        node: Node,
        rooms: Arc<Rooms>,
        fixed: FixedSettings,
        readers: watch::Receiver<Vec<Reader>>,
        registry: &mut Registry,
    ) -> Self {
        let registry = registry.sub_registry_with_prefix("roomkeeper_files");
        let mut register = |name: &str, help: &str| -> Gauge {
            let gauge: Gauge = Gauge::default();
            registry.register_with_unit(name, help, Unit::Bytes, gauge.clone());
            gauge
        };
        let embedded =
            register("embedded", "Size of the embedded files and uploads in the shards that this node owns");
        let fullest_shard =
            register("fullest_shard", "The most bytes of embedded files in one shard that this node owns");
        let shard_max = register("shard_max", "The setting files.shard_max_bytes");
        let disk_reserve = register(
            "disk_reserve",
            "The free space below which this node's disk stops embedded uploads; 0 if new files go to S3",
        );
        let (published, shown) = watch::channel(Bytes::new());
        node.serve_progress(TABLE, move || shown.borrow().clone());
        let meter =
            Self { node, rooms, fixed, readers, published, embedded, fullest_shard, shard_max, disk_reserve };
        meter.publish(Vec::new());
        meter
    }

    pub(crate) async fn run(self) {
        loop {
            self.publish(self.measure().await);
            sleep(INTERVAL).await;
        }
    }

    async fn measure(&self) -> Vec<ShardUsage> {
        let mut shards = Vec::new();
        for ownership in owned_shards(&self.node) {
            let shard = ownership.shard();
            match self.rooms.reads().read(ownership.store(), read::embedded_bytes::<ReplicaStore>).await {
                Ok(embedded_bytes) => shards.push(ShardUsage { shard, embedded_bytes }),
                Err(error) => tracing::warn!(%shard, %error, "cannot measure embedded files"),
            }
        }
        shards
    }

    fn publish(&self, shards: Vec<ShardUsage>) {
        let settings = self.rooms.config().files;
        let sizes = || shards.iter().map(|shard| shard.embedded_bytes);
        set(&self.embedded, sizes().sum());
        set(&self.fullest_shard, sizes().max().unwrap_or(0));
        set(
            &self.disk_reserve,
            if self.rooms.file_store().is_none() { self.node.upload_reserve() } else { 0 },
        );
        set(&self.shard_max, settings.shard_max_bytes);
        let usage = Usage {
            place: self.rooms.file_store().map(|store| store.place().to_owned()),
            max_bytes: self.rooms.max_file_bytes(),
            shard_max_bytes: settings.shard_max_bytes,
            keep_removed_s: settings.keep_removed.as_secs(),
            backups_kept_s: self.fixed.backups_kept.map(|time| time.as_secs()),
            // A node without shards no longer sweeps.
            readers: if shards.is_empty() { Vec::new() } else { self.readers.borrow().clone() },
            shards,
        };
        self.published.send_replace(serde_json::json!(usage).to_string().into());
    }
}

fn set(gauge: &Gauge, bytes: u64) {
    gauge.set(i64::try_from(bytes).unwrap_or(i64::MAX));
}

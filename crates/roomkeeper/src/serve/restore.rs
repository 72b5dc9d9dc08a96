//! The restore of a backup before a node's first start.

use clap::Args;
use roomkeeper_backup::{BackupId, Error, NewCluster, Place};
use roomkeeper_cluster::{NodeConfig, RestoreDir};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::cli::backups::{Bar, open, place};
use crate::cli::input;
use crate::config::{Config, ConfigError};

/// The flags of a restore.
#[derive(Debug, Args)]
pub(super) struct RestoreArgs {
    /// With --bootstrap and an empty data directory: create the cluster from the newest backup in this folder or s3://BUCKET/PREFIX.
    /// The setting backup.key_file names its key
    #[arg(long, value_name = "PLACE", value_parser = place)]
    restore: Option<Place>,
    /// With --restore: use this backup instead of the newest
    #[arg(long, value_name = "ID", requires = "restore", value_parser = input::value::<BackupId>)]
    backup: Option<BackupId>,
}

impl RestoreArgs {
    pub(super) fn is_given(&self) -> bool {
        self.restore.is_some()
    }

    pub(super) fn validate(&self, config: &Config) -> Result<(), ConfigError> {
        if self.restore.is_some() && !config.cluster.bootstrap {
            let why = "--restore creates a new cluster, so it needs --bootstrap. The other nodes only join that cluster";
            return Err(ConfigError(why.to_owned()));
        }
        Ok(())
    }

    /// Restores the backup, unless the data directory is the result of these same flags.
    pub(super) async fn run(
        &self,
        config: &Config,
        node: &NodeConfig,
        peers: &TcpListener,
        stop: &CancellationToken,
    ) -> Result<(), Error> {
        let Some(place) = &self.restore else { return Ok(()) };
        if let Some(restored) = RestoreDir::restored_from(&node.data_dir)
            && let Some((id, from)) = restored.trim_end().split_once(' ')
            && from == place.to_string()
            && self.backup.is_none_or(|wanted| wanted.to_string() == id)
        {
            tracing::warn!(
                backup = id,
                "--restore is ignored: this node was restored before, and keeps its data"
            );
            return Ok(());
        }
        let repository = open(place, config.backup.key_file.as_deref(), false)?;
        let begin = async {
            let (id, manifest) = repository.choose_to_restore(self.backup).await?;
            Ok::<_, Error>((id, manifest, node.begin_restore(peers, format!("{id} {place}\n")).await?))
        };
        let (id, manifest, dir) = stop.run_until_cancelled(begin).await.ok_or(Error::Interrupted)??;
        tracing::info!(backup = %id, former_cluster = %manifest.cluster, bytes = manifest.bytes(), "restoring");
        let bar = Bar::default();
        let new = NewCluster {
            dir,
            replicas: config.cluster.replicas,
            initial_nodes: config.cluster.initial_nodes,
            erase: roomkeeper_erasure::replay,
        };
        repository.restore(id, &manifest, new, &|at| bar.show(at), stop).await?;
        drop(bar);
        tracing::info!(backup = %id, "restored");
        tracing::warn!(
            "redactions and revoked grants after this backup are undone, and so are erasures after the newest backup: repeat \
             them before you let clients in, erasures with `roomkeeper user erase`"
        );
        Ok(())
    }
}

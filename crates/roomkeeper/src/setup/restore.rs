//! `init --restore` on a machine. The caller restores, and not the service, which may lack access to the backups.

use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;
use std::{fs, io};

use anyhow::{Context, Result};
use nix::unistd::Uid;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::serve::restore::{Origin, RestoreArgs, Restored, mark_unfinished};

/// Restores the backup into the existing data directory of a node that is set up. Its owner gets the files.
pub(super) async fn restore(args: &RestoreArgs, mut config: Config) -> Result<()> {
    config.cluster.bootstrap = true;
    config.cluster.join.clear();
    // Nothing serves clients yet.
    config.advertise.check_client = false;
    let mut node = config.validate()?;
    node.encryption = config.encryption()?;
    let address = config.listen.peer;
    let peers = TcpListener::bind(address)
        .await
        .with_context(|| format!("cannot listen on {address}: stop the node first"))?;
    roomkeeper_net::raise_file_limit().context("cannot raise the limit of open files")?;
    let dir = &config.data_dir;
    let owner = fs::metadata(dir).with_context(|| format!("cannot read {}", dir.display()))?;

    eprintln!("Restoring into {} …", dir.display());
    let restored = args.run(&config, &node, &peers, &CancellationToken::new()).await;
    if restored.is_err() {
        // Otherwise the service would try to join its former cluster, and leave files that stop the next restore.
        mark_unfinished(dir)
            .with_context(|| format!("the restore failed, and {} cannot be written", dir.display()))?;
    }
    if Uid::effective().is_root() && owner.uid() != 0 {
        give_contents(dir, &owner)
            .with_context(|| format!("cannot give {} to the node's user", dir.display()))?;
    }
    let restored = restored.context("nothing was restored, and `init --restore` can be repeated")?;
    let Origin { id, place } =
        Origin::of(dir).with_context(|| format!("{} does not name the restored backup", dir.display()))?;
    println!("The backup {id} from {place} is restored.");
    if let Some(Restored { shards, warnings }) = restored {
        println!("Shards: {}.", shards.get());
        for warning in warnings {
            eprintln!("warning: {warning}");
        }
    }
    if config.backup.place.is_none() {
        eprintln!("warning: this node schedules no backups: set backup.place before other machines join");
    }
    Ok(())
}

/// Follows no links.
fn give_contents(dir: &Path, owner: &fs::Metadata) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            give_contents(&entry.path(), owner)?;
        }
        lchown(entry.path(), Some(owner.uid()), Some(owner.gid()))?;
    }
    Ok(())
}

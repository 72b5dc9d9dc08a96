//! `roomkeeper files …`: shows where files are stored, and adopts those of a former cluster.

mod diagnose;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use indicatif::HumanBytes;
use reqwest::Method;
use roomkeeper_files::{PATH, Reader, Status, Usage, adoption_path};
use roomkeeper_objects::{Credentials, FileStore, S3Place};
use roomkeeper_platform::text::duration_text;
use roomkeeper_tls::Roots;
use roomkeeper_types::{ClusterId, NodeId, ShardId};

pub(crate) use self::diagnose::diagnose_at;
use crate::cli::admin::{AdminArgs, AdminReply};
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, http, input, print};

/// `roomkeeper files`.
#[derive(Debug, Subcommand)]
pub(crate) enum FilesCommand {
    /// Show where new files go, how full each shard is, and the adopted clusters
    Status {
        /// Print one JSON object
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// After a restore: also sweep the former cluster's objects in S3, which deletes all that this cluster does not need
    Adopt {
        /// The former cluster's id, from `roomkeeper files status`
        #[arg(value_name = "CLUSTER-ID", value_parser = input::value::<ClusterId>)]
        id: ClusterId,
        /// Confirm that the former cluster will never run again
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Stop sweeping an adopted cluster's objects
    Disown {
        /// The adopted cluster's id
        #[arg(value_name = "CLUSTER-ID", value_parser = input::value::<ClusterId>)]
        id: ClusterId,
        #[command(flatten)]
        cluster: Cluster,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Cluster {
    #[command(flatten)]
    admin: AdminArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Runs it. Exit code 1: refused, or a node's usage is unknown.
pub(crate) async fn run(command: FilesCommand) -> Result<u8> {
    let (reply, done) = match command {
        FilesCommand::Status { json, cluster: Cluster { admin, connect } } => {
            let status: Status = admin.get(&connect, PATH).await?;
            match json {
                true => print::json(&status)?,
                false => show(&status),
            }
            return Ok(if status.nodes.iter().all(|node| node.usage.is_some()) { FINE } else { NO });
        }
        FilesCommand::Adopt { id, yes, cluster: Cluster { admin, connect } } => {
            ensure!(
                yes,
                "adopting {id} deletes each of its files in S3 that this cluster does not have. A restore drill does not need that. If \
                 that cluster will never run again, pass --yes"
            );
            let status: Status = admin.get(&connect, PATH).await?;
            if !uses_s3(&status) {
                eprintln!(
                    "refused: this cluster has no place in S3, so it knows no files of {id}: set files.place first"
                );
                return Ok(NO);
            }
            let done = format!(
                "Sweeps now include the objects of cluster {id}. Those that this cluster does not need are deleted after files.keep_removed, \
                 or later if another cluster may still use them. `roomkeeper files status` shows that after the next sweep."
            );
            (admin.ask(&connect, Method::PUT, &adoption_path(id)).await?, done)
        }
        FilesCommand::Disown { id, cluster: Cluster { admin, connect } } => {
            let done = format!("Sweeps leave the objects of cluster {id} alone.");
            (admin.ask(&connect, Method::DELETE, &adoption_path(id)).await?, done)
        }
    };
    if let AdminReply::Refused(why) = reply {
        eprintln!("refused: {why}");
        return Ok(NO);
    }
    print::lines(&done);
    Ok(FINE)
}

/// Opens a place with the process's `AWS_` variables, and sends no request. S3's certificate is checked against the system's CAs.
pub(crate) fn open_place(
    place: &str,
    credentials: Credentials,
    credentials_setting: &'static str,
) -> Result<FileStore, roomkeeper_objects::Error> {
    let place: S3Place = place.parse().map_err(roomkeeper_objects::Error::Input)?;
    FileStore::open(&place, credentials, credentials_setting, http(&Roots::default()))
}

fn uses_s3(status: &Status) -> bool {
    status.place.is_some() || usages(status).any(|(_, usage)| usage.place.is_some())
}

/// The former clusters whose objects nobody sweeps, unless this is a drill.
fn unadopted(status: &Status) -> impl Iterator<Item = &ClusterId> {
    status.former.iter().filter(|cluster| uses_s3(status) && !status.adopted.contains(cluster))
}

/// A sentence for each cluster that delays the deletion of adopted objects.
fn delays(status: &Status) -> BTreeSet<String> {
    let readers = usages(status).flat_map(|(_, usage)| &usage.readers);
    readers.filter(|reader| status.adopted.contains(&reader.adopted)).map(delay_text).collect()
}

fn delay_text(reader: &Reader) -> String {
    format!(
        "The removed files of {} stay in S3 until cluster {}, which may still use them, has been silent for {}.",
        reader.adopted,
        reader.cluster,
        duration_text(reader.silence_s as f64 * 1_000.0)
    )
}

/// A shard, as its owner reports it.
struct OwnedShard<'s> {
    embedded_bytes: u64,
    owner: &'s Usage,
}

impl OwnedShard<'_> {
    /// Its part of `files.shard_max_bytes`, rounded down.
    fn percent(&self) -> u64 {
        self.embedded_bytes.saturating_mul(100) / self.owner.shard_max_bytes.max(1)
    }
}

/// The nodes that have answered.
fn usages(status: &Status) -> impl Iterator<Item = (NodeId, &Usage)> {
    status.nodes.iter().filter_map(|node| Some((node.node, node.usage.as_ref()?)))
}

/// Each shard once, although two nodes may report one that has just moved.
fn owned_shards(status: &Status) -> BTreeMap<ShardId, OwnedShard<'_>> {
    let mut shards = BTreeMap::new();
    for (_, owner) in usages(status) {
        for shard in &owner.shards {
            shards.insert(shard.shard, OwnedShard { embedded_bytes: shard.embedded_bytes, owner });
        }
    }
    shards
}

fn show(status: &Status) {
    let mut nodes = print::table(["NODE", "PLACE OF NEW FILES", ">LARGEST FILE"]);
    let without_place =
        if status.place.is_some() { "not the cluster's: run `roomkeeper doctor`" } else { "embedded" };
    for (node, usage) in usages(status) {
        let place = usage.place.as_deref().unwrap_or(without_place);
        nodes.add_row([node.to_string(), place.to_owned(), HumanBytes(usage.max_bytes).to_string()]);
    }
    print::show(&nodes);

    let shards = owned_shards(status);
    let total: u64 = shards.values().map(|shard| shard.embedded_bytes).sum();
    println!(
        "\nEmbedded files take {}, measured in {} of {} shards.",
        HumanBytes(total),
        shards.len(),
        status.shards
    );
    if total > 0 {
        let mut table = print::table(["SHARD", ">EMBEDDED", ">LIMIT", ">USED"]);
        for (id, shard) in shards.iter().filter(|(_, shard)| shard.embedded_bytes > 0) {
            table.add_row([
                id.to_string(),
                HumanBytes(shard.embedded_bytes).to_string(),
                HumanBytes(shard.owner.shard_max_bytes).to_string(),
                format!("{}%", shard.percent()),
            ]);
        }
        print::show(&table);
    }

    println!("\nThis cluster: {}", status.cluster);
    if let Some(place) = &status.place {
        println!("Its place:    {place}");
    }
    for cluster in unadopted(status) {
        println!("Not adopted:  {cluster}");
    }
    for cluster in &status.adopted {
        println!("Adopted:      {cluster}");
    }
    for delay in delays(status) {
        println!("{delay}");
    }
    for node in &status.nodes {
        if let Some(why) = &node.error {
            eprintln!("the usage of {} is unknown: {why}", node.node);
        }
    }
}

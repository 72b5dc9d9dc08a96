//! Trials that time a command of the binary: a backup and its restore, an erasure, and `roomkeeper bench`.

use std::path::Path;

use anyhow::{Context, Result};
use serde_json::Value;
use tokio::time::Instant;

use crate::figures::{Figure, Figures};
use crate::machine::{CpuTimes, peak_mib};
use crate::run::{Run, Settings};
use crate::servers::{Servers, free_addresses};
use crate::systems::{Cluster, Roomkeeper, http};

const MESSAGES: usize = 1_000_000;

pub(crate) async fn backup(program: &Path, servers: &mut Servers, settings: &Settings) -> Result<Figures> {
    let messages = MESSAGES.div_ceil(settings.shrink);
    let run = Run::filled(messages, program, servers, settings).await?;
    let folder = std::path::absolute(servers.path_of("backups"))?;
    let place = folder.display().to_string();
    let create = ["backup", "create", place.as_str()];
    let began = Instant::now();
    run.cluster.command(&create).await?;
    let seconds = began.elapsed().as_secs_f64();
    let bytes = folder_bytes(&folder)? as f64;
    let mut figures = restore(&place, program, settings).await?;

    run.fill(messages / 100).await?;
    run.cluster.command(&create).await?;
    figures.extend([
        (Figure::Messages, messages as f64),
        (Figure::Seconds, seconds),
        (Figure::BackupMegabytes, bytes / 1e6),
        (Figure::GrowthPercent, 100.0 * (folder_bytes(&folder)? as f64 - bytes) / bytes),
    ]);
    let backing_up = async {
        loop {
            tokio::fs::remove_dir_all(&folder).await?;
            run.cluster.command(&create).await?;
        }
    };
    figures.extend(run.chat_during(backing_up).await?);
    Ok(figures)
}

/// From the start of one node until it is ready.
async fn restore(place: &str, program: &Path, settings: &Settings) -> Result<Figures> {
    let mut node = Servers::new(&settings.data)?;
    let addresses = free_addresses(3)?;
    let [client, peer, admin] = addresses.as_chunks::<3>().0[0];
    let flags = format!(
        "serve --config config --data-dir node --listen {client} --listen-peer {peer} --listen-admin {admin} --bootstrap --restore"
    );
    let arguments: Vec<&str> = flags.split(' ').chain([place]).collect();
    let began = Instant::now();
    node.spawn(program, &arguments, "[cluster]\nbootstrap_wait = \"0s\"\n")?;
    let ready = node.wait_until(async || http(client, "GET", "/readyz").await).await;
    ready.with_context(|| format!("the restore failed{}", node.log_tails()))?;
    Ok(Figures::from([
        (Figure::RestoreSeconds, began.elapsed().as_secs_f64()),
        (Figure::PeakMib, peak_mib(&node.pids())?),
    ]))
}

fn folder_bytes(folder: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        bytes += if path.is_dir() { folder_bytes(&path)? } else { path.metadata()?.len() };
    }
    Ok(bytes)
}

pub(crate) async fn erasure(program: &Path, servers: &mut Servers, settings: &Settings) -> Result<Figures> {
    let messages = MESSAGES.div_ceil(settings.shrink);
    let run = Run::filled(messages, program, servers, settings).await?;
    let start = CpuTimes::now(&run.pids)?;
    run.cluster.command(&["user", "erase", "user0", "--yes"]).await?;
    let cpu = CpuTimes::now(&run.pids)?.since(start);
    Ok(Figures::from([
        (Figure::Messages, messages as f64),
        (Figure::Seconds, cpu.seconds),
        (Figure::CpuSeconds, cpu.servers * cpu.seconds),
    ]))
}

/// Runs `roomkeeper bench NAME` with its defaults, and takes `figure` from this field of its report.
pub(crate) async fn bench(
    name: &str,
    (field, figure): (&str, Figure),
    program: &Path,
    servers: &mut Servers,
) -> Result<Figures> {
    let cluster = Roomkeeper::start(program, servers).await?;
    let report: Value = serde_json::from_str(&cluster.command(&["bench", name, "--json", "--keep"]).await?)?;
    let value = report[field].as_f64().with_context(|| format!("`bench {name}` reports no {field}"))?;
    Ok(Figures::from([(figure, value)]))
}

//! Trials that time a command of the binary: a backup and its restore, a move to more shards, an erasure, and `roomkeeper bench`.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use crate::figures::{Figure, Figures};
use crate::machine::{CpuTimes, peak_mib};
use crate::run::{Run, Settings, WARM_UP};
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

/// The script starts both clusters itself.
pub(crate) async fn more_shards(program: &Path, settings: &Settings) -> Result<Figures> {
    let mut script = Command::new("tools/more-shards.py");
    script.env("ROOMKEEPER_BIN", program).arg(format!("--messages={}", MESSAGES.div_ceil(settings.shrink)));
    let output = script.output().await.context("cannot run tools/more-shards.py")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let steps: Value = serde_json::from_slice(&output.stdout)?;
    let seconds = |step: &str| steps[step].as_f64().with_context(|| format!("the step {step} is missing"));
    Ok(Figures::from([
        (Figure::Seconds, seconds("all")?),
        (Figure::BackupSeconds, seconds("backup")?),
        (Figure::RestoreSeconds, seconds("restore")?),
        (Figure::NodesJoinSeconds, seconds("join")?),
    ]))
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
    Ok(Figures::from([(figure, read_bench(&cluster, name, field).await?)]))
}

/// Compares the time clock of the examples with plain messages. The flood comes last, because its compactions would delay the others.
pub(crate) async fn apps(program: &Path, servers: &mut Servers) -> Result<Figures> {
    let cluster = Roomkeeper::start(program, servers).await?;
    cluster.command(&["app", "deploy", "examples/apps/clock.ts"]).await?;
    sleep(WARM_UP).await;
    Ok(Figures::from([
        (Figure::AddedMillis, read_bench(&cluster, "app --duration 3s --window 1", "/slower_ms").await?),
        (Figure::ViewRatio, read_bench(&cluster, "view --duration 5s", "/ratio").await?),
        (Figure::RateRatio, read_bench(&cluster, "app --duration 3s", "/speed_ratio").await?),
    ]))
}

/// `field` is a JSON pointer into the report.
async fn read_bench(cluster: &Roomkeeper, line: &str, field: &str) -> Result<f64> {
    let arguments: Vec<&str> =
        ["bench"].into_iter().chain(line.split(' ')).chain(["--json", "--keep"]).collect();
    let report: Value = serde_json::from_str(&cluster.command(&arguments).await?)?;
    report
        .pointer(field)
        .and_then(Value::as_f64)
        .with_context(|| format!("`bench {line}` reports no {field}"))
}

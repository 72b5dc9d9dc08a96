//! Trials: measurements of Roomkeeper alone, each with its own course.

use anyhow::{Context, Result, anyhow, ensure};
use clap::ValueEnum;
use serde_json::json;

use crate::args::Args;
use crate::figures::{Figure, Figures, Summary};
use crate::results::Results;
use crate::run::Settings;
use crate::servers::Servers;
use crate::table::format_figures;
use crate::{commands, failures, files, neighbour, recovery, scale, search, stored};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Trial {
    /// A new replica of a shard of 200 MB, under chat load
    RebuildSmall,
    /// The same with 2 GB
    RebuildLarge,
    /// Three times the load that the cluster can carry, for --duration
    Overload,
    /// Memory and sockets for 3,000 clients with 20 rooms each
    Clients,
    /// Bytes that an owner sends to other nodes, with 300 and 3,000 members
    LinkBytes,
    /// 50,000 members of one room on five nodes, whose owner is killed
    LargeRoom,
    /// All load on one node's shards, for two minutes
    HotNode,
    /// Another room's latency while one user repeats the most expensive commands, each for a quarter of --duration
    NoisyNeighbour,
    /// The first page of a search in a million messages, beside SQLite, and a chat's latency during searches
    Search,
    /// The same with ten million, and without SQLite
    SearchLarge,
    /// A chat's latency during 10 MiB/s of uploads
    Uploads,
    /// The nodes' memory for a file of 100 MiB in S3
    S3Small,
    /// The same with 1 GiB
    S3Large,
    /// A backup and a restore of a million messages, and a chat's latency during backups
    Backup,
    /// How long writes wait while a million messages move from 4 shards to 16
    MoreShards,
    /// Erasing one of the ten authors of a million messages
    Erasure,
    /// `roomkeeper bench slow`
    Slow,
    /// `roomkeeper bench heartbeats`
    Heartbeats,
    /// `roomkeeper bench cursors`
    Cursors,
    /// `roomkeeper bench pages`
    Pages,
    /// `roomkeeper bench app` and `view`, with the example app clock.ts
    Apps,
    /// Bytes on disk for each of a million messages
    Disk,
    /// The longest wait for an ack when the owner is killed, ten times
    OwnerKilled,
    /// The same with SIGTERM
    OwnerStopped,
    /// The same with SIGSTOP
    OwnerSuspended,
    /// The same when it is cut off from the other nodes; needs root
    OwnerPartitioned,
    /// The time from the start to an ack after all nodes lose power, ten times; needs root
    PowerCut,
    /// The time until 2,000 subscribers of a killed owner resume
    Resumption,
}

/// Runs the trials, and prints and saves each. A failed trial fails the comparison, but only after the others.
pub(crate) async fn measure(args: &Args, settings: &Settings, results: &Results) -> Result<()> {
    let mut failed = Vec::new();
    for &trial in args.trials() {
        let name = trial.to_possible_value().context("a trial has no name")?.get_name().to_owned();
        if results.keeps(&name)? {
            continue;
        }
        match run_turns(trial, args, settings).await {
            Ok(runs) => {
                let median = |&figure: &Figure| Some((figure, Summary::of(&runs, figure)?.median));
                println!(
                    "{name}: {}",
                    format_figures(&runs[0].keys().filter_map(median).collect::<Figures>())
                );
                results.save(&name, &json!({"Roomkeeper": runs}), None)?;
            }
            Err(error) => {
                eprintln!("{name} failed: {error:#}");
                failed.push(name);
            }
        }
    }
    ensure!(failed.is_empty(), "these trials failed: {}", failed.join(", "));
    Ok(())
}

async fn run_turns(trial: Trial, args: &Args, settings: &Settings) -> Result<Vec<Figures>> {
    let mut runs = Vec::new();
    for turn in 1..=args.turns {
        let mut servers = Servers::new(&settings.data)?;
        let figures = run(trial, args, &mut servers, settings)
            .await
            .and_then(|figures| servers.check_running().map(|()| figures))
            .map_err(|error| anyhow!("{error:#}{}", servers.log_tails()))?;
        eprintln!("{trial:?}, turn {turn} of {}: {}", args.turns, format_figures(&figures));
        runs.push(figures);
    }
    Ok(runs)
}

async fn run(trial: Trial, args: &Args, servers: &mut Servers, settings: &Settings) -> Result<Figures> {
    let program = settings.binary.as_path();
    let shrink = settings.shrink as u64;
    match trial {
        Trial::RebuildSmall => recovery::rebuild(200_000_000 / shrink, program, servers, settings).await,
        Trial::RebuildLarge => recovery::rebuild(2_000_000_000 / shrink, program, servers, settings).await,
        Trial::Overload => recovery::overload(program, servers, settings).await,
        Trial::NoisyNeighbour => neighbour::measure(args.noisy_connections, program, servers, settings).await,
        Trial::Clients => scale::clients(program, servers).await,
        Trial::LinkBytes => scale::link_bytes(program, servers).await,
        Trial::LargeRoom => scale::large_room(50_000 / settings.shrink, program, servers).await,
        Trial::HotNode => scale::hot_node(program, servers, settings).await,
        Trial::Search => search::measure(1_000_000, program, servers, settings).await,
        Trial::SearchLarge => search::measure(10_000_000, program, servers, settings).await,
        Trial::Uploads => files::chat_during_uploads(program, servers, settings).await,
        Trial::S3Small => files::in_s3(100, program, servers, settings).await,
        Trial::S3Large => files::in_s3(1_024, program, servers, settings).await,
        Trial::Backup => commands::backup(program, servers, settings).await,
        Trial::MoreShards => commands::more_shards(program, settings).await,
        Trial::Erasure => commands::erasure(program, servers, settings).await,
        Trial::Slow => commands::bench("slow", ("/ratio", Figure::Ratio), program, servers).await,
        Trial::Heartbeats => {
            let share = ("/clients_percent_of_a_core", Figure::HeartbeatPercent);
            commands::bench("heartbeats", share, program, servers).await
        }
        Trial::Cursors => commands::bench("cursors", ("/ratio", Figure::Ratio), program, servers).await,
        Trial::Pages => commands::bench("pages", ("/around_id/ratio", Figure::Ratio), program, servers).await,
        Trial::Apps => commands::apps(program, servers).await,
        Trial::Disk => stored::size_on_disk(program, servers, settings).await,
        Trial::OwnerKilled => failures::measure("kill", 10, program).await,
        Trial::OwnerStopped => failures::measure("drain", 10, program).await,
        Trial::OwnerSuspended => failures::measure("pause", 10, program).await,
        Trial::OwnerPartitioned => failures::measure("partition", 10, program).await,
        Trial::PowerCut => failures::measure("power", 10, program).await,
        Trial::Resumption => failures::measure("sessions", 1, program).await,
    }
}

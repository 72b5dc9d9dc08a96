//! Trials: measurements of Roomkeeper alone, each with its own course.

use std::path::Path;

use anyhow::{Result, anyhow};
use clap::ValueEnum;

use crate::args::Args;
use crate::figures::{Figures, Summary};
use crate::run::Settings;
use crate::servers::Servers;
use crate::table::format_figures;
use crate::{neighbour, recovery, scale};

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
}

/// Runs the trials in turns, and prints the medians of each.
pub(crate) async fn measure(args: &Args, program: &Path, settings: &Settings) -> Result<()> {
    let mut runs = vec![Vec::new(); args.trials.len()];
    for turn in 1..=args.turns {
        for (&trial, runs) in args.trials.iter().zip(&mut runs) {
            let mut servers = Servers::new(&settings.data)?;
            let figures = match trial {
                Trial::RebuildSmall => recovery::rebuild(200_000_000, program, &mut servers, settings).await,
                Trial::RebuildLarge => {
                    recovery::rebuild(2_000_000_000, program, &mut servers, settings).await
                }
                Trial::Overload => recovery::overload(program, &mut servers, settings).await,
                Trial::NoisyNeighbour => {
                    neighbour::measure(args.noisy_connections, program, &mut servers, settings).await
                }
                Trial::Clients => scale::clients(program, &mut servers).await,
                Trial::LinkBytes => scale::link_bytes(program, &mut servers).await,
                Trial::LargeRoom => scale::large_room(program, &mut servers).await,
                Trial::HotNode => scale::hot_node(program, &mut servers, settings).await,
            };
            let figures = figures
                .and_then(|figures| servers.check_running().map(|()| figures))
                .map_err(|error| anyhow!("{error:#}{}", servers.log_tails()))?;
            eprintln!("{trial:?}, turn {turn} of {}: {}", args.turns, format_figures(&figures));
            runs.push(figures);
        }
    }
    for (trial, runs) in args.trials.iter().zip(&runs) {
        let medians = runs[0].keys().filter_map(|&figure| Some((figure, Summary::of(runs, figure)?.median)));
        println!("{trial:?}: {}", format_figures(&medians.collect::<Figures>()));
    }
    Ok(())
}

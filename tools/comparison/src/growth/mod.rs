//! How Roomkeeper's cost grows with one dimension of its load. Each size runs on a new cluster, and each series becomes a [`plot`].

mod plot;
mod scenarios;

use std::path::Path;

use anyhow::{Context, Result, anyhow};
use clap::ValueEnum;

use crate::args::Args;
use crate::figures::Figure::{self, *};
use crate::figures::{Figures, Summary};
use crate::run::{Run, Settings};
use crate::servers::Servers;
use crate::systems::Roomkeeper;
use crate::table::format_figures;
use plot::Panel;

/// The dimension that grows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Series {
    /// Rooms that 500 sessions publish to in rotation
    Rooms,
    /// Subscribers of one room, spread over all nodes
    Subscribers,
    /// Connections that publish, on four nodes
    Connections,
    /// Stored messages
    Messages,
}

impl Series {
    fn name(self) -> &'static str {
        match self {
            Self::Rooms => "rooms",
            Self::Subscribers => "subscribers",
            Self::Connections => "connections",
            Self::Messages => "messages",
        }
    }

    fn default_sizes(self) -> &'static [usize] {
        match self {
            Self::Rooms => &[10, 1_000, 10_000, 100_000],
            Self::Subscribers => &[10, 100, 1_000, 10_000],
            Self::Connections => &[1_000, 5_000, 15_000],
            Self::Messages => &[1_000_000, 5_000_000, 20_000_000],
        }
    }

    fn panels(self) -> &'static [(&'static str, Figure)] {
        const CPU: (&str, Figure) = ("CPU µs per message", CpuMicros);
        const MEMORY: (&str, Figure) = ("Memory of a node, MiB", NodeMib);
        match self {
            Self::Rooms | Self::Connections => &[CPU, MEMORY],
            Self::Subscribers => &[("CPU µs per delivery", CpuMicros), MEMORY],
            Self::Messages => &[
                CPU,
                MEMORY,
                ("Restart after a kill, s", RestartSeconds),
                ("Filling a new node, 1,000 messages/s", FillThousands),
            ],
        }
    }
}

/// Measures the series that the command line names, and writes a plot of each, with `source` below it.
pub(crate) async fn measure(args: &Args, program: &Path, settings: &Settings, source: &str) -> Result<()> {
    let folder = args.plots.as_ref().unwrap_or(&args.data);
    std::fs::create_dir_all(folder).context("--plots: cannot create the folder")?;
    for &series in &args.growth {
        let sizes = if args.sizes.is_empty() { series.default_sizes() } else { &args.sizes };
        let mut runs = vec![Vec::new(); sizes.len()];
        for turn in 1..=args.turns {
            for (&size, runs) in sizes.iter().zip(&mut runs) {
                eprint!("{size} {}, turn {turn} of {}: ", series.name(), args.turns);
                let figures = run(program, series, size, settings).await?;
                eprintln!("{}", format_figures(&figures));
                runs.push(figures);
            }
        }
        let panel = |&(title, figure): &(&'static str, Figure)| {
            let medians = runs.iter().map(|runs| Some(Summary::of(runs, figure)?.median));
            Ok(Panel { title, values: medians.collect::<Option<_>>().context("a figure is missing")? })
        };
        let panels = series.panels().iter().map(panel).collect::<Result<Vec<_>>>()?;
        let path = folder.join(format!("{}.svg", series.name()));
        std::fs::write(&path, plot::render(series.name(), sizes, &panels, source))
            .with_context(|| format!("--plots: cannot write {path:?}"))?;
        println!("{}", path.display());
    }
    Ok(())
}

async fn run(program: &Path, series: Series, size: usize, settings: &Settings) -> Result<Figures> {
    let mut servers = Servers::new(&settings.data)?;
    let measured = async {
        let mut run = Run::<Roomkeeper>::new(program, &mut servers, settings).await?;
        let figures = match series {
            Series::Rooms => run.rooms(size).await,
            Series::Subscribers => run.subscribers(size).await,
            Series::Connections => run.connections(size, &mut servers).await,
            Series::Messages => run.messages(size, &mut servers).await,
        };
        servers.check_running().and(figures)
    };
    measured.await.map_err(|error| anyhow!("{error:#}{}", servers.log_tails()))
}

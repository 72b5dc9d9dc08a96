//! `roomkeeper bench …`: runs a benchmark of `roomkeeper_bench` and prints the report.

use std::time::Duration;

use anyhow::Result;
use clap::Args;
use roomkeeper_bench::suite::{self, Benchmark, Target};

use crate::cli::{ConnectArgs, admin_url};

/// Timeout for reading a node's metrics.
const METRICS_TIMEOUT: Duration = Duration::from_secs(10);

/// `roomkeeper bench`.
#[derive(Debug, Args)]
pub(crate) struct BenchArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    benchmark: Benchmark,
}

pub(crate) async fn run(BenchArgs { connect, benchmark }: BenchArgs) -> Result<()> {
    let (map, config) = connect.all_nodes().await?;
    let admin = connect.operator(METRICS_TIMEOUT).await?;
    let target = Target { map, config, admin, metrics_url: |address| admin_url(address, "/metrics") };
    let outcome = suite::run(target, benchmark).await?;
    for (room, error) in outcome.leftover_rooms {
        eprintln!("cannot delete room {room}: {error}");
    }
    outcome.report?.iter().for_each(|line| println!("{line}"));
    Ok(())
}

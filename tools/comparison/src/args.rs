//! The command line.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, RangedU64ValueParser};
use clap::{Parser, ValueEnum};

use crate::growth::Series;
use crate::rows::{ROWS, Row};
use crate::trials::Trial;

pub(crate) const NOISY_CONNECTIONS: usize = 1_000;

/// Runs Roomkeeper, NATS JetStream and Redis in turns on this machine, and prints and saves the figures. docs/benchmarks.md has the method.
#[derive(Debug, Parser)]
pub(crate) struct Args {
    /// Rows to run, comma-separated [default: all, unless --trials is given]
    #[arg(long, value_name = "ROW,…", value_delimiter = ',', value_parser = row_names())]
    rows: Vec<String>,
    /// Length of each measurement
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_duration)]
    pub(crate) duration: Duration,
    /// Runs of each system in each row
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub(crate) turns: u32,
    /// The Roomkeeper binary to measure
    #[arg(long, value_name = "FILE", default_value = "target/release/roomkeeper")]
    pub(crate) binary: PathBuf,
    /// Compare with this Roomkeeper binary instead of JetStream and Redis
    #[arg(long, value_name = "FILE")]
    pub(crate) against: Option<PathBuf>,
    /// Keep the load of this row running on Roomkeeper until Ctrl-C, and print the nodes' pids for a profiler
    #[arg(long, value_name = "ROW", value_parser = row_names(), conflicts_with_all = ["rows", "against", "turns", "duration"])]
    pub(crate) hold: Option<String>,
    /// Instead of the table, plot how Roomkeeper's cost grows with these, comma-separated
    #[arg(long, value_name = "SERIES,…", value_delimiter = ',', conflicts_with_all = ["rows", "against", "hold"])]
    pub(crate) growth: Vec<Series>,
    /// Trials of Roomkeeper alone, comma-separated [default: all, unless --rows or --against is given]
    #[arg(long, value_name = "TRIAL,…", value_delimiter = ',', conflicts_with_all = ["against", "hold", "growth"])]
    trials: Vec<Trial>,
    /// Divide the stored data of the row files and of the trials search…, s3…, disk, backup, erasure and rebuild…, and the members of large-room, by this, for a short run
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = RangedU64ValueParser::<usize>::new().range(1..=10_000))]
    pub(crate) shrink: usize,
    /// The connections that the user of the trial noisy-neighbour may open to each node, and does
    #[arg(long, value_name = "N", default_value_t = NOISY_CONNECTIONS, value_parser = RangedU64ValueParser::<usize>::new().range(1..=16_384))]
    pub(crate) noisy_connections: usize,
    /// Instead of the table, measure the users of a team chat with the TypeScript SDK, TLS and tokens
    #[arg(long, conflicts_with_all = ["rows", "hold", "growth", "trials", "text"])]
    pub(crate) real_users: bool,
    /// With --real-users: time a killed node and a rolling restart, instead of the costs and the capacity
    #[arg(long, requires = "real_users", conflicts_with_all = ["rows", "hold", "growth", "trials", "text"])]
    pub(crate) failover: bool,
    /// Flags for --real-users, such as `--users 200`; `--real-users -- --help` lists them
    #[arg(last = true, value_name = "FLAGS")]
    pub(crate) load_flags: Vec<String>,
    /// Run a part of a trial's crowd, which this JSON describes
    #[arg(long, hide = true)]
    pub(crate) members: Option<String>,
    /// The sizes for --growth, instead of each series' own
    #[arg(long, value_name = "N,…", value_delimiter = ',', requires = "growth", conflicts_with_all = ["rows", "against", "hold"], value_parser = RangedU64ValueParser::<usize>::new().range(1..))]
    pub(crate) sizes: Vec<usize>,
    /// Folder for the plots of --growth; the manual's is docs/growth [default: that of --data]
    #[arg(long, value_name = "DIR")]
    pub(crate) plots: Option<PathBuf>,
    /// Chat logs with one message per line [default: generated text]
    #[arg(long, value_name = "FILE", num_args = 1..)]
    pub(crate) text: Vec<PathBuf>,
    /// The result file; the manual's is docs/benchmarks.jsonl [default: results.jsonl in --data]
    #[arg(long, value_name = "FILE")]
    pub(crate) results: Option<PathBuf>,
    /// Skip the rows and trials that the result file has with the same commit, build, machine, load and text
    #[arg(long, conflicts_with_all = ["against", "hold", "growth"])]
    pub(crate) resume: bool,
    /// How the binary was built [default: from the name of its folder]
    #[arg(long, value_parser = ["profile-guided", "release", "profiling", "debug"])]
    pub(crate) build: Option<String>,
    /// Folder for the servers' data, on the disk to measure; each run removes its own
    #[arg(long, value_name = "DIR", default_value = "target/comparison")]
    pub(crate) data: PathBuf,
    /// The NATS server; `make compare` provides 2.15
    #[arg(long, value_name = "FILE", env = "NATS_SERVER", default_value = "nats-server")]
    pub(crate) nats_server: PathBuf,
    /// The Redis server
    #[arg(long, value_name = "FILE", env = "REDIS_SERVER", default_value = "redis-server")]
    pub(crate) redis_server: PathBuf,
    /// The launcher of ejabberd, which then takes turns in --real-users; `make compare` provides Debian's
    #[arg(long, value_name = "FILE", env = "EJABBERD")]
    pub(crate) ejabberd: Option<PathBuf>,
    /// Node.js, for --real-users
    #[arg(long, value_name = "FILE", env = "NODE", default_value = "node")]
    pub(crate) node: PathBuf,
}

impl Args {
    /// The chosen rows, in the table's order.
    pub(crate) fn rows(&self) -> Vec<&'static Row> {
        let chosen: Vec<&str> = self.rows.iter().chain(&self.hold).map(String::as_str).collect();
        let takes_all = chosen.is_empty() && self.trials.is_empty();
        ROWS.iter().filter(|row| takes_all || chosen.contains(&row.name)).collect()
    }

    pub(crate) fn trials(&self) -> &[Trial] {
        let takes_all = self.trials.is_empty() && self.rows.is_empty() && self.against.is_none();
        if takes_all { Trial::value_variants() } else { &self.trials }
    }
}

fn row_names() -> PossibleValuesParser {
    PossibleValuesParser::new(ROWS.iter().map(|row| row.name))
}

fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    let allowed = Duration::from_secs(1)..=Duration::from_secs(3600);
    let duration = humantime::parse_duration(text).ok().filter(|duration| allowed.contains(duration));
    duration.ok_or("expected a time from 1s to 1h, for example 10s")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_refused_without_a_growth_series() {
        let parse = |line: &str| Args::try_parse_from(line.split(' '));
        assert_eq!(parse("comparison --growth rooms --sizes 1,20").unwrap().sizes, [1, 20]);
        for line in ["comparison --sizes 1", "comparison --rows chat --sizes 1"] {
            assert!(parse(line).unwrap_err().to_string().contains("--sizes"), "{line}");
        }
    }
}

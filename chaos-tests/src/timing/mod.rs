//! How long clients wait: the failure figures of `docs/benchmarks.md`, as a client sees them.
//!
//! Each part stands by itself: its own cluster, its own number of trials. Nothing is judged but what a client
//! counts: acks, refusals, deliveries.

mod load;
mod outage;
mod power;
mod probes;
mod sessions;

use std::fmt;
use std::time::Duration;

use anyhow::Result;
use roomkeeper_bench::times::Times;

use crate::cluster::Setup;
use crate::disk::DiskKind;
use crate::machine::{Machine, Need};

/// Nodes of every cluster that is timed.
const NODES: usize = 3;

/// A part of the timing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Part {
    /// `kill -9` of an owner.
    Kill,
    /// SIGSTOP of an owner.
    Pause,
    /// An owner cut off from the other nodes.
    Partition,
    /// SIGTERM of an owner.
    Drain,
    /// A power cut of all nodes at once.
    Power,
    /// As much as goes in, for a while, and no fault.
    Load,
    /// `kill -9` of an owner with 2,000 subscribers.
    Sessions,
}

impl Part {
    /// All, in the order of the table.
    pub const ALL: [Self; 7] =
        [Self::Kill, Self::Pause, Self::Partition, Self::Drain, Self::Power, Self::Load, Self::Sessions];

    /// Trials, unless others are asked for. Of the load it is its seconds.
    #[must_use]
    pub const fn trials(self) -> usize {
        match self {
            Self::Kill => 30,
            Self::Pause | Self::Partition | Self::Drain => 10,
            Self::Power => 20,
            Self::Load => 60,
            Self::Sessions => 1,
        }
    }

    fn needs(self) -> &'static [Need] {
        match self {
            Self::Partition => &[Need::Partitions],
            Self::Power => &[Need::PowerCuts],
            _ => &[],
        }
    }

    fn setup(self) -> Setup {
        let disk = if self == Self::Power { DiskKind::Image { mib: 1024 } } else { DiskKind::Folder };
        Setup { bridged: self == Self::Partition, disk, ..Setup::plain(NODES).with_production_timers() }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Kill => "kill -9 of an owner",
            Self::Pause => "pause of an owner",
            Self::Partition => "partition of an owner",
            Self::Drain => "drain of an owner",
            Self::Power => "power cut of all nodes",
            Self::Load => "full load",
            Self::Sessions => "sessions of a killed owner",
        })
    }
}

/// Runs one part and answers its rows of the table; `None` with a line printed where this machine cannot.
///
/// # Errors
/// The cluster does not start, or does not recover from a fault at all.
pub async fn run(part: Part, trials: usize, seed: u64, machine: &Machine) -> Result<Option<Vec<Row>>> {
    if let Some(why) = machine.refuses(part.needs()) {
        println!("{part}: skipped, {why}");
        return Ok(None);
    }
    println!("{part}: {trials} {}", if part == Part::Load { "seconds" } else { "trials" });
    let rows = match part {
        Part::Kill | Part::Pause | Part::Partition | Part::Drain => {
            outage::run(part, part.setup(), trials, seed).await
        }
        Part::Power => power::run(part.setup(), trials).await,
        Part::Load => load::run(part.setup(), trials).await,
        Part::Sessions => sessions::run(part.setup(), trials).await,
    }?;
    rows.iter().for_each(|row| println!("  {row}"));
    Ok(Some(rows))
}

/// What was promised, where something was.
#[derive(Debug, Clone, Copy, Default)]
pub struct Limits {
    /// Of the median.
    pub median: Option<Duration>,
    /// Of the 90th percentile.
    pub p90: Option<Duration>,
    /// Of all.
    pub max: Option<Duration>,
}

/// A row of the table.
#[derive(Debug, Clone)]
pub enum Row {
    /// Durations.
    Times {
        /// Of what.
        what: String,
        /// What was measured.
        times: Times,
        /// What was promised.
        limits: Limits,
    },
    /// A count.
    Count {
        /// Of what.
        what: String,
        /// What was counted.
        count: u64,
        /// The total, where that is informative.
        of: Option<u64>,
        /// What it has to be, where something was promised.
        wanted: Option<u64>,
    },
}

impl Row {
    /// Whether what was promised was kept, and something was measured at all.
    #[must_use]
    pub fn is_kept(&self) -> bool {
        match self {
            Self::Times { times, limits, .. } => {
                // In whole milliseconds, as they are told.
                let within = |percent, limit: Option<Duration>| {
                    let time = times.percentile(percent).map(|time| time.as_millis());
                    time.is_some_and(|time| limit.is_none_or(|limit| time <= limit.as_millis()))
                };
                within(50.0, limits.median) && within(90.0, limits.p90) && within(100.0, limits.max)
            }
            Self::Count { count, wanted, .. } => wanted.is_none_or(|wanted| *count == wanted),
        }
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Times { what, times, limits } => {
                write!(f, "{what}: n = {}", times.count())?;
                for (name, percent, limit) in
                    [("median", 50.0, limits.median), ("p90", 90.0, limits.p90), ("max", 100.0, limits.max)]
                {
                    match times.percentile(percent) {
                        Some(time) => write!(f, ", {name} {} ms", time.as_millis())?,
                        None => write!(f, ", {name} -")?,
                    }
                    if let Some(limit) = limit {
                        write!(f, " [{}]", limit.as_millis())?;
                    }
                }
            }
            Self::Count { what, count, of, wanted } => {
                write!(f, "{what}: {count}")?;
                if let Some(of) = of {
                    write!(f, " of {of}")?;
                }
                if let Some(wanted) = wanted {
                    write!(f, " [{wanted}]")?;
                }
            }
        }
        f.write_str(if self.is_kept() { "" } else { "   MISSED" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_over_its_limit_or_without_measurement_is_missed() {
        let row = |measured: &[u64]| {
            let (what, mut times) = ("gap".to_owned(), Times::default());
            measured.iter().for_each(|ms| times.record(Duration::from_millis(*ms)));
            Row::Times {
                what,
                times,
                limits: Limits { max: Some(Duration::from_millis(3)), ..Limits::default() },
            }
        };
        assert!(row(&[1, 2, 3]).is_kept());
        assert!(!row(&[1, 2, 4]).is_kept());
        assert!(!row(&[]).is_kept());
        assert!(row(&[1, 2, 4]).to_string().ends_with("max 4 ms [3]   MISSED"));
    }
}

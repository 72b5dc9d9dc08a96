//! What runs measure, and the statistics over them.

use std::collections::BTreeMap;

use serde::Serialize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Figure {
    /// Acks per second; in a fan-out, deliveries.
    PerSecond,
    /// CPU time of all servers per ack; in a fan-out, per delivery.
    CpuMicros,
    /// The work of all servers, in the same way.
    DiskBytes,
    SystemCalls,
    ContextSwitches,
    Allocations,
    /// The bytes that all threads write to disk, divided by those of the Raft log's thread.
    WriteAmplification,
    P50Millis,
    P99Millis,
    MaxMillis,
    /// The rate after the first tenth of a run, divided by the rate during it.
    Sustained,
    Disconnects,
    Reconnects,
    /// CPU use of one idle node, in percent of a core.
    IdlePercent,
    /// Growth of the servers' resident memory per connection.
    ConnectionKib,
    /// The average resident memory of a server.
    NodeMib,
    /// The time from killing a node until it is ready again.
    RestartSeconds,
    /// Thousands of stored messages that a new node receives per second.
    FillThousands,
    ShardMegabytes,
    /// The time from starting a new node until it has replaced a replica.
    RebuildSeconds,
    Snapshots,
    /// The resident memory of the largest server before a rebuild, or after a third of an overload.
    EarlyMib,
    /// The most that it reached afterwards.
    PeakMib,
    /// The rate under overload, divided by the best rate without.
    ShareOfBest,
    /// The time from the end of a load to its last ack.
    DrainSeconds,
    P50BeforeMillis,
    /// The p99 without a noisy neighbour, and the factor by which the neighbour raises it.
    P99BeforeMillis,
    P99Growth,
    /// The rounds of its habit that the neighbour completed, and its commands that a limit refused.
    Served,
    Refused,
    OwnerChanges,
    /// Sockets that the servers opened besides those of their clients.
    AddedSockets,
    /// Bytes that an owner sends to other nodes for a message or a signal, and their growth with ten times the members.
    MessageBytes,
    MessageGrowth,
    SignalBytes,
    SignalGrowth,
    /// The time until all members have joined.
    JoinSeconds,
    /// The time until a message has reached all members.
    DeliverySeconds,
    /// The time from a kill until all members are back, and have a new message.
    RejoinSeconds,
    /// The load of the busiest node, divided by the mean.
    PeakToMean,
    /// The size of all files.
    FileMib,
    UploadMibPerSecond,
    DownloadMibPerSecond,
    /// The time to the first page for a common and an absent word, before any filter exists.
    ColdCommonMillis,
    ColdAbsentMillis,
    /// The time to the first page for the absent word, after all nodes were killed and started again.
    RestartedAbsentMillis,
    /// The time to the first page with all filters, for a common, an absent and a rare word.
    CommonMillis,
    RareMillis,
    AbsentMillis,
    SqliteCommonMillis,
    SqliteRareMillis,
    SqliteAbsentMillis,
    /// The CPU time of indexing all messages.
    SqliteIndexSeconds,
    /// Per stored message: SQLite's index, the servers' filters, and the growth of their resident memory during the first searches.
    SqliteIndexBytes,
    FilterBytes,
    ResidentBytes,
    /// The time of a trial's command, and the CPU time that all servers need for it or for a cold search.
    Seconds,
    CpuSeconds,
    BackupSeconds,
    BackupMegabytes,
    /// The growth of a backup's folder after 1% more messages.
    GrowthPercent,
    RestoreSeconds,
    /// The time until the other nodes of a restored cluster have joined, and have their replicas.
    NodesJoinSeconds,
    /// The result of a `roomkeeper bench` that compares two cases.
    Ratio,
    /// An app against plain messages: the ratio of the rates, the added median time to an ack, and the ratio of a view's p99.
    RateRatio,
    AddedMillis,
    ViewRatio,
    /// The size of one replica's tables, per message.
    StoredBytes,
    /// The CPU use that heartbeats add over all nodes, in percent of a core.
    HeartbeatPercent,
    /// Messages that were sent and acknowledged, including the warm-up's.
    Messages,
    ServerCores,
    ClientCores,
    OtherCores,
}

/// The results of one run.
pub(crate) type Figures = BTreeMap<Figure, f64>;

/// The smallest value that this percentage of the values does not exceed.
pub(crate) fn percentile<T: Copy>(sorted: &[T], percent: usize) -> Option<T> {
    sorted.get((sorted.len() * percent).div_ceil(100).checked_sub(1)?).copied()
}

/// One figure over several runs.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Summary {
    pub(crate) min: f64,
    pub(crate) median: f64,
    pub(crate) max: f64,
}

impl Summary {
    /// `None`: no run has the figure.
    pub(crate) fn of(runs: &[Figures], figure: Figure) -> Option<Self> {
        Self::of_values(runs.iter().filter_map(|run| run.get(&figure).copied()))
    }

    pub(crate) fn of_values(values: impl Iterator<Item = f64>) -> Option<Self> {
        let mut values: Vec<f64> = values.collect();
        values.sort_by(f64::total_cmp);
        let (min, max) = (*values.first()?, *values.last()?);
        Some(Self { min, median: values[(values.len() - 1) / 2].midpoint(values[values.len() / 2]), max })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentile_is_the_nearest_rank() {
        let values: Vec<u32> = (1..=150).collect();
        assert_eq!(
            [50, 99, 100].map(|percent| percentile(&values, percent)),
            [Some(75), Some(149), Some(150)]
        );
        assert_eq!(percentile::<u32>(&[], 99), None);
    }

    #[test]
    fn median_of_an_even_count_lies_between_the_middle_runs() {
        let runs = [9.0, 1.0, 2.0, 4.0].map(|value| Figures::from([(Figure::PerSecond, value)]));
        assert_eq!(Summary::of(&runs, Figure::PerSecond), Some(Summary { min: 1.0, median: 3.0, max: 9.0 }));
        assert_eq!(Summary::of(&runs[..3], Figure::PerSecond).unwrap().median, 2.0);
        assert_eq!(Summary::of(&runs, Figure::Reconnects), None);
    }
}

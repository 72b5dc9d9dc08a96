//! The recent round trips of pings and pauses of this process, for `roomkeeper doctor`. Pure: the time is an argument.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use roomkeeper_types::NodeId;
use tokio::time::Instant;

/// Older round trips are forgotten.
const ROUND_TRIPS_FOR: Duration = Duration::from_secs(10);
/// Older pauses are forgotten.
const PAUSES_FOR: Duration = Duration::from_secs(60);
/// A shorter delay is ordinary scheduling.
const PAUSE_MIN: Duration = Duration::from_millis(50);

/// The round trips of the pings to one node that were answered in the last ten seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RoundTrip {
    /// The other node.
    pub node: NodeId,
    /// Their median.
    pub median: Duration,
    /// Their 90th percentile.
    pub p90: Duration,
    /// The time since the last answer.
    pub age: Duration,
}

/// The times of 50 ms or more for which this process did not run, and which ended in the last minute.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Pauses {
    /// Their number.
    pub count: usize,
    /// Their sum.
    pub total: Duration,
    /// The longest one.
    pub longest: Duration,
}

/// Durations with the time at which each ended, oldest first.
#[derive(Debug, Default)]
struct Samples(VecDeque<(Instant, Duration)>);

impl Samples {
    fn forget(&mut self, older_than: Duration, now: Instant) {
        let old = self.0.partition_point(|(at, _)| now - *at > older_than);
        self.0.drain(..old);
    }

    fn sorted(&self) -> Vec<Duration> {
        let mut times: Vec<Duration> = self.0.iter().map(|(_, time)| *time).collect();
        times.sort_unstable();
        times
    }
}

/// Bounded by time: there is at most one sample per ping, or per [`PAUSE_MIN`].
#[derive(Debug, Default)]
pub(crate) struct Recent {
    round_trips: BTreeMap<NodeId, Samples>,
    pauses: Samples,
}

impl Recent {
    pub(crate) fn pong(&mut self, node: NodeId, sent: Instant, now: Instant) {
        self.forget(now);
        self.round_trips.entry(node).or_default().0.push_back((now, now - sent));
    }

    /// The ping thread woke `delay` too late.
    pub(crate) fn woke(&mut self, delay: Duration, now: Instant) {
        if delay >= PAUSE_MIN {
            self.forget(now);
            self.pauses.0.push_back((now, delay));
        }
    }

    pub(crate) fn round_trips(&mut self, now: Instant) -> Vec<RoundTrip> {
        self.forget(now);
        let summarize = |(node, samples): (&NodeId, &Samples)| {
            let times = samples.sorted();
            let age = samples.0.back().map_or(ROUND_TRIPS_FOR, |(at, _)| now - *at);
            RoundTrip { node: *node, median: times[times.len() / 2], p90: times[times.len() * 9 / 10], age }
        };
        self.round_trips.iter().map(summarize).collect()
    }

    pub(crate) fn pauses(&mut self, now: Instant) -> Pauses {
        self.forget(now);
        let times = self.pauses.sorted();
        Pauses {
            count: times.len(),
            total: times.iter().sum(),
            longest: times.last().copied().unwrap_or_default(),
        }
    }

    fn forget(&mut self, now: Instant) {
        self.pauses.forget(PAUSES_FOR, now);
        self.round_trips.retain(|_, samples| {
            samples.forget(ROUND_TRIPS_FOR, now);
            !samples.0.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_and_pauses_are_summarized_until_they_are_old() {
        let (mut recent, start, ms) = (Recent::default(), Instant::now(), Duration::from_millis);
        for number in 1..=20 {
            recent.pong(NodeId(2), start, start + ms(number));
        }
        [49, 50, 700].into_iter().for_each(|delay| recent.woke(ms(delay), start + ms(1_000)));
        let expected = RoundTrip { node: NodeId(2), median: ms(11), p90: ms(19), age: ms(980) };
        assert_eq!(recent.round_trips(start + ms(1_000)), [expected]);
        assert_eq!(recent.round_trips(start + ms(11_000)), []);
        assert_eq!(recent.pauses(start + ms(61_000)), Pauses { count: 2, total: ms(750), longest: ms(700) });
        assert_eq!(recent.pauses(start + ms(61_001)), Pauses::default());
    }
}

//! Decides when a node sweeps each shard, without I/O.
//!
//! Each shard has a fixed time in every interval, and those times are evenly spread. Nothing is stored, so a shard is also due until this
//! process has swept it once. Restarts therefore add sweeps, and never skip one.

use std::time::Duration;

use roomkeeper_net::{Backoff, Jitter};
use roomkeeper_types::{ShardCount, ShardId, Timestamp};

/// The pauses after failed sweeps.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(60), Duration::from_secs(3_600), Jitter::None);

/// A shard's last sweep on this node.
#[derive(Debug, Clone)]
enum Last {
    Never,
    Succeeded { begun: Timestamp },
    Failed { ended: Timestamp, retries: u32, error: String },
}

pub(crate) struct Schedule {
    /// By shard.
    last: Vec<Last>,
}

impl Schedule {
    pub(crate) fn new(shards: ShardCount) -> Self {
        Self { last: vec![Last::Never; shards.get() as usize] }
    }

    /// A clock that is set back makes a shard due, instead of delaying it.
    pub(crate) fn is_due(&self, shard: ShardId, now: Timestamp, every: Duration) -> bool {
        match &self.last[shard.0 as usize] {
            Last::Never => true,
            Last::Succeeded { begun } => self.round(shard, *begun, every) != self.round(shard, now, every),
            Last::Failed { ended, retries, .. } => {
                let pause = BACKOFF.pause_after(*retries);
                Duration::from_millis(now.millis().abs_diff(ended.millis())) >= every.min(pause)
            }
        }
    }

    /// A number that grows by one at each of the shard's times.
    fn round(&self, shard: ShardId, time: Timestamp, every: Duration) -> u128 {
        let interval = every.as_millis().max(1);
        let shift = interval * u128::from(shard.0) / self.last.len() as u128;
        (u128::from(time.millis()) + shift) / interval
    }

    pub(crate) fn record_success(&mut self, shard: ShardId, begun: Timestamp) {
        self.last[shard.0 as usize] = Last::Succeeded { begun };
    }

    pub(crate) fn record_failure(&mut self, shard: ShardId, ended: Timestamp, error: String) {
        let last = &mut self.last[shard.0 as usize];
        let retries = match last {
            Last::Failed { retries, .. } => retries.saturating_add(1),
            Last::Never | Last::Succeeded { .. } => 0,
        };
        *last = Last::Failed { ended, retries, error };
    }

    /// Why the shard's last sweep failed, if it did.
    pub(crate) fn error(&self, shard: ShardId) -> Option<&str> {
        match &self.last[shard.0 as usize] {
            Last::Failed { error, .. } => Some(error),
            Last::Never | Last::Succeeded { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(24 * 3_600);

    fn minute(number: u64) -> Timestamp {
        Timestamp(number * 60_000)
    }

    #[test]
    fn shards_are_swept_after_a_start_and_then_evenly_spread() {
        let shards = ShardCount::new(3).unwrap();
        let mut schedule = Schedule::new(shards);
        let mut sweeps = Vec::new();
        for hour in 1..=40 {
            let now = minute(hour * 60);
            for shard in shards.iter() {
                if schedule.is_due(shard, now, DAY) {
                    schedule.record_success(shard, now);
                    sweeps.push((hour, shard.0));
                }
            }
        }
        assert_eq!(sweeps, [(1, 0), (1, 1), (1, 2), (8, 2), (16, 1), (24, 0), (32, 2), (40, 1)]);
    }

    #[test]
    fn failed_sweep_is_repeated_after_growing_pauses_until_it_succeeds() {
        let shard = ShardId(0);
        let mut schedule = Schedule::new(ShardCount::new(1).unwrap());
        let mut attempts = Vec::new();
        for number in 0..200 {
            if schedule.is_due(shard, minute(number), DAY) {
                schedule.record_failure(shard, minute(number), "refused".to_owned());
                attempts.push(number);
            }
        }
        assert_eq!(attempts, [0, 1, 3, 7, 15, 31, 63, 123, 183]);
        assert!(schedule.is_due(shard, minute(184), Duration::from_secs(60)));
        assert_eq!(schedule.error(shard), Some("refused"));
        schedule.record_success(shard, minute(200));
        assert_eq!(schedule.error(shard), None);
    }
}

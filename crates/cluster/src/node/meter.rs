//! Measures this node's load by sampling its counters once a second.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use roomkeeper_net::shared_tick;
use roomkeeper_planner::{Disk, Load, Report};
use roomkeeper_types::{ReplicaId, ShardId};
use tokio::time::Instant;

use crate::disk::space::free_and_usable;
use crate::node::Shared;
use crate::observer::Audience;
use crate::shard::traffic::MEMORY;

/// How often the counters are checked.
const INTERVAL: Duration = Duration::from_secs(1);

/// Measures this node's load until it stops.
pub(crate) async fn measure_load(shared: Arc<Shared>) {
    let mut meter = Meter::default();
    loop {
        let disk = measure_disk(&shared).await;
        let clients = *shared.loads.own_clients.lock();
        let report = Report { disk, clients, ..meter.measure(&shared) };
        shared.loads.learn(shared.identity.node, report);
        let nodes = shared.meta.state();
        shared.loads.retain(|node| nodes.nodes.contains_key(&node));
        shared_tick(INTERVAL).await;
    }
}

/// `None` if the disk does not tell.
async fn measure_disk(shared: &Shared) -> Option<Disk> {
    let path = shared.dir.path().to_owned();
    let (free_bytes, total_bytes) =
        tokio::task::spawn_blocking(move || free_and_usable(&path)).await.ok()?.ok()?;
    let sizes = shared.shards.all().into_iter().filter_map(|local| {
        let bytes = local.group.store().table_bytes().ok()?;
        (bytes > 0).then_some((local.shard, bytes))
    });
    Some(Disk { total_bytes, free_bytes, replica_bytes: sizes.collect() })
}

/// The averages so far.
#[derive(Default)]
struct Meter {
    at: Option<Instant>,
    traffic: BTreeMap<ReplicaId, [Rate; 2]>,
    deliveries: BTreeMap<ShardId, Rate>,
}

impl Meter {
    fn measure(&mut self, shared: &Shared) -> Report {
        let now = Instant::now();
        let passed = self.at.replace(now).map(|before| now - before);
        let mut loads: BTreeMap<ShardId, Load> = BTreeMap::new();
        let mut traffic = std::mem::take(&mut self.traffic);
        let held: BTreeSet<ShardId> = shared.table.held().iter().map(|held| held.shard()).collect();
        for local in shared.shards.all() {
            let replica = local.group.replica();
            let [mut messages, mut bytes] = traffic.remove(&replica).unwrap_or_default();
            messages.observe(local.traffic.messages.load(Ordering::Relaxed), passed);
            bytes.observe(local.traffic.bytes.load(Ordering::Relaxed), passed);
            if held.contains(&local.shard) {
                let load = loads.entry(local.shard).or_default();
                (load.messages_per_s, load.bytes_per_s) = (messages.per_s(), bytes.per_s());
            }
            self.traffic.insert(replica, [messages, bytes]);
        }
        let mut deliveries = std::mem::take(&mut self.deliveries);
        for (shard, audience) in shared.observer.audiences() {
            let Audience { subscribers, deliveries: counted } = audience;
            let mut rate = deliveries.remove(&shard).unwrap_or_default();
            rate.observe(counted, passed);
            let load = loads.entry(shard).or_default();
            (load.deliveries_per_s, load.subscribers) = (rate.per_s(), subscribers);
            self.deliveries.insert(shard, rate);
        }
        Report::new(loads, &held)
    }
}

/// The average growth of a counter, newer growth counting more.
#[derive(Debug, Clone, Copy, Default)]
struct Rate {
    counted: u64,
    per_s: f64,
}

impl Rate {
    /// The counter stands at `counted`, `passed` after the last poll; the first poll only notes where it stands.
    fn observe(&mut self, counted: u64, passed: Option<Duration>) {
        let grown = counted.saturating_sub(self.counted);
        self.counted = counted;
        if let Some(seconds) = passed.map(|passed| passed.as_secs_f64()).filter(|seconds| *seconds > 0.0) {
            let share = 1.0 - (-seconds / MEMORY.as_secs_f64()).exp();
            self.per_s += share * (grown as f64 / seconds - self.per_s);
        }
    }

    /// In whole numbers.
    fn per_s(self) -> u64 {
        // Saturates, and is never negative.
        self.per_s.round() as u64
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use roomkeeper_room::{Effect, Item, Payload, PayloadKind};
    use roomkeeper_types::{Epoch, LifeId, MessageId, Offset, Timestamp, Via};

    use super::*;
    use crate::shard::traffic::Traffic;

    /// The rate after the counter grew by `growth` each second.
    fn after(growth: &[u64]) -> u64 {
        let mut rate = Rate::default();
        let mut counted = 1_000_000;
        rate.observe(counted, None);
        for grown in growth {
            counted += grown;
            rate.observe(counted, Some(INTERVAL));
        }
        rate.per_s()
    }

    #[test]
    fn messages_that_are_replayed_are_no_load() {
        let payload = Payload { kind: PayloadKind::Json, bytes: Bytes::from_static(b"12345") };
        let item = Item {
            offset: Offset(1),
            epoch: Epoch(1),
            time: Timestamp(1),
            id: MessageId::generate(),
            from: "ann".parse().unwrap(),
            sent: None,
            payload,
            via: Via::Client,
        };
        let (room, life) = ("a".parse().unwrap(), LifeId { shard: ShardId(0), index: 1, ordinal: 0 });
        let effects = [Effect::Appended { room, life, items: Arc::new([item]) }];
        let traffic = Traffic::default();
        traffic.applied(&effects, MEMORY + INTERVAL);
        assert_eq!(traffic.messages.load(Ordering::Relaxed), 0);
        traffic.applied(&effects, INTERVAL);
        assert_eq!(traffic.messages.load(Ordering::Relaxed), 1);
        assert_eq!(traffic.bytes.load(Ordering::Relaxed), 5);
    }

    #[test]
    fn rate_follows_the_counter_within_seconds() {
        assert_eq!(after(&[]), 0, "what was counted before the first look is not of this second");
        assert_eq!(after(&[1_000; 60]), 998);
        let risen = after(&[1_000; 10]);
        assert!((620..650).contains(&risen), "{risen}");
        let fallen = after(&[&[1_000; 60][..], &[0; 10]].concat());
        assert!((350..380).contains(&fallen), "{fallen}");
        assert_eq!(after(&[&[1_000; 60][..], &[0; 100]].concat()), 0);
    }

    #[test]
    fn rate_of_uneven_looks_is_the_same() {
        let mut rate = Rate::default();
        for (counted, millis) in [(0, 0), (500, 500), (3_500, 3_000), (3_600, 100), (3_600, 0)] {
            rate.observe(counted, Some(Duration::from_millis(millis)));
        }
        let even = after(&[1_000, 1_000, 1_000, 600]);
        assert!(rate.per_s().abs_diff(even) < 40, "{} and {even}", rate.per_s());
    }

    #[test]
    fn counter_that_begins_anew_counts_for_nothing_once() {
        let mut rate = Rate::default();
        rate.observe(1_000_000, None);
        rate.observe(5, Some(INTERVAL));
        assert_eq!(rate.per_s(), 0);
        rate.observe(105, Some(INTERVAL));
        assert_eq!(rate.per_s(), 10);
    }
}

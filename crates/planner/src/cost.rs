//! Load figures, and their estimated CPU cost.

use std::ops::AddAssign;

use roomkeeper_protocol::admin::NodeLoad;
use serde::{Deserialize, Serialize};

/// The load of a node or a shard, averaged over about ten seconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    /// Messages stored a second.
    pub messages_per_s: u64,
    /// Bytes of their payloads a second.
    pub bytes_per_s: u64,
    /// Messages handed to subscribers a second, each counted for each of them.
    pub deliveries_per_s: u64,
    /// Subscribers, now.
    pub subscribers: u64,
}

/// The cost of storing one message a second: 25 to 30 µs over three nodes.
pub(crate) const MESSAGE_COST: u64 = 10;

impl Load {
    /// Roughly what it costs: microseconds of a core per second, by `docs/benchmarks.md`. Only good for comparing.
    pub(crate) fn cost(&self) -> u64 {
        let parts = [
            self.messages_per_s.saturating_mul(MESSAGE_COST),
            // Copied, hashed, synced and sent to two replicas.
            self.bytes_per_s >> 10,
            // 1.3 to 2.3 million a second on two cores.
            self.deliveries_per_s,
            // Heartbeats and pings.
            self.subscribers.saturating_mul(10),
        ];
        parts.into_iter().fold(0, u64::saturating_add)
    }

    /// The cost without that of idle subscribers, which are no reason to move a shard.
    pub(crate) fn traffic_cost(&self) -> u64 {
        Self { subscribers: 0, ..*self }.cost()
    }
}

impl From<NodeLoad> for Load {
    fn from(load: NodeLoad) -> Self {
        let NodeLoad { messages_per_s, bytes_per_s, deliveries_per_s, subscribers, age_ms: _ } = load;
        Self { messages_per_s, bytes_per_s, deliveries_per_s, subscribers }
    }
}

impl AddAssign for Load {
    fn add_assign(&mut self, other: Self) {
        self.messages_per_s = self.messages_per_s.saturating_add(other.messages_per_s);
        self.bytes_per_s = self.bytes_per_s.saturating_add(other.bytes_per_s);
        self.deliveries_per_s = self.deliveries_per_s.saturating_add(other.deliveries_per_s);
        self.subscribers = self.subscribers.saturating_add(other.subscribers);
    }
}

//! How long publishes take, by the node that owns their rooms: a slow owner is waited for at every other node.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use roomkeeper_fair::RwLock;
use roomkeeper_telemetry::{Histogram, Times, Trace};
use roomkeeper_types::NodeId;

/// Who answered a command, or was asked last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServedBy {
    /// This node owns the room.
    Here,
    /// Another one does.
    Other(NodeId),
    /// No owner was found in time.
    Nobody,
}

impl ServedBy {
    /// Names the owner in a publish's trace, if it is another node.
    pub fn note_in(self, trace: &Trace) {
        if let Self::Other(node) = self {
            trace.set("roomkeeper.owner", node);
        }
    }
}

/// A histogram for each owner. What this node owns itself is counted without a lock.
#[derive(Debug, Clone)]
pub(crate) struct PublishTimes(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    me: NodeId,
    bounds: &'static [Duration],
    here: Histogram,
    nobody: Histogram,
    others: RwLock<BTreeMap<NodeId, Histogram>>,
}

impl PublishTimes {
    /// At node `me`, with these upper bounds.
    pub(crate) fn new(me: NodeId, bounds: &'static [Duration]) -> Self {
        let (here, nobody) = (Histogram::new(bounds), Histogram::new(bounds));
        Self(Arc::new(Inner { me, bounds, here, nobody, others: RwLock::default() }))
    }

    /// The times of rooms that this node owns.
    pub(crate) fn here(&self) -> Times {
        self.0.here.read()
    }

    /// Counts a publish that took so long.
    pub(crate) fn observe(&self, by: ServedBy, time: Duration) {
        let Inner { bounds, here, nobody, others, .. } = &*self.0;
        match by {
            ServedBy::Here => here.observe(time),
            ServedBy::Nobody => nobody.observe(time),
            ServedBy::Other(node) => {
                if let Some(known) = others.read().get(&node) {
                    return known.observe(time);
                }
                others.write().entry(node).or_insert_with(|| Histogram::new(bounds)).observe(time);
            }
        }
    }
}

impl EncodeMetric for PublishTimes {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> Result<(), fmt::Error> {
        let Inner { me, here, nobody, others, .. } = &*self.0;
        here.encode(encoder.encode_family(&[("owner", me.to_string())])?)?;
        nobody.encode(encoder.encode_family(&[("owner", "none")])?)?;
        for (node, times) in &*others.read() {
            times.encode(encoder.encode_family(&[("owner", node.to_string())])?)?;
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}

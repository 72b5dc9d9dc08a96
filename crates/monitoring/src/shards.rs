//! The metrics of single shards. Only a shard's owner has them, so each metric has one series for each shard in the whole cluster.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Unit;
use roomkeeper_cluster::{Node, ShardUsage};

pub(crate) struct OfShards(pub(crate) Node);

impl fmt::Debug for OfShards {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OfShards")
    }
}

impl Collector for OfShards {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let owned = owned_usage(&self.0);
        let mut gauge = |name: &str, help: &str, unit: Option<&Unit>, value: fn(&ShardUsage) -> u64| {
            let mut family = encoder.encode_descriptor(name, help, unit, MetricType::Gauge)?;
            owned.iter().try_for_each(|usage| {
                family.encode_family(&[("shard", usage.shard.to_string())])?.encode_gauge(&value(usage))
            })
        };
        let help = "Messages stored a second in each shard that this node owns, averaged over about 10 s";
        gauge("messages_per_second", help, None, |usage| usage.messages_per_s)?;
        let help = "Messages that this node delivers a second from each shard that it owns, averaged over about 10 s";
        gauge("deliveries_per_second", help, None, |usage| usage.deliveries_per_s)?;
        let help = "Subscribers at this node of each shard that it owns";
        gauge("subscribers", help, None, |usage| usage.subscribers)?;
        let help = "Size on disk of each shard that this node owns, without unflushed rows and the Raft log";
        gauge("size", help, Some(&Unit::Bytes), |usage| usage.size_bytes)
    }
}

/// The load and size of the shards that this node owns.
pub(crate) fn owned_usage(node: &Node) -> Vec<ShardUsage> {
    let mut usage = node.shard_usage();
    usage.retain(|usage| usage.owner == node.identity().node);
    usage
}

//! The metrics of search.

use std::fmt;
use std::sync::Arc;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;

use super::cache::FilterCache;

pub(super) struct OfFilters(pub(super) Arc<FilterCache>);

impl fmt::Debug for OfFilters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OfFilters")
    }
}

impl Collector for OfFilters {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let help = "Memory of the filters that speed up searches in the rooms that this node owns";
        let mut gauge = encoder.encode_descriptor("filter_bytes", help, None, MetricType::Gauge)?;
        gauge.encode_gauge(&self.0.bytes())
    }
}

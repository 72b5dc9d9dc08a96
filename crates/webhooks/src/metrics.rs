//! The metrics of this node's webhooks.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Unit;

use crate::progress::{Failures, Progress};
use crate::supervisor::Running;

pub(crate) struct Metrics(pub(crate) Running);

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Metrics")
    }
}

impl Collector for Metrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut all = self.0.progress();
        if all.is_empty() {
            // Like every other metric, these exist on every node. Prometheus drops an empty label.
            all.insert(String::new(), Progress::default());
        }
        let all: Vec<_> = all.iter().map(|(name, progress)| (("webhook", name.as_str()), progress)).collect();

        let help = "Items in rooms owned by this node that a webhook has not delivered yet";
        let mut family = encoder.encode_descriptor("lag_items", help, None, MetricType::Gauge)?;
        for (name, progress) in &all {
            family.encode_family(&[*name])?.encode_gauge(&progress.lag_items)?;
        }
        let help = "Age of the oldest item that a webhook has not delivered yet";
        let mut family = encoder.encode_descriptor("lag", help, Some(&Unit::Seconds), MetricType::Gauge)?;
        for (name, progress) in &all {
            family.encode_family(&[*name])?.encode_gauge(&(progress.lag_ms as f64 / 1_000.0))?;
        }
        let help = "Items that a webhook's receiver has accepted";
        let mut family = encoder.encode_descriptor("delivered_items", help, None, MetricType::Counter)?;
        for (name, progress) in &all {
            family
                .encode_family(&[*name])?
                .encode_counter::<NoLabelSet, _, u64>(&progress.delivered, None)?;
        }
        let help =
            "Items that retention, a skip or a room's deletion removed before a webhook delivered them";
        let mut family = encoder.encode_descriptor("missed_items", help, None, MetricType::Counter)?;
        for (name, progress) in &all {
            family.encode_family(&[*name])?.encode_counter::<NoLabelSet, _, u64>(&progress.missed, None)?;
        }
        let help = "Failed attempts of a webhook: a status other than 2xx, a timeout, the network, or this node's storage";
        let mut family = encoder.encode_descriptor("failures", help, None, MetricType::Counter)?;
        for (name, progress) in &all {
            let Failures { status, timeout, network, storage } = progress.failures;
            for (reason, count) in
                [("status", status), ("timeout", timeout), ("network", network), ("storage", storage)]
            {
                family
                    .encode_family(&[*name, ("reason", reason)])?
                    .encode_counter::<NoLabelSet, _, u64>(&count, None)?;
            }
        }
        Ok(())
    }
}

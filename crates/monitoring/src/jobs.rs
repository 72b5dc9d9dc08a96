//! The metrics of background jobs. Their label is `kind`, because Prometheus reserves `job`.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Unit;
use roomkeeper_telemetry::{JobRegistry, JobStatus};

#[derive(Debug)]
pub(crate) struct OfJobs(pub(crate) JobRegistry);

impl Collector for OfJobs {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let jobs = self.0.statuses();
        let mut gauge = |name: &str, help: &str, value: fn(&JobStatus) -> i64| {
            let mut family =
                encoder.encode_descriptor(name, help, Some(&Unit::Seconds), MetricType::Gauge)?;
            jobs.iter().try_for_each(|job| {
                family
                    .encode_family(&[("kind", job.kind.label()), ("name", &job.name)])?
                    .encode_gauge(&value(job))
            })
        };
        gauge(
            "failing",
            "For how long a background job has been failing on this node; 0 if it works",
            |job| job.failing_for_s as i64,
        )?;
        gauge(
            "success_age",
            "Age of a background job's last success on this node; -1 if it had none since the node started",
            |job| job.success_age_s.map_or(-1, |age| age as i64),
        )
    }
}

//! A histogram of times without a lock: prometheus-client's own takes one for each time.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;

/// Upper bounds for the time of a disk write or another step of a publish.
pub static TIME_BOUNDS: [Duration; 13] = [
    Duration::from_micros(100),
    Duration::from_micros(250),
    Duration::from_micros(500),
    Duration::from_millis(1),
    Duration::from_micros(2_500),
    Duration::from_millis(5),
    Duration::from_millis(10),
    Duration::from_millis(25),
    Duration::from_millis(50),
    Duration::from_millis(100),
    Duration::from_millis(250),
    Duration::from_secs(1),
    Duration::from_secs(5),
];

/// How often times were in which range. Clones share their counts; the default has [`TIME_BOUNDS`].
#[derive(Debug, Clone)]
pub struct Histogram(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// Upper bounds, inclusive, ascending.
    bounds: &'static [Duration],
    /// One for each bound, and one for what is above the last.
    counts: Box<[AtomicU64]>,
    /// Microseconds: 64 bits of them are half a million years.
    sum_us: AtomicU64,
}

impl Histogram {
    /// A histogram with these upper bounds, inclusive and ascending.
    pub fn new(bounds: &'static [Duration]) -> Self {
        let counts = (0..=bounds.len()).map(|_| AtomicU64::new(0)).collect();
        Self(Arc::new(Inner { bounds, counts, sum_us: AtomicU64::new(0) }))
    }

    /// Counts a time: two atomic additions.
    pub fn observe(&self, time: Duration) {
        let Inner { bounds, counts, sum_us } = &*self.0;
        let range = bounds.partition_point(|bound| *bound < time);
        // There is one more range than bounds.
        counts[range].fetch_add(1, Ordering::Relaxed);
        sum_us.fetch_add(u64::try_from(time.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// The counts so far.
    #[must_use]
    pub fn read(&self) -> Times {
        let Inner { bounds, counts, sum_us } = &*self.0;
        Times {
            bounds,
            counts: counts.iter().map(|count| count.load(Ordering::Relaxed)).collect(),
            sum: Duration::from_micros(sum_us.load(Ordering::Relaxed)),
        }
    }
}

impl Default for Histogram {
    fn default() -> Self {
        Self::new(&TIME_BOUNDS)
    }
}

/// A [`Histogram`] at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Times {
    bounds: &'static [Duration],
    counts: Vec<u64>,
    sum: Duration,
}

impl Times {
    /// The times that were counted after an earlier reading of the same histogram.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let counts = self.counts.iter().zip(&earlier.counts).map(|(now, then)| now.saturating_sub(*then));
        Self { bounds: self.bounds, counts: counts.collect(), sum: self.sum.saturating_sub(earlier.sum) }
    }

    /// The number of times.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The number of times in the ranges above `bound`.
    #[must_use]
    pub fn count_above(&self, bound: Duration) -> u64 {
        self.counts.iter().skip(self.bounds.partition_point(|upper| *upper <= bound)).sum()
    }

    /// Their mean; zero without any.
    #[must_use]
    pub fn mean(&self) -> Duration {
        self.sum.div_f64(self.count().max(1) as f64)
    }

    /// Writes them as a Prometheus histogram.
    ///
    /// # Errors
    /// Those of the encoder.
    pub fn encode(&self, mut encoder: MetricEncoder<'_>) -> Result<(), fmt::Error> {
        let ends = self.bounds.iter().map(Duration::as_secs_f64).chain([f64::INFINITY]);
        let buckets: Vec<_> = ends.zip(self.counts.iter().copied()).collect();
        encoder.encode_histogram::<NoLabelSet>(self.sum.as_secs_f64(), self.count(), &buckets, None)
    }
}

impl EncodeMetric for Histogram {
    fn encode(&self, encoder: MetricEncoder<'_>) -> Result<(), fmt::Error> {
        self.read().encode(encoder)
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::prometheus_text::encode;
    use prometheus_client::registry::Registry;

    use super::*;

    #[test]
    fn histogram_counts_a_time_in_every_range_that_ends_above_it() {
        static BOUNDS: [Duration; 2] = [Duration::from_millis(1), Duration::from_millis(250)];
        let histogram = Histogram::new(&BOUNDS);
        for ms in [1, 2, 250, 251, 3_000] {
            histogram.observe(Duration::from_millis(ms));
        }
        let mut registry = Registry::default();
        registry.register("t", "Times", histogram);
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        let samples: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).collect();
        let expected = [
            "t_bucket{le=\"0.001\"} 1",
            "t_bucket{le=\"0.25\"} 3",
            "t_bucket{le=\"+Inf\"} 5",
            "t_sum 3.504",
            "t_count 5",
        ];
        assert_eq!(samples, expected);
    }

    #[test]
    fn difference_of_two_readings_has_only_the_later_times() {
        let (histogram, ms) = (Histogram::default(), Duration::from_millis);
        histogram.observe(ms(9_000));
        let earlier = histogram.read();
        assert_eq!(earlier.since(&earlier).mean(), Duration::ZERO);
        [50, 250, 300].into_iter().for_each(|time| histogram.observe(ms(time)));
        let later = histogram.read().since(&earlier);
        assert_eq!((later.count(), later.mean(), later.count_above(ms(250))), (3, ms(200), 1));
    }
}

//! The metrics of limits. The label `subject` has one value for each limit that an operator has set, so at most 1,000.

use std::fmt;
use std::sync::Arc;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;

use super::ledger::{Ledger, Totals};
use super::rules::{Limit, Subject};
use super::stored::Sizes;

pub(super) struct OfLimits {
    pub(super) ledger: Arc<Ledger>,
    pub(super) sizes: Arc<Sizes>,
}

/// One limit at this node.
struct Row {
    subject: String,
    limit: Limit,
    totals: Totals,
    bytes: Option<u64>,
}

impl fmt::Debug for OfLimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OfLimits")
    }
}

impl OfLimits {
    fn rows(&self) -> Vec<Row> {
        let ledger = &self.ledger;
        let rules = ledger.rules.load();
        let of_each = rules.limits.get(&Subject::OwnRooms).map(|limit| Row {
            subject: Subject::OwnRooms.to_string(),
            limit: *limit,
            totals: ledger.own_rooms(),
            bytes: None,
        });
        let named = rules.named().map(|named| Row {
            subject: named.subject.to_string(),
            limit: named.limit,
            totals: Totals {
                messages: ledger.read(&named.messages, |account| account.messages).unwrap_or(0),
                refused: named.sum(|id| ledger.read(id, |account| account.refused).unwrap_or(0)),
            },
            bytes: named.bytes.prefix().and_then(|prefix| self.sizes.latest(prefix)),
        });
        of_each.into_iter().chain(named).collect()
    }
}

impl Collector for OfLimits {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let rows = self.rows();
        let mut family = |name: &str, help: &str, kind: MetricType, value: fn(&Row) -> Option<u64>| {
            let mut family = encoder.encode_descriptor(name, help, None, kind)?;
            rows.iter().try_for_each(|row| {
                let Some(value) = value(row) else { return Ok(()) };
                let labels = [("subject", row.subject.as_str())];
                let mut sample = family.encode_family(&labels)?;
                match kind {
                    MetricType::Counter => sample.encode_counter::<NoLabelSet, _, u64>(&value, None),
                    _ => sample.encode_gauge(&value),
                }
            })
        };
        let help = "Messages that a limit has admitted to rooms owned here, by the label `subject`";
        family("messages", help, MetricType::Counter, |row| Some(row.totals.messages))?;
        let help = "Publishes that a limit has refused in rooms owned here, by the label `subject`";
        family("refused", help, MetricType::Counter, |row| Some(row.totals.refused))?;
        let help = "Bytes that the label `subject` stores in rooms owned here. Its limit applies to the sum over all nodes";
        family("stored_bytes", help, MetricType::Gauge, |row| row.bytes)?;
        let help = "The bytes that the label `subject` may store in the whole cluster";
        family("allowed_bytes", help, MetricType::Gauge, |row| row.limit.bytes.map(u64::from))?;
        let help = "The messages a second that the label `subject` may publish in the whole cluster";
        family("allowed_messages_per_second", help, MetricType::Gauge, |row| {
            row.limit.messages_per_second.map(|rate| rate.get().into())
        })?;

        let fullest = self.ledger.top_own_rooms(1, |account| account.estimate());
        let help = "Bytes in the own rooms of the user who stores the most, among those who have published here lately";
        encoder
            .encode_descriptor("fullest_own_rooms_bytes", help, None, MetricType::Gauge)?
            .encode_gauge(&fullest.first().map_or(0, |(_, bytes)| *bytes))
    }
}

//! The load report that a node sends to the others.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use roomkeeper_consensus::versioned::{self, DecodeError, Fields};
use roomkeeper_types::ShardId;
use serde::{Deserialize, Serialize};

use crate::cost::Load;

const VERSION: u8 = 1;

/// What a node has to do.
///
/// On the wire: a version byte, then postcard. A node that does not know the version ignores the report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// All of it.
    pub total: Load,
    /// The shards that it owns and that have anything to do.
    pub shards: BTreeMap<ShardId, Load>,
    /// Sent behind the other fields.
    #[serde(skip)]
    pub disk: Option<Disk>,
    /// Sent behind `disk`.
    #[serde(skip)]
    pub clients: Option<Clients>,
}

/// The clients of a node that any other node could serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clients {
    /// Their number.
    pub count: u32,
    /// Drawn at each start of the node.
    pub process: u64,
}

/// The file system of a node's data directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disk {
    /// Its size.
    pub total_bytes: u64,
    /// The space that the node can still use.
    pub free_bytes: u64,
    /// The size of each replica that has flushed rows.
    pub replica_bytes: BTreeMap<ShardId, u64>,
}

impl Disk {
    /// The used part, from 0 to 1, after adding these bytes.
    pub(crate) fn usage_with(&self, bytes: u64) -> f64 {
        1.0 - self.free_bytes.saturating_sub(bytes) as f64 / self.total_bytes.max(1) as f64
    }
}

impl Report {
    /// A report of these loads. Only shards in `held` are listed one by one.
    pub fn new(mut shards: BTreeMap<ShardId, Load>, held: &BTreeSet<ShardId>) -> Self {
        let mut total = Load::default();
        shards.values().for_each(|load| total += *load);
        shards.retain(|shard, load| *load != Load::default() && held.contains(shard));
        Self { total, shards, disk: None, clients: None }
    }

    /// The version byte, then postcard.
    pub fn encode(&self) -> Bytes {
        match (&self.disk, &self.clients) {
            (Some(disk), Some(clients)) => versioned::encode(VERSION, &(self, disk, clients)),
            (Some(disk), None) => versioned::encode(VERSION, &(self, disk)),
            (None, _) => versioned::encode(VERSION, self),
        }
    }

    /// Reads the output of [`Self::encode`].
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut fields = Fields::of(VERSION, bytes)?;
        let mut report: Self = fields.read()?;
        report.disk = fields.added()?;
        report.clients = fields.added()?;
        fields.end().map(|()| report)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_tells_all_there_is_and_the_own_shards_by_themselves() {
        let busy = Load { messages_per_s: 300, bytes_per_s: 20, deliveries_per_s: 9, subscribers: 2 };
        let relayed = Load { deliveries_per_s: 50, subscribers: 1, ..Load::default() };
        let loads = [(0, busy), (1, Load::default()), (2, relayed)];
        let loads = loads.into_iter().map(|(shard, load)| (ShardId(shard), load)).collect();
        let report = Report::new(loads, &BTreeSet::from([0, 1].map(ShardId)));
        assert_eq!(report.total, Load { deliveries_per_s: 59, subscribers: 3, ..busy });
        assert_eq!(report.shards, BTreeMap::from([(ShardId(0), busy)]));
        assert_eq!(Report::decode(&report.encode()), Ok(report));
    }

    #[test]
    fn disk_and_clients_follow_the_released_fields() {
        assert_eq!(Report::default().encode(), &[VERSION, 0, 0, 0, 0, 0][..]);
        let disk = Disk { total_bytes: 9, free_bytes: 4, replica_bytes: BTreeMap::from([(ShardId(1), 3)]) };
        let report = Report { disk: Some(disk), ..Report::default() };
        assert_eq!(Report::decode(&report.encode()), Ok(report.clone()));
        let report = Report { clients: Some(Clients { count: 7, process: 8 }), ..report };
        assert_eq!(Report::decode(&report.encode()), Ok(report));
    }

    #[test]
    fn report_of_another_version_is_refused() {
        let mut bytes = Report::default().encode().to_vec();
        bytes[0] = 2;
        assert_eq!(Report::decode(&bytes), Err(DecodeError::Version { found: 2, known: VERSION }));
    }
}

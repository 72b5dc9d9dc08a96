//! How soon the nodes of a cluster give up on each other.

/// The timers of a cluster's failure detectors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Timers {
    /// A busy or briefly stalled machine causes no failover. A killed node is still noticed at once, because its port
    /// refuses connections. A node that is suspended or cut off is replaced only by Raft's timers, after several seconds.
    Relaxed,
    /// The product's defaults, for tests that suspend or cut off nodes, or that measure failovers.
    Production,
}

const RELAXED: &[(&str, &str)] = &[
    // Also how long a node may get too little CPU.
    ("ROOMKEEPER_FAILOVER_SUSPECT_AFTER", "60s"),
    ("ROOMKEEPER_FAILOVER_QUORUM_AGE_MAX", "60s"),
    ("ROOMKEEPER_DISK_STALL_MAX", "60s"),
    // A follower campaigns after 5 to 6 s of silence. A restart of all nodes waits that long too, so these stay short.
    ("ROOMKEEPER_RAFT_SHARD_ELECTION_MIN", "2s"),
    ("ROOMKEEPER_RAFT_SHARD_ELECTION_MAX", "3s"),
    ("ROOMKEEPER_RAFT_META_ELECTION_MIN", "2s"),
    ("ROOMKEEPER_RAFT_META_ELECTION_MAX", "3s"),
    // A request outlasts such an election.
    ("ROOMKEEPER_GATEWAY_HOLD", "20s"),
    ("ROOMKEEPER_GATEWAY_COMMAND_TIMEOUT", "25s"),
];

impl Timers {
    /// The environment variables that give a node these timers.
    pub fn settings(self) -> impl Iterator<Item = (String, String)> {
        let settings = match self {
            Self::Relaxed => RELAXED,
            Self::Production => &[],
        };
        settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
    }
}

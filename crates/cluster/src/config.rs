//! A node's configuration, as plain values. The binary reads files, environment and flags.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use roomkeeper_consensus::Timing;
use roomkeeper_detector::PingTiming;
use roomkeeper_net::{Credentials, Encryption, FileBudget};
use roomkeeper_planner::Bounds;
use roomkeeper_room::Quotas;
use roomkeeper_storage::StorageBudget;
use roomkeeper_types::ShardCount;

/// What a node is started with.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// Where the node keeps everything. Created if it does not exist. Bound to one node of one cluster.
    pub data_dir: PathBuf,
    /// How others reach this node.
    pub advertise: Advertise,
    /// What this node fails together with (a rack, a room): copies of a shard are kept in different zones.
    pub zone: Option<String>,
    /// Share of the load relative to other nodes, 0 to 100. With 0 it owns no shards, and keeps only the replicas that no other node can take.
    pub weight: u32,
    /// Shared by all nodes of the cluster, 32 bytes or more, and asked for on the peer port from nodes without a certificate. Without
    /// it and `encryption.nodes` the peer port must be on loopback.
    pub secret: Option<String>,
    /// How connections are encrypted.
    pub encryption: Encryption,
    /// What to do in a directory that belongs to no node yet.
    pub start: Start,
    /// The binary, as operators are told: `VERSION+COMMIT`.
    pub version: String,
    /// Timers and bounds; the defaults suit a local network.
    pub tuning: Tuning,
}

/// How others reach a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Advertise {
    /// Peer address, `host:port`.
    pub peer: String,
    /// What clients reach it by: `http://host:port` or `https://host:port`, no trailing slash.
    pub client_url: String,
    /// Whether another node sees to it that clients reach this one by that URL, before any is sent there. This process must
    /// answer `GET /healthz` with its [`process_id`](crate::process_id).
    pub check_client: bool,
    /// Admin address, if operators may know it: `host:port`, or `https://host:port` where it needs TLS.
    pub admin: Option<String>,
}

/// What to do in a directory that belongs to no node yet. One that has an identity restarts as that node
/// whatever this says, so that a service can always be started with the same command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Start {
    /// Refuse: this node was expected to have data.
    Existing,
    /// Found a new cluster with this as its first node.
    Bootstrap {
        /// Number of shards. It cannot be changed later.
        shards: ShardCount,
        /// Copies of each shard: odd, 1 to 7. Fewer while there are fewer nodes.
        replicas: u32,
        /// Shards are placed as soon as this many nodes have joined, at least 1.
        initial_nodes: u32,
    },
    /// Join the cluster that any of these peer addresses (`host:port`) is in. A node that has an identity looks there for
    /// the others, whose addresses may have changed.
    Join {
        /// At least one; this node's own may be among them.
        seeds: Vec<String>,
    },
}

/// Timers and bounds of a node.
#[derive(Debug, Clone)]
pub struct Tuning {
    /// Timers of the meta group.
    pub meta: Timing,
    /// Timers of the shards' groups.
    pub shard: Timing,
    /// Interval between two pings of a node.
    pub ping_interval: Duration,
    /// A node that is silent for this long is suspected to be dead.
    pub ping_silence_max: Duration,
    /// A node whose disk has not responded for this long declares itself unfit to own shards.
    pub disk_stall_max: Duration,
    /// New writes are refused when fewer bytes are free than this, or than one hundredth of the disk if that is more.
    pub disk_reserve: u64,
    /// Bytes of a file that is given up when the disk is full all at once, at most an eighth of the disk. As much as
    /// the log's database may have to flush, and as much again. 0: none.
    pub disk_ballast: u64,
    /// How often removed content is scrubbed from the files.
    pub disk_scrub_interval: Duration,
    /// Bytes for the databases' caches and memtables. 0: derived from the machine.
    pub storage_memory: u64,
    /// Threads that flush and compact. 0: derived from the machine.
    pub storage_threads: usize,
    /// An owner that has heard no quorum for this long gives up its ownership.
    pub quorum_age_max: Duration,
    /// After this long without an answer the outcome of a batch is unknown.
    pub answer_timeout: Duration,
    /// How long to look for a node that lets this one join, and for the founding of a cluster.
    pub join_timeout: Duration,
    /// How long a founder listens for nodes of an existing cluster before it founds a new one.
    pub bootstrap_wait: Duration,
    /// How often each other node is sent what this one knows of owners, about.
    pub gossip_interval: Duration,
    /// How long a node's load report is valid.
    pub load_age_max: Duration,
    /// Whether shards move away from overloaded nodes and nearly full disks.
    pub balance: bool,
    /// How long a node must be overloaded or nearly full before its shards move.
    pub balance_after: Duration,
    /// A node is never overloaded if its load costs less than storing this many messages a second.
    pub balance_load_min: u32,
    /// A node that is silent for this long is replaced: other nodes get its replicas, if there are enough.
    pub replace_after: Duration,
    /// Maximum number of shards that move to or from a node at the same time.
    pub moves_per_node: usize,
    /// Maximum number of shards that move in the whole cluster at the same time.
    pub moves_max: usize,
    /// Minimum time between the starts of two moves.
    pub move_interval: Duration,
    /// The zones in which owners should live. Empty: anywhere.
    pub owner_zones: Vec<String>,
    /// A shard goes back to its preferred node when that node has been well for this long.
    pub restore_after: Duration,
    /// Minimum time between two shards that an owner gives back.
    pub restore_interval: Duration,
    /// Commands that wait at a shard's owner, where a batch counts each of its messages; beyond that, submitters wait.
    pub queue_commands_max: usize,
    /// Bytes of the commands that wait at a shard's owner.
    pub queue_bytes_max: u32,
    /// Bytes of an entry, unless a single command is larger.
    pub entry_bytes_max: usize,
    /// Names that one shard forwards to others: rows of up to 200 bytes that outlive their rooms. Beyond that, new rooms stay in the
    /// shard that their names hash to.
    pub forwards_max: u64,
    /// How the files that the process may have open are shared out between databases and connections.
    pub files: FileBudget,
    /// What one user may keep in the rooms that this node owns.
    pub quotas: Quotas,
}

impl Default for Tuning {
    fn default() -> Self {
        let timing = |heartbeat, election_min, election_max| Timing {
            heartbeat: Duration::from_millis(heartbeat),
            election_min: Duration::from_millis(election_min),
            election_max: Duration::from_millis(election_max),
        };
        Self {
            meta: timing(100, 300, 600),
            // The safety net below fail-over by pings; slow, so that many idle groups are cheap.
            shard: timing(250, 1_000, 2_000),
            ping_interval: Duration::from_millis(100),
            ping_silence_max: Duration::from_millis(500),
            disk_stall_max: Duration::from_secs(2),
            disk_reserve: 64 << 20,
            disk_ballast: 128 << 20,
            disk_scrub_interval: Duration::from_secs(12 * 3_600),
            storage_memory: 0,
            storage_threads: 0,
            quorum_age_max: Duration::from_millis(1_500),
            answer_timeout: Duration::from_secs(5),
            join_timeout: Duration::from_secs(60),
            bootstrap_wait: Duration::from_secs(2),
            gossip_interval: Duration::from_secs(1),
            load_age_max: Duration::from_secs(5),
            balance: true,
            balance_after: Duration::from_secs(30),
            balance_load_min: 250,
            replace_after: Duration::from_secs(300),
            moves_per_node: 2,
            moves_max: 4,
            move_interval: Duration::from_millis(50),
            owner_zones: Vec::new(),
            restore_after: Duration::from_secs(5),
            restore_interval: Duration::from_millis(500),
            queue_commands_max: 4_096,
            queue_bytes_max: 8 << 20,
            entry_bytes_max: 1 << 20,
            forwards_max: 1_000_000,
            files: FileBudget::default(),
            quotas: Quotas {
                rooms_per_user: 1_000_000,
                cursors_per_user: 100_000,
                holds_per_user: 10_000,
                held_bytes_per_user: 64 << 20,
                ids_per_room: 10_000_000,
            },
        }
    }
}

/// Shorter secrets can be guessed.
const SECRET_BYTES_MIN: usize = 32;

/// A setting that makes no sense.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// Not `host:port`, or nowhere that others can go.
    #[error("{what} is '{address}', but must read {expected}")]
    Address {
        /// Which setting.
        what: &'static str,
        /// What it is.
        address: String,
        /// What it may be.
        expected: &'static str,
    },
    /// Not a URL that clients can use.
    #[error(
        "advertise.client is '{0}', but must read http://host:port or https://host:port, without a path, and name a \
         host that clients can connect to"
    )]
    ClientUrl(String),
    /// A number out of its range.
    #[error("{what} is {value}, but must be {expected}")]
    Number {
        /// Which setting.
        what: &'static str,
        /// What it is.
        value: u64,
        /// What it may be.
        expected: &'static str,
    },
    /// A time out of its range.
    #[error("{what} is {value} ms, but must be {expected}")]
    Millis {
        /// Which setting.
        what: &'static str,
        /// What it is.
        value: u64,
        /// What it may be.
        expected: &'static str,
    },
    /// A secret that can be guessed.
    #[error(
        "cluster.secret has {0} bytes, but must have at least {SECRET_BYTES_MIN}, the same random ones on every node: \
         `openssl rand -hex 32` makes some"
    )]
    ShortSecret(usize),
    /// An empty zone, or no seeds.
    #[error("{0} must not be empty")]
    Empty(&'static str),
    /// Timers that would elect leaders without need.
    #[error(
        "{0} are {heartbeat:?} (heartbeat), {min:?} (election_min) and {max:?} (election_max), but the heartbeat must be 1ms or \
         more and at most half of election_min, and that below election_max, which is at most 60s",
        heartbeat = .1.heartbeat, min = .1.election_min, max = .1.election_max
    )]
    Timing(&'static str, Timing),
}

impl NodeConfig {
    /// How other nodes know this one.
    #[must_use]
    pub fn credentials(&self) -> Credentials {
        Credentials { secret: self.secret.clone(), certificate: self.encryption.nodes.clone() }
    }

    /// Checks everything that can be checked without opening a file or a port.
    ///
    /// # Errors
    /// The first setting that makes no sense.
    pub fn validate(&self) -> Result<(), ConfigError> {
        self.advertise.validate()?;
        not_empty("the zone", self.zone.as_deref())?;
        if let Some(secret) = &self.secret
            && secret.len() < SECRET_BYTES_MIN
        {
            return Err(ConfigError::ShortSecret(secret.len()));
        }
        number("the weight", self.weight, self.weight <= 100, "0 to 100")?;
        self.start.validate()?;
        self.tuning.validate()
    }
}

impl Advertise {
    fn validate(&self) -> Result<(), ConfigError> {
        address("advertise.peer", &self.peer)?;
        if let Some(admin) = &self.admin {
            address("advertise.admin", admin.strip_prefix("https://").unwrap_or(admin))?;
        }
        let host = ["http://", "https://"].iter().find_map(|scheme| self.client_url.strip_prefix(scheme));
        // Without a port it is the scheme's.
        let is_plain = |host: &str| is_reachable(host) || is_reachable(&format!("{host}:80"));
        match host {
            Some(host) if is_plain(host) => Ok(()),
            _ => Err(ConfigError::ClientUrl(self.client_url.clone())),
        }
    }
}

impl Start {
    fn validate(&self) -> Result<(), ConfigError> {
        match self {
            Self::Existing => Ok(()),
            Self::Bootstrap { replicas, initial_nodes, .. } => {
                let odd = replicas % 2 == 1 && *replicas <= 7;
                number("the number of replicas", *replicas, odd, "1, 3, 5 or 7")?;
                let in_range = (1..=1_000).contains(initial_nodes);
                number("the number of initial nodes", *initial_nodes, in_range, "1 to 1000")
            }
            Self::Join { seeds } if seeds.is_empty() => Err(ConfigError::Empty("the list of seeds")),
            Self::Join { seeds } => seeds.iter().try_for_each(|seed| address("cluster.join", seed)),
        }
    }
}

impl Tuning {
    pub(crate) fn storage_budget(&self) -> StorageBudget {
        let derived = StorageBudget::of_machine(1);
        StorageBudget {
            memory_bytes: if self.storage_memory == 0 { derived.memory_bytes } else { self.storage_memory },
            threads: if self.storage_threads == 0 { derived.threads } else { self.storage_threads },
        }
    }

    pub(crate) fn move_bounds(&self) -> Bounds {
        Bounds { per_node: self.moves_per_node, all: self.moves_max }
    }

    pub(crate) fn ping_timing(&self) -> PingTiming {
        PingTiming { interval: self.ping_interval, silence_max: self.ping_silence_max }
    }

    fn validate(&self) -> Result<(), ConfigError> {
        self.owner_zones
            .iter()
            .try_for_each(|zone| not_empty("a zone in placement.owner_zones", Some(zone)))?;
        timing("raft.meta_*", self.meta)?;
        timing("raft.shard_*", self.shard)?;
        let (ms, s) = (Duration::from_millis, Duration::from_secs);
        let age = self.quorum_age_max;
        let twice = (self.shard.heartbeat * 2..=s(60)).contains(&age);
        duration("failover.quorum_age_max", age, twice, "two raft.shard_heartbeat or more, up to 60000")?;
        let interval = self.ping_interval;
        duration("failover.ping_interval", interval, (ms(10)..=s(10)).contains(&interval), "10 to 10000")?;
        let silence = self.ping_silence_max;
        let rare = (interval * 3..=s(60)).contains(&silence);
        duration(
            "failover.suspect_after",
            silence,
            rare,
            "three failover.ping_interval or more, up to 60000",
        )?;
        let day = s(24 * 3_600);
        let times = [
            ("cluster.bootstrap_wait", self.bootstrap_wait, ms(0)..=s(600), "0 to 600000"),
            ("disk.stall_max", self.disk_stall_max, ms(100)..=s(60), "100 to 60000"),
            ("disk.scrub_interval", self.disk_scrub_interval, s(1)..=30 * day, "1000 to 2592000000"),
            (
                "placement.replace_after",
                self.replace_after,
                s(5)..=30 * day,
                "5000 (a restart is no loss) to 2592000000 (30 days)",
            ),
            ("placement.move_interval", self.move_interval, ms(0)..=s(60), "0 to 60000"),
            ("placement.restore_after", self.restore_after, ms(0)..=s(600), "0 to 600000"),
            ("placement.restore_interval", self.restore_interval, ms(0)..=s(60), "0 to 60000"),
            ("placement.load_age_max", self.load_age_max, ms(10)..=s(3_600), "10 to 3600000"),
            ("placement.balance_after", self.balance_after, s(1)..=day, "1000 to 86400000"),
        ];
        for (what, time, range, expected) in times {
            duration(what, time, range.contains(&time), expected)?;
        }
        let moves =
            [("placement.moves_per_node", self.moves_per_node), ("placement.moves_max", self.moves_max)];
        for (what, moves) in moves {
            number(what, moves as u64, (1..=1_000).contains(&moves), "1 to 1000")?;
        }
        let StorageBudget { memory_bytes, threads } = self.storage_budget();
        let least = StorageBudget::MIN;
        number("storage.memory", memory_bytes, memory_bytes >= least.memory_bytes, "0, or 64 MiB or more")?;
        number(
            "storage.threads",
            threads as u64,
            (least.threads..=256).contains(&threads),
            "0, or 2 to 256",
        )?;
        let commands = self.queue_commands_max as u64;
        let fits = (1..=roomkeeper_room::restore::ENTRY_COMMANDS_MAX).contains(&self.queue_commands_max);
        number("queue_commands_max", commands, fits, "1 to 4096")?;
        let bytes = self.queue_bytes_max;
        number(
            "queue_bytes_max",
            bytes,
            u64::from(bytes) >= self.entry_bytes_max as u64,
            "an entry or more",
        )?;
        let entry = self.entry_bytes_max;
        number("entry_bytes_max", entry as u64, (4_096..=4 << 20).contains(&entry), "4 KiB to 4 MiB")
    }
}

fn number(
    what: &'static str,
    value: impl Into<u64>,
    ok: bool,
    expected: &'static str,
) -> Result<(), ConfigError> {
    if ok { Ok(()) } else { Err(ConfigError::Number { what, value: value.into(), expected }) }
}

/// Told in milliseconds.
fn duration(
    what: &'static str,
    value: Duration,
    ok: bool,
    expected: &'static str,
) -> Result<(), ConfigError> {
    let millis = u64::try_from(value.as_millis()).unwrap_or(u64::MAX);
    if ok { Ok(()) } else { Err(ConfigError::Millis { what, value: millis, expected }) }
}

fn not_empty(what: &'static str, text: Option<&str>) -> Result<(), ConfigError> {
    if text == Some("") { Err(ConfigError::Empty(what)) } else { Ok(()) }
}

fn address(what: &'static str, address: &str) -> Result<(), ConfigError> {
    let expected = match address.parse::<SocketAddr>() {
        _ if is_reachable(address) => return Ok(()),
        Ok(at) if at.ip().is_unspecified() => {
            "an address of this machine that others can connect to, not all of them"
        }
        _ => "host:port with a port from 1 to 65535, for example 10.0.0.1:7701",
    };
    Err(ConfigError::Address { what, address: address.to_owned(), expected })
}

/// Whether it is the name or address of a machine, and a port, so that others may connect to it.
fn is_reachable(address: &str) -> bool {
    if let Ok(address) = address.parse::<SocketAddr>() {
        return !address.ip().is_unspecified() && address.port() != 0;
    }
    let is_name = |host: &str| {
        let is_label = |label: &str| {
            !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || ['-', '_'].contains(&c))
        };
        // Four numbers that are no address would be looked up as a name.
        let host = host.strip_suffix('.').unwrap_or(host);
        host.split('.').all(is_label) && host.contains(|c: char| c.is_ascii_alphabetic())
    };
    address
        .rsplit_once(':')
        .is_some_and(|(host, port)| is_name(host) && port.parse::<u16>().is_ok_and(|port| port != 0))
}

fn timing(what: &'static str, timing: Timing) -> Result<(), ConfigError> {
    // The last one first: the others may be too long to be doubled.
    let ok = timing.election_max <= Duration::from_secs(60)
        && timing.election_min < timing.election_max
        && timing.heartbeat <= timing.election_min / 2
        && timing.heartbeat >= Duration::from_millis(1);
    if ok { Ok(()) } else { Err(ConfigError::Timing(what, timing)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config() -> NodeConfig {
        NodeConfig {
            data_dir: "data".into(),
            advertise: Advertise {
                peer: "127.0.0.1:7701".into(),
                client_url: "http://127.0.0.1:7700".into(),
                check_client: false,
                admin: None,
            },
            zone: None,
            weight: 1,
            secret: None,
            encryption: Encryption::default(),
            start: Start::Bootstrap { shards: ShardCount::DEFAULT, replicas: 3, initial_nodes: 3 },
            version: "test".into(),
            tuning: Tuning::default(),
        }
    }

    #[test]
    fn config_with_defaults_is_valid() {
        assert_eq!(config().validate(), Ok(()));
    }

    #[test]
    fn addresses_that_others_cannot_connect_to_are_refused() {
        let without_host_or_port = ["", "host", ":7701", "host:", "host:0", "host:70000", "host:x"];
        let not_only_that = ["http://host:7701", "host:7701/", "a@host:7701", "host :7701", "a..b:7701"];
        let nowhere = ["0.0.0.0:7701", "[::]:7701", "10.0.0:7701", "10.0.0.256:7701", "::1:7701"];
        for address in without_host_or_port.into_iter().chain(not_only_that).chain(nowhere) {
            let changes: [fn(&mut NodeConfig, String); 3] = [
                |config, address| config.advertise.peer = address,
                |config, address| config.advertise.admin = Some(address),
                |config, address| config.start = Start::Join { seeds: vec!["a:1".into(), address] },
            ];
            for change in changes {
                let mut config = config();
                change(&mut config, address.into());
                assert!(matches!(config.validate(), Err(ConfigError::Address { .. })), "{address}");
            }
        }
        for address in ["10.0.0.1:7701", "[fd00::1]:7701", "n1:1", "room_1.cluster.local:7701", "a.b.:7701"] {
            let mut config = config();
            config.advertise.peer = address.into();
            assert_eq!(config.validate(), Ok(()), "{address}");
        }
    }

    #[test]
    fn client_url_that_is_not_a_plain_origin_is_refused() {
        let urls = ["", "host:7700", "http://", "http://host:7700/", "ws://host:7700", "http://host/x?y"];
        for url in urls.into_iter().chain(["http://0.0.0.0:7700", "http://http://host", "http://host:0"]) {
            let mut config = config();
            config.advertise.client_url = url.into();
            assert_eq!(config.validate(), Err(ConfigError::ClientUrl(url.into())), "{url}");
        }
    }

    #[test]
    fn secret_of_fewer_than_32_bytes_is_refused_and_not_repeated() {
        let mut config = config();
        for (secret, ok) in
            [("", false), ("changeme", false), (&"x".repeat(31), false), (&"x".repeat(32), true)]
        {
            config.secret = Some(secret.to_owned());
            assert_eq!(config.validate().is_ok(), ok, "{secret}");
        }
        config.secret = Some("changeme".to_owned());
        let error = config.validate().unwrap_err().to_string();
        assert!(error.contains("openssl rand") && !error.contains("changeme"), "{error}");
    }

    #[test]
    fn start_out_of_range_is_refused() {
        let shards = ShardCount::DEFAULT;
        for (replicas, initial_nodes) in [(0, 1), (2, 1), (9, 1), (3, 0)] {
            let mut config = config();
            config.start = Start::Bootstrap { shards, replicas, initial_nodes };
            assert!(matches!(config.validate(), Err(ConfigError::Number { .. })));
        }
        let mut config = config();
        config.start = Start::Join { seeds: vec![] };
        assert_eq!(config.validate(), Err(ConfigError::Empty("the list of seeds")));
    }

    #[test]
    fn heartbeat_close_to_the_election_timeout_is_refused() {
        let mut config = config();
        config.tuning.shard.heartbeat = Duration::from_millis(501);
        let error = config.validate().unwrap_err().to_string();
        assert!(error.starts_with("raft.shard_* are 501ms (heartbeat), 1s (election_min)"), "{error}");
    }

    #[test]
    fn times_out_of_their_range_are_refused_by_the_name_of_their_setting() {
        type Change = fn(&mut Tuning);
        const CENTURY: Duration = Duration::from_secs(100 * 365 * 24 * 3_600);
        let changes: [(&str, Change); 13] = [
            ("failover.ping_interval", |tuning| tuning.ping_interval = Duration::from_millis(1)),
            ("failover.suspect_after", |tuning| tuning.ping_silence_max = Duration::from_millis(299)),
            ("failover.suspect_after", |tuning| tuning.ping_silence_max = Duration::from_secs(61)),
            ("failover.quorum_age_max", |tuning| tuning.quorum_age_max = Duration::from_millis(499)),
            ("disk.stall_max", |tuning| tuning.disk_stall_max = Duration::ZERO),
            ("placement.replace_after", |tuning| tuning.replace_after = Duration::from_secs(4)),
            ("placement.replace_after", |tuning| tuning.replace_after = CENTURY),
            ("placement.load_age_max", |tuning| tuning.load_age_max = Duration::from_millis(9)),
            ("placement.balance_after", |tuning| tuning.balance_after = Duration::ZERO),
            // 50m for 50ms.
            ("placement.move_interval", |tuning| tuning.move_interval = Duration::from_secs(50 * 60)),
            ("placement.restore_after", |tuning| tuning.restore_after = CENTURY),
            ("placement.restore_interval", |tuning| tuning.restore_interval = CENTURY),
            ("failover.ping_interval", |tuning| tuning.ping_interval = Duration::MAX),
        ];
        for (name, change) in changes {
            let mut config = config();
            change(&mut config.tuning);
            let error = config.validate().unwrap_err().to_string();
            assert!(error.contains(name) && error.contains(" ms, but must be "), "{error}");
        }
    }
}

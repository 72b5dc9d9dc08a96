//! A node's configuration: one TOML file, `ROOMKEEPER_*` environment and flags, in this order of precedence
//! from low to high. Unknown keys are refused, and everything is validated before a port is opened.

mod auth;
mod backup;
mod centrifuge;
mod edit;
mod files;
mod load;
mod monitoring;
mod origin;
mod outbound;
mod reload;
mod settings;
mod shared;
mod tls;
mod values;

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use roomkeeper_auth::ProviderConfig;
use roomkeeper_cluster::{Advertise, NodeConfig, Start, Tuning};
use roomkeeper_host::config::{FileSettings, GatewayConfig};
use roomkeeper_net::{AddressLimits, Encryption};
use roomkeeper_owner::SearchConfig;
use roomkeeper_types::ShardCount;
use serde::{Deserialize, Serialize};

pub(crate) use auth::KeySource;
use auth::KeySpec;
use centrifuge::ScopeConfig;
pub(crate) use edit::rewrite;
pub(crate) use load::{Overrides, load, load_with_origins, set};
pub(crate) use origin::{Origin, Origins, Shown};
pub(crate) use reload::Reloaded;
pub(crate) use settings::default_file;
use settings::{Setting, settings};
pub(crate) use shared::{Shared, left_behind, should_be_equal};
use tls::HttpPort;
pub(crate) use tls::host_of;
use values::{Limit, Size, Time};

pub(crate) use crate::cli::trouble::ConfigError;

settings! {
    /// All settings of a node.
    Config {
        /// Directory for all of this node's data. It is bound to one node of one cluster.
        data_dir: PathBuf = "data".into(),
        /// Failure domain, such as a rack or availability zone. A shard's replicas are placed in different zones.
        zone: Option<String>,
        /// Share of the load relative to other nodes, 0 to 100. With 0, the node owns no shards, and keeps only the replicas that
        /// the other nodes or their zones are too few for.
        weight: u32 = 1,
        /// Whether the client port and the admin port serve the web console at /.
        console: bool = true,
        listen: Listen,
        tls: Tls,
        advertise: Advertised,
        auth: Auth,
        cluster: Cluster,
        placement: Placement,
        failover: Failover,
        raft: Raft,
        disk: Disk,
        storage: Storage,
        search: Search,
        files: Files,
        apps: Apps,
        backup: Backup,
        outbound: Outbound,
        connections: Connections,
        gateway: GatewayConfig,
        centrifuge: Centrifuge,
        quotas: Quotas,
        log: Log,
        traces: Traces,
    }

    /// Listening addresses.
    Listen {
        /// Address for clients: HTTP and WebSocket.
        client: SocketAddr = local(7700),
        /// Address for other nodes. A non-loopback address requires cluster.ca or cluster.secret.
        peer: SocketAddr = local(7701),
        /// Address for operators. A non-loopback address requires auth.keys or auth.providers, and accepts only tokens with a
        /// cluster_role.
        admin: SocketAddr = local(7702),
        /// Address that serves /metrics, /healthz, /readyz and /routez without authentication; unset: they are served on listen.admin
        /// only.
        metrics: Option<SocketAddr>,
        /// Ports on which other machines may use unencrypted HTTP: client, admin, metrics. Meant for ports behind a TLS proxy or
        /// VPN. Local programs may always use plain HTTP.
        plain: Vec<HttpPort>,
    }

    /// TLS for all ports except listen.peer (see cluster.ca). Changed files are reloaded without a restart.
    Tls {
        /// PEM file with the certificate for listen.client, listen.admin and listen.metrics, followed by its intermediate
        /// certificates. If it lacks the host of advertise.client, and tls.ca is cluster.ca, other names get cluster.certificate.
        certificate: Option<PathBuf>,
        /// PEM file with the private key of tls.certificate.
        key: Option<PathBuf>,
        /// PEM file with the CAs to trust at other nodes' client URLs; unset: the system's CAs. Identity providers are checked
        /// against both.
        ca: Option<PathBuf>,
        /// PEM file with the CAs of operator certificates, which grant the role they contain on listen.admin; unset: only tokens
        /// are accepted.
        operators: Option<PathBuf>,
    }

    /// Public addresses of a node, if they differ from its listening addresses.
    Advertised {
        /// URL that clients are redirected to, https://host:port or http://host:port; unset: listen.client.
        client: Option<String>,
        /// Whether this node may join only if another node can reach it at that URL. Set to false if only clients can, for
        /// example through a load balancer.
        check_client: bool = true,
        /// host:port that other nodes connect to; unset: listen.peer.
        peer: Option<String>,
        /// host:port or https://host:port that operators connect to, as published in the cluster map; unset: listen.admin.
        admin: Option<String>,
    }

    /// Client authentication.
    Auth {
        /// Keys that verify tokens, each "ID ALGORITHM SOURCE", such as "main EdDSA file:/etc/roomkeeper/token.pub". ALGORITHM
        /// is EdDSA, ES256, RS256 or HS256; SOURCE is file:PATH or env:VARIABLE. Without keys and providers, clients are not
        /// authenticated, which is allowed only on loopback.
        keys: Vec<KeySpec>,
        /// OpenID Connect providers whose tokens are also accepted. Each is an [[auth.providers]] table with name, url, audience
        /// or client_id, and rules; see docs/identity.md.
        providers: Vec<ProviderConfig>,
        /// Whether clients must present a token, if keys or providers are set. Must be true on a non-loopback address.
        required: bool = true,
        /// Required issuer (iss) of tokens signed with auth.keys; unset: any issuer.
        issuer: Option<String>,
        /// Required audience (aud) of tokens signed with auth.keys; unset: tokens that name an audience are refused.
        audience: Option<String>,
        /// Time that a client has to authenticate before its socket is closed.
        timeout: Time = Duration::from_secs(5).into(),
    }

    /// How a node creates or joins a cluster.
    Cluster {
        /// Create a new cluster. Ignored once the data directory belongs to a node, which then simply restarts.
        bootstrap: bool,
        /// With bootstrap and an empty data directory: how long to listen for nodes of an existing cluster first. If one
        /// connects, this node exits instead of creating a cluster.
        bootstrap_wait: Time => bootstrap_wait,
        /// Peer addresses (host:port) of the cluster to join. A node that has already joined also uses them to find its peers.
        join: Vec<String>,
        /// Instead of bootstrap and join: peer addresses of the initial nodes, the same list on every node. The node whose
        /// advertise.peer comes first creates the cluster, but only if all others answer that they have no data either.
        initial_peers: Vec<String>,
        /// PEM file with the CAs of node certificates; enables TLS between nodes. Any certificate from these CAs grants cluster
        /// membership, so use them for nothing else. Changed files are reloaded without a restart.
        ca: Option<PathBuf>,
        /// PEM file with the certificate that this node presents to other nodes, valid for the host of advertise.peer; unset:
        /// tls.certificate.
        certificate: Option<PathBuf>,
        /// PEM file with the private key of cluster.certificate; unset: tls.key.
        key: Option<PathBuf>,
        /// PEM file with the private key of a CA in cluster.ca. With it, this node renews certificates and admits machines
        /// invited by `roomkeeper invite` or `roomkeeper cert invite`.
        authority_key: Option<PathBuf>,
        /// Shared secret that authenticates nodes without cluster.ca: at least 32 bytes (`openssl rand -hex 32`), the same on
        /// every node. Remove it once all nodes have cluster.ca: while set, it is sent to nodes that present no certificate.
        secret: Option<String>,
        /// With bootstrap: number of nodes that must have joined before rooms are served.
        initial_nodes: u32 = 1,
        /// With bootstrap: number of shards, 1 to 4096. Only a restore with --shards adds to it later.
        shards: u32 = ShardCount::DEFAULT.get(),
        /// With bootstrap: number of replicas of each shard. Must be odd.
        replicas: u32 = 3,
    }

    /// When and how fast shards move between nodes. Meta's leader and the owners use their own node's settings: keep
    /// them the same everywhere.
    Placement {
        /// Zones in which the shards' owners should live. Nodes elsewhere still vote, and take over in a failover. Empty: any zone.
        owner_zones: Vec<String> => owner_zones,
        /// How long a node may be unreachable before its replicas are rebuilt on other nodes, if there are enough nodes.
        replace_after: Time => replace_after,
        /// Maximum number of concurrent shard moves to or from one node.
        moves_per_node: usize => moves_per_node,
        /// Maximum number of concurrent shard moves in the cluster.
        moves_max: usize => moves_max,
        /// Minimum interval between the starts of two moves.
        move_interval: Time => move_interval,
        /// How long a shard's preferred owner must be healthy before it gets the shard back.
        restore_after: Time => restore_after,
        /// Minimum interval between two shards that a node hands back.
        restore_interval: Time => restore_interval,
        /// Maximum age of a node's load report. With an older report, new least_loaded rooms are placed round-robin, and that node
        /// takes no part in balancing.
        load_age_max: Time => load_age_max,
        /// Whether shards move away from overloaded nodes and nearly full disks.
        balance: bool => balance,
        /// How long a node must be overloaded or nearly full before its shards move. A moved shard stays for ten times as long.
        balance_after: Time => balance_after,
        /// Load below which a node never counts as overloaded, in stored messages a second. Ten deliveries count as one message.
        balance_load_min: u32 => balance_load_min,
    }

    /// Failure detection.
    Failover {
        /// Interval between pings from node to node.
        ping_interval: Time => ping_interval,
        /// How long a node may be silent before it is suspected. Its shards fail over once a majority suspects it.
        suspect_after: Time => ping_silence_max,
        /// How long an owner keeps a shard without hearing from a majority of its replicas. Must span at least two shard
        /// heartbeats.
        quorum_age_max: Time => quorum_age_max,
    }

    /// Raft timers, the fallback when pings do not trigger a failover. Keep them the same on every node.
    Raft {
        /// Interval between heartbeats from a shard's owner to its replicas. A replica gets its next heartbeat once it has
        /// answered the last one, or after 2 s.
        shard_heartbeat: Time => shard.heartbeat,
        /// Shortest election timeout of a shard's replicas. Each picks a random one up to raft.shard_election_max, so that they do
        /// not all campaign at once. This is the fallback if pings do not trigger a failover.
        shard_election_min: Time => shard.election_min,
        /// Longest election timeout. After the last heartbeat, a replica first waits this long for the owner's lease, and then for its
        /// own timeout: 3 to 4 s in all by default.
        shard_election_max: Time => shard.election_max,
        /// Like raft.shard_heartbeat, for meta, the group that stores nodes and placement.
        meta_heartbeat: Time => meta.heartbeat,
        /// Like raft.shard_election_min, for meta.
        meta_election_min: Time => meta.election_min,
        /// Like raft.shard_election_max, for meta.
        meta_election_max: Time => meta.election_max,
    }

    /// Handling of a full or stalled disk, and of removed content.
    Disk {
        /// Writes are refused when free space drops below this size or 1 % of the disk, whichever is larger.
        reserve: Size => disk_reserve,
        /// Size of a ballast file that is deleted to free space if the disk suddenly fills up. It grows with the write buffer of
        /// the log, and takes at most an eighth of the disk. 0: no ballast.
        ballast: Size => disk_ballast,
        /// How long the disk may stall before the node gives up its shards until the disk responds again.
        stall_max: Time => disk_stall_max,
        /// How often redacted, erased, trimmed and deleted content is removed from this node's files. Each round rewrites the files
        /// that have such content.
        scrub_interval: Time => disk_scrub_interval,
    }

    /// What the databases may use of the machine.
    Storage {
        /// Memory for the databases' caches and write buffers, at least 64MiB. 0: a quarter of the machine's memory, or of the
        /// cgroup's limit if that is lower.
        memory: Size => storage_memory,
        /// Number of threads that flush and compact, 2 to 256. 0: one per core that the node may use, from 2 to 16.
        threads: usize => storage_threads,
    }

    /// Searching messages.
    Search {
        /// Memory for the filters that let searches skip most messages. Searches read further filters from the disk each time.
        memory: Size = SearchConfig::default().memory.into(),
    }

    /// The files of messages.
    Files {
        /// s3://BUCKET/PREFIX, which the cluster records for all nodes and for backups; embedded: it forgets its place; unset: the
        /// recorded place, or else the rooms' shards. Existing files in S3 are read from it too, so copy their objects before you change it.
        place: Option<String>,
        /// Source of the credentials for S3: keys (in the environment), web-identity or instance.
        credentials: roomkeeper_objects::Credentials,
        /// Maximum size of a file; unset: 25MiB, or 2GiB with files.place.
        max_bytes: Option<Size>,
        /// Maximum size of all embedded files in one shard. 0: only files in S3 are accepted.
        shard_max_bytes: Size = FileSettings::default().shard_max_bytes.into(),
        /// How long the objects of a removed file stay in S3. An older backup may lack files after a restore.
        keep_removed: Time = FileSettings::default().keep_removed.into(),
        /// Interval at which a shard's owner lists its objects in S3, to find and delete those of removed files.
        sweep_every: Time = FileSettings::default().sweep_every.into(),
    }

    /// How this node runs apps.
    Apps {
        /// Maximum number of worker processes; values above 64 count as 64. 0: one for every two cores that the node may use, from
        /// 1 to 8.
        workers: usize,
    }

    /// Scheduled backups.
    Backup {
        /// Folder or s3://BUCKET/PREFIX that this node backs the cluster up to; unset: it creates no backups. Nodes that share a place
        /// create one backup between them.
        place: Option<String>,
        /// Interval between scheduled backups.
        every: Time = Duration::from_secs(24 * 3_600).into(),
        /// Number of intervals for which a backup stays in backup.place. Older ones are deleted after each scheduled backup.
        keep: usize = 7,
        /// File with the key that encrypts scheduled backups and decrypts a restored one, from `openssl rand -hex 32`; unset: no
        /// encryption. If any node has one, `backup create` needs a key too.
        key_file: Option<PathBuf>,
        /// Allows a schedule without key_file to S3, or after the restore of an encrypted backup. Anyone who can read those backups
        /// gets all messages.
        allow_unencrypted: bool,
        /// Source of the credentials for S3: keys (in the environment), web-identity or instance.
        credentials: roomkeeper_backup::Credentials,
    }

    /// The requests of webhooks, calls and checks.
    Outbound {
        /// URL of an HTTP proxy for webhooks, calls and checks, with a user and password if it needs them; unset: they connect directly.
        proxy: Option<String>,
        /// Domains, addresses and networks that are reached without the proxy.
        no_proxy: Vec<String>,
        /// Whether a restored cluster pauses webhooks, calls and checks until `roomkeeper outbound resume`.
        pause_after_restore: bool = true,
    }

    /// Centrifuge's client protocol and Centrifugo's HTTP API.
    Centrifuge {
        /// Whether listen.client serves Centrifuge's protocol; see docs/centrifuge.md.
        enabled: bool,
        /// Id of the key in auth.keys that verifies tokens made for Centrifugo; unset: they are refused.
        key: Option<String>,
        /// Scopes of those tokens, such as [{ rooms = "chat:*", actions = ["subscribe", "create"] }].
        scopes: Vec<ScopeConfig>,
        /// Scopes of such tokens that name no user (sub).
        visitor_scopes: Vec<ScopeConfig>,
        /// Whether those tokens are refused without an expiry.
        require_exp: bool,
        /// Actions that a token for a channel allows besides subscribe and create: publish, history, presence.
        subscriber_actions: Vec<String>,
        /// Whether every subscriber is told of joins and leaves.
        join_leave: bool,
        /// Whether each user is subscribed to the channel #USER.
        personal_channel: bool,
        /// Key of the HTTP API, of at least 32 characters; unset: the API refuses all requests.
        api_key: Option<String>,
    }

    /// Limits on unauthenticated connections, across all ports.
    Connections {
        /// Maximum number of unauthenticated connections from one IPv4 address or IPv6 /64, capped at half of the pool for such
        /// connections. A further one closes the oldest. 0: no limit.
        strangers_per_address: usize = AddressLimits::default().strangers_max,
        /// Addresses and networks that are exempt from this limit, like loopback: proxies, load balancers, large offices.
        shared_addresses: Vec<String>,
    }

    /// Quotas, enforced by a room's owner. Keep them the same on every node.
    Quotas {
        /// Maximum number of rooms that one user may create per shard. For all quotas, 0 means no limit; keep them the same on
        /// every node.
        rooms_per_user: Limit<u32> => quotas.rooms_per_user,
        /// Maximum number of cursors per user and room.
        cursors_per_user: Limit<u32> => quotas.cursors_per_user,
        /// Maximum number of open holds per user and room.
        holds_per_user: Limit<u32> => quotas.holds_per_user,
        /// Maximum size of the data in open holds per user and room.
        held_bytes_per_user: Limit<Size> => quotas.held_bytes_per_user,
        /// Maximum number of ids of trimmed messages that a room remembers for deduplication. Above half of this number, new ids
        /// expire sooner.
        ids_per_room: Limit<u64> => quotas.ids_per_room,
    }

    /// Logging.
    Log {
        /// Log filter: a comma-separated list of LEVEL or TARGET=LEVEL.
        filter: String = "info,openraft=error".to_owned(),
        /// Log format: "text" or "json".
        format: LogFormat = LogFormat::Text,
    }

    /// Traces of publishes, sent by OTLP.
    Traces {
        /// Base URL of an OpenTelemetry collector that accepts OTLP over HTTP, such as http://localhost:4318; unset: no traces.
        url: Option<String>,
        /// One in this many publishes is traced. For an HTTP request with a traceparent header, the caller decides.
        one_in: u32 = 100,
    }
}

/// A loopback address.
fn local(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

/// How log lines are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    Text,
    Json,
}

impl Connections {
    /// The limits that these settings mean.
    ///
    /// # Errors
    /// An address is invalid.
    pub(crate) fn addresses(&self) -> Result<AddressLimits, ConfigError> {
        let read = |text: &String| {
            let network = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
            network.map_err(|_| {
                ConfigError(format!(
                    "connections.shared_addresses: \"{text}\" is neither an IP address nor a network, for example 10.0.0.7 \
                     or 10.1.0.0/16"
                ))
            })
        };
        let shared = self.shared_addresses.iter().map(read).collect::<Result<_, _>>()?;
        Ok(AddressLimits { strangers_max: self.strangers_per_address, shared })
    }
}

impl Apps {
    /// By default, apps leave half of the cores to Raft and the connections.
    pub(crate) fn worker_count(&self) -> NonZeroUsize {
        let workers = match self.workers {
            0 => std::thread::available_parallelism().map_or(1, |cores| (cores.get() / 2).min(8)),
            workers => workers.min(64),
        };
        NonZeroUsize::new(workers).unwrap_or(NonZeroUsize::MIN)
    }
}

impl Config {
    /// Checks everything that can be checked without opening a file or a port.
    pub(crate) fn validate(&self) -> Result<NodeConfig, ConfigError> {
        let wrong = |message: String| Err(ConfigError(message));
        if self.cluster.bootstrap && !self.cluster.join.is_empty() {
            return wrong(
                "cluster.bootstrap and cluster.join exclude each other: a node either creates a cluster or joins one"
                    .into(),
            );
        }
        let Listen { client, peer, admin, metrics, .. } = self.listen;
        let metrics = metrics.map(|address| ("metrics", address));
        for (name, address) in
            [("client", client), ("peer", peer), ("admin", admin)].into_iter().chain(metrics)
        {
            if address.port() == 0 {
                return wrong(format!("listen.{name} needs a fixed port, not 0"));
            }
        }
        if !peer.ip().is_loopback() && self.cluster.ca.is_none() && self.cluster.secret.is_none() {
            return wrong(format!(
                "listen.peer is {peer}, which others can reach: set cluster.ca to the authority of the nodes' certificates \
                 (`roomkeeper cert` makes one), or cluster.secret to the same random string on every node (for example from \
                 `openssl rand -hex 32`)"
            ));
        }
        self.auth.validate(client, admin)?;
        for (name, address, advertised) in
            [("client", client, &self.advertise.client), ("peer", peer, &self.advertise.peer)]
        {
            if address.ip().is_unspecified() && advertised.is_none() {
                return wrong(format!(
                    "listen.{name} is {address}, an address that others cannot use: set advertise.{name} to one that they can"
                ));
            }
        }
        self.validate_tls()?;
        self.validate_backup()?;
        self.validate_files()?;
        self.validate_traces()?;
        self.log_filter()?;
        self.connections.addresses()?;
        self.gateway.validate().map_err(|error| ConfigError(format!("gateway.{error}")))?;
        let node = self.node()?;
        node.validate().map_err(|error| ConfigError(error.to_string()))?;
        Ok(node)
    }

    /// How this node would found a cluster.
    pub(crate) fn bootstrap(&self) -> Result<Start, ConfigError> {
        let Cluster { shards, replicas, initial_nodes, .. } = self.cluster;
        let shards =
            ShardCount::try_from(shards).map_err(|why| ConfigError(format!("cluster.shards: {why}")))?;
        Ok(Start::Bootstrap { shards, replicas, initial_nodes })
    }

    fn node(&self) -> Result<NodeConfig, ConfigError> {
        let (bootstrap, Cluster { join, initial_peers, .. }) = (self.bootstrap()?, &self.cluster);
        let seeds = if join.is_empty() { initial_peers } else { join };
        let start = match (self.cluster.bootstrap, seeds.is_empty()) {
            (true, _) => bootstrap,
            (false, false) => Start::Join { seeds: seeds.clone() },
            (false, true) => Start::Existing,
        };
        let Listen { client, peer, admin, .. } = self.listen;
        let mut tuning = Tuning::default();
        self.tune(&mut tuning);
        let scheme = if self.needs_tls(HttpPort::Client) { "https" } else { "http" };
        // On loopback names of certificates mostly do not lead there.
        let admin_scheme =
            if self.needs_tls(HttpPort::Admin) && !admin.ip().is_loopback() { "https://" } else { "" };
        let admin_address = self
            .advertise
            .admin
            .clone()
            .or_else(|| (!admin.ip().is_unspecified()).then(|| admin.to_string()));
        Ok(NodeConfig {
            data_dir: self.data_dir.clone(),
            advertise: Advertise {
                peer: self.advertise.peer.clone().unwrap_or_else(|| peer.to_string()),
                client_url: self.advertise.client.clone().unwrap_or_else(|| format!("{scheme}://{client}")),
                check_client: self.advertise.check_client,
                admin: admin_address.map(|address| match address.starts_with("https://") {
                    true => address,
                    false => format!("{admin_scheme}{address}"),
                }),
            },
            zone: self.zone.clone(),
            weight: self.weight,
            secret: self.cluster.secret.clone(),
            // Its files are read by `Config::encryption`.
            encryption: Encryption::default(),
            start,
            version: crate::version::VERSION.to_owned(),
            tuning,
        })
    }
}

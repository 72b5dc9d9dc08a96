//! A node's configuration: one TOML file, `ROOMKEEPER_*` environment and flags, in this order of precedence
//! from low to high. Unknown keys are refused, and everything is validated before a port is opened.

mod auth;
mod load;
mod settings;
mod tls;
mod values;

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use roomkeeper_auth::ProviderConfig;
use roomkeeper_cluster::{Advertise, NodeConfig, Start, Tuning};
use roomkeeper_gateway::GatewayConfig;
use roomkeeper_net::{AddressLimits, Encryption};
use roomkeeper_types::ShardCount;
use serde::{Deserialize, Serialize};

pub(crate) use auth::KeySource;
use auth::KeySpec;
pub(crate) use load::{Overrides, load};
pub(crate) use settings::default_file;
use settings::{Setting, settings};
use tls::HttpPort;
use values::{Limit, Size, Time};

pub(crate) use crate::cli::trouble::ConfigError;

settings! {
    /// All settings of a node.
    Config {
        /// Where this node keeps everything. Bound to one node of one cluster.
        data_dir: PathBuf = "data".into(),
        /// What this node fails together with: copies of a shard are kept in different zones.
        zone: Option<String>,
        /// Share of the load relative to other nodes, 0 to 100.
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
        connections: Connections,
        gateway: GatewayConfig,
        quotas: Quotas,
        log: Log,
    }

    /// Where a node listens.
    Listen {
        /// Clients: HTTP and WebSocket.
        client: SocketAddr = local(7700),
        /// Other nodes. Off loopback it needs cluster.ca, or cluster.secret.
        peer: SocketAddr = local(7701),
        /// Operators. Off loopback it needs auth.keys, and answers tokens with a cluster_role only.
        admin: SocketAddr = local(7702),
        /// Monitoring: /metrics, /healthz and /readyz, without authentication; unset: on listen.admin only.
        metrics: Option<SocketAddr>,
        /// Where other machines may use plain HTTP: client, admin, metrics. Nothing is encrypted then, so this is for
        /// ports behind something that encrypts. Programs on this machine always may.
        plain: Vec<HttpPort>,
    }

    /// How connections are encrypted, but for those at listen.peer (cluster.ca). Changed files are read again without a restart.
    Tls {
        /// PEM file with the certificate of listen.client, listen.admin and listen.metrics, and behind it those that lead to its
        /// authority.
        certificate: Option<PathBuf>,
        /// PEM file with its private key.
        key: Option<PathBuf>,
        /// PEM file with the authorities whose certificates are accepted at the client URLs of other nodes; unset: those that the
        /// system trusts. Identity providers may have a certificate from either.
        ca: Option<PathBuf>,
        /// PEM file with the authorities whose certificates let operators in at listen.admin, with the role that is in them; unset: only
        /// tokens do.
        operators: Option<PathBuf>,
    }

    /// What others reach a node by, where that differs from where it listens.
    Advertised {
        /// URL that clients are redirected to, https://host:port or http://host:port; unset: listen.client.
        client: Option<String>,
        /// Whether a node joins only if another one reaches it by that URL. Set to false if only clients can, for example
        /// through a load balancer.
        check_client: bool = true,
        /// host:port that other nodes connect to; unset: listen.peer.
        peer: Option<String>,
        /// host:port that the cluster map names for operators; unset: listen.admin.
        admin: Option<String>,
    }

    /// What clients are asked for.
    Auth {
        /// Keys of tokens, each "ID ALGORITHM SOURCE": main EdDSA file:/etc/roomkeeper/token.pub, or env:VARIABLE;
        /// EdDSA, ES256, RS256 or HS256. Without any, and without providers, clients are taken at their word, on loopback only.
        keys: Vec<KeySpec>,
        /// OpenID Connect providers whose tokens are accepted too, each a table [[auth.providers]] with name, url, audience or
        /// client_id, and rules: docs/identity.md explains them.
        providers: Vec<ProviderConfig>,
        /// With keys or providers: whether clients without a token are refused. Off loopback they are.
        required: bool = true,
        /// What tokens by these keys name as their issuer (iss); unset: any.
        issuer: Option<String>,
        /// What they name as their audience (aud); unset: tokens for an audience are refused.
        audience: Option<String>,
        /// A socket whose client has not said who it is for so long is closed.
        timeout: Time = Duration::from_secs(5).into(),
    }

    /// How a node gets into its cluster, and what the cluster is like when this node founds it.
    Cluster {
        /// Found a new cluster, once: a data directory that has an identity restarts as that node.
        bootstrap: bool,
        /// With bootstrap and an empty data directory: how long to listen for nodes of an existing cluster first. If one calls, the node
        /// founds nothing and exits.
        bootstrap_wait: Time => bootstrap_wait,
        /// Join the cluster of any of these peer addresses, host:port. A node that has data looks there for the others too.
        join: Vec<String>,
        /// PEM file with the authorities that issue certificates to nodes, and to nobody else: any such certificate makes a node of
        /// the cluster. With it, nodes encrypt what they tell each other. Changed files are read again without a restart.
        ca: Option<PathBuf>,
        /// PEM file with the certificate that this node shows to other nodes, for the host of advertise.peer; unset: tls.certificate.
        certificate: Option<PathBuf>,
        /// PEM file with its private key; unset: tls.key.
        key: Option<PathBuf>,
        /// PEM file with the private key of an authority in cluster.ca: this node issues certificates to machines that `roomkeeper cert
        /// invite` has invited.
        authority_key: Option<PathBuf>,
        /// How nodes without cluster.ca know each other: 32 bytes or more, such as from `openssl rand -hex 32`, the same on every node.
        /// Remove it once all nodes have cluster.ca: until then it is sent to nodes that show no certificate.
        secret: Option<String>,
        /// With bootstrap: number of nodes that must have joined before rooms are served.
        initial_nodes: u32 = 1,
        /// With bootstrap: number of shards, 1 to 4096. It cannot be changed later.
        shards: u32 = ShardCount::DEFAULT.get(),
        /// With bootstrap: copies of every shard, odd.
        replicas: u32 = 3,
    }

    /// When and how fast shards move between nodes. Meta's leader and the owners use their own node's settings: keep
    /// them the same everywhere.
    Placement {
        /// A node that was silent for so long is replaced: other nodes get its replicas, where there are enough.
        replace_after: Time => replace_after,
        /// Shards that move to or from a node at the same time.
        moves_per_node: usize => moves_per_node,
        /// Shards that move in the whole cluster at the same time.
        moves_max: usize => moves_max,
        /// Moves begin at least so far apart.
        move_interval: Time => move_interval,
        /// A shard goes back to the node that should own it when that one has been well for so long.
        restore_after: Time => restore_after,
        /// A node gives shards back at least so far apart.
        restore_interval: Time => restore_interval,
        /// With figures of a node's load older than this, new least_loaded rooms go to all nodes in turn.
        load_age_max: Time => load_age_max,
    }

    /// When a node that says nothing is given up.
    Failover {
        /// Nodes ping each other so often.
        ping_interval: Time => ping_interval,
        /// A node that says nothing for so long is suspected: a majority gives what it owns to others.
        suspect_after: Time => ping_silence_max,
        /// An owner that hears no majority of a shard's replicas for so long lets the shard go.
        quorum_age_max: Time => quorum_age_max,
    }

    /// Timers of Raft: what elects owners where pings do not. The same on every node.
    Raft {
        /// Interval of heartbeats from a shard's owner to its replicas.
        shard_heartbeat: Time => shard.heartbeat,
        /// If pings fail to replace an owner: shortest time without a heartbeat until replicas elect another one.
        shard_election_min: Time => shard.election_min,
        /// The longest such time. Each replica draws its own, so that they do not all try at once.
        shard_election_max: Time => shard.election_max,
        /// The same three for the group that keeps nodes and placement.
        meta_heartbeat: Time => meta.heartbeat,
        /// See raft.shard_election_min.
        meta_election_min: Time => meta.election_min,
        /// See raft.shard_election_min.
        meta_election_max: Time => meta.election_max,
    }

    /// What a node does about a disk that is full or hangs.
    Disk {
        /// Writes are refused when less than this is free, or less than 1 % of the disk if that is more.
        reserve: Size => disk_reserve,
        /// A file that is given up when the disk is full all at once; at most an eighth of the disk. 0: none.
        ballast: Size => disk_ballast,
        /// A node whose disk does not answer for so long owns nothing until it does.
        stall_max: Time => disk_stall_max,
    }

    /// How many connections there may be of those who have not authenticated, at any port.
    Connections {
        /// Connections from one IPv4 address or IPv6 /64 that have not authenticated; a further one closes the
        /// oldest. 0: any number.
        strangers_per_address: usize = AddressLimits::default().strangers_max,
        /// Addresses and networks without that limit, as loopback is: proxies, load balancers, large offices.
        shared_addresses: Vec<String>,
    }

    /// What one user may keep in the rooms that this node owns: the same on every node.
    Quotas {
        /// Rooms of one shard that one user may have created. 0, here and below: any number. The same on every node.
        rooms_per_user: Limit<u32> => quotas.rooms_per_user,
        /// Consumers of one user with a cursor in one room.
        cursors_per_user: Limit<u32> => quotas.cursors_per_user,
        /// Open holds of one user in one room.
        holds_per_user: Limit<u32> => quotas.holds_per_user,
        /// Data in the open holds of one user in one room.
        held_bytes_per_user: Limit<Size> => quotas.held_bytes_per_user,
        /// Ids that a room remembers of messages it does not keep any more. From half of them on it forgets new ones
        /// sooner.
        ids_per_room: Limit<u64> => quotas.ids_per_room,
    }

    /// What a node logs, and how.
    Log {
        /// What is logged: level, or target=level, comma-separated.
        filter: String = "info,openraft=error".to_owned(),
        /// "text" or "json".
        format: LogFormat = LogFormat::Text,
    }
}

/// A port of this machine alone.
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
    /// An address that is none.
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

impl Config {
    /// Checks everything that can be checked without opening a file or a port.
    pub(crate) fn validate(&self) -> Result<NodeConfig, ConfigError> {
        let wrong = |message: String| Err(ConfigError(message));
        if self.cluster.bootstrap && !self.cluster.join.is_empty() {
            return wrong(
                "cluster.bootstrap and cluster.join exclude each other: a node founds a cluster or joins one"
                    .into(),
            );
        }
        let Listen { client, peer, admin, metrics, .. } = self.listen;
        let metrics = metrics.map(|address| ("metrics", address));
        for (name, address) in
            [("client", client), ("peer", peer), ("admin", admin)].into_iter().chain(metrics)
        {
            if address.port() == 0 {
                return wrong(format!("listen.{name} needs a port: others must be able to find it"));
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
        self.connections.addresses()?;
        self.gateway.validate().map_err(|error| ConfigError(format!("gateway.{error}")))?;
        let node = self.node()?;
        node.validate().map_err(|error| ConfigError(error.to_string()))?;
        Ok(node)
    }

    fn node(&self) -> Result<NodeConfig, ConfigError> {
        let Cluster { shards, replicas, initial_nodes, .. } = self.cluster;
        let shards =
            ShardCount::try_from(shards).map_err(|why| ConfigError(format!("cluster.shards: {why}")))?;
        let start = match (self.cluster.bootstrap, self.cluster.join.is_empty()) {
            (true, _) => Start::Bootstrap { shards, replicas, initial_nodes },
            (false, false) => Start::Join { seeds: self.cluster.join.clone() },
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
                admin: admin_address.map(|address| format!("{admin_scheme}{address}")),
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

//! Roomkeeper. Direct clients use a room socket at the owner, with protobuf; sessions use the multiplexed socket, with JSON.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::{Cluster, NODES, Secrets, tus};
use crate::load::{Access, File, Load, Role};
use crate::servers::{Servers, free_addresses, output_of};
use crate::wire::http::Request;
use crate::wire::json::{self, Json};
use crate::wire::protobuf::{self, Protobuf};
use crate::wire::{Endpoint, Opcode, Upgrade};

/// The default rate limits would cap a flood. The peers have none.
const CONFIG: &str = "[gateway.rates]
commands_per_connection = 0
bytes_per_connection = 0
messages_per_connection = 0
messages_per_user = 0
messages_per_room = 0
";

#[derive(Debug)]
pub(crate) struct Roomkeeper {
    program: PathBuf,
    config: String,
    secrets: Option<Secrets>,
    /// The first node's address for peers.
    seed: SocketAddr,
    /// The admin addresses of the first three nodes.
    admins: Vec<SocketAddr>,
    /// Each node's id and address for clients.
    nodes: Vec<(Value, SocketAddr)>,
}

impl Cluster for Roomkeeper {
    async fn start(program: &Path, servers: &mut Servers) -> Result<Self> {
        Self::start_with(program, servers, "").await
    }

    async fn start_with_one_shard(program: &Path, servers: &mut Servers) -> Result<Self> {
        Self::start_with(program, servers, "[cluster]\nshards = 1\n").await
    }

    async fn start_secure(program: &Path, servers: &mut Servers, secrets: Secrets) -> Result<Self> {
        Self::launch(program, servers, CONFIG, Some(secrets)).await
    }

    fn address(&self) -> SocketAddr {
        self.nodes[0].1
    }

    async fn create(&self, group: &str, load: Load) -> Result<Vec<Endpoint>> {
        let mut owners = Vec::new();
        // Further rooms are created by their first message.
        for room in 0..load.rooms.min(load.clients()) {
            owners.push(self.nodes[self.create_room(&format!("{group}.{room}")).await?].1);
        }
        let endpoint = |role: Role| {
            let rooms = (role.room..load.rooms).step_by(load.clients());
            let rooms: Vec<_> = rooms.map(|room| format!("{group}.{room}")).collect();
            match load.access {
                Access::Direct => room_socket(owners[role.room], &rooms[0], role),
                Access::Session(_) => multiplexed_socket(self.nodes[role.index % NODES].1, rooms, role),
            }
        };
        let mut endpoints: Vec<Endpoint> = load.roles().map(endpoint).collect();
        if let Some(secrets) = &self.secrets {
            for (index, session) in endpoints.iter_mut().enumerate() {
                let token =
                    secrets.token(&format!("user{index}"), &["--actions", "publish,subscribe"]).await?;
                session.greeting[0] = json!({"id": 1, "hello": {"token": token}}).to_string().into();
                session.roots = Some(secrets.roots.clone());
            }
        }
        Ok(endpoints)
    }

    async fn count_stored(&self, group: &str) -> Result<Option<u64>> {
        let (mut stored, mut after) = (0, String::new());
        loop {
            let path = format!("/v1/rooms?prefix={group}.&limit=1000{after}");
            let list = self.api("GET", &path).await?;
            let rooms = list["rooms"].as_array().context("the list of rooms is missing")?;
            stored += rooms.iter().filter_map(|room| room["messages"].as_u64()).sum::<u64>();
            let Some(next) = list["next"].as_str() else { return Ok(Some(stored)) };
            after = format!("&after={next}");
        }
    }

    async fn delete(&self, group: &str, load: Load) -> Result<()> {
        for room in 0..load.rooms {
            self.api("DELETE", &format!("/v1/rooms/{group}.{room}?route=proxy")).await?;
        }
        Ok(())
    }

    async fn count_allocations(&self) -> Result<Option<f64>> {
        self.sum_metric("roomkeeper_allocations_total").await
    }

    async fn upload(&self, file: File) -> Result<String> {
        tus::upload(self.nodes[file.number % NODES].1, file).await
    }

    async fn download(&self, file: File, id: &str) -> Result<()> {
        tus::download(self.nodes[file.number % NODES].1, file, id).await
    }
}

impl Roomkeeper {
    /// Starts a cluster with further sections of configuration.
    pub(crate) async fn start_with(program: &Path, servers: &mut Servers, sections: &str) -> Result<Self> {
        Self::start_limited(program, servers, &[CONFIG, sections].concat()).await
    }

    /// Starts a cluster that has the default rate limits, with this configuration.
    pub(crate) async fn start_limited(program: &Path, servers: &mut Servers, config: &str) -> Result<Self> {
        Self::launch(program, servers, config, None).await
    }

    async fn launch(
        program: &Path,
        servers: &mut Servers,
        config: &str,
        secrets: Option<Secrets>,
    ) -> Result<Self> {
        let addresses = free_addresses(3 * NODES)?;
        let (by_node, _) = addresses.as_chunks();
        let mut cluster = Self {
            program: program.to_owned(),
            config: config.to_owned(),
            secrets,
            seed: by_node[0][1],
            admins: by_node.iter().map(|[_, _, admin]| *admin).collect(),
            nodes: Vec::new(),
        };
        for (index, addresses) in by_node.iter().enumerate() {
            cluster.spawn(servers, index, *addresses)?;
        }
        for [client, ..] in by_node {
            cluster.nodes.push((wait_for_node(servers, *client).await?, *client));
        }
        cluster.settle(servers).await?;
        Ok(cluster)
    }

    fn spawn(
        &self,
        servers: &mut Servers,
        index: usize,
        [client, peer, admin]: [SocketAddr; 3],
    ) -> Result<()> {
        let membership = match index {
            0 => format!("--bootstrap --initial-nodes {NODES}"),
            _ => format!("--join {}", self.seed),
        };
        let arguments = format!(
            "serve --config config --data-dir node --zone z{index} --listen {client} --listen-peer {peer} --listen-admin {admin} {membership}"
        );
        let security = self.secrets.as_ref().map(|Secrets { folder, .. }| {
            format!(
                "[advertise]\nclient = 'https://{client}'\nadmin = 'https://{admin}'
                 [auth]\nkeys = ['main EdDSA file:{folder}/token.key.pub']
                 [cluster]\nca = '{folder}/ca.crt'
                 [tls]\nca = '{folder}/ca.crt'\ncertificate = '{folder}/n{index}.crt'\nkey = '{folder}/n{index}.key'\n"
            )
        });
        let config = format!("{}{}", self.config, security.unwrap_or_default());
        servers.spawn(&self.program, &arguments.split(' ').collect::<Vec<_>>(), &config)
    }

    /// Makes a request to the first node. Local programs need no TLS.
    async fn api(&self, method: &str, path: &str) -> Result<Value> {
        let mut request = Request::new(self.address(), method, path);
        if let Some(secrets) = &self.secrets {
            request = request.header("Authorization", format!("Bearer {}", secrets.admin_token));
        }
        request.json().await
    }

    /// Runs the command line against this cluster, and returns its output.
    pub(crate) async fn command(&self, arguments: &[&str]) -> Result<String> {
        let url = format!("http://{}", self.address());
        let mut arguments = arguments.to_vec();
        arguments.extend(["--url", url.as_str()]);
        output_of(&self.program, &arguments).await
    }

    /// Over the first three nodes; `None` if they lack the metric.
    pub(crate) async fn sum_metric(&self, name: &str) -> Result<Option<f64>> {
        let values = self.admins.iter().map(|admin| metric(*admin, name));
        Ok(futures::future::try_join_all(values).await?.into_iter().sum())
    }

    /// Each node's address for clients.
    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        self.nodes.iter().map(|(_, address)| *address).collect()
    }

    /// Creates a room, and returns the index of its owner.
    pub(crate) async fn create_room(&self, room: &str) -> Result<usize> {
        self.ask_for_owner("PUT", room).await
    }

    pub(crate) async fn owner_of(&self, room: &str) -> Result<usize> {
        self.ask_for_owner("GET", room).await
    }

    async fn ask_for_owner(&self, method: &str, room: &str) -> Result<usize> {
        let room = self.api(method, &format!("/v1/rooms/{room}?route=proxy")).await?;
        let owner = self.nodes.iter().position(|(id, _)| *id == room["owner"]);
        owner.with_context(|| format!("the owner is unknown: {room}"))
    }

    /// The payload that a node has sent to its clients and over its links.
    pub(crate) async fn sent_bytes(&self, index: usize) -> Result<f64> {
        const METRIC: &str = "roomkeeper_gateway_sockets_sent_bytes_total";
        metric(self.admins[index], METRIC).await?.with_context(|| format!("the metric {METRIC} is missing"))
    }

    /// Adds a node, and waits until it has its replicas. Returns the share of the shards that it has replicas of.
    pub(crate) async fn add_node(&mut self, servers: &mut Servers) -> Result<f64> {
        let addresses = free_addresses(3)?;
        self.spawn(servers, self.nodes.len(), addresses.as_chunks().0[0])?;
        let id = wait_for_node(servers, addresses[0]).await?;
        self.nodes.push((id.clone(), addresses[0]));
        let shards = self.settle(servers).await?;
        let replicas = shards.iter().filter_map(|shard| shard["replicas"].as_array()).flatten();
        Ok(replicas.filter(|replica| replica["node"] == id).count() as f64 / shards.len() as f64)
    }

    /// Adds a node, and begins to drain one that does not own the first shard. Returns the id of the latter.
    pub(crate) async fn replace_follower(&mut self, servers: &mut Servers) -> Result<Value> {
        let owner = self.settled_shards().await?[0]["owner"].take();
        let (follower, _) =
            self.nodes.iter().rfind(|(id, _)| *id != owner).context("there is no follower")?.clone();
        let addresses = free_addresses(3)?;
        self.spawn(servers, self.nodes.len(), addresses.as_chunks().0[0])?;
        self.nodes.push((wait_for_node(servers, addresses[0]).await?, addresses[0]));
        self.command(&["node", "drain", &follower.to_string()]).await?;
        Ok(follower)
    }

    pub(crate) async fn has_replicas(&self, node: &Value) -> Result<bool> {
        let cluster = self.api("GET", "/v1/cluster").await?;
        let shards = cluster["shards"].as_array().context("the list of shards is missing")?;
        Ok(shards
            .iter()
            .filter_map(|shard| shard["replicas"].as_array())
            .flatten()
            .any(|replica| replica["node"] == *node))
    }

    /// Each change of owner adds at least one.
    pub(crate) async fn sum_epochs(&self) -> Result<f64> {
        let cluster = self.api("GET", "/v1/cluster").await?;
        let shards = cluster["shards"].as_array().context("the list of shards is missing")?;
        shards.iter().map(|shard| shard["epoch"].as_f64().context("a shard has no epoch")).sum()
    }

    /// The size of the files with the first node's rows.
    pub(crate) fn table_bytes(servers: &Servers) -> Result<u64> {
        let files = std::fs::read_dir(servers.folder_of(0).join("node/data"))?;
        // A compaction may delete a file meanwhile.
        Ok(files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).sum())
    }

    /// Kills the newest node, and waits until it is ready again.
    pub(crate) async fn restart_node(&self, servers: &mut Servers) -> Result<()> {
        let index = self.nodes.len() - 1;
        servers.restart(index)?;
        wait_for_node(servers, self.nodes[index].1).await.map(drop)
    }

    /// Waits until no shard lacks a replica or may still move, which would close its room sockets. Returns the shards.
    pub(crate) async fn settle(&self, servers: &mut Servers) -> Result<Vec<Value>> {
        servers.wait_until(async || self.settled_shards().await).await
    }

    async fn settled_shards(&self) -> Result<Vec<Value>> {
        let cluster = self.api("GET", "/v1/cluster").await?;
        let shards = cluster["shards"].as_array().context("the list of shards is missing")?;
        for (id, _) in &self.nodes {
            ensure!(
                shards.len() < self.nodes.len() || shards.iter().any(|shard| shard["owner"] == *id),
                "the node {id} owns no shard yet"
            );
        }
        for shard in shards {
            let is_placed = shard["missing_voters"].is_null() && shard["moving_to"].is_null();
            ensure!(is_placed && shard["owner"] == shard["preferred"], "a shard has not settled: {shard}");
        }
        Ok(shards.clone())
    }
}

async fn metric(admin: SocketAddr, name: &str) -> Result<Option<f64>> {
    let metrics = Request::new(admin, "GET", "/metrics").text().await?;
    Ok(metrics.lines().find_map(|line| line.strip_prefix(name)?.rsplit(' ').next()?.parse().ok()))
}

/// Waits until a node is ready, and returns its id.
async fn wait_for_node(servers: &mut Servers, address: SocketAddr) -> Result<Value> {
    servers.wait_until(async || http(address, "GET", "/readyz").await).await?;
    Ok(http(address, "GET", "/healthz").await?["node"].take())
}

fn room_socket(address: SocketAddr, room: &str, role: Role) -> Endpoint {
    let path = format!("/v1/rooms/{room}/ws");
    let upgrade = Upgrade { path, subprotocol: Some(protobuf::SUBPROTOCOL), opcode: Opcode::Binary };
    let mut greeting = vec![protobuf::HELLO.to_vec()];
    greeting.extend(role.subscribes.then(|| protobuf::JOIN.to_vec()));
    Endpoint { address, roots: None, upgrade: Some(upgrade), dialect: Box::new(Protobuf), greeting }
}

pub(crate) fn multiplexed_socket(address: SocketAddr, rooms: Vec<String>, role: Role) -> Endpoint {
    let upgrade =
        Upgrade { path: "/v1/ws".into(), subprotocol: Some(json::SUBPROTOCOL), opcode: Opcode::Text };
    let dialect = Json { rooms };
    let greeting = dialect.greeting(&format!("user{}", role.index), role.subscribes);
    Endpoint { address, roots: None, upgrade: Some(upgrade), dialect: Box::new(dialect), greeting }
}

/// Makes a request without a body, and returns the JSON of a successful response.
pub(crate) async fn http(address: SocketAddr, method: &str, path: &str) -> Result<Value> {
    Request::new(address, method, path).json().await
}

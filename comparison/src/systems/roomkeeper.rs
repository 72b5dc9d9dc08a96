//! Roomkeeper. Direct clients use a room socket at the owner, with protobuf; sessions use the multiplexed socket, with JSON.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{Cluster, NODES};
use crate::load::{Access, Load, Role};
use crate::servers::{Servers, free_addresses};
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
const HTTP_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Roomkeeper {
    /// Each node's id and address for clients.
    nodes: Vec<(Value, SocketAddr)>,
}

impl Cluster for Roomkeeper {
    async fn start(program: &Path, servers: &mut Servers) -> Result<Self> {
        let addresses = free_addresses(3 * NODES)?;
        let (by_node, _) = addresses.as_chunks();
        for (index, [client, peer, admin]) in by_node.iter().enumerate() {
            let membership = match index {
                0 => format!("--bootstrap --initial-nodes {NODES}"),
                _ => format!("--join {}", by_node[0][1]),
            };
            let arguments = format!(
                "serve --config config --zone z{index} --listen {client} --listen-peer {peer} --listen-admin {admin} {membership}"
            );
            servers.spawn(program, &arguments.split(' ').collect::<Vec<_>>(), CONFIG)?;
        }
        let mut nodes = Vec::new();
        for [client, ..] in by_node {
            servers.wait_until(async || http(*client, "GET", "/readyz").await).await?;
            nodes.push((http(*client, "GET", "/healthz").await?["node"].take(), *client));
        }
        let cluster = Self { nodes };
        servers.wait_until(async || cluster.check_settled().await).await?;
        Ok(cluster)
    }

    fn address(&self) -> SocketAddr {
        self.nodes[0].1
    }

    async fn create(&self, group: &str, load: Load) -> Result<Vec<Endpoint>> {
        let mut owners = Vec::new();
        for room in 0..load.rooms {
            let created =
                http(self.address(), "PUT", &format!("/v1/rooms/{group}.{room}?route=proxy")).await?;
            let owner = self.nodes.iter().find(|(id, _)| *id == created["owner"]);
            owners.push(owner.with_context(|| format!("the owner is unknown: {created}"))?.1);
        }
        let endpoint = |role: Role| {
            let room = format!("{group}.{}", role.room);
            match load.access {
                Access::Direct => room_socket(owners[role.room], &room, role),
                Access::Session(_) => multiplexed_socket(self.nodes[role.index % NODES].1, room, role),
            }
        };
        Ok(load.roles().map(endpoint).collect())
    }

    async fn count_stored(&self, group: &str) -> Result<Option<u64>> {
        let list = http(self.address(), "GET", &format!("/v1/rooms?prefix={group}.&limit=1000")).await?;
        let rooms = list["rooms"].as_array().context("the list of rooms is missing")?;
        Ok(Some(rooms.iter().filter_map(|room| room["messages"].as_u64()).sum()))
    }

    async fn delete(&self, group: &str, load: Load) -> Result<()> {
        for room in 0..load.rooms {
            http(self.address(), "DELETE", &format!("/v1/rooms/{group}.{room}?route=proxy")).await?;
        }
        Ok(())
    }
}

impl Roomkeeper {
    /// Fails while a shard lacks a replica or may still move, which would close its room sockets.
    async fn check_settled(&self) -> Result<()> {
        let cluster = http(self.address(), "GET", "/v1/cluster").await?;
        for shard in cluster["shards"].as_array().context("the list of shards is missing")? {
            let is_placed = shard["missing_voters"].is_null() && shard["moving_to"].is_null();
            ensure!(is_placed && shard["owner"] == shard["preferred"], "a shard has not settled: {shard}");
        }
        Ok(())
    }
}

fn room_socket(address: SocketAddr, room: &str, role: Role) -> Endpoint {
    let path = format!("/v1/rooms/{room}/ws");
    let upgrade = Upgrade { path, subprotocol: Some(protobuf::SUBPROTOCOL), opcode: Opcode::Binary };
    let mut greeting = vec![protobuf::HELLO.to_vec()];
    greeting.extend(role.subscribes.then(|| protobuf::JOIN.to_vec()));
    Endpoint { address, upgrade: Some(upgrade), dialect: Box::new(Protobuf), greeting }
}

fn multiplexed_socket(address: SocketAddr, room: String, role: Role) -> Endpoint {
    let upgrade =
        Upgrade { path: "/v1/ws".into(), subprotocol: Some(json::SUBPROTOCOL), opcode: Opcode::Text };
    let dialect = Json { room };
    let greeting = dialect.greeting(&format!("user{}", role.index));
    Endpoint { address, upgrade: Some(upgrade), dialect: Box::new(dialect), greeting }
}

/// Makes a request without a body, and returns the JSON of a successful response.
async fn http(address: SocketAddr, method: &str, path: &str) -> Result<Value> {
    let exchange = async {
        let mut socket = TcpStream::connect(address).await?;
        // HTTP/1.0 rules out a chunked response.
        let request = format!("{method} {path} HTTP/1.0\r\nHost: {address}\r\nContent-Length: 0\r\n\r\n");
        socket.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        socket.read_to_string(&mut response).await?;
        let (head, body) = response.split_once("\r\n\r\n").context("the response is incomplete")?;
        let status = head.split(' ').nth(1).unwrap_or_default();
        ensure!(status.starts_with('2'), "status {status}: {body}");
        Ok(serde_json::from_str(body)?)
    };
    let response = timeout(HTTP_TIMEOUT, exchange).await.context("no response").flatten();
    response.with_context(|| format!("{method} http://{address}{path}"))
}

//! NATS JetStream. A group is one stream, and its rooms are subjects.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{Cluster, NODES, Secrets, object_store};
use crate::load::{Access, Feed, File, Load, Role};
use crate::servers::{Servers, free_addresses};
use crate::wire::nats::Nats;
use crate::wire::{Connection, Endpoint, Opcode, Upgrade};

const API_TIMEOUT: Duration = Duration::from_secs(30);
/// A cluster without a leader ignores requests.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// In a secure cluster, all clients present this.
const TOKEN: &str = "comparison";

#[derive(Debug)]
pub(crate) struct JetStream {
    /// Each node's addresses for TCP clients, WebSocket clients and other nodes.
    nodes: Vec<[SocketAddr; 3]>,
    secrets: Option<Secrets>,
}

impl Cluster for JetStream {
    async fn start(program: &Path, servers: &mut Servers) -> Result<Self> {
        Self::launch(program, servers, None).await
    }

    async fn start_secure(program: &Path, servers: &mut Servers, secrets: Secrets) -> Result<Self> {
        Self::launch(program, servers, Some(secrets)).await
    }

    fn address(&self) -> SocketAddr {
        self.nodes[0][0]
    }

    async fn create(&self, group: &str, load: Load) -> Result<Vec<Endpoint>> {
        let subjects = format!("{group}.*");
        let mut stream =
            json!({"name": group, "subjects": [subjects], "storage": "file", "num_replicas": NODES});
        if load.access == Access::Session(Feed::Republish) {
            stream["republish"] =
                json!({"src": subjects, "dest": format!("live.{group}.{{{{wildcard(1)}}}}")});
        }
        self.api(&format!("STREAM.CREATE.{group}"), Some(&stream)).await?;
        let leader =
            timeout(API_TIMEOUT, self.settled_leader(group)).await.context("the stream's replicas lag")??;
        // A load on one room connects to the leader. A load on many rooms uses all nodes, as it does with Roomkeeper.
        let node = |role: Role| if load.rooms == 1 { leader } else { role.index % NODES };
        let secrets = self.secrets.as_ref();
        Ok(load
            .roles()
            .map(|role| endpoint(self.nodes[node(role)], secrets, group, load.access, role))
            .collect())
    }

    async fn count_stored(&self, group: &str) -> Result<Option<u64>> {
        let info = self.api(&format!("STREAM.INFO.{group}"), None).await?;
        Ok(Some(info["state"]["messages"].as_u64().context("the stream's size is missing")?))
    }

    async fn delete(&self, group: &str, _: Load) -> Result<()> {
        self.api(&format!("STREAM.DELETE.{group}"), None).await.map(drop)
    }

    async fn create_bucket(&self) -> Result<()> {
        let stream = object_store::STREAM;
        self.api(&format!("STREAM.CREATE.{stream}"), Some(&object_store::stream_config())).await?;
        timeout(API_TIMEOUT, self.settled_leader(stream))
            .await
            .context("the stream's replicas lag")?
            .map(drop)
    }

    async fn upload(&self, file: File) -> Result<String> {
        object_store::upload(self.nodes[file.number % NODES][0], file).await
    }

    async fn download(&self, file: File, id: &str) -> Result<()> {
        object_store::download(self.nodes[file.number % NODES][0], file, id).await
    }
}

impl JetStream {
    async fn launch(program: &Path, servers: &mut Servers, secrets: Option<Secrets>) -> Result<Self> {
        let cluster = Self { nodes: free_addresses(3 * NODES)?.as_chunks().0.to_vec(), secrets };
        let routes: Vec<_> =
            cluster.nodes.iter().map(|[.., route]| format!("nats-route://{route}")).collect();
        let routes = routes.join(", ");
        for (index, [client, websocket, route]) in cluster.nodes.iter().enumerate() {
            let mut websocket_tls = "no_tls: true".to_owned();
            let mut route_tls = String::new();
            let mut authorization = String::new();
            if let Some(Secrets { folder, .. }) = &cluster.secrets {
                let files =
                    format!("cert_file: \"{folder}/n{index}.crt\", key_file: \"{folder}/n{index}.key\"");
                websocket_tls = format!("tls {{ {files} }}");
                route_tls = format!(", tls {{ {files}, ca_file: \"{folder}/ca.crt\" }}");
                authorization = format!("authorization {{ token: {TOKEN} }}\n");
            }
            let config = format!(
                "server_name: n{index}
                 listen: {client}
                 websocket {{ listen: \"{websocket}\", {websocket_tls} }}
                 jetstream {{ store_dir: data, sync_interval: always }}
                 cluster {{ name: comparison, listen: {route}, routes: [{routes}]{route_tls} }}\n{authorization}"
            );
            servers.spawn(program, &["--config", "config"], &config)?;
        }
        // The cluster is ready when it can place three replicas. Creating a stream is idempotent.
        let probe = json!({"name": "probe", "num_replicas": NODES});
        servers
            .wait_until(async || {
                timeout(PROBE_TIMEOUT, cluster.api("STREAM.CREATE.probe", Some(&probe))).await?
            })
            .await?;
        cluster.api("STREAM.DELETE.probe", None).await?;
        Ok(cluster)
    }

    async fn api(&self, operation: &str, body: Option<&Value>) -> Result<Value> {
        let dialect =
            Nats { subject: String::new(), inbox: format!("_INBOX.admin{}", rand::random::<u64>()) };
        let request = dialect.api(operation, &body.map(Value::to_string).unwrap_or_default());
        let greeting = vec![dialect.connect(None, self.secrets.is_some().then_some(TOKEN))];
        let endpoint = Endpoint {
            address: self.address(),
            roots: None,
            upgrade: None,
            dialect: Box::new(dialect),
            greeting,
        };
        let exchange = async { Connection::open(endpoint).await?.request(&request).await };
        let reply = timeout(API_TIMEOUT, exchange).await.context("no response").flatten();
        Ok(serde_json::from_slice(&reply.with_context(|| operation.to_owned())?)?)
    }

    /// Waits until all replicas of a stream are current, and returns the index of its leader.
    async fn settled_leader(&self, stream: &str) -> Result<usize> {
        loop {
            let info = self.api(&format!("STREAM.INFO.{stream}"), None).await?;
            let followers = info["cluster"]["replicas"].as_array().context("the stream has no replicas")?;
            ensure!(followers.len() + 1 >= NODES, "the stream has too few replicas: {info}");
            let leader = (0..NODES).find(|index| info["cluster"]["leader"] == format!("n{index}"));
            match leader {
                Some(leader) if followers.iter().all(|follower| follower["current"] == true) => {
                    return Ok(leader);
                }
                _ => sleep(Duration::from_millis(100)).await,
            }
        }
    }
}

fn endpoint(
    [client, websocket, _]: [SocketAddr; 3],
    secrets: Option<&Secrets>,
    stream: &str,
    access: Access,
    role: Role,
) -> Endpoint {
    let token = secrets.is_some().then_some(TOKEN);
    let subject = format!("{stream}.{}", role.room);
    let dialect = Nats { subject: subject.clone(), inbox: format!("_INBOX.{stream}{}", role.index) };
    let greeting = match access {
        Access::Direct => vec![dialect.connect(role.subscribes.then_some(&subject), token)],
        Access::Session(Feed::Republish) => vec![dialect.connect(Some(&format!("live.{subject}")), token)],
        Access::Session(Feed::Consumer) => {
            let deliveries = format!("live.{stream}.{}", role.index);
            // The ordered push consumer of NATS's SDKs, without its flow control and heartbeats.
            let consumer = json!({"stream_name": stream, "config": {
                "filter_subject": subject, "deliver_subject": deliveries, "deliver_policy": "new",
                "ack_policy": "none", "num_replicas": 1, "mem_storage": true,
            }});
            let create = dialect.api(&format!("CONSUMER.CREATE.{stream}"), &consumer.to_string());
            vec![dialect.connect(Some(&deliveries), token), create]
        }
    };
    let (address, upgrade) = match access {
        Access::Direct => (client, None),
        Access::Session(_) => {
            (websocket, Some(Upgrade { path: "/".into(), subprotocol: None, opcode: Opcode::Binary }))
        }
    };
    let roots = secrets.map(|secrets| secrets.roots.clone());
    Endpoint { address, roots, upgrade, dialect: Box::new(dialect), greeting }
}

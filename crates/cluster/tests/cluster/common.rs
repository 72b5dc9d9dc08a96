//! Nodes in this process, on loopback, with real disks.

#[path = "../../../consensus/tests/consensus/support/panics.rs"]
mod panics;

use std::fs;
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use roomkeeper_cluster::{
    Advertise, Completion, Identity, Node, NodeConfig, Observer, Ownership, Route, Start, StartError,
    SubmitError, Tuning,
};
use roomkeeper_consensus::Timing;
use roomkeeper_net::Encryption;
use roomkeeper_room::{
    Command, Effect, NewMessage, Outcome, Payload, PayloadKind, Publish, RoomOptions, read,
};
use roomkeeper_tls::NodeCertificate;
use roomkeeper_types::{MessageId, Offset, RoomName, ShardCount, ShardId, Via};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Long enough for any election here, short enough to be waited for when something hangs.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// Counts what was applied.
#[derive(Default)]
pub(crate) struct Seen(pub(crate) Mutex<Vec<(ShardId, usize)>>);

impl Observer for Seen {
    fn applied(&self, shard: ShardId, effects: Vec<Effect>) {
        self.0.lock().push((shard, effects.len()));
    }
}

/// Reserves a TCP port by its UDP twin, which no node uses: other tests find it taken also while its node is down. It is below
/// Linux's ephemeral ports, which outgoing connections are given. Other suites claim 50 ports by the first one's twin, so this
/// takes only such first ports.
fn reserve_port() -> UdpSocket {
    let free = (0..200).find_map(|_| {
        let port = rand::random_range(12_000..31_000_u16) / 50 * 50;
        let twin = UdpSocket::bind(("127.0.0.1", port)).ok()?;
        std::net::TcpListener::bind(twin.local_addr().unwrap()).is_ok().then_some(twin)
    });
    free.expect("no port is free")
}

/// An address of this machine where nobody listens as long as the socket is there.
pub(crate) fn nowhere() -> (UdpSocket, String) {
    let port = reserve_port();
    let address = port.local_addr().unwrap().to_string();
    (port, address)
}

/// A data directory and an address, and the node on it while it runs.
pub(crate) struct Site {
    pub(crate) dir: TempDir,
    pub(crate) address: SocketAddr,
    pub(crate) seen: Arc<Seen>,
    /// Changes the tuning for one test.
    pub(crate) tune: fn(&mut Tuning),
    /// The peer address that it tells others, if that is not its own.
    pub(crate) advertised: Option<String>,
    /// What it shows other nodes, instead of the secret.
    pub(crate) certificate: Option<NodeCertificate>,
    /// Whether it also has the secret then.
    pub(crate) has_both: bool,
    pub(crate) weight: u32,
    node: Option<Node>,
    /// Reserves the port of `address` and all former ones, so that they refuse connections while the node is not there.
    ports: Vec<UdpSocket>,
}

impl Site {
    /// An empty directory and a port of its own.
    pub(crate) async fn new() -> Self {
        panics::end_tests_on_panics_of_tasks();
        let port = reserve_port();
        let dir = tempfile::tempdir().unwrap();
        Self {
            dir,
            address: port.local_addr().unwrap(),
            seen: Arc::default(),
            tune: |_| {},
            advertised: None,
            certificate: None,
            has_both: false,
            weight: 1,
            node: None,
            ports: vec![port],
        }
    }

    /// An empty directory and a port for a node that shows a certificate.
    pub(crate) async fn certified(certificate: NodeCertificate) -> Self {
        Self { certificate: Some(certificate), ..Self::new().await }
    }

    /// For a node that is not running.
    pub(crate) fn move_to_another_port(&mut self) {
        let port = reserve_port();
        self.address = port.local_addr().unwrap();
        self.ports.push(port);
    }

    pub(crate) fn data_dir(&self) -> PathBuf {
        self.dir.path().join("node")
    }

    pub(crate) fn config(&self, start: Start) -> NodeConfig {
        NodeConfig {
            data_dir: self.data_dir(),
            advertise: Advertise {
                peer: self.advertised.clone().unwrap_or_else(|| self.address.to_string()),
                client_url: format!("http://{}", self.address),
                check_client: false,
                admin: None,
            },
            zone: None,
            weight: self.weight,
            secret: (self.certificate.is_none() || self.has_both)
                .then(|| "what the nodes of these tests share".to_owned()),
            encryption: Encryption { nodes: self.certificate.clone(), ..Encryption::default() },
            start,
            version: "test".into(),
            tuning: self.tuning(),
        }
    }

    /// A slow machine trips no failure detector. A node that stops is still noticed at once, because its port refuses
    /// connections.
    fn tuning(&self) -> Tuning {
        let mut tuning = Tuning {
            ping_silence_max: PATIENCE / 2,
            disk_stall_max: PATIENCE,
            quorum_age_max: PATIENCE,
            answer_timeout: PATIENCE / 2,
            load_age_max: PATIENCE,
            join_timeout: PATIENCE,
            disk_ballast: 0,
            // On a slow machine, a short load would count as sustained.
            balance: false,
            bootstrap_wait: Duration::ZERO,
            ..Tuning::default()
        };
        let election_min = Duration::from_secs(4);
        let election_max = Duration::from_secs(5);
        tuning.meta = Timing { election_min, election_max, ..tuning.meta };
        tuning.shard = Timing { election_min, election_max, ..tuning.shard };
        (self.tune)(&mut tuning);
        tuning
    }

    pub(crate) async fn try_start(&mut self, start: Start) -> Result<(), StartError> {
        let listener = TcpListener::bind(self.address).await.unwrap();
        self.node = Some(Node::start(self.config(start), listener, self.seen.clone()).await?);
        Ok(())
    }

    pub(crate) async fn start(&mut self, start: Start) {
        self.try_start(start).await.unwrap();
    }

    pub(crate) fn node(&self) -> &Node {
        self.node.as_ref().expect("the node runs")
    }

    pub(crate) fn join(&self) -> Start {
        Start::Join { seeds: vec![self.address.to_string()] }
    }

    /// Joins the cluster of another node.
    pub(crate) fn join_of(&self, other: &Identity) -> Start {
        Start::Join { seeds: vec![other.client_url.trim_start_matches("http://").to_owned()] }
    }

    pub(crate) async fn stop(&mut self) {
        if let Some(node) = self.node.take() {
            node.shutdown().await;
        }
    }
}

/// Copies a folder with everything in it.
pub(crate) fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_dir(&entry.path(), &to);
        } else {
            fs::copy(entry.path(), to).unwrap();
        }
    }
}

pub(crate) fn bootstrap(shards: u32, initial_nodes: u32) -> Start {
    Start::Bootstrap { shards: ShardCount::new(shards).unwrap(), replicas: 3, initial_nodes }
}

/// Waits until a condition holds; the last reason why not is told when it never does.
pub(crate) async fn until(mut condition: impl FnMut() -> Result<(), String>) {
    until_async(async move || condition()).await;
}

/// Like `until`, for a condition that asks other nodes, which may miss the question's time limit.
pub(crate) async fn until_async(mut condition: impl AsyncFnMut() -> Result<(), String>) {
    let begun = Instant::now();
    loop {
        match condition().await {
            Ok(()) => return,
            Err(why) if begun.elapsed() > PATIENCE => panic!("still not: {why}"),
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}

/// Waits for an event with these words. A node records an event after the change that it describes.
pub(crate) async fn until_told(site: &Site, words: &str) {
    until(|| {
        let events = site.node().events(0);
        let told = events.iter().any(|event| event.event.reason.contains(words));
        if told { Ok(()) } else { Err(format!("no event about {words:?}: {events:?}")) }
    })
    .await;
}

/// Shows the nodes' logs when debugging a test: `TRACE=1`.
pub(crate) fn trace() {
    if std::env::var_os("TRACE").is_some() {
        let _ = tracing_subscriber::fmt().with_test_writer().try_init();
    }
}

/// A cluster of one, which owns its two shards.
pub(crate) async fn one() -> Site {
    let mut site = Site::new().await;
    site.start(bootstrap(2, 1)).await;
    until_ready(&[site.node()]).await;
    until_owned(&[site.node()]).await;
    site
}

/// A cluster of three, placed and owned.
pub(crate) async fn three(shards: u32) -> [Site; 3] {
    three_tuned(shards, |_| {}).await
}

pub(crate) async fn three_tuned(shards: u32, tune: fn(&mut Tuning)) -> [Site; 3] {
    trace();
    let [mut a, mut b, mut c] = [Site::new().await, Site::new().await, Site::new().await];
    (a.tune, b.tune, c.tune) = (tune, tune, tune);
    a.start(bootstrap(shards, 3)).await;
    let seed = a.join();
    let (b_up, c_up) = tokio::join!(b.try_start(seed.clone()), c.try_start(seed));
    b_up.unwrap();
    c_up.unwrap();
    until_ready(&[a.node(), b.node(), c.node()]).await;
    until_owned(&[a.node(), b.node(), c.node()]).await;
    // At first the founder alone votes in meta, which would end with it.
    until(|| match c.node().map().nodes.iter().find(|node| !node.votes) {
        Some(node) => Err(format!("{} does not vote in meta", node.node)),
        None => Ok(()),
    })
    .await;
    for site in [&a, &b, &c] {
        until(|| match site.node().map().shards.iter().find(|entry| entry.owner != entry.preferred) {
            Some(entry) => Err(format!("{entry:?} is not owned by its preferred node")),
            None => Ok(()),
        })
        .await;
    }
    [a, b, c]
}

pub(crate) async fn stop_all(sites: [Site; 3]) {
    for mut site in sites {
        site.stop().await;
    }
}

pub(crate) async fn until_ready(nodes: &[&Node]) {
    for node in nodes {
        until(|| node.ready()).await;
    }
}

/// The node that owns the shard; exactly one may.
pub(crate) fn owner(nodes: &[&Node], shard: ShardId) -> Result<Ownership, String> {
    let mut owners = nodes.iter().filter_map(|node| match node.route(shard) {
        Route::Owned(ownership) => Some(ownership),
        Route::Elsewhere(_) | Route::Electing { .. } => None,
    });
    let first = owners.next().ok_or_else(|| format!("{shard} has no owner"))?;
    match owners.next() {
        // During a change of owner both may answer for a moment, but never in the same epoch.
        Some(second) if second.epoch() == first.epoch() => panic!("{shard} has two owners"),
        Some(_) => Err(format!("{shard} is changing its owner")),
        None => Ok(first),
    }
}

pub(crate) async fn until_owned(nodes: &[&Node]) {
    for shard in nodes[0].shards().iter() {
        until(|| owner(nodes, shard).map(drop)).await;
    }
}

pub(crate) fn message(text: &str) -> NewMessage {
    let payload = Payload { kind: PayloadKind::Json, bytes: Bytes::from(format!("\"{text}\"")) };
    NewMessage { id: MessageId::generate(), sent: None, payload }
}

pub(crate) fn publish(room: &RoomName, message: NewMessage) -> Command {
    Command::Publish(Publish {
        room: room.clone(),
        life: None,
        from: "ann".parse().unwrap(),
        messages: vec![message],
        expect: None,
        create: Some(RoomOptions::default()),
        placed: false,
        via: Via::Client,
        ran: None,
        is_exempt: false,
    })
}

pub(crate) async fn submit(ownership: &Ownership, command: Command) -> Result<Outcome, SubmitError> {
    let (done, outcome) = oneshot::channel();
    ownership.submit(command, Completion::new(move |result| drop(done.send(result)))).await;
    tokio::time::timeout(PATIENCE, outcome).await.expect("an answer in time").expect("an answer")
}

/// Publishes through the room's current owner, with the same id until there is an outcome.
pub(crate) async fn publish_for_sure(nodes: &[&Node], room: &RoomName, text: &str) -> Offset {
    let message = message(text);
    let shard = nodes[0].shard_of(room);
    let begun = Instant::now();
    loop {
        if let Ok(ownership) = owner(nodes, shard) {
            match submit(&ownership, publish(room, message.clone())).await {
                Ok(Outcome::Published { offsets, .. }) => return offsets[0],
                Ok(other) => panic!("publish came to {other:?}"),
                Err(_) => {}
            }
        }
        assert!(begun.elapsed() < PATIENCE, "no owner took the message");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// What a node's own copy says of a room: next offset and rolling hash.
pub(crate) fn copy_of(node: &Node, room: &RoomName) -> Option<(Offset, String)> {
    let local = node.local(node.shard_of(room))?;
    let info = read::room(&local.store, room).unwrap()?;
    Some((info.next, format!("{:?}", info.hash)))
}

/// Waits until all copies of the rooms are at this offset and have equal hashes.
pub(crate) async fn until_equal(nodes: &[&Node], rooms: &[RoomName], next: Offset) {
    for room in rooms {
        until(|| {
            let copies: Vec<_> = nodes.iter().map(|node| copy_of(node, room)).collect();
            let equal = copies.iter().all(|copy| *copy == copies[0]);
            let there = copies[0].as_ref().is_some_and(|(at, _)| *at == next);
            if equal && there { Ok(()) } else { Err(format!("copies of {room} are {copies:?}")) }
        })
        .await;
    }
}

pub(crate) fn rooms(count: usize) -> Vec<RoomName> {
    (0..count).map(|number| format!("room-{number}").parse().unwrap()).collect()
}

//! Nodes of one process, with real disks and a real transport on loopback.

mod panics;
mod valve;

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use parking_lot::RwLock;
use roomkeeper_consensus::{
    Committed, Consensus, Group, GroupId, Machine, Member, OpenError, PeerHandler, PeerIdentity,
    ProposeError, Reply, Role, Run, Settings, Timing, mark_for_scrub, mark_trim,
};
use roomkeeper_net::Credentials;
use roomkeeper_rows::keys::successor;
use roomkeeper_rows::{RowsError, Write};
use roomkeeper_storage::{DataStore, Extent, LogEngine, ReplicaStore};
use roomkeeper_tls::Stream;
use roomkeeper_types::{ClusterId, Epoch, NodeId, ReplicaId, ShardId};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::transport::server::TcpIncoming;

pub(crate) use valve::{Flow, Valve};

/// The limit of every wait for something that must happen.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);

/// No election timer fires during a test, so a leader keeps its term however slow the machine is. See [`elect`].
pub(crate) const TIMING: Timing = Timing {
    heartbeat: Duration::from_millis(50),
    election_min: Duration::from_secs(600),
    election_max: Duration::from_secs(1_200),
};

/// For tests of the election timers. The leader may change at any time.
pub(crate) const QUICK_ELECTIONS: Timing = Timing {
    heartbeat: Duration::from_millis(50),
    election_min: Duration::from_millis(150),
    election_max: Duration::from_millis(300),
};

/// An entry with this prefix deletes the counter that the rest names, and marks the rows for scrubbing.
pub(crate) const FORGET: &[u8] = b"forget ";
/// Likewise, but it marks the counters as a trim.
pub(crate) const TRIM: &[u8] = b"trim ";

/// A table of counters: every entry is a key, and its reply says how often it was applied.
pub(crate) struct Counters;

impl Machine for Counters {
    fn restore(&mut self, _: &ReplicaStore) -> Result<(), RowsError> {
        Ok(())
    }

    fn apply(&mut self, store: &ReplicaStore, entries: &[Committed]) -> Result<Run, RowsError> {
        let mut counts: HashMap<Bytes, u64> = HashMap::new();
        let (mut replies, mut removals) = (Vec::new(), Vec::new());
        for entry in entries {
            let Some(name) = &entry.payload else {
                replies.push(Reply::None);
                continue;
            };
            if let Some(name) = name.strip_prefix(FORGET) {
                removals.push(Write::Delete(key(name)));
                removals.extend(mark_for_scrub(store, entry.at.index, Extent::All)?);
                replies.push(Reply::None);
                continue;
            }
            if let Some(name) = name.strip_prefix(TRIM) {
                removals.push(Write::Delete(key(name)));
                // The mark is stored, so it must not have the counter's name.
                let counters = key(b"").to_vec()..successor(key(b"").to_vec());
                removals.push(mark_trim(b"room", entry.at.index, vec![counters]));
                replies.push(Reply::None);
                continue;
            }
            let key = key(name);
            let known = match counts.get(&key) {
                Some(count) => *count,
                None => count(store, name)?,
            };
            counts.insert(key, known + 1);
            replies.push(Reply::Bytes(Bytes::copy_from_slice(&(known + 1).to_be_bytes())));
        }
        let mut writes: Vec<Write> = counts
            .into_iter()
            .map(|(key, count)| Write::Put(key, Bytes::copy_from_slice(&count.to_be_bytes())))
            .collect();
        writes.sort_by(|a, b| format!("{a:?}").cmp(&format!("{b:?}")));
        writes.extend(removals);
        Ok(Run { writes, replies, after: None })
    }
}

fn key(name: &[u8]) -> Bytes {
    [&[1], name].concat().into()
}

pub(crate) fn count(store: &ReplicaStore, name: &[u8]) -> Result<u64, RowsError> {
    use roomkeeper_rows::Rows;
    let row = store.get(&key(name))?;
    Ok(row.map_or(0, |row| u64::from_be_bytes(row.as_ref().try_into().unwrap())))
}

#[derive(Default)]
pub(crate) struct Directory {
    pub(crate) addresses: RwLock<HashMap<NodeId, String>>,
    /// Addresses that are called instead of those of the nodes.
    valves: RwLock<HashMap<NodeId, String>>,
    /// The voters that a new group begins with; none once it had a leader.
    pub(crate) first_voters: RwLock<Vec<Member>>,
    pub(crate) held: Held,
}

/// Requests that say "hold", which are not answered until they are let go.
#[derive(Default)]
pub(crate) struct Held {
    pub(crate) count: AtomicUsize,
    pub(crate) let_go: watch::Sender<bool>,
}

impl Held {
    async fn hold(&self) {
        self.count.fetch_add(1, Ordering::SeqCst);
        let mut let_go = self.let_go.subscribe();
        let_go.wait_for(|let_go| *let_go).await.unwrap();
    }
}

struct Handler(Arc<Directory>);

impl PeerHandler for Handler {
    fn handle(&self, from: Option<NodeId>, body: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let directory = self.0.clone();
        Box::pin(async move {
            match body.as_ref() {
                b"hold" => {
                    directory.held.hold().await;
                    Ok(body)
                }
                b"refuse" => Err("as asked".to_owned()),
                body => Ok(format!("{from:?} said {}", String::from_utf8_lossy(body)).into()),
            }
        })
    }

    fn address(&self, node: NodeId) -> Option<String> {
        [&self.0.valves, &self.0.addresses].iter().find_map(|known| known.read().get(&node).cloned())
    }

    fn is_upgrade_finished(&self) -> bool {
        true
    }
}

pub(crate) struct Cluster {
    pub(crate) dir: TempDir,
    pub(crate) cluster: ClusterId,
    pub(crate) directory: Arc<Directory>,
    /// The timers of nodes that start from now on.
    pub(crate) timing: Timing,
}

pub(crate) struct TestNode {
    pub(crate) consensus: Consensus,
    pub(crate) group: Group,
    pub(crate) member: Member,
    serving: tokio::task::JoinHandle<()>,
}

impl Cluster {
    pub(crate) fn new() -> Self {
        panics::end_tests_on_panics_of_tasks();
        Self {
            dir: TempDir::new().unwrap(),
            cluster: ClusterId::generate(),
            directory: Arc::default(),
            timing: TIMING,
        }
    }

    pub(crate) fn data_dir(&self, node: u32) -> PathBuf {
        self.dir.path().join(node.to_string())
    }

    pub(crate) async fn start(&self, node: u32, replica: u64) -> TestNode {
        self.start_in(&self.data_dir(node), node, replica).await
    }

    /// Starts a node, on what is in its folder.
    pub(crate) async fn start_in(&self, dir: &Path, node: u32, replica: u64) -> TestNode {
        self.try_start(dir, node, replica).await.unwrap()
    }

    pub(crate) async fn try_start(&self, dir: &Path, node: u32, replica: u64) -> Result<TestNode, OpenError> {
        let member = Member { replica: ReplicaId(replica), node: NodeId(node) };
        std::fs::create_dir_all(dir).unwrap();
        let (log, data) = open_databases(dir).await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        self.directory.addresses.write().insert(member.node, address);
        let identity = PeerIdentity {
            cluster: self.cluster,
            node: member.node,
            credentials: Credentials::of_secret("secret"),
        };
        let settings = Settings { identity, scratch: dir.join("scratch") };
        let handler = Arc::new(Handler(self.directory.clone()));
        let consensus = Consensus::new(settings, log, data, handler).await.unwrap();
        let serving = tokio::spawn({
            let consensus = consensus.clone();
            let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
            async move { consensus.serve(incoming.map(|tcp| tcp.map(Stream::Plain))).await.unwrap() }
        });
        let voters = self.directory.first_voters.read().clone();
        let voters = if voters.contains(&member) { voters } else { Vec::new() };
        let group = consensus.open(GroupId::Meta, member.replica, self.timing, Counters, &voters).await?;
        Ok(TestNode { consensus, group, member, serving })
    }

    /// Three nodes that begin a group.
    pub(crate) async fn three() -> (Self, Vec<TestNode>) {
        let cluster = Self::new();
        let nodes = cluster.begin(&[1, 2, 3]).await;
        (cluster, nodes)
    }

    /// Starts these nodes of three that are to begin a group.
    pub(crate) async fn begin(&self, started: &[u32]) -> Vec<TestNode> {
        let member = |node: u32| Member { replica: ReplicaId(u64::from(node) * 10), node: NodeId(node) };
        *self.directory.first_voters.write() = (1..=3).map(member).collect();
        let mut nodes = Vec::new();
        for node in started {
            nodes.push(self.start(*node, u64::from(*node) * 10).await);
        }
        nodes
    }
}

impl TestNode {
    pub(crate) async fn stop(self) {
        self.consensus.shutdown().await;
        self.serving.await.unwrap();
    }
}

/// Waits until the last tasks of a stopped node have closed its databases, and opens them.
pub(crate) async fn open_databases(dir: &Path) -> (LogEngine, DataStore) {
    fn unless_locked<T>(opened: Result<T, roomkeeper_storage::Error>) -> Option<T> {
        let is_locked =
            opened.as_ref().is_err_and(|error| error.to_string().contains("has opened it before"));
        (!is_locked).then(|| opened.unwrap())
    }
    let log = eventually("the log's lock", || unless_locked(LogEngine::open(&dir.join("log")))).await;
    (log, eventually("the rows' lock", || unless_locked(DataStore::open(&dir.join("data")))).await)
}

/// Begins a shard's group on three nodes, and makes it their `group` instead of meta.
pub(crate) async fn switch_to_a_shard(nodes: &mut [TestNode]) {
    let voters =
        [1, 2, 3].map(|node| Member { replica: ReplicaId(100 + u64::from(node)), node: NodeId(node) });
    for (node, voter) in nodes.iter_mut().zip(&voters) {
        let shard = GroupId::Shard(ShardId(0));
        node.group = node.consensus.open(shard, voter.replica, TIMING, Counters, &voters).await.unwrap();
    }
}

/// Lets the replica with the longest log campaign until it leads; returns its place among the nodes.
pub(crate) async fn elect(nodes: &[TestNode]) -> usize {
    let mut logs = Vec::new();
    for node in nodes {
        logs.push(node.group.last_position().await.unwrap());
    }
    let candidate = (0..nodes.len()).max_by_key(|place| logs[*place]).unwrap();
    // A request for a vote may be lost while the nodes connect. A leader ignores further campaigns.
    let campaigns = async {
        let mut pause = Duration::from_millis(200);
        loop {
            nodes[candidate].group.campaign().await.unwrap();
            tokio::time::sleep(pause).await;
            pause *= 2;
        }
    };
    tokio::select! {
        lead = leader(nodes) => lead,
        never = campaigns => never,
    }
}

/// Commits an entry through the current leader, which may change meanwhile; returns the epoch of that leader.
pub(crate) async fn commit(nodes: &[TestNode], payload: Bytes) -> Epoch {
    let attempts = async {
        loop {
            let group = &nodes[leader(nodes).await].group;
            let epoch = group.status().epoch;
            match group.propose(Some(epoch), payload.clone()).await {
                Ok(_) => return epoch,
                Err(error) => assert_eq!(error, ProposeError::NotLeader),
            }
        }
    };
    tokio::time::timeout(PATIENCE, attempts).await.expect("no leader accepted the entry")
}

/// Waits for a leader that has applied an entry of its term; returns its place among the nodes.
pub(crate) async fn leader(nodes: &[TestNode]) -> usize {
    eventually("a leader", || {
        nodes.iter().position(|node| {
            let status = node.group.status();
            status.role == Role::Leader && status.term_applied && status.quorum_acked.is_some()
        })
    })
    .await
}

/// Waits until a quorum has acked a leader's heartbeat that is ten intervals newer than the call; returns that leader's place and epoch.
pub(crate) async fn leader_after_heartbeats(nodes: &[TestNode]) -> (usize, Epoch) {
    let due = Instant::now() + 10 * TIMING.heartbeat;
    eventually("heartbeats", || {
        let mut statuses = nodes.iter().map(|node| node.group.status()).enumerate();
        statuses.find_map(|(place, status)| (status.quorum_acked? >= due).then_some((place, status.epoch)))
    })
    .await
}

/// Waits until the condition yields something, at most for [`PATIENCE`].
pub(crate) async fn eventually<T>(what: &str, condition: impl Fn() -> Option<T>) -> T {
    let polling = async {
        loop {
            if let Some(found) = condition() {
                return found;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    match tokio::time::timeout(PATIENCE, polling).await {
        Ok(found) => found,
        Err(_) => panic!("waited {PATIENCE:?} for {what}"),
    }
}

/// Waits until a node has applied a name so often.
pub(crate) async fn counted(node: &TestNode, name: &'static [u8], expected: u64) {
    let count_now = || count(node.group.store(), name).unwrap();
    eventually("a count", || (count_now() == expected).then_some(())).await;
}

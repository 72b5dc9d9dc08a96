//! A flooded shard leaves the runtime to the heartbeats and to other groups.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use roomkeeper_consensus::{Committed, GroupId, Machine, Member, Role, Run};
use roomkeeper_rows::RowsError;
use roomkeeper_storage::ReplicaStore;
use roomkeeper_types::{NodeId, ReplicaId, ShardId};
use tokio::time::Instant;

use crate::support::{Cluster, Counters, PATIENCE, TIMING, commit, elect, eventually};

/// Keeps its thread busy with each command for as long as the gate is locked.
#[derive(Clone, Default)]
struct Slow {
    gate: Arc<Mutex<()>>,
    began: Arc<AtomicUsize>,
}

impl Machine for Slow {
    fn restore(&mut self, _: &ReplicaStore) -> Result<(), RowsError> {
        Ok(())
    }

    fn apply(&mut self, store: &ReplicaStore, entries: &[Committed]) -> Result<Run, RowsError> {
        if entries.iter().any(|entry| entry.payload.is_some()) {
            self.began.fetch_add(1, Ordering::SeqCst);
            assert!(self.gate.try_lock_for(PATIENCE).is_some(), "applying blocked the runtime");
        }
        Counters.apply(store, entries)
    }
}

/// All three nodes share the test's one thread.
#[tokio::test]
async fn heartbeats_and_other_groups_go_on_while_a_large_run_is_applied() {
    let (_cluster, nodes) = Cluster::three().await;
    let lead = elect(&nodes).await;
    let voters =
        [1, 2, 3].map(|node| Member { replica: ReplicaId(100 + u64::from(node)), node: NodeId(node) });
    let (slow, id, mut replicas) = (Slow::default(), GroupId::Shard(ShardId(0)), Vec::new());
    for (node, voter) in nodes.iter().zip(&voters) {
        replicas.push(node.consensus.open(id, voter.replica, TIMING, slow.clone(), &voters).await.unwrap());
    }
    // That node is already connected to the others.
    let shard = &replicas[lead];
    shard.campaign().await.unwrap();
    let leads = || Some(shard.status()).filter(|status| status.role == Role::Leader && status.term_applied);
    eventually("the shard's leader", leads).await;

    let gate = slow.gate.lock();
    let meanwhile = async {
        eventually("all replicas to apply", || (slow.began.load(Ordering::SeqCst) >= 3).then_some(())).await;
        let due = Instant::now() + 10 * TIMING.heartbeat;
        eventually("the shard's heartbeats", || shard.status().quorum_acked.filter(|acked| *acked >= due))
            .await;
        commit(&nodes, Bytes::from_static(b"a")).await;
        drop(gate);
    };
    tokio::join!(shard.propose(None, vec![b'x'; 64 << 10].into()), meanwhile).0.unwrap();
}

/// The answer to a lookup waits for a heartbeat. If heartbeats waited behind lookups, every owner would lose its quorum.
#[tokio::test(flavor = "multi_thread")]
async fn leader_hears_its_quorum_while_lookups_fill_its_links() {
    let (cluster, nodes) = Cluster::three().await;
    let leader = &nodes[elect(&nodes).await];
    let followers = nodes.iter().map(|node| node.member.node).filter(|node| *node != leader.member.node);
    for node in followers.cycle().take(1_000) {
        let consensus = leader.consensus.clone();
        tokio::spawn(async move { consensus.look_up(node, Bytes::from_static(b"hold"), PATIENCE).await });
    }
    let held = &cluster.directory.held.count;
    eventually("two full links", || (held.load(Ordering::SeqCst) == 2 * 256).then_some(())).await;
    tokio::time::timeout(PATIENCE, leader.group.read_index()).await.unwrap().unwrap();
}
